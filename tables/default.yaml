# The router loads this table if it is started without --table or --config. No route here leaves this
# machine. A receiver that attaches to a name gets its messages without a route in this file.
# Add routes here, or with routectl while the router runs.
match: all
routes:
  - {pattern: blackhole, address: null, note: "accepted and discarded"}
expect:
  - {address: blackhole, hops: []}
  - {address: hello, hops: []}
