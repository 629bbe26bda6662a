package messenger

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sourceFacts is what a subscription knows about its source. A broker's answer need not repeat the
// capabilities that were asked for, and behind a router's link route the peer is not the broker.
type sourceFacts struct {
	peer           *wire.Open
	asked, granted *wire.Source
}

// isTransient reports whether the source ends with the link, and so stores nothing. A router answers
// that way for its own receivers.
func (s sourceFacts) isTransient() bool {
	return product.Of(s.peer) == "" && s.granted.ExpiryPolicy == wire.ExpireLinkDetach
}

// readsInPlace reports whether the source keeps the messages that it sends. At a router, the
// distribution mode "copy" only means that the receivers do not compete.
func (s sourceFacts) readsInPlace() bool {
	return !s.isTransient() && (amqp.ReadsInPlace(s.asked) || amqp.ReadsInPlace(s.granted))
}

func (s sourceFacts) hasCompetingReceivers() bool {
	return s.granted.DistributionMode == "move" || slices.Contains(s.asked.Capabilities, "queue")
}

// mayBeQueue reports whether the source may discard a message that is rejected.
func (s sourceFacts) mayBeQueue() bool {
	if namesTopic(s.asked) || namesTopic(s.granted) {
		return false
	}
	return !s.isTransient() || amqp.NamesQueue(s.asked) || amqp.NamesQueue(s.granted)
}

func namesTopic(s *wire.Source) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(s.Address, prefix) }
	return slices.Contains(s.Capabilities, "topic") || slices.ContainsFunc([]string{"topic://", "/topic/", "/exchange/"}, hasPrefix)
}
