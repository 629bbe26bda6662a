# The auditors get a copy of every bank message. Their route is optional, so it never delays a
# payment or changes its outcome.
match: all
routes:
  - {pattern: bank/*, address: "amqp://ledger.example/$1"}
  - {pattern: bank/*, address: "amqp://audit.example/bank", optional: true}
  - {pattern: "glob:{cash,card}/**", address: "amqp://tills.example/all"}
expect:
  - {address: bank/transfer, hops: ["amqp://ledger.example/transfer", "amqp://audit.example/bank"]}
  - {address: card/refund, hops: ["amqp://tills.example/all"]}
  - {address: cheque/refund, hops: []}
