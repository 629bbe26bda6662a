package interop

import (
	"fmt"
	"slices"
)

// byName holds the encoded fields of a composite value, under their names in the specification.
type byName map[string][]byte

// fieldOrder lists the fields of composite types, as far as tests set them (AMQP 1.0 part 2, 2.7;
// part 3, 3.4 and 3.5; part 5, 5.3.3).
var fieldOrder = map[uint64][]string{
	open: {
		"container-id", "hostname", "max-frame-size", "channel-max", "idle-time-out",
		"outgoing-locales", "incoming-locales", "offered-capabilities", "desired-capabilities", "properties",
	},
	begin: {"remote-channel", "next-outgoing-id", "incoming-window", "outgoing-window"},
	attach: {
		"name", "handle", "role", "snd-settle-mode", "rcv-settle-mode",
		"source", "target", "unsettled", "incomplete-unsettled", "initial-delivery-count",
		"max-message-size", "offered-capabilities", "desired-capabilities", "properties",
	},
	flow: {
		"next-incoming-id", "incoming-window", "next-outgoing-id", "outgoing-window", "handle",
		"delivery-count", "link-credit", "available", "drain", "echo",
	},
	transfer: {
		"handle", "delivery-id", "delivery-tag", "message-format", "settled",
		"more", "rcv-settle-mode", "state", "resume", "aborted",
		"batchable",
	},
	disposition: {"role", "first", "last", "settled", "state"},
	detach:      {"handle", "closed"},
	source: {
		"address", "durable", "expiry-policy", "timeout", "dynamic",
		"dynamic-node-properties", "distribution-mode", "filter", "default-outcome", "outcomes",
		"capabilities",
	},
	target:   {"address", "durable", "expiry-policy", "timeout"},
	received: {"section-number", "section-offset"},
	saslInit: {"mechanism", "initial-response", "hostname"},
}

// compose is composite with named fields. A field that is not given is null, and the list ends with
// the last one that is.
func compose(code uint64, fields byName) []byte {
	var ordered [][]byte
	for name, value := range fields {
		i := slices.Index(fieldOrder[code], name)
		if i < 0 {
			panic(fmt.Sprintf("the type %#x has no field %q", code, name))
		}
		for len(ordered) <= i {
			ordered = append(ordered, null)
		}
		ordered[i] = value
	}
	return composite(code, ordered...)
}
