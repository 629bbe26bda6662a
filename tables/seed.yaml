# The COLOSSUS table with bare HOST:PORT addresses. seed.routes is the same in the arrow form.
match: all
routes:
  - {pattern: COLOSSUS, address: "5.6.7.8:1234"}
  - {pattern: COLOSSUS, address: "5.6.7.9:1234"}
  - {pattern: GUARDIAN, address: "5.6.7.23:3456"}
  - {pattern: HAL9000, address: null}
  - {pattern: SKYNET, address: "5.6.7.99:6969"}
expect:
  - {address: COLOSSUS, hops: ["amqp://5.6.7.8:1234", "amqp://5.6.7.9:1234"]}
  - {address: GUARDIAN, hops: ["amqp://5.6.7.23:3456"]}
  - {address: HAL9000, hops: []}
  - {address: SKYNET, hops: ["amqp://5.6.7.99:6969"]}
