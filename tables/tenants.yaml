# Each tenant has its own broker, chosen by the first part of the address. The first matching pattern
# wins, so acme's EU region comes before the rest of acme. Other addresses go to a shared broker.
match: first
routes:
  - {pattern: acme/eu/*, address: "amqps://acme-eu.example/$1", note: "moved in spring"}
  - {pattern: acme/*, address: "amqps://acme.example/$1"}
  - {pattern: globex/*, address: "amqps://globex.example/$1"}
  - {pattern: "*", address: "amqps://shared.example/$1", fallback: true}
expect:
  - {address: acme/eu/orders, hops: ["amqps://acme-eu.example/orders"]}
  - {address: acme/us/orders, hops: ["amqps://acme.example/us/orders"]}
  - {address: initech/orders, hops: ["amqps://shared.example/initech/orders"]}
