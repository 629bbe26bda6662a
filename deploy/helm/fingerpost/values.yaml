# docs/reference/kubernetes.md explains these values. NAME is the StatefulSet's name.

image:
  repository: fingerpost # where you have pushed the image of deploy/Dockerfile
  tag: "" # by default the chart's appVersion
  pullSecrets: []

members: 3

resources:
  requests: {cpu: 250m}
  limits: {memory: 1Gi} # The router's own memory limits follow this one.

storage:
  size: 5Gi
  className: "" # by default the cluster's

# For the routers' pods and the relay's balancer, as in Kubernetes.
nodeSelector: {}
tolerations: []
podAnnotations: {}

# For the routers' pods. A constraint without a labelSelector counts this release's routers.
topologySpreadConstraints: []

# Other namespaces whose pods may connect.
clientNamespaces: []

tls:
  secretName: "" # with tls.crt, tls.key and ca.crt

users:
  secretName: "" # with users.yaml

home:
  url: "" # the broker that applications see, such as amqps://broker:5671
  ca: "" # the file of its CAs; by default the system's

# Makes each router a site of a hub.
join:
  url: "" # the hub, such as amqps://hub.example:5671
  names: [] # what the site shares with it, such as [NEWS, "orders/*"]
  user: "" # the site's login at the hub
  secretName: "" # with that user's password
  ca: "" # the file of the hub's CAs; by default the system's

rembus:
  enabled: true # A site that lists a topic: must turn it off.

nats:
  secretName: "" # with password; by default the chart makes NAME-nats

events:
  secretName: "" # with tokens.yaml; by default the chart makes NAME-events

# Further keys of router.yaml. Maps are merged, hops are added, and other lists replace the chart's.
config: {}

# Secrets whose files home.ca, join.ca and config name, as /etc/fingerpost-secrets/SECRET/KEY.
extraSecrets: []

relay:
  secretName: "" # with keys.json; it turns the relay on
  image: docker.io/library/haproxy:2.6
  clusterDomain: cluster.local

# The resources of the Prometheus Operator.
monitoring:
  enabled: false
  namespace: monitoring # where Prometheus runs
  labels: {} # what its serviceMonitorSelector and ruleSelector ask for
