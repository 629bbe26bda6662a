package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message that an adapter acknowledges to its sender must not be lost on its way to a broker, and
// a slow broker must not delay the other subscribers. The message is therefore routed once,
// pre-settled, and each copy for an amqp: hop then moves to its own unsettled delivery, called an
// attempt (outbox_attempt.go). The outbox (outbox.go) holds the message until the attempts have
// ended, and routes it again for each failure that its Retry covers.
//
// The guarantee also covers hops that look the message up again (an adapter or a neighbouring
// router), since they may lead to a broker. The attempt for such a hop is called a handover.
//
// For example, an adapter at router A calls SendDurable for an event, which a route translates to
// topic:news. A's neighbour B has a route from that topic to a broker, and an outbox on disk. The
// publish leaves these records:
//
//	at  record                                    which says                      file
//	A   the mesh's retained message and deposits  an unreachable router needs it  outbox_retained.go
//	A   a Receipt, in memory                      the sender awaits an answer     outbox_receipt.go
//	A   a stamp, in the message                   which message this is           adapter_repeats.go
//	A   viaKey and passesKey, in the message      A has routed it                 loop.go
//	A   handoverKey, in the attempt for B         B is to take it over            outbox_handover.go
//	B   an entry in Node.repeats                  another arrival is a repeat     adapter_repeats.go
//	B   a Receipt, on disk                        the broker does not have it     outbox_store.go
//
// Once B's receipt is on disk, B accepts the attempt. That ends A's receipt, and the sender gets its
// answer. B's receipt ends when the broker accepts B's own attempt.

// Retry says which failures of a durable message the node retries, instead of reporting them to the
// sender.
type Retry uint8

const (
	// RetryBackPressure is for a sender that still has the message. The node retries only a hop that is
	// full, and only for the delivery timeout. It never stores the message.
	RetryBackPressure Retry = iota

	// RetryOutages also retries a hop that is down or slow, without a time limit. A rejection is
	// reported to the sender. With an outbox on disk, it acts as RetryAll.
	RetryOutages

	// RetryAll is for a sender that cannot be told of a failure. A rejected message without a dead letter
	// is retried too.
	RetryAll
)

// covers reports whether a failure is retried instead of being reported to the sender.
func (r Retry) covers(why cause.Cause, o Outcome) bool {
	isAlwaysCovered := why == cause.BackPressure || why == cause.Withdrawn
	return isAlwaysCovered || r == RetryAll || (r == RetryOutages && o.Kind != wire.Rejected)
}

// durableRole is a delivery's role in sending a durable message. It is zero for other messages, and
// does not change while outlets have copies.
type durableRole struct {
	receipt *Receipt
	step    durableStep
	target  *planTarget // the hop that an attempt counts for; the lock of its connection guards it

	// plan is set for a retained message, and is used even if the table has changed since. The
	// message was stored (see Node.Deposit) for the routers that this plan does not reach. Under a
	// newer plan, a router could get neither a copy nor the stored message.
	plan *plan
}

// durableStep says which of a durable message's deliveries this is.
type durableStep uint8

const (
	firstRouting    durableStep = iota // the delivery makes the copies for all subscribers, and the attempts
	laterRouting                       // the delivery makes only attempts; the subscribers have their copies
	brokerAttempt                      // the only copy may go straight to a broker
	handoverAttempt                    // the only copy goes to an adapter or a neighbour
)

func (x *durableRole) isResend() bool { return x.step == laterRouting }

func (x *durableRole) isHandover() bool { return x.step == handoverAttempt }

func (x *durableRole) set(role durableRole) { *x = role }

func (x *durableRole) makeAttempt(isHandover bool) {
	x.step = brokerAttempt
	if isHandover {
		x.step = handoverAttempt
	}
}

// SendDurable is like [Inlet.SendAs] for a pre-settled message, except that some copies are sent
// unsettled and durable, and are retried. These are the copies for amqp: hops, and for hops that
// may lead to an amqp: hop. The receipt is nil if there is no such hop. [Node.SetResendOptions]
// must have been called for the address's scheme.
func (in *Inlet) SendDurable(address string, payload []byte, retry Retry) (*Receipt, error) {
	return in.sendDurable(address, payload, retry, false)
}

