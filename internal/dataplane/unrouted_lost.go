package dataplane

import (
	"cmp"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// A message to a topic without subscribers is accepted. While the router of the topic's subscribers
// restarts, that would lose the message. So an unsettled message waits as long as the adapter expects
// a subscriber back, but no longer than its delivery timeout. It is then routed like any other.

// subscriberAwaiter is a Scheme that remembers the subscriptions of the routers that it has lost. Its
// methods are called under a connection's lock.
type subscriberAwaiter interface {
	// HasLostRouters reports whether SubscriberWait may be positive for any address.
	HasLostRouters() bool
	// SubscriberWait returns for how much longer a subscriber of the address is expected back.
	SubscriberWait(address string) time.Duration
}

// holdForLostRouter holds a message that would be accepted without a receiver, if a receiver is
// expected back, and reports whether it did.
func (l *inboundLink) holdForLostRouter(d *delivery, p *plan) bool {
	c := l.conn
	if c.node.awaiter == nil || !c.node.awaiter.HasLostRouters() || l.link == nil || d.Settled {
		return false
	}
	if d.needsReceiver() || d.isRoutedAsDeadLetter() || !(p.lacksSubscriber() || l.allowsNoSubscriber(d)) {
		return false
	}
	address := strings.Clone(cmp.Or(p.addressOf(&d.Message), view(l.wholeAddress(d))))
	wait, timeout := c.subscriberWait(d, address)
	due := min(c.clock()+int64(wait), d.receivedAt+int64(timeout))
	if due <= c.clock() {
		return false
	}
	d.releaseCredit()
	if !d.uncredited && address != l.target { // Its credit would hold up the link's other addresses.
		return false
	}
	if d.stream != nil && !d.stream.arrived { // A held stream would close its session's window.
		d.stream.deferUntilWhole()
		return true
	}
	l.hold(heldMessage{delivery: d, why: heldForReceiver, due: due})
	return true
}

// subscriberWait returns the longest SubscriberWait among an address and the names that required routes
// lead it to, and the delivery timeout that those routes give the message.
func (c *conn) subscriberWait(d *delivery, address string) (wait, timeout time.Duration) {
	n := c.node
	wait = n.awaiter.SubscriberWait(address)
	followRequired := func(g *routetable.Group) (names []routetable.Match) {
		for _, m := range g.Matches {
			if m.Hop != nil && m.Hop.IsName() && !m.Route.Optional {
				wait = max(wait, n.awaiter.SubscriberWait(m.Hop.LookupName()))
				timeout = cmp.Or(timeout, m.Route.Timeout)
				names = append(names, m)
			}
		}
		return names
	}
	table := n.table.Snapshot()
	property := c.inquire(table, &d.Message).property
	table.Resolve(nil, table.LookupInto(nil, address, property), followRequired, property)
	return wait, cmp.Or(timeout, n.options.DeliveryTimeout)
}
