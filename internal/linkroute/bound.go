package linkroute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// staysAtBroker reports whether the link does not follow the table. A stream's reader would begin
// again at the offset of its attach, since only the client knows how far it has come.
func (l *link) staysAtBroker() bool { return l.belongsToBroker() || l.readsStream }

// belongsToBroker reports whether the link refers to something that exists only at its current
// broker.
func (l *link) belongsToBroker() bool {
	return l.belongsToConnection() || l.isDurable() || (l.namesTemporary() && !l.missesTemporary(&l.subject))
}

// belongsToConnection reports whether the link refers to something that ends with its connection to
// the broker.
func (l *link) belongsToConnection() bool {
	return l.client.temporary[l.address] != nil || l.isDynamic || l.isManagement() || strings.HasSuffix(l.address, "/$management")
}

// namesTemporary reports whether the link's terminus is temporary, regardless of which client
// created it.
func (l *link) namesTemporary() bool {
	capabilities := capabilitiesOf(l.asked)
	return slices.Contains(capabilities, "temporary-queue") || slices.Contains(capabilities, "temporary-topic")
}

// isDurable reports whether the link is a subscription that outlives the link. A receiver without a
// source counts too, because it resumes or ends such a subscription.
func (l *link) isDurable() bool {
	const unsettledState = 2 // AMQP 1.0 part 3, 3.5.5
	source := cmp.Or(l.asked.Source, &wire.Source{})
	k := cmp.Or(l.kind, kindIn(source.Capabilities))
	if l.isSender || l.isDynamic || k == queueKind {
		return false
	}
	asksToOutlast := source.ExpiryPolicy == wire.ExpireNever || source.Durable == unsettledState
	return l.address == "" || asksToOutlast || (source.Durable != 0 && k == topicKind)
}
