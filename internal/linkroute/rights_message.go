package linkroute

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername/inframe"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The rights of a link (rights.go) do not cover a message that names further destinations. RabbitMQ
// also routes by the keys in the x-cc annotation, and another router may route by a message's own address
// instead of the link's target. So where a sender uses the router's login, those names are checked too.
//
// For example, alice may send to `orders.*`, and her link to "orders.uk" is passed to another router.
// A message whose to is "billing" is rejected, and the link goes on.

// messageChecks says what is checked in each message on a sender's far end.
type messageChecks struct {
	// limit restricts the names in x-cc. It is the zero value if the client's list allows every
	// name.
	limit brokername.Limit
	// ownAddress is set if the far end is at another router, which may route by a message's own
	// address instead of the link's target.
	ownAddress bool
}

func (x messageChecks) isNeeded() bool { return x.limit.IsSet() || x.ownAddress }

// setChecks decides on the checks of a far end that is attached.
func (far *farEnd) setChecks() {
	c := far.link.client
	far.checks = messageChecks{}
	if far.isSender && c.needsEntry(&far.destination) {
		_, isRouter := far.broker.conn.Engine.Remote().Properties.Get(nodeIDProperty)
		far.checks = messageChecks{limit: access.LimitOf(c.listFor(true)), ownAddress: isRouter}
	}
}

// admit checks the names in the message that p begins. If it returns false, the message is waiting
// for more frames or has been discarded.
func (l *link) admit(p *part, far *farEnd) bool {
	var head inframe.Head
	if far.checks.limit.IsSet() {
		var isKnown bool
		head, isKnown = l.headOf(p)
		if !isKnown {
			return false
		}
	}
	if head.IsPlain() && !far.checks.ownAddress {
		return true
	}
	to, isKnown := l.addressOf(p)
	if !isKnown {
		return false
	}
	refusal := l.checkMessage(far, head, to)
	switch {
	case refusal == nil:
	case p.delivery.isAborted:
		p.delivery.discardAborted()
	default:
		p.delivery.reject(refusal)
	}
	return refusal == nil
}

// checkMessage returns an error if a message with the given head and to address may not be sent on
// far.
func (l *link) checkMessage(far *farEnd, head inframe.Head, to []byte) *wire.Error {
	if !head.IsPlain() {
		target := cmp.Or(l.created, far.address)
		if l.isAnonymous() && target == "" {
			target = string(to)
		}
		if err := head.Check(far.checks.limit, target); err != nil {
			return asRefusal(err)
		}
	}
	if !far.checks.ownAddress || len(to) == 0 {
		return nil
	}
	hasEntry := l.isAnonymous() || string(to) == l.address
	if hasEntry && (!far.checks.limit.IsSet() || brokername.IsPlain(string(to))) {
		return nil
	}
	unrouted := far.destination
	unrouted.address = ""
	unrouted.route = nil
	return l.client.checkRights(&unrouted, new(l.client.Naming().subjectFor(string(to), true)))
}
