# The StatefulSet gives each pod its name and advertised address in the environment.
users: /etc/fingerpost-users/users.yaml
trustLoopback: false # sidecars and port-forward come from loopback
listeners:
  - url: "amqps://0.0.0.0:5671" # for applications; the home broker checks their logins
    tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
    sasl: [PLAIN]
    home: MAIN
    otherProtocols: home
  - url: "amqps://0.0.0.0:5673" # for the router's own users, and the other members
    tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
    sasl: [SCRAM-SHA-256, PLAIN]
  - url: "rembus+wss://0.0.0.0:8338"
    tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
mesh:
  authenticated: true
  keys: /etc/fingerpost-rembus # the components' public keys
events:
  tokens: /etc/fingerpost-events/tokens.yaml
http:
  listen: "0.0.0.0:8080"
  tls: {cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
  sasl: [SCRAM-SHA-256, PLAIN]
hops:
  # Your broker. If it has another CA, add that file to the secret fingerpost-tls, and name it here.
  - {url: "amqps://broker:5671", ca: /etc/fingerpost-tls/ca.crt, login: client}
  - {url: "amqps://fingerpost-0.fingerpost-members:5673", ca: /etc/fingerpost-tls/ca.crt}
  - {url: "amqps://fingerpost-1.fingerpost-members:5673", ca: /etc/fingerpost-tls/ca.crt}
  - {url: "amqps://fingerpost-2.fingerpost-members:5673", ca: /etc/fingerpost-tls/ca.crt}
state: /var/lib/fingerpost/state
shutdownSpread: 10s # see terminationGracePeriodSeconds in the StatefulSet
log: {format: json}
limits:
  memory: 256MiB # for messages; see GOMEMLIMIT in the StatefulSet
cluster:
  name: fingerpost
nats:
  url: embedded
  cluster: "0.0.0.0:6222"
  routes:
    - "nats://fingerpost-0.fingerpost-members:6222"
    - "nats://fingerpost-1.fingerpost-members:6222"
    - "nats://fingerpost-2.fingerpost-members:6222"
  user: fingerpost
  passwordEnv: NATS_PASSWORD
  tls: {ca: /etc/fingerpost-tls/ca.crt, cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key}