// RepeatDurable is like [Inlet.SendDurable] with [RetryAll], for a message that the other
// subscribers have already had. It makes only the durable copies.
func (in *Inlet) RepeatDurable(address string, payload []byte) (*Receipt, error) {
	return in.sendDurable(address, payload, RetryAll, true)
}

func (in *Inlet) sendDurable(address string, payload []byte, retry Retry, isResend bool) (r *Receipt, err error) {
	var id stamp
	var deposits []*Receipt
	p, table := in.planOf(address, payload)
	var role durableRole
	if isResend {
		role.step = laterRouting
	}
	if p != nil {
		if names := in.link.retainedNames(address, p); len(names) > 0 {
			id, deposits = in.logForMesh(names, payload, retry, table)
			role.plan = p
		}
	}
	hasAttempts := p != nil && p.hasTarget((*planTarget).isDurable)
	if hasAttempts || len(deposits) > 0 {
		r = in.conn.node.outbox.add(address, withDurableHeader(payload), retry, p.hasTarget((*planTarget).isBroker))
		r.await(deposits)
	}
	if hasAttempts {
		role.receipt = r
		return r, in.send(address, payload, nil, role, id)
	}
	if r != nil { // The receipt waits only for its deposits.
		r.endRouting(true)
	}
	if !isResend {
		err = in.send(address, payload, nil, role, stamp{})
	}
	return r, err
}

// MustWait reports whether the adapter has to make the sender of a durable message wait. That is
// the case if the outbox is full for one of the message's hops, or if the message is for a cluster
// that has removed this router. It is true only while the cheaper [Node.MayHaveToWait] is true.
func (in *Inlet) MustWait(address string, payload []byte) bool {
	if x := &in.conn.node.cluster; x.isRemoved.Load() && x.isShared(address) {
		return true
	}
	p, _ := in.planOf(address, payload)
	return p != nil && in.link.isOutboxFull(address, p)
}

// isOutboxFull reports whether the outbox is full for a hop of a plan, or for an unreachable router
// for which the message would be stored.
func (l *inboundLink) isOutboxFull(address string, p *plan) bool {
	o := l.conn.node.outbox
	return p.hasTarget(o.isFull) || slices.ContainsFunc(l.retainedNames(address, p), func(name string) bool { return o.retainer.IsFull(name) })
}

// planOf is planAndTable for a payload. The plan is nil if the payload is malformed or too large.
func (in *Inlet) planOf(address string, payload []byte) (*plan, *routetable.Snapshot) {
	c := in.conn
	c.lock()
	defer c.release()
	d := newDelivery(c, in.link, nil)
	defer d.recycle()
	x := d.ensureExtras()
	d.Payload = payload
	x.origin.source = in.link.inlet.source
	x.naming.lookupAs = address
	if len(payload) > in.most || wire.ScanHead(payload, &d.scan) != nil {
		return nil, nil
	}
	return in.link.planAndTable(&d.Message)
}

// withDurableHeader returns a copy of a well-formed message whose header says durable.
func withDurableHeader(payload []byte) []byte {
	var s wire.Sections
	wire.ScanHead(payload, &s)
	var h wire.Header
	if s.Header.Present() {
		if _, err := h.Parse(s.Header.Of(payload)); err != nil {
			return slices.Clone(payload) // The hop rejects it.
		}
	}
	h.Durable = true
	return slices.Concat(h.Append(nil), payload[s.Header.End:])
}

// isDurable reports whether a durable message has to reach the target.
func (t *planTarget) isDurable() bool { return t.isBroker() || t.takesOver() }

// isBroker reports whether the target is a required amqp: hop.
func (t *planTarget) isBroker() bool {
	return t.queue != nil && !t.optional && t.hop.IsDialled()
}

// hopName identifies the target's hop in the outbox.
func (t *planTarget) hopName() string { return masked(t.hop.Text) }

// hasTarget reports whether f holds for any target of the plan.
func (p *plan) hasTarget(f func(*planTarget) bool) bool {
	for _, t := range p.targets {
		if f(t) {
			return true
		}
	}
	return false
}

// leadsTo reports whether f holds for a target, or for any target that its name leads to.
func (p *plan) leadsTo(t *planTarget, f func(*planTarget) bool) bool {
	for _, gi := range t.inner {
		for i := range p.groups[gi].targets {
			if p.leadsTo(&p.groups[gi].targets[i], f) {
				return true
			}
		}
	}
	return f(t)
}
