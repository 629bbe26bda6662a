# A home without TLS or users, and external NATS servers.
home: {url: "amqp://broker.example:5672"}
config:
  hops: [{url: "amqp://broker.example:5672", allowInsecurePlain: true}]
  nats: {url: "nats://nats.example:4222", cluster: "", routes: []}
