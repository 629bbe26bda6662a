package linkroute

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// A client may hold a queue's messages until the token expires. The router does not give them back of its own accord:
// many brokers let the connection live, and another consumer would get them. If the broker ends the connection, its
// links go on at their next far ends, which get the messages back (see repeats.go).
//
// A message or a commit that is under way at that moment would be in doubt. So at the last call the session splits, between
// two transactions. Its senders go ahead to the new connection, and later transactions are there. The router takes the
// outcomes of the receivers that stay behind (see standin.go).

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
	return slices.ContainsFunc(s.move.links, func(l *link) bool {
		return slices.ContainsFunc(l.ends, func(far *farEnd) bool { return far != l.next && far.isExpiring() })
	})
}

// isUrgent reports whether the link's renewal goes before the table. If the session's move has been refused, that begins
// when the token is late, since a subscription needs the time for its backlog and its publishers' commits.
func (l *link) isUrgent() bool {
	if l.s.move.isRefused && l.far.isOutdated() {
		token := l.far.broker.conn.Token()
		return token.IsLate() && !l.c.hasCome(token.SafeFrom())
	}
	return l.far.isExpiring()
}

// advanceSplit lets the senders of an expiring session change connections without its receivers.
func (s *session) advanceSplit() {
	m := &s.move
	maySplit := s.transactions == 0 && !s.isEnding() && s.isExpiring() && !slices.ContainsFunc(m.links, (*link).preventsSplit)
	if !maySplit && !m.holdsSenders {
		return
	}
	senders := slices.DeleteFunc(slices.Clone(m.links), func(l *link) bool { return !l.isSender || !l.move.isRenewal })
	if m.holdsSenders = maySplit; maySplit {
		s.leaveBehind(nil)
	}
	if maySplit && !slices.ContainsFunc(senders, func(l *link) bool { return l.unsettled() > 0 }) {
		for _, l := range senders {
			l.switchOver()
		}
	}
	for _, l := range senders {
		l.pump()
	}
}

// preventsSplit reports whether a sender cannot go ahead, or a receiver has a message that only its broker can return.
func (l *link) preventsSplit() bool {
	if l.isSender {
		return l.move.isRenewal && !l.next.isReady() || !l.move.isRenewal && l.needsRenewal()
	}
	return l.far.isOutdated() && l.far.open > l.far.kept
}

// leaveBehind notes that the session's transactions leave its outdated connections, except one, which may be nil.
func (s *session) leaveBehind(except *broker) {
	for b, bs := range s.far {
		bs.isBehind = bs.isBehind || b.renewal.isOutdated && b != except
	}
}

// staysBehind reports whether the far end is on a connection that its session's transactions have left. A sender that is
// about to follow them does not count.
func (far *farEnd) staysBehind() bool {
	l := far.link
	if l == nil || !far.isOutdated() || l.isSender && l.move.isRenewal && far != l.next {
		return false
	}
	bs := l.s.far[far.broker] // A deferred far end has no session of its own yet.
	return bs != nil && bs.isBehind
}

// isOnlyConsumer reports whether the link has a subscription to itself that outlasts its far end. It may leave at the
// last call.
func (l *link) isOnlyConsumer() bool {
	return l.far.subscription.IsPrivate() ||
		l.isDurable() && amqp.NamesTopic(l.asked.Source) && !slices.Contains(l.asked.Source.Capabilities, "shared")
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
	b.renewal.hasEnded = true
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
	case far.subscription.Exists() && !l.next.isReady(): // It has ended with its last link.
		return false
	case far.isQueue:
		return !far.presettles
	case l.isJoined() && far.enlisted == 0:
		return true
	default: // The address may be a topic. A loss there is noticed only if unsettled messages fail to come back.
		return l.move.changeover.probe != nil && !far.isSubscription && !far.presettles && (far.open > 0 || far.enlisted == 0)
	}
}
