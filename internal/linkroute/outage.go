package linkroute

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker that is down has not refused anything, and clients retry connections but not links. So a
// new link, or an anonymous sender's message, waits while no broker of its route is reachable.
// After the delivery timeout the client's connection is closed, and its own reconnect logic takes
// over.
//
// For example, a sender attaches while its only broker restarts. The attach stays unanswered, and the
// broker is dialled again every 500 ms. If it is back in time, the client sees only a slow attach.

// redialEvery is how often a client's waiting links try their brokers again.
const redialEvery = 500 * time.Millisecond

// awaitsConnection reports whether the far end has no broker connection, because the broker is
// still being dialled or is down.
func (far *farEnd) awaitsConnection() bool {
	if far.isDisowned() {
		return far.isDown
	}
	return far.broker != nil && far.broker.conn == nil
}

// awaitRedial leaves a new link unanswered when all its brokers are down, and schedules a retry.
// All of a client's waiting links retry together.
func (l *link) awaitRedial(down *farEnd) {
	c := l.client
	l.noteDown(down)
	down.hop.noteMissed()
	if now := time.Now(); !c.redialAt.After(now) {
		c.redialAt = now.Add(redialEvery)
	}
	c.wakeAt(c.redialAt)
}

// checkOutage retries the brokers of a link that is waiting for one, or gives up after the delivery
// timeout.
func (l *link) checkOutage() {
	c := l.client
	isWaiting := (l.next == nil && l.down != nil) || (l.next != nil && l.next.awaitsConnection())
	if l.isAnswered || l.isClosing() || c.farewell.isDue() || !isWaiting {
		return
	}
	deadline := l.askedAt.Add(c.router.DeliveryTimeout)
	c.wakeAt(deadline)
	switch {
	case isPast(deadline):
		c.giveUpOn(l.waitedFor())
	case l.next != nil: // A dial is under way.
	case l.move.view != c.view: // Another table may lead to a broker that is up.
		l.connectFirst()
	default:
		c.wakeAt(c.redialAt)
		if isPast(c.redialAt) {
			l.connectFirst()
		}
	}
}

// waitedFor returns the link's main far end, or else the far end that it tried last. The result may
// be nil.
func (l *link) waitedFor() *farEnd { return cmp.Or(l.main(), l.down) }

// awaitConnection makes the message that p begins wait for the far end's broker, and gives up after
// the delivery timeout.
func (l *link) awaitConnection(p *part, far *farEnd) {
	c := l.client
	since := l.anonymous.beginWait()
	if far.isDisowned() {
		far.hop.noteMissed()
	}
	deadline := since.Add(c.router.DeliveryTimeout)
	c.wakeAt(deadline)
	if !isPast(deadline) {
		c.wakeAt(time.Now().Add(retryTarget))
		return
	}
	c.giveUpOn(far)
	const why = "the broker cannot be reached"
	if p.delivery.incoming == nil {
		c.warnOfDrop(why)
	}
	p.delivery.discard(why, nil)
}

// giveUpOn closes the client's connection, because a far end's broker has stayed down.
func (c *Client) giveUpOn(far *farEnd) {
	if !c.farewell.isDue() && c.phase == open {
		far.hop.countRefusal(refusedUnreachable)
		c.router.Log.Info("client disconnected: a broker that it needs is unreachable",
			"hop", far.destination.broker.Name, "from", c.conn.RemoteAddr().String())
	}
	c.closeFor(newError(wire.CondConnectionForced, "a broker has been unreachable for %v: connect again", c.router.DeliveryTimeout))
}
