package dataplane

import (
	"unique"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/routetable"
)

// An edit can give a link route to an address whose links the node is serving. Those links are then
// handed over to linkroute, without a detach, and that needs their original attach again.
//
// For example, after `orders --> amqp://a` has become a link route:
//
//	a sender of "orders"     before its next message (ClaimTransfer), or by the clock (passClaimedLinks)
//	a receiver of "orders"   by the clock, once it has no copy in flight
//	an anonymous sender      before its first message to "orders"
//
// A message that is routed before its link has been handed over gets a hiddenPlan.

// ClaimTransfer hands a sender over before a message that is to be passed, or that belongs to a
// transaction.
func (c *conn) ClaimTransfer(l *engine.Link, t *wire.Transfer, payload []byte) (mayClaimNext bool) {
	if !c.mayPassLinks() {
		return false
	}
	in, ok := l.Context.(*inboundLink)
	if !ok || in.asked == (askedAttach{}) {
		return true
	}
	revision := c.node.table.Snapshot().Revision()
	isClaimed := false
	switch {
	case c.passed != nil && wire.PeekState(t.State) == wire.Transactional:
		isClaimed = true // Only linkroute knows the client's transactions.
	case in.hasTarget:
		isClaimed = !in.isUnclaimedAt(revision) && c.node.passing.links.Claims(c.naming(), recallAttach(l))
	case c.claimsRouter(): // Another router may have given the message another address to route by.
	default:
		isClaimed = c.passing().ClaimsMessage(payload, !t.More)
	}
	if !isClaimed {
		in.noteUnclaimed(revision)
		return true
	}
	c.forwardPending()
	in.passToBroker()
	return true
}

// askedAttach holds the encoded attach of a link, without its name and address, for a later
// hand-over. Most links share the same value with many others. A link with the zero value is never
// handed over.
type askedAttach = unique.Handle[string]

func (c *conn) rememberAttach(l *engine.Link) (none askedAttach) {
	if !c.client.accepted || c.member != nil || c.client.front != nil {
		return none
	}
	a := *l.Remote()
	a.Name = ""
	a.Handle = 0
	a.Unsettled = nil
	if l.IsSender() {
		a.Source = new(*a.Source)
		a.Source.Address = ""
		a.Source.HasAddress = false
	} else {
		a.Target = new(*a.Target)
		a.Target.Address = ""
		a.Target.HasAddress = false
	}
	return unique.Make(string(a.Append(nil)))
}

// recallAttach returns the attach of a link that may be handed over, and otherwise nil.
func recallAttach(l *engine.Link) *wire.Attach {
	var a wire.Attach
	recall := func(asked askedAttach) bool {
		if asked == (askedAttach{}) {
			return false
		}
		_, err := a.Parse([]byte(asked.Value()))
		a.Name = l.Name()
		return err == nil
	}
	if in, ok := l.Context.(*inboundLink); ok && recall(in.asked) {
		a.Target.Address = in.target
		return &a
	}
	if r, ok := l.Context.(*receiver); ok && recall(r.asked) {
		a.Source.Address = r.address
		return &a
	}
	return nil
}

// passToBroker gives the link to linkroute. The messages that have arrived are routed and answered
// as before.
func (l *inboundLink) passToBroker() {
	c := l.conn
	el := l.link
	c.links--
	c.node.stats.count.by.links[l.class()].Add(-1)
	l.leave()
	l.unwatchIfIdle()
	past := linkroute.Past{AttachedAt: l.attachedAt}
	if last := l.plans.last; l.hasTarget && last != nil && last.hops.dialled { // The link route may lead to the same queue.
		past.HasRoutedMessages = func() bool { return l.credit.inFlight > 0 }
	}
	c.passing().Adopt(el, recallAttach(el), past)
}

// passToBroker hands the link of a receiver that has no copies to linkroute.
func (r *receiver) passToBroker() {
	c := r.conn
	el := r.link
	c.links--
	c.node.stats.count.by.links[linkReceiver].Add(-1)
	r.close()
	c.passing().Adopt(el, recallAttach(el), linkroute.Past{})
}

// eachClaimed calls f for each link that the node serves itself, but that should be passed
// according to the function claims. The caller holds the lock.
func (c *conn) eachClaimed(claims func(linkroute.Naming, *wire.Attach) bool, f func(*engine.Link)) {
	c.transport.Engine.Links(func(l *engine.Link) {
		if a := recallAttach(l); a != nil && claims(c.naming(), a) {
			f(l)
		}
	})
}

// passClaimedLinks passes the links that a link route now claims. It reports whether any link must
// first wait for its deliveries. The caller holds the lock.
func (c *conn) passClaimedLinks() (isWaiting bool) {
	if !c.mayPassLinks() || !c.transport.Engine.IsOpen() {
		return false
	}
	c.eachClaimed(c.node.passing.links.Claims, func(l *engine.Link) {
		switch r, isReceiver := l.Context.(*receiver); {
		case l.IsReceiving(), isReceiver && (r.Busy() > 0 || l.HasUnsettled() || l.IsSending()):
			isWaiting = true
		case isReceiver:
			r.passToBroker()
		default:
			l.Context.(*inboundLink).passToBroker()
		}
	})
	return isWaiting || c.transport.Engine.OwesAnswers()
}

// hiddenPlan returns the plan for a message on a link that a link route now claims, but that has
// not been handed over. The plan uses the message routes that the link route hides. It is nil if
// there are none, and for any other link. The caller holds the lock.
func (l *inboundLink) hiddenPlan(table *routetable.Snapshot, d *delivery) *plan {
	c := l.conn
	if l.isUnclaimedAt(table.Revision()) || !c.client.accepted || l.kind != senderLink {
		return nil
	}
	to, hasTo := d.lookupName()
	address := l.target
	if !l.hasTarget && !c.claimsRouter() {
		address = string(to)
	}
	if !c.node.passing.links.ClaimsSender(table, c.naming(), address) {
		// ClaimTransfer notes this for all other links.
		if c.client.front != nil && l.hasTarget {
			l.noteUnclaimed(table.Revision())
		}
		return nil
	}
	hidden := table.WithoutLinkRoutesFor(address)
	p, _ := c.node.plans.makePlan(c.inquire(hidden, &d.Message), l, string(to), hasTo)
	if !p.hasReceiver() {
		return nil
	}
	p.hidden = hidden
	return p
}

// isUnclaimedAt reports whether the link's latest message was found to need no link route in the
// given revision of the table.
func (l *inboundLink) isUnclaimedAt(revision uint64) bool { return l.unclaimedAt == revision+1 }

func (l *inboundLink) noteUnclaimed(revision uint64) { l.unclaimedAt = revision + 1 }
