package linkroute

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// With a standby route, each passed link is also attached at the route's hop, without credit. That
// shows whether the broker would accept the link. A link to a queue is then detached there again.
//
// A topic retains messages only for its subscriptions, so a subscription's standby stays attached
// and collects messages. Once the table routes the link itself to the standby's place, the standby
// is called "due". It becomes the link's next far end when the old subscription is empty, and an
// ordinary move follows (move.go).

// standby is the state of a link that a standby route matches.
type standby struct {
	link *link
	// far is the far end of the latest try, which may have ended. It is nil if no attach was tried.
	far         *farEnd
	coordinator *brokerCoordinator // attached at that broker if the link needs transactions

	isSubscription bool
	isReady        bool // the broker has accepted the link, and a subscription is still attached
	isDue          bool // the table now routes the link itself to the standby's place
	isListed       bool // the standby is in Client.standbys
	isOfNewLink    bool // the link has attached after the standby route was added

	problem    string // why the latest try has failed
	retryAt    time.Time
	retryAfter time.Duration

	idle idleClock // idle time of the old subscription; runs while the standby is due
}

// mayStandBy reports whether the link has an address that means something at another broker.
func (l *link) mayStandBy() bool {
	return l.address != "" && !l.isOurs && !l.belongsToConnection() && !l.namesTemporary()
}

// subscribesBy reports whether the link would be a subscription if it used the given route.
func (l *link) subscribesBy(route *routetable.Route) bool {
	if l.isSender || l.readsStream {
		return false
	}
	k := cmp.Or(kindOfParent(route), l.kind, kindIn(capabilitiesOf(l.asked)), kindOfRoute(route), kindOfRoute(l.far.route))
	looksLikeTopic := strings.HasPrefix(l.address, "topic:") || amqp.ReadsInPlace(l.asked.Source)
	return l.isDurable() || k == topicKind || (k == "" && looksLikeTopic)
}

// kindOfRoute returns the kind that a route's capabilities name. The route may be nil.
func kindOfRoute(route *routetable.Route) kind {
	if route == nil {
		return ""
	}
	return kindIn([]wire.Symbol{wire.Symbol(survey.KindOfCapabilities(route.Capabilities))})
}

// servesOnlyStandbys reports whether the connection has far ends, and all of them are standbys.
func (b *broker) servesOnlyStandbys() bool {
	for far := range b.ends.All {
		if !far.isStandby() {
			return false
		}
	}
	return b.ends.Len() > 0
}

// transactedStandby returns the far end of a subscription's standby if the link needs transactions,
// and otherwise nil. That far end cannot change connections, so the session has to use the same
// connection to that broker.
func (l *link) transactedStandby() *farEnd {
	x := l.standby
	hasFarEnd := x != nil && x.far != nil && x.far.link != nil
	if !hasFarEnd || !x.isSubscription || !l.needsTransactions() {
		return nil
	}
	return x.far
}

// beginStandby is followStandby for a link that its first broker has just attached.
func (l *link) beginStandby() {
	l.followStandby()
	if l.standby != nil {
		l.standby.isOfNewLink = true
	}
}

// followStandby gives the link the standby that the table asks for. A standby that is due no longer
// needs a standby route.
func (l *link) followStandby() {
	c := l.client
	p, isDue := l.standbyIn(c.view, &c.home)
	if !isDue {
		l.placeStandby()
		p, isDue = l.standbyIn(c.view, &c.home)
	}
	x := l.standby
	if x == nil {
		return
	}
	if x.isDue != isDue {
		l.cancelMove()
		x.isDue = isDue
		x.idle = idleClock{}
	}
	if !isDue {
		return
	}
	if x.isRetryDue() {
		x.attach([]destination{p.destination})
	}
	if x.far.link != nil {
		x.far.setPlacement(p)
	}
	l.move.to = p.broker.Name
	if l.needsTransactions() { // The session's other links have to wait for it.
		l.wantMove()
	}
	x.list()
}

// placeStandby creates, retries or drops the link's standby according to the standby routes.
func (l *link) placeStandby() {
	c := l.client
	var lead pick.Lead
	if c.view.HasStandbyRoutes() && l.mayStandBy() {
		lead = c.view.LeadStandby(l.question(c.home.name))
	}
	if len(lead.Group.Matches) == 0 {
		l.dropStandby()
		return
	}
	ch, refusal := c.choiceOf(&lead, &l.subject)
	x := l.standby
	if x != nil && x.far != nil && indexOf(ch.all, x.far.place) >= 0 {
		if x.isRetryDue() {
			x.attach(c.order(ch))
		}
		return
	}
	l.dropStandby()
	x = &standby{link: l, isSubscription: l.subscribesBy(lead.Group.Matches[0].Route)}
	l.standby = x
	switch {
	case refusal != nil:
		x.problem = describe(refusal)
	case indexOf(ch.all, l.far.place) >= 0: // The link is there already.
		x.isReady = true
	default:
		x.attach(c.order(ch))
	}
}

