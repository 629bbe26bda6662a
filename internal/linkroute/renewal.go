package linkroute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker closes a connection when the hop's token expires. If it takes a new token on that connection, no link
// notices. Otherwise the client gets a successor: a second connection to that broker, with a new token. Once it is open,
// the old one is outdated. Its links then move as they would to another broker (move.go), and it is closed as unused.
//
// The successor has the same container id, because that is a part of a durable subscription's name. Other links
// get new names there: see farEnd.isNameTaken.

// brokerRenewal is the state of a connection's replacement.
type brokerRenewal struct {
	timer      *time.Timer // nil unless the login expires
	address    int         // the index of the address that was dialled
	replaces   *broker     // not nil while this one is a successor that has yet to open
	replaced   *broker     // the same afterwards, until it has attached a link
	isOutdated bool        // its successor has opened
	hasEnded   bool        // handOverLinks has run
	hasWarned  bool
}

// scheduleRenewal has a connection that has just opened replaced before its token expires.
func (b *broker) scheduleRenewal() {
	if at := b.conn.Token().RenewAt; !at.IsZero() {
		b.renewal.timer = time.AfterFunc(time.Until(at), func() { b.c.conn.Do(b.renew) })
	}
}

func (b *broker) isInUse() bool {
	return !b.isClosing && b.conn.Engine.IsOpen() && b.c.phase != closing && b.c.ctx.Err() == nil
}

var errPinned = errors.New("the client has a link that cannot move: a stream, a temporary queue, a no-local receiver or a management link")

// renew gives the connection a new token, or has it replaced.
func (b *broker) renew() {
	if !b.isInUse() || !b.conn.TakesNewToken() {
		b.dialSuccessor()
		return
	}
	go func() { // It ends with the connection, or with the client's dials.
		err := b.conn.RenewToken(b.c.ctx)
		b.c.conn.Do(func() {
			if err != nil {
				b.dialSuccessor()
			} else if b.isInUse() {
				b.scheduleRenewal()
			}
		})
	}()
}

func (b *broker) dialSuccessor() {
	c := b.c
	if !b.isInUse() {
		return
	}
	if b.hasPinnedLink() {
		b.retryRenewal(errPinned)
		return
	}
	addresses, problem := c.dialOptions(&b.Broker)
	if problem != nil {
		b.retryRenewal(errors.New(problem.Description))
		return
	}
	next := c.addBroker(b.Broker)
	next.renewal.replaces, next.renewal.address = b, min(b.renewal.address, len(addresses)-1)
	o := addresses[next.renewal.address]
	o.Replaces = b.conn.Token()
	allowOthers(&o)
	go func() { // Client.Defer waits for it.
		ctx, cancel := context.WithTimeout(c.ctx, amqp.HandshakeTimeout)
		defer cancel()
		if err := next.dialAt(ctx, o); err != nil {
			c.conn.Do(func() {
				next.failDial(err)
				b.retryRenewal(err)
			})
		}
	}()
}

// hasPinnedLink reports whether the connection has to stay. To move its other links would only split the client's transactions.
func (b *broker) hasPinnedLink() bool {
	for far := range b.ends {
		if far.link != nil && far.link.isPinned(far) {
			return true
		}
	}
	return false
}

// retryRenewal has renew called again later. A connection gets one warning.
func (b *broker) retryRenewal(why error) {
	if !b.isInUse() {
		return
	}
	token := b.conn.Token()
	b.renewal.timer.Reset(token.RetryDelay())
	if !b.renewal.hasWarned {
		b.renewal.hasWarned = true
		b.c.r.Log.Warn("failed to renew the hop connection of passed links; retrying", "hop", b.Name,
			"from", b.c.conn.RemoteAddr().String(), "tokenExpiry", token.Expiry, "error", clip(why.Error()))
	}
}

// takeOver makes a successor that has opened the client's connection to its broker.
func (b *broker) takeOver() {
	old := b.renewal.replaces
	if !old.isInUse() {
		b.close(nil)
		return
	}
	if old.hasPinnedLink() { // It was attached during the dial.
		b.close(nil)
		old.retryRenewal(errPinned)
		return
	}
	if b.conn.Engine.Remote().IsRefusal() {
		b.close(nil)
		old.retryRenewal(errors.New("the broker refuses a second connection of the client; if it lets connections outlive tokens, set oauth.keepConnections"))
		return
	}
	b.renewal.replaces, b.renewal.replaced, old.renewal.isOutdated, b.c.isStale = nil, old, true, true
}

// handBack makes the old connection the client's again if its successor has ended without a link. Some brokers refuse a
// connection only after their open.
func (b *broker) handBack() {
	if old := b.renewal.replaced; old != nil && !b.isClosing && old.isInUse() {
		old.renewal.isOutdated, b.c.isStale = false, true
		old.retryRenewal(errors.New(describe(b.failure)))
	}
}

