# The table of the Sender node in the COLOSSUS example: it sends every name to the Router node.
match: all
routes:
  - {pattern: COLOSSUS, address: "amqp://127.0.0.1:6666"}
  - {pattern: GUARDIAN, address: "amqp://127.0.0.1:6666"}
  - {pattern: HAL9000, address: "amqp://127.0.0.1:6666"}
  - {pattern: SKYNET, address: "amqp://127.0.0.1:6666"}
expect:
  - {address: COLOSSUS, hops: ["amqp://127.0.0.1:6666"]}
  - {address: SKYNET, hops: ["127.0.0.1:6666"]}
  - {address: MULTIVAC, hops: []}
