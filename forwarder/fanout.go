package forwarder

// SetStrictFanOut changes [Options.StrictFanOut] for the messages that are routed from now on.
func (n *Node) SetStrictFanOut(isStrict bool) { n.strictFanOut.Store(isStrict) }
