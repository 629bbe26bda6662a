package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute"
)

// isOnlyRequired reports whether all other copies of the message are optional.
func (d *delivery) isOnlyRequired(c *Copy) bool {
	for i := range d.copies {
		if other := &d.copies[i]; other != c && other.role != roleOptional && other.role != roleFailed {
			return false
		}
	}
	return true
}

// rerouteState marks the two deliveries of a message that is routed again: see leaveOptionalCopies.
type rerouteState struct {
	hasOptionalCopies bool // an earlier delivery has made the optional copies
	isSuperseded      bool // a later delivery has taken over the sender and the stream
}

func (x *rerouteState) noteOptionalCopies() { x.hasOptionalCopies = true }

func (x *rerouteState) supersede() { x.isSuperseded = true }

// leaveOptionalCopies moves a message that is to be routed again to a new delivery, and returns the
// new delivery. The optional copies keep d, which ends with the last of them. The caller holds the
// lock.
func (d *delivery) leaveOptionalCopies() *delivery {
	next := d.passSenderOn()
	d.answered = true
	next.seq = d.seq
	next.uncredited = d.uncredited
	d.uncredited = false
	d.relieveSender()
	next.charge(deliveryBytes + d.bufferBytes())
	next.share(&d.Message)
	next.extra.reroute.noteOptionalCopies()
	d.extra.reroute.supersede()
	d.traced = false
	if d.stream != nil {
		d.stream.delivery = next
	}
	if d.pending == 0 {
		d.recycle()
	}
	return next
}

// share makes m the same message as from, whose payload must be owned. Either may outlive the
// other, so the payload's buffer is not reused.
func (m *Message) share(from *Message) {
	from.buf = nil
	m.Payload = from.Payload
	m.owned = true
	m.Format = from.Format
	m.stream = from.stream
	m.scan = from.scan
	m.annotated = from.annotated
	m.onlyAnnotated = from.onlyAnnotated
	m.traced = from.traced
	m.receivedAt = from.receivedAt
	m.expiresAt = from.expiresAt
	m.ttl = from.ttl
	m.priority = from.priority
	m.resent = from.resent
	x := m.ensureExtras()
	*x = *from.ensureExtras()
	x.mesh.unshare()
}

// failure returns how a copy with roleFailed ended at its hop, regardless of its dead letter's
// outcome.
func (c *Copy) failure() (cause.Cause, *wire.State) {
	if x := c.extras().deadLetter; x != nil {
		return x.cause, x.original.State
	}
	return c.cause, c.outcome.State
}

// isGivenUp reports whether an optional copy has failed, and its hop does not have the message.
func (c *Copy) isGivenUp() bool {
	if c.role != roleFailed {
		return false
	}
	_, state := c.failure()
	return state.Kind == wire.Released
}

// standsInFor returns the required copy that c stands in for, or nil. That happens when a required
// copy fails over to the hop of the optional copy c, whose outcome then counts for both.
func (c *Copy) standsInFor() *Copy {
	for i := 0; c.role == roleSharedAfterFailover && i < len(c.delivery.copies); i++ {
		if other := &c.delivery.copies[i]; other.role == roleMerged && other.extras().standIn == c {
			return other
		}
	}
	return nil
}

// failOverAs handles a returned copy that stood in for a required copy. It turns c into that
// required copy, and repeats that copy's failover. The hop of c is tried again, unless it has
// released the message.
func (c *Copy) failOverAs(required *Copy, more *[]*Copy) retryStep {
	d := c.delivery
	hop := c.outlet()
	x := c.ensureExtras()
	from := required.extras()
	x.tried = from.tried
	x.triedAround = from.triedAround
	x.acquired = x.acquired || required.state == copySent
	for i, t := range d.plan.groups[required.group].targets {
		if c.cause == cause.Released && t.outlet == hop {
			x.tried = x.tried.With(int32(i))
		}
	}
	c.group = required.group
	c.target = required.target
	c.expires = required.expires
	c.droppable = required.droppable
	c.timed = required.timed
	c.isShared = required.isShared
	c.inDoubt = c.inDoubt || required.inDoubt
	c.role = roleRequired
	required.role = roleFailed
	step, _ := d.tryOtherRoutes(c, more)
	// The copy may have used up its delivery timeout at a hop that was down.
	if step == retryResend && c.outlet() != hop {
		c.expires = d.expiry(now(), c.plannedTarget())
	}
	return step
}

// tapProperties returns the link properties that answer a tap. The messages of passed links are
// never looked up, so a tap on their address gets a warning that it will see nothing.
func (pa *passing) tapProperties(r *receiver) wire.Map {
	properties := wire.Map{{Key: capTap, Value: true}}
	table := pa.node.table.Snapshot()
	isPassedWith := func(home string) bool { return pa.links.ClaimsSender(table, linkroute.Naming{Home: home}, r.address) }
	var warning string
	switch home := pa.someHome.Load(); {
	case !table.HasLinkRoutes():
		return properties
	case r.isPattern:
		warning = "the tap will see nothing of the links that a link route or a home passes to a broker"
	case isPassedWith(""):
		warning = "the tap will see nothing: a link route passes the links of this address to a broker"
	case home != nil && isPassedWith(*home):
		warning = "the tap will see nothing from listeners with a home: they pass the links of this address to a broker"
	default:
		return properties
	}
	return append(properties, wire.Map{{Key: wire.Symbol("fingerpost:warning"), Value: warning}}...)
}
