package linkroute

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// An anonymous sender cannot afford a table lookup for each message, so it caches a target for each
// address. An edit must outdate those targets, but must not split an open transaction between two
// brokers.
//
// For example, revision 8 routes "orders" from broker A to B while a transaction is open:
//
//	                        view  pruned  the target of "orders"
//	before the edit         7             leads to A
//	in the transaction      7     8       leads to A; only refusals and message routes are outdated
//	after the transaction   8     8       is looked up again, and leads to B
//
// An outdated target stays in the cache, because it remembers the address's former broker
// (anonymous_fallback.go).

const (
	maxTargets  = 4096        // maximum number of addresses whose route a link caches
	retryTarget = time.Second // how long a refusal also applies to later messages
)

// anonymousRoutes caches the routing of the addresses that an anonymous sender uses.
type anonymousRoutes struct {
	view    *view // the table in which all targets were looked up
	pruned  *view // the table in which refused and message-routed targets were looked up
	targets map[string]*target
	latest  *target // the target of the message that is being routed, or else of the last one

	attachedAt uint64    // the table's revision when the node began to serve the link
	waitsSince time.Time // when the next message began to wait for a connection, or zero
	fallback   fallback
}

// use returns the target of an address, and makes it the latest. A full cache starts afresh.
func (x *anonymousRoutes) use(address []byte) *target {
	t := x.targets[string(address)]
	if t == nil {
		if x.targets == nil || len(x.targets) >= maxTargets {
			x.targets = map[string]*target{}
		}
		t = &target{address: string(address)}
		x.targets[t.address] = t
	}
	x.latest = t
	return t
}

// beginWait returns since when the next message has been waiting for a connection.
func (x *anonymousRoutes) beginWait() (since time.Time) {
	x.waitsSince = cmp.Or(x.waitsSince, time.Now())
	return x.waitsSince
}

// dropTargets forgets all addresses, and their former brokers too.
func (x *anonymousRoutes) dropTargets() { clear(x.targets) }

func (x *anonymousRoutes) outdate(which func(*target) bool) {
	for _, t := range x.targets {
		if which(t) {
			t.foundAt = time.Time{}
		}
	}
}

func (x *anonymousRoutes) outdateAll() { x.outdate(func(*target) bool { return true }) }

// switchTo makes all addresses follow the table v.
func (x *anonymousRoutes) switchTo(v *view) {
	x.view = v
	x.outdateAll()
}

// prune outdates the targets that cannot wait for the switch to the table v, because the old message
// routes and the reasons for old refusals are gone.
func (x *anonymousRoutes) prune(v *view, main *farEnd) {
	x.pruned = v
	x.outdate(func(t *target) bool { return t.refusal != nil || cmp.Or(t.far, main).isSelf() })
}

// forgetTargets outdates cached targets after a table change. Targets at brokers are outdated when
// the link's unit has no transaction and no moving link, and the others at once.
func (l *link) forgetTargets() {
	switch c, x := l.client, &l.anonymous; {
	case x.view == c.view:
	case !l.session.unit.needsEarlierTable() && !c.isStale:
		x.switchTo(c.view)
	case x.pruned != c.view:
		x.prune(c.view, l.far)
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
	for _, b := range c.brokers {
		if b.Key != "" && b.ends.Len() > 0 && ch.hasBroker(b.Key) {
			return v
		}
	}
	return c.view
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

func (x lead) isMainEnd() bool { return x == lead{} }

func (t *target) setLead(found lead) {
	t.lead = found
	t.foundAt = time.Now()
}

// needsLookup reports whether the address must be looked up again.
func (t *target) needsLookup() bool {
	return t.foundAt.IsZero() || (t.far != nil && t.far.isSpent())
}

// isSpent reports whether a far end should no longer be used, because it is being detached or
// because it was refused so long ago that another attach is due.
func (far *farEnd) isSpent() bool {
	return far.isDetaching || (far.isDisowned() && time.Since(far.failedAt) >= retryTarget)
}
