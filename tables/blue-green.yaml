# checkout goes to green while green is reachable, with blue as the standby. search is a canary
# release: green and blue share it 9:1.
match: all
routes:
  - {pattern: checkout, address: "amqp://green.example/checkout", pick: first}
  - {pattern: checkout, address: "amqp://blue.example/checkout", pick: first}
  - {pattern: search, address: "amqp://green.example/search", pick: any, balance: weighted, weight: 9}
  - {pattern: search, address: "amqp://blue.example/search", pick: any, balance: weighted, weight: 1}
expect:
  - {address: checkout, hops: ["amqp://green.example/checkout", "amqp://blue.example/checkout"]}
  - {address: search, hops: ["amqp://green.example/search", "amqp://blue.example/search"]}
