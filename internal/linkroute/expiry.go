package linkroute

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// A client may hold a queue's messages until the token expires. The router does not give them back of its own accord:
// many brokers let the connection live, and another consumer would get them. If the broker ends the connection, its
// links go on at their next far ends, which get the messages back (see repeats.go).
//
// An open transaction is then rolled back, and a message, an outcome or a commit that is under way is in doubt. So once a
// hop has ended a login, links leave it at the last call, when they can choose the moment.

// isPastLastCall reports whether the link moves for a renewal that is urgent. If not yet, advance is called then.
func (l *link) isPastLastCall() bool {
	return l.move.isRenewal && l.far.broker != nil && l.c.hasCome(l.far.broker.conn.Token().LastCall())
}

// isExpiring reports whether the broker may end the far end's connection at any moment. advance is called when that changes.
func (far *farEnd) isExpiring() bool {
	if !far.isOutdated() {
		return false
	}
	c, token := far.broker.c, far.broker.conn.Token()
	return c.hasCome(token.LastCall()) && !c.hasCome(token.SafeFrom())
}

// isExpiring reports that of any moving link. The links then stay stopped, so that few outcomes are under way.
func (s *session) isExpiring() bool {
	return slices.ContainsFunc(s.move.links, func(l *link) bool { return l.far.isExpiring() })
}

// isOnlyConsumer reports whether the link is a durable subscription that is not shared. It may leave at the last call.
func (l *link) isOnlyConsumer() bool {
	return l.isDurable() && amqp.NamesTopic(l.asked.Source) && !slices.Contains(l.asked.Source.Capabilities, "shared")
}

// isExpected reports whether the connection has a successor and its token is about to expire, or has.
func (b *broker) isExpected() bool {
	return b.renewal.isOutdated && !b.isClosing && b.conn.Token().IsPastLastCall()
}

// handOverLinks lets the links of a connection that has ended go on without it, if all can. No frame of the client must
// be read between that end and this call.
func (b *broker) handOverLinks() {
	if b.renewal.hasEnded || !b.isExpected() {
		return
	}
	if b.renewal.hasEnded = true; b.conn.Token().IsExpiring() {
		b.hop.endsLogins.Store(true)
	}
	var links []*link
	for far := range b.ends {
		if far.isAttached && far.isVital() {
			if far != far.link.far || !far.link.canOutlive() {
				return
			}
			links = append(links, far.link)
		}
	}
	for _, l := range links {
		if l.moveInPlace(); l.next == nil || l.next.engine == nil && !l.next.isReady() {
			return
		}
	}
	for _, l := range links {
		l.next.owesReturns = !l.isJoined() || l.far.enlisted > 0 // A subscription would have lost messages.
		l.switchOver()
	}
	for _, l := range links {
		l.pump()
	}
}

// canOutlive reports whether nothing of the link is in doubt after the end of its connection.
func (l *link) canOutlive() bool {
	switch far := l.far; {
	case !l.move.isRenewal || l.isClosing():
		return false
	case l.isSender:
		return far.open == 0 && !far.presettles
	case far.open > far.kept || far.arriving != nil || l.returns.AreAwaited():
		return false
	case far.isQueue:
		return !far.presettles
	case l.isJoined() && far.enlisted == 0:
		return true
	default: // The address may be a topic. A loss there is noticed only if unsettled messages fail to come back.
		return l.move.changeover.probe != nil && !far.isSubscription && !far.presettles && (far.open > 0 || far.enlisted == 0)
	}
}
