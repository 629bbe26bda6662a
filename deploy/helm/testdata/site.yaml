# A site that shares a topic, beside a home. config adds a key to the hub's hop.
tls: {secretName: tls}
users: {secretName: users}
home: {url: "amqps://broker.example:5671"}
join:
  url: amqps://hub.example:5671
  names: [NEWS, "orders/*", "topic:prices"]
  user: east
  secretName: hub
  ca: /etc/fingerpost-join/ca.crt
rembus: {enabled: false}
config:
  hops: [{url: "amqps://hub.example:5671", failover: ["amqps://hub2.example:5671"]}]
