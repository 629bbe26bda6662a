# "make manifests" generates this file from the Helm chart.
# The StatefulSet gives each pod its name and advertised address in the environment.
users: /etc/fingerpost-users/users.yaml
trustLoopback: false # sidecars and port-forward come from loopback
listeners:
  - url: "amqps://0.0.0.0:5671" # for applications
    tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
    home: MAIN # The broker there checks their logins.
    otherProtocols: home
    sasl: [PLAIN]
  - url: "amqps://0.0.0.0:5673" # for routectl and the other members
    tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
    sasl: [SCRAM-SHA-256, PLAIN]
  - url: "rembus+wss://0.0.0.0:8338"
    tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
http:
  listen: "0.0.0.0:8080"
  tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
  sasl: [SCRAM-SHA-256, PLAIN]
mesh:
  authenticated: true
  keys: /etc/fingerpost-rembus # the components' public keys
events:
  tokens: /etc/fingerpost-events/tokens.yaml
hops:
  - url: "amqps://broker:5671" # your broker
    login: client
    ca: /etc/fingerpost-tls/ca.crt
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
  tls: {ca: /etc/fingerpost-tls/ca.crt, cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
