# The manual as a site. Build it with "make site", which first adapts the links that leave docs/.
site_name: Fingerpost
site_description: The manual of Fingerpost, an AMQP 1.0 router whose table changes while messages flow.
site_url: !ENV SITE_URL

theme:
  name: material
  font: false # Otherwise the pages fetch fonts from another host.
  logo: theme/icon.svg
  favicon: theme/icon.svg
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: custom
      accent: custom
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: custom
      accent: custom
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [theme/style.css]

validation: {links: {not_found: warn, anchors: warn}}

# These make the pages read as they do on GitHub, and give the headings the same anchors.
markdown_extensions:
  - sane_lists
  - pymdownx.highlight: {pygments_lang_class: true}
  - pymdownx.magiclink
  - pymdownx.superfences
  - pymdownx.tasklist
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - README.md
  - reference/faq.md
  - Start:
      - start/installing.md
      - start/getting-started.md
      - start/console.md
      - start/clients.md
      - start/rabbitmq.md
      - start/qpid-dispatch.md
  - Concepts:
      - concepts/amqp-terms.md
      - concepts/routes.md
      - concepts/link-routes.md
      - concepts/outcomes.md
      - concepts/receivers.md
      - concepts/cluster.md
  - "Guides: traffic":
      - guides/recipes.md
      - guides/work-queues.md
      - guides/orders.md
      - guides/rolling-out.md
      - guides/queues.md
      - guides/jms.md
      - guides/edits-by-message.md
  - Migration:
      - guides/fronting-a-broker.md
      - guides/moving-a-queue.md
      - guides/failing-back.md
      - reference/survey.md
      - reference/move-cases.md
  - "Guides: operations":
      - guides/production.md
      - guides/table-in-git.md
      - guides/security.md
      - guides/three-routers.md
      - guides/joining-a-hub.md
      - guides/several-sites.md
      - guides/load-balancer.md
      - guides/upgrading.md
      - guides/monitoring.md
      - guides/troubleshooting.md
  - Other systems:
      - reference/designs.md
      - protocols/mesh.md
      - protocols/components.md
      - protocols/relay.md
      - protocols/edri.md
      - reference/publishes.md
  - "Reference: routing":
      - reference/verbs.md
      - reference/route-syntax.md
      - reference/roles.md
      - reference/table-files.md
      - reference/selectors.md
      - reference/delivery.md
      - reference/networks.md
      - reference/join.md
      - reference/message-loss.md
      - reference/failures.md
      - reference/amqp.md
      - reference/passed-links.md
      - reference/brokers.md
      - reference/sources.md
  - "Reference: operations":
      - reference/operating.md
      - reference/access.md
      - reference/cluster.md
      - reference/kubernetes.md
      - reference/limits.md
      - reference/speed.md
      - reference/compatibility.md
      - reference/stability.md
  - "Reference: interfaces":
      - reference/commands.md
      - reference/configuration.md
      - reference/http-api.md
      - reference/metrics.md
      - reference/go.md
      - reference/go-client.md
      - reference/messenger.md
      - reference/glossary.md
