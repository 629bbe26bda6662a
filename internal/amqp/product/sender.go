package product

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// ReadsFailures reports whether a sender is known to take the outcomes released and modified for
// failures. Other senders, such as go-amqp's, may report them as success.
//
// A sender says so by listing them in its link's source (AMQP 1.0 part 3, 3.5.3), which may be nil.
func ReadsFailures(open *wire.Open, source *wire.Source) bool {
	listsBoth := source != nil && slices.Contains(source.Outcomes, wire.OutcomeReleased) && slices.Contains(source.Outcomes, wire.OutcomeModified)
	return listsBoth || isFingerpost(open) || HasStore(open)
}

// isFingerpost reports whether a peer is one of our own programs. routectl is built on go-amqp,
// which cannot list outcomes.
func isFingerpost(open *wire.Open) bool {
	name := nameOf(open)
	return name == "fingerpost" || name == "fingerpost messenger" || strings.HasPrefix(open.ContainerID, "routectl-")
}

// HasTable reports whether a sender has chosen its link by a routing table of its own: it is a router of
// ours, or a Messenger. Proton's Messenger names no product, but gives all its sending links one name.
func HasTable(open *wire.Open, link *wire.Attach) bool {
	name := nameOf(open)
	return name == "fingerpost" || name == "fingerpost messenger" || link.Name == "sender-xxx"
}

// shovelName begins the product name of the Erlang client on which RabbitMQ's shovel is built.
// RabbitMQ 3 adds "from the RabbitMQ Project". The name "RabbitMQ" is that of the Java client.
const shovelName = "AMQP 1.0 client"

// HasStore reports whether a sender forwards messages from a store of its own, or for other senders.
// It lists no outcomes, but keeps a released message, and would discard a rejected one.
func HasStore(open *wire.Open) bool {
	switch name := nameOf(open); {
	case strings.HasPrefix(name, shovelName):
		return true
	case name == "qpid-dispatch-router", name == "skupper-router":
		return true
	}
	return Of(open) == Artemis || strings.HasPrefix(open.ContainerID, "rsyslogd")
}

func nameOf(open *wire.Open) string {
	property, _ := open.Properties.Get("product")
	return fmt.Sprint(property)
}