// isPinned reports whether the link cannot go on at another connection. A second reader of a stream starts anew, and
// so does a queue's browser. Only the capability tells a topic from those.
func (l *link) isPinned(far *farEnd) bool {
	return l.belongsToConnection() || l.isDurable() && l.address == "" || far.isLog || far.isNoLocal || !l.isSender && readsInPlace(l.asked.Source)
}

func readsInPlace(s *wire.Source) bool {
	return s != nil && s.DistributionMode == "copy" && !slices.Contains(s.Capabilities, "topic")
}

// noteSource notes what the client's attach and the broker's answer say of a receiver's source.
func (far *farEnd) noteSource(answer *wire.Attach, isRouter bool) {
	l := far.link
	if l.isSender || l.asked.Source == nil || answer.Source == nil {
		return
	}
	asked := withAddress(l.asked, false, far.address).Source
	far.isLog = readsInPlace(asked) || readsInPlace(answer.Source) && !amqp.NamesTopic(asked)
	far.isTopic = amqp.NamesTopic(asked) || amqp.NamesTopic(answer.Source)
	far.isSubscription = !isRouter && amqp.NamesSubscription(asked, answer.Source)
	far.isQueue = l.isDurable() || !far.isTopic && (amqp.NamesQueue(asked) || amqp.NamesQueue(answer.Source))
	far.willBeLeft = far.broker.conn.WillBeReplaced() && !l.isPinned(far)
	if far.subscription.Exists() {
		far.isQueue, far.isSubscription = true, false
	}
}

// prepareForRenewals changes a receiver's attach so that the broker keeps its messages for the next far end. The two share
// one subscription if they can. The router does the pre-settling, because Artemis may forget a pre-settled message that it
// is about to send when a link is stopped, even by a drain.
func (far *farEnd) prepareForRenewals(a *wire.Attach) *wire.Error {
	l := far.link
	if l.isSender {
		return nil
	}
	far.isNoLocal = a.Source != nil && far.broker.conn.FiltersByConnection(a.Source)
	if l.isPinned(far) {
		return nil
	}
	if a.SndSettleMode == wire.SenderSettled && far.broker.conn.WillBeReplaced() {
		a.SndSettleMode, far.presettled = wire.SenderUnsettled, &engine.InDelivery{Settled: true}
	}
	previous := cmp.Or(l.far, far).subscription
	far.subscription, a.Name, a.Source = far.broker.conn.Subscribe(a.Name, a.Source, previous)
	if l.move.isRenewal && previous.Exists() && far.subscription != previous {
		return newError(wire.CondPreconditionFailed, "%v", amqp.ErrOtherMember)
	}
	return nil
}

func (far *farEnd) isOutdated() bool {
	return far.broker != nil && far.broker.renewal.isOutdated && !far.isDetaching && !far.isLeft
}

// needsRenewal reports whether the link has to leave an outdated connection.
func (l *link) needsRenewal() bool {
	return slices.ContainsFunc(l.ends, func(far *farEnd) bool { return far != l.next && far.isOutdated() && !l.isPinned(far) })
}

// moveInPlace attaches the link once more where it is. An anonymous sender does so also if only its other far ends
// are outdated, since its messages have to pause with the session.
func (l *link) moveInPlace() {
	if l.next != nil && l.next.place == l.far.place {
		return
	}
	l.dropNext()
	next := l.newFarEnd([]destination{l.far.destination})
	l.move.to, l.next, next.isDeferred = l.far.destination.broker.Name, next, l.isDurable()
	h := &l.move.changeover
	if l.far.isSubscription && h.tries >= amqp.TriesBeforeProbe && l.readsAhead() {
		h.overlap = new(amqp.Overlap)
	}
	if h.mark, h.returned, h.step = l.far.changes(), l.far.returned, notDrained; h.roundEnd.IsZero() && l.far.broker != nil {
		h.roundEnd = l.far.broker.conn.Token().RoundEnd()
	}
	next.connect()
	next.passedOver = l.far.passedOver
}

// leaveOutdated detaches the other far ends of an anonymous sender that has moved from old.
func (l *link) leaveOutdated(old *farEnd) {
	for _, far := range slices.Clone(l.ends) {
		if far != old && l.isOther(far) && far.isOutdated() && far.open == 0 {
			far.abandon()
		}
	}
}

// sessionsBroker returns the outdated connection on which a new far end has to be attached, or nil. The links of a
// session use one connection until they move together or split, because a transaction cannot span two.
func (far *farEnd) sessionsBroker() *broker {
	l := far.link
	if far == l.next && l.far != nil || l.isPinned(far) {
		return nil
	}
	for _, b := range l.c.brokers {
		if !b.renewal.isOutdated || b.isClosing || b.Key != far.key {
			continue
		}
		for other := range b.ends {
			if x := other.link; x != nil && x.s == l.s && other.isOutdated() && !x.isPinned(other) && !other.staysBehind() {
				l.c.isStale = true // The link joins the move.
				return b
			}
		}
	}
	return nil
}
