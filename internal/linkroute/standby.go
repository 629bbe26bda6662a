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

// emptyAfter is how long a subscription must have had credit and no message to count as empty. A
// drain would prove nothing, because Artemis answers one while messages remain.
const emptyAfter = time.Second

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

// idleClock adds up the time in which a broker could have sent a message and has not.
type idleClock struct {
	total     time.Duration
	isRunning bool
	ranAt     time.Time // the last reading while the clock was running, or zero
	isSettled bool      // the client has finished the last message, so it cannot be requeued
}

// pollCounts is the most that the pause between two polls adds to the idle time. A client that
// polls grants credit only briefly, and would otherwise never switch.
const pollCounts = emptyAfter / 10

// read starts or stops the clock, and returns the total idle time.
func (k *idleClock) read(now time.Time, isRunning bool) time.Duration {
	switch {
	case k.isRunning:
		k.total += now.Sub(k.ranAt)
		k.ranAt = now
	case isRunning && k.ranAt.IsZero():
		k.ranAt = now
	case isRunning:
		k.total += min(now.Sub(k.ranAt), pollCounts)
		k.ranAt = now
	}
	k.isRunning = isRunning
	return k.total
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

// isStandby reports whether the far end is its link's standby.
func (far *farEnd) isStandby() bool {
	return far.link != nil && far.link.standby != nil && far.link.standby.far == far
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

// hasDueStandby reports whether the link is to move to its standby.
func (l *link) hasDueStandby() bool { return l.standby != nil && l.standby.isDue }

// awaitsOldSubscription reports whether the link must stay because its old subscription may still
// hold messages.
func (l *link) awaitsOldSubscription() bool {
	return l.hasDueStandby() && l.standby.idle.total < emptyAfter
}

// standbyIn returns the placement of the link's standby, if the standby is a subscription and the
// table v routes the link there.
func (l *link) standbyIn(v *view, h *home) (_ placement, isDue bool) {
	x := l.standby
	if x == nil || x.far == nil || !x.isSubscription {
		return placement{}, false
	}
	ch, _ := l.client.choiceFor(v, h, &l.subject)
	_, stays := l.far.within(ch.all)
	i := indexOf(ch.all, x.far.place)
	if stays || i < 0 {
		return placement{}, false
	}
	return placeAt(ch.all, i), true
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

// leaveMove keeps the link from switching to the standby's far end.
func (x *standby) leaveMove() {
	if l := x.link; l.next == x.far {
		l.next = nil
		l.move.coordinator = nil
	}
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

// finishStandby is called when the link has switched. It reports whether the link has left a
// durable subscription. That subscription stays at the old broker, with any messages that still
// reach it.
func (l *link) finishStandby() (wasDurable bool) {
	x := l.standby
	if x == nil {
		return false
	}
	if x.far == l.far {
		l.standby = nil
		wasDurable = x.isDurable()
	}
	l.client.isStale = true // A standby route may lead to where the link is now, or to where it was.
	return wasDurable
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

// watchOldSubscription runs the idle clock while nothing keeps the old broker from sending.
func (x *standby) watchOldSubscription() {
	l := x.link
	old := x.link.far
	now := time.Now()
	x.idle.isSettled = x.idle.isSettled || (l.inFlight() == 0 && l.queue.isEmpty() && l.session.transactions == 0)
	hasCredit := old.engine != nil && old.engine.Credit() > 0
	isHeldUp := l.client.toClient.isFull.Load() || (old.session != nil && old.session.backlog.isLarge)
	isRunning := x.idle.isSettled && hasCredit && !isHeldUp
	if idle := x.idle.read(now, isRunning); isRunning && idle < emptyAfter {
		l.client.wakeAt(now.Add(emptyAfter - idle))
	}
}

// joinMove makes the standby the link's next far end. A subscriber without transactions joins its
// session's move only at this point. If it joined earlier, a publisher in the same session would
// wait for it, and meanwhile keep the old subscription from becoming empty.
func (x *standby) joinMove() {
	l := x.link
	if l.next != nil || !x.isReady || l.awaitsOldSubscription() {
		return
	}
	l.client.wakeAt(l.move.retryAt)
	if !isPast(l.move.retryAt) {
		return
	}
	l.wantMove()
	l.next = x.far
	l.move.coordinator = l.coordinatorFor(x.far)
}

// describe returns "ready", or the reason why not. x may be nil.
func (x *standby) describe() string {
	switch {
	case x == nil:
		return ""
	case x.isReady:
		return "ready"
	case slices.Contains(x.link.client.waitingEnds, x.far):
		return "the subscription's name is in use at that broker"
	}
	return clip(cmp.Or(x.problem, "waiting for the broker to attach the link"))
}

// holdup reports whether a move has to wait for the standby. A move does not wait for the first
// answer to a new queue link. If clients attach a link for each message, some link is always
// waiting for that answer.
func (x *standby) holdup() survey.Holdup {
	switch {
	case x == nil, x.isReady:
		return survey.Holdup{}
	case x.problem == "" && x.isOfNewLink && !x.isSubscription:
		return survey.Holdup{}
	}
	return survey.Holdup{Preparing: 1, Refusal: clip(x.problem)}
}

// waitsFor describes what a link with a due standby is waiting for.
func (x *standby) waitsFor() string {
	switch l := x.link; {
	case !x.isReady:
		return x.describe()
	case l.awaitsOldSubscription():
		return "waiting for the subscriber to empty its subscription at the old broker"
	default:
		return l.waitsFor()
	}
}
