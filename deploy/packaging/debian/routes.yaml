# The router loads this table again when it changes. Routes that you add with routectl are kept in
# the state directory instead. A receiver that attaches to a name needs no route here.
routes:
  - {pattern: blackhole, address: null, note: "accepted and discarded"}
