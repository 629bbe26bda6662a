package linkroute

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	maxTargets  = 4096             // maximum number of addresses whose route a link caches
	idleEnd     = 30 * time.Second // how long an unused far end stays attached
	retryTarget = time.Second      // how long a refusal also applies to later messages
	maxHead     = 256 << 10        // A message's address must be within its first maxHead bytes.
)

// anonymousRoutes caches the routing of the addresses that an anonymous sender uses.
type anonymousRoutes struct {
	view    *view // the table in which all targets were looked up
	pruned  *view // the table in which refused and message-routed targets were looked up
	targets map[string]*target

	attachedAt uint64    // the table's revision when the node began to serve the link
	waitsSince time.Time // when the next message began to wait for a connection, or zero

	// problem, wanted and problemAt describe the latest message that went to its former broker. See
	// fallBack.
	problem, wanted string
	problemAt       time.Time
}

// target is an anonymous sender's cached routing of one address.
type target struct {
	lead
	address string
	usage   *usage    // survey counters at the broker of the latest message; may be nil
	foundAt time.Time // time of the lookup; zero if it must be repeated
	served  *farEnd   // the far end that carried the latest message
}

// lead is the result of looking up an address: a far end or a refusal. The zero value means the
// link's main far end.
type lead struct {
	far     *farEnd
	refusal *wire.Error
}

// needsLookup reports whether the address must be looked up again.
func (t *target) needsLookup() bool {
	return t.foundAt.IsZero() || (t.far != nil && t.far.isSpent())
}

// isSpent reports whether a far end should no longer be used, because it is being detached or
// because it was refused so long ago that another attach is due.
func (far *farEnd) isSpent() bool {
	return far.isDetaching || (far.link == nil && time.Since(far.failedAt) >= retryTarget)
}

// forgetTargets invalidates cached targets after a table change. Targets at brokers are invalidated
// when the link's session switches to the new table. The other targets are invalidated at once,
// because the old message routes and the reasons for old refusals are gone.
func (l *link) forgetTargets() {
	switch x := &l.anonymous; {
	case x.view == l.client.view:
	case l.session.unit.transactions == 0 && len(l.session.unit.move.links) == 0 && !l.client.isStale:
		x.view = l.client.view
		x.outdate(func(*target) bool { return true })
	case x.pruned != l.client.view:
		x.pruned = l.client.view
		x.outdate(func(t *target) bool { return t.refusal != nil || cmp.Or(t.far, l.far).isSelf() })
	}
}

func (x *anonymousRoutes) outdate(which func(*target) bool) {
	for _, t := range x.targets {
		if which(t) {
			t.foundAt = time.Time{}
		}
	}
}

// viewFor returns the table in which to look up an address. That is normally the current table. If
// the link's session has not switched yet, the session's older table is used, provided that it
// routes the address to a broker at which the client has links.
func (l *link) viewFor(address string) *view {
	c := l.client
	v := l.anonymous.view
	if v == c.view {
		return v
	}
	ch, _ := c.choiceFor(v, &c.home, new(c.Naming().subjectFor(address, true)))
	if slices.ContainsFunc(c.brokers, func(b *broker) bool {
		return b.Key != "" && b.ends.Len() > 0 && slices.ContainsFunc(ch.all, func(d destination) bool { return d.key == b.Key })
	}) {
		return v
	}
	return c.view
}
