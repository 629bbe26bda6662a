# Replacing a broker: orders go to both brokers until the new one is trusted. Addresses without a
# route of their own stay with the old one.
match: all
routes:
  - {pattern: orders/%, address: "amqp://old.example/orders.$1"}
  - {pattern: orders/%, address: "amqp://new.example/orders/$1", optional: true, note: "does not affect outcomes until the switch"}
  - {pattern: invoices/*, address: "amqp://new.example/invoices/$1"}
  - {pattern: "*", address: "amqp://old.example/$1", fallback: true}
expect:
  - {address: orders/eu, hops: ["amqp://old.example/orders.eu", "amqp://new.example/orders/eu"]}
  - {address: invoices/2026/11, hops: ["amqp://new.example/invoices/2026/11"]}
  - {address: stock, hops: ["amqp://old.example/stock"]}