// attach starts an attempt to attach the standby.
func (x *standby) attach(candidates []destination) {
	x.far = x.link.newFarEnd(candidates)
	x.far.connect()
	x.link.noteChange() // A transacted standby keeps its session on its connection.
}

// hasFailed reports whether the latest attempt has failed, so that a retry is needed.
func (x *standby) hasFailed() bool { return x.far != nil && x.far.link == nil && !x.isReady }

func (x *standby) isRetryDue() bool { return x.hasFailed() && isPast(x.retryAt) }

// retryStandby is called when the client's timer has fired.
func (l *link) retryStandby() {
	x := l.standby
	if x == nil || !x.hasFailed() {
		return
	}
	l.client.wakeAt(x.retryAt)
	if isPast(x.retryAt) {
		l.follow()
	}
}

// handleAnswer handles the broker's attach. The standby is marked as ready only later, by advance,
// because a detach that refuses the link may follow in the same input.
func (x *standby) handleAnswer(a *wire.Attach) {
	l := x.link
	if refusal := l.checkFilters(a); refusal != nil {
		x.refuse(refusal)
		return
	}
	x.coordinator = l.coordinatorFor(x.far)
	x.list()
}

// refuse ends an attempt whose broker could not serve the link.
func (x *standby) refuse(why *wire.Error) {
	x.detach(!x.isDurable())
	x.noteFailure(why, nil)
}

// handleGone deals with a far end that the broker has refused, or that was lost.
func (x *standby) handleGone() {
	x.leaveMove()
	x.noteFailure(cmp.Or(x.far.failure, newError(wire.CondDetachForced, "the broker has ended the link")), x.far.detail)
}

// noteFailure records a failed attempt and schedules a retry.
func (x *standby) noteFailure(e *wire.Error, detail error) {
	l := x.link
	problem := describeFailure(e, detail)
	if x.problem == "" && !l.isClosing() {
		l.client.router.Log.Warn("a link's standby is not ready",
			"address", clip(l.address), "hop", x.far.destination.broker.Name, "reason", clip(problem))
	}
	x.isReady = false
	x.coordinator = nil
	x.problem = problem
	x.retryAfter = min(max(2*x.retryAfter, firstRetry), lastRetry)
	x.retryAt = time.Now().Add(x.retryAfter)
	l.client.wakeAt(x.retryAt)
}

// isDurable reports whether a detach that closes the link would delete a durable subscription.
func (x *standby) isDurable() bool {
	return x.isSubscription && (x.link.isDurable() || x.link.asked.Source.Durable != 0)
}

// detach detaches the standby's far end, unless it has already ended.
func (x *standby) detach(closed bool) {
	if far := x.far; far != nil && far.link != nil {
		x.leaveMove()
		far.disown()
		far.detach(closed, nil)
	}
}

// dropStandby ends the link's standby, if it has one. Only the client deletes a durable subscription,
// by closing its link.
func (l *link) dropStandby() {
	x := l.standby
	if x == nil {
		return
	}
	if x.isDue {
		l.cancelMove()
	}
	isUnsubscribed := l.toClient == nil && l.toBroker != nil && l.toBroker.Closed
	x.detach(!x.isDurable() || isUnsubscribed)
	l.standby = nil
}

func (x *standby) list() {
	if c := x.link.client; !x.isListed {
		x.isListed = true
		c.standbys = append(c.standbys, x)
	}
}

func (c *Client) advanceStandbys() {
	for i := 0; i < len(c.standbys); i++ { // A step may add to the list.
		x := c.standbys[i]
		x.isListed = x.advance()
	}
	c.standbys = slices.DeleteFunc(c.standbys, func(x *standby) bool { return !x.isListed })
}

// advance performs the steps that are possible now. It reports whether any are left.
func (x *standby) advance() bool {
	l := x.link
	if l.standby != x || l.isClosing() {
		return false
	}
	if x.isBeingChecked() {
		x.finishCheck()
	}
	if x.isDue {
		x.watchOldSubscription()
		x.joinMove()
	}
	return x.isDue || x.isBeingChecked()
}

func (x *standby) isBeingChecked() bool { return x.far.link != nil && x.far.isAttached && !x.isReady }

// finishCheck marks an attached standby as ready, once its broker has accepted the coordinator link
// if one is needed.
func (x *standby) finishCheck() {
	switch co := x.coordinator; {
	case co != nil && co.failure != nil:
		x.refuse(co.refusal())
	case co == nil || co.isAttached:
		x.isReady = true
		x.problem = ""
		if !x.isSubscription {
			x.detach(true)
		}
	}
}
