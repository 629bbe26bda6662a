# Every value that can be combined with TLS.
image: {repository: registry.example/fingerpost, tag: "1", pullSecrets: [registry]}
members: 5
resources: {requests: {memory: 1Gi}, limits: {cpu: 2, memory: 4Gi}}
storage: {size: 20Gi, className: fast}
clientNamespaces: [shop, "2024"]
tls: {secretName: tls}
users: {secretName: users}
home: {url: "amqps://broker.example:5671", ca: /etc/fingerpost-secrets/broker/ca.crt}
nats: {secretName: nats}
events: {secretName: events}
extraSecrets: [broker]
config:
  trustLoopback: true
  limits: {connections: 1000000}
  hops:
    - {url: "amqps://broker.example:5671", user: fingerpost, passwordFile: /etc/fingerpost-secrets/broker/password}
    - {url: "amqps://new.example:5671", login: client}
monitoring: {enabled: true, namespace: prometheus, labels: {release: kube-prometheus-stack}}
