package linkroute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Before links are moved to a broker, an operator wants to know that it would accept them. With a
// standby route, each passed link is also attached at the route's hop, without credit:
//
//	standbyAttaching --> standbyChecking --> standbyReady
//	    ^      |               |                  |
//	    |      v               v                  | a subscription's far end is lost
//	    +---- standbyFailed <---------------------+
//	 after a pause
//
// A link to a queue is detached there again once it is ready. A topic retains messages only for its
// subscriptions, so a subscription's standby stays attached and collects messages, until the link
// moves to it (standby_due.go). A standby that fails does not disturb its link.

// standbyState says how far the check of a standby has come.
type standbyState uint8

const (
	standbyUntried   standbyState = iota // no attach is tried: the route leads nowhere that the client may use
	standbyAttaching                     // the broker has not answered
	standbyChecking                      // the broker has attached the link; a coordinator may be outstanding
	standbyReady                         // the broker has accepted the link, or the link is there already
	standbyFailed                        // the latest try has failed, and another follows
)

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

	retry retry
	idle  idleClock // idle time of the old subscription; runs while the standby is due
}

func (x *standby) state() standbyState {
	switch {
	case x.isReady:
		return standbyReady
	case x.far == nil:
		return standbyUntried
	case x.far.isDisowned():
		return standbyFailed
	case x.far.isAttached:
		return standbyChecking
	}
	return standbyAttaching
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
	hasFarEnd := x != nil && x.far != nil && !x.far.isDisowned()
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
	x.setDue(isDue)
	if isDue {
		x.prepareMove(p)
	}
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
	if x != nil && x.far != nil && indexOf(ch.all, x.far.place) >= 0 { // The standby is in the right place.
		if x.isRetryDue() {
			x.attach(c.order(ch))
		}
		return
	}
	l.dropStandby()
	l.standby = &standby{link: l, isSubscription: l.subscribesBy(lead.Group.Matches[0].Route)}
	l.standby.begin(ch, refusal)
}

// begin makes the first try of a new standby. refusal says why ch is empty, if it is.
func (x *standby) begin(ch choice, refusal *wire.Error) {
	switch {
	case refusal != nil:
		x.retry = retry{problem: describe(refusal), condition: refusal.Condition}
	case indexOf(ch.all, x.link.far.place) >= 0: // The link is there already.
		x.isReady = true
	default:
		x.attach(x.link.client.order(ch))
	}
}

// attach starts an attempt to attach the standby.
func (x *standby) attach(candidates []destination) {
	x.far = x.link.newFarEnd(candidates)
	x.far.connect()
	x.link.noteChange() // A transacted standby keeps its session on its connection.
}

func (x *standby) isRetryDue() bool { return x.state() == standbyFailed && isPast(x.retry.at) }

// retryStandby is called when the client's timer has fired.
func (l *link) retryStandby() {
	x := l.standby
	if x == nil || x.state() != standbyFailed {
		return
	}
	l.client.wakeAt(x.retry.at)
	if isPast(x.retry.at) {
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

// finishCheck marks an attached standby as ready, once its broker has accepted the coordinator link
// if one is needed.
func (x *standby) finishCheck() {
	switch co := x.coordinator; {
	case co != nil && co.failure != nil:
		x.refuse(co.refusal())
	case co == nil || co.isAttached:
		x.isReady = true
		x.retry.problem = ""
		if !x.isSubscription {
			x.detach(true)
		}
	}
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
	if x.retry.problem == "" && !l.isClosing() {
		l.client.router.Log.Warn("a link's standby is not ready",
			"address", clip(l.address), "hop", x.far.destination.broker.Name, "reason", clip(problem))
	}
	x.isReady = false
	x.coordinator = nil
	x.retry.noteFailure(problem, e.Condition)
	l.client.wakeAt(x.retry.at)
}

// isDurable reports whether a detach that closes the link would delete a durable subscription.
func (x *standby) isDurable() bool {
	return x.isSubscription && (x.link.isDurable() || x.link.asked.Source.Durable != 0)
}

// detach detaches the standby's far end, unless it has already ended.
func (x *standby) detach(closed bool) {
	if far := x.far; far != nil && !far.isDisowned() {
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
	x.detach(!x.isDurable() || l.detaches.isClosedByClient())
	l.standby = nil
}

// list makes Client.advanceStandbys look at the standby, until it has no steps left.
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
	if x.state() == standbyChecking {
		x.finishCheck()
	}
	if x.isDue {
		x.watchOldSubscription()
		x.joinMove()
	}
	return x.isDue || x.state() == standbyChecking
}
