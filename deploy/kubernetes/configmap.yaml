apiVersion: v1
kind: ConfigMap
metadata:
  name: fingerpost
  labels: {app.kubernetes.io/name: fingerpost}
data:
  # The StatefulSet gives each pod its name and advertised address in the environment.
  router.yaml: |
    listeners:
      - url: "amqp://0.0.0.0:5672"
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
    nats:
      url: embedded
      cluster: "0.0.0.0:6222"
      routes:
        - "nats://fingerpost-0.fingerpost-members:6222"
        - "nats://fingerpost-1.fingerpost-members:6222"
        - "nats://fingerpost-2.fingerpost-members:6222"
      user: fingerpost
      passwordEnv: NATS_PASSWORD
