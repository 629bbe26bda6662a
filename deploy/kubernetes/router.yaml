# "make manifests" generates this file from the Helm chart.
# The StatefulSet gives each pod its name and advertised address in the environment.
listeners:
  - url: "amqp://0.0.0.0:5672" # for applications
  - url: "rembus+ws://0.0.0.0:8338"
http:
  listen: "0.0.0.0:8080"
events:
  tokens: /etc/fingerpost-events/tokens.yaml
state: /var/lib/fingerpost/state
shutdownSpread: 10s # see terminationGracePeriodSeconds in the StatefulSet
log: {format: json}
limits:
  memory: 256MiB # for messages; see GOMEMLIMIT in the StatefulSet
cluster:
  name: fingerpost
  # A new pod waits this long for the others, whose DNS may give its old address for 30 s.
  forgetAfter: 40s
nats:
  url: embedded
  cluster: "0.0.0.0:6222"
  routes: # Further members are found through these, so scaling restarts no pod.
    - "nats://fingerpost-0.fingerpost-members:6222"
    - "nats://fingerpost-1.fingerpost-members:6222"
    - "nats://fingerpost-2.fingerpost-members:6222"
  user: fingerpost
  passwordFile: /etc/fingerpost-nats/password
