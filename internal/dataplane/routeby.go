package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A message may be routed by a name that the router gives it, such as a dead-letter name. The bare
// message cannot change, so the name travels to the next router in a delivery annotation. There it
// replaces the message's own address in every respect, and is passed on. Receivers and brokers
// never get the annotation, and it is trusted only from routers.
//
// For example, the dead letter of a message to orders still has that address, but both this router and
// the next look it up as dlq.

// routeByKey is the delivery annotation that holds the name.
const routeByKey = "x-opt-fingerpost-route-by"

// messageNaming says which address a message is routed by, if not by its "to" property.
type messageNaming struct {
	given    string // replaces the message's own address: see routeBy
	onward   string // what replaces the message's own address at the next router
	lookupAs string // the address to look up at this router only, as an inlet or a neighbour says
	byTarget bool   // the link's target outranks the message's own address
}

// give replaces the message's own address. isTarget says that name is the target of its link.
func (x *messageNaming) give(name string, isTarget bool) {
	x.given = name
	x.onward = name
	x.byTarget = isTarget
}

// preferTarget lets the link's target outrank the message's own address. With isPassedOn, the target
// also replaces that address at the next router.
func (x *messageNaming) preferTarget(target string, isPassedOn bool) {
	x.byTarget = true
	if isPassedOn {
		x.onward = target
	}
}

// routeBy makes a message of the link be routed by name instead of its own address, here and at
// later routers. It is called before conn.forward, and name must not be a view of a payload. If
// name is the link's target, the message is treated as having no address.
func (l *inboundLink) routeBy(d *delivery, name string) {
	l.giveName(d, name)
	// Only dead letters and pulled messages are given a name here.
	d.extra.need.raise(needReceiver)
}

func (l *inboundLink) giveName(d *delivery, name string) {
	d.ensureExtras().naming.give(name, l.hasTarget && l.target == name)
}

// readGivenName applies the name that the router at the other end has given a message, if any.
func (l *inboundLink) readGivenName(d *delivery) {
	section := d.scan.DeliveryAnnotations.Of(d.Payload)
	if len(section) == 0 || !l.conn.claimsRouter() || !l.rules().takesNames || d.extras().naming.given != "" {
		return
	}
	raw, ok, err := wire.LookupAnnotation(section, routeByKey)
	if !ok || err != nil {
		return
	}
	switch name, _ := textOf(raw); string(name) {
	case "":
	case l.target: // This is the usual case, and needs no copy of the name.
		l.giveName(d, l.target)
	default:
		l.giveName(d, string(name))
	}
}

// ownAddress returns the name that the message was given, or else its "to" property. The result may
// be a view of the payload.
func (m *Message) ownAddress() (address []byte, ok bool) {
	if name := m.extras().naming.given; name != "" {
		return bytesOf(name), true
	}
	return m.To()
}

// carriedNames returns the addresses in the message that a later hop can read: the name that it was given,
// and its "to" property. Either may be empty, or a view of the payload.
func (m *Message) carriedNames() [2]string {
	to, _ := m.To()
	return [2]string{m.extras().naming.given, view(to)}
}

// takesGivenNames reports whether the queue leads to a dialled router. The caller holds the lock.
func (q *sendQueue) takesGivenNames() bool { return q.peer != nil && q.peer.nodeID != "" }

// queueFor returns the send queue for the message's copy to a target, or nil if the target has no
// queue. The caller holds the lock of d.conn.
func (d *delivery) queueFor(t *planTarget) *sendQueue {
	if t.isShard {
		return d.queueAtHost(t)
	}
	return t.queue
}

// queueAtHost is queueFor for a hop without a name. A message with a given name never uses an anonymous
// link, since a broker would then route it by its "to" property.
func (d *delivery) queueAtHost(t *planTarget) *sendQueue {
	if d.extras().naming.given != "" && t.member == nil {
		key := d.link.targetKey(d.ownTarget())
		key.terminus = t.queue.terminus
		return d.conn.node.hops.queueFor(t.hop, key)
	}
	return d.link.shardQueueFor(t)
}
