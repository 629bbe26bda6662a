# The table of the Router node in the COLOSSUS example: it maps each name to its current receivers.
match: all
routes:
  - {pattern: COLOSSUS, address: "amqp://127.0.0.1:7001"}
  - {pattern: COLOSSUS, address: "amqp://127.0.0.1:7002", note: "second receiver"}
  - {pattern: GUARDIAN, address: "amqp://127.0.0.1:7003"}
  - {pattern: HAL9000, address: null, note: "discarded, and counted"}
  - {pattern: SKYNET, address: "amqp://127.0.0.1:7004"}
expect:
  - {address: COLOSSUS, hops: ["amqp://127.0.0.1:7001", "amqp://127.0.0.1:7002"]}
  - {address: GUARDIAN, hops: ["amqp://127.0.0.1:7003"]}
  - {address: HAL9000, hops: []}
  - {address: MULTIVAC, hops: []}
