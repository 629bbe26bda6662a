package linkroute

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// link is a client link that is passed through to a broker. It implements engine.Relay.
type link struct {
	deliveryEvents
	client  *Client
	session *session
	engine  *engine.Link
	asked   *wire.Attach // the client's attach
	subject

	askedAt      time.Time
	isAnswered   bool     // the client has received the answering attach
	created      string   // the address of the dynamic node that the link created
	filters      []string // the keys of the filters that the first broker applied
	isTransacted bool     // the link has been used in a transaction
	readsStream  bool     // the link's attach or its first message has shown a stream

	far      *farEnd   // the current far end; nil until a broker has answered
	next     *farEnd   // the far end that is about to become current, or nil
	down     *farEnd   // the latest initial far end that found all its brokers down, or nil
	retiring *farEnd   // a receiver's previous far end, until its detach is answered
	ends     []*farEnd // all live far ends, including an anonymous sender's extra ones
	// left holds a sender's former far ends that carried pre-settled messages, until their detach
	// is answered.
	left []*farEnd

	queue      queue
	arriving   *delivery    // the delivery that the client has partly sent
	owedFlow   *wire.Flow   // a flow from the sending end that waits for the queue
	owedAfter  uint64       // the number of the first part that came after owedFlow
	acquiresIn *transaction // the latest transaction named in a receiver's flow, or nil
	acquiring  *wire.Flow   // the flow that named acquiresIn, until the broker declares it
	// heldStates counts the dispositions that wait for a broker to declare their transaction.
	heldStates int
	messages   uint64
	request    []byte // the frames so far of a request to RabbitMQ's management node

	anonymous anonymousRoutes
	move      linkMove
	feed      linkFeed
	// standby is nil unless a standby route matches the link or has been replaced by a link route.
	standby *standby

	toBroker, toClient *wire.Detach // the detach to send to each side; nil while the link is in use
}

// claims reports whether the table passes the requested link through to a broker.
func (v *view) claims(n Naming, a *wire.Attach) bool {
	if a.Coordinator {
		return n.Home != "" || v.HasLinkRoutes()
	}
	s := n.subjectOf(a)
	way, _ := v.WayOf(s.question(n.Home))
	return way != pick.ByMessageRoutes
}

// Claims reports whether the requested link is to be passed through to a broker. It needs no lock.
func (r *Router) Claims(n Naming, a *wire.Attach) bool {
	v := r.view()
	return v.claims(n, a) || r.temporaries.find(v, new(n.subjectOf(a))) != nil
}

// ClaimsSender reports whether a table passes a sender's link to an address. It needs no lock.
func (*Router) ClaimsSender(table *routetable.Snapshot, n Naming, address string) bool {
	way, _ := pick.Links{Snapshot: table}.WayOf(new(n.subjectFor(address, true)).question(n.Home))
	return way != pick.ByMessageRoutes
}

// Pass takes over a new link whose attach has not been answered.
func (c *Client) Pass(el *engine.Link) { c.take(el, el.Remote(), false, 0) }

// Adopt takes over a link that the node has served until now. The link must have no delivery in
// flight to the client. a is the client's original attach. For a sender, attachedAt is the table's
// revision at the time of that attach.
func (c *Client) Adopt(el *engine.Link, a *wire.Attach, attachedAt uint64) {
	c.take(el, a, true, attachedAt)
}

func (c *Client) take(el *engine.Link, a *wire.Attach, isAnswered bool, attachedAt uint64) {
	s := c.sessionOf(el.Session())
	c.links++
	if a.Coordinator {
		s.attachCoordinator(el, a)
		return
	}
	c.follow()
	l := &link{client: c, session: s, engine: el, asked: a, subject: c.Naming().subjectOf(a), isAnswered: isAnswered, askedAt: time.Now()}
	s.links.Put(l, struct{}{})
	l.anonymous.view = cmp.Or(s.unit.earlier.view, c.view)
	l.anonymous.attachedAt = attachedAt
	el.SetRelay(l)
	l.connectFirst()
	l.checkOutage()
	l.checkAdoption()
}

// AdoptionWait is how long an adopted link pauses for its broker's answer. Most brokers answer
// sooner, and the link then does not need to fall back to the message routes.
const AdoptionWait = time.Second

// checkAdoption makes an adopted link fall back to the message routes if its broker is slow to
// answer. There are two exceptions. A session with a coordinator does not fall back, because
// message routes do not support transactions. Nor does a link that belongs to its broker, because
// it could never move away again.
func (l *link) checkAdoption() {
	next := l.next
	awaitsFirstBroker := l.isAnswered && l.far == nil && next != nil && !next.isSelf()
	if !awaitsFirstBroker || l.session.coordinators > 0 || l.belongsToBroker() {
		return
	}
	answerBy := next.usedAt.Add(AdoptionWait)
	l.client.wakeAt(answerBy)
	if isPast(answerBy) {
		l.next = nil
		next.abandon()
		l.handleRefusal(newError(wire.CondDetachForced, "the broker has not answered"))
	}
}

// handleRefusal handles a link that cannot get its first far end. For an adopted link, this counts
// as a move that the new broker refuses: the link returns to the message routes, and tries again
// from there.
func (l *link) handleRefusal(e *wire.Error) {
	isOver := l.isClosing() && l.queue.isEmpty()
	isRefusedByNode := l.next != nil && l.next.isSelf()
	if !l.isAnswered || isOver || isRefusedByNode {
		l.fail(e)
		return
	}
	l.move.view = nil
	l.next = l.newFarEnd([]destination{self(l.address)})
	l.next.connect()
}

// main returns the far end whose attach and detach mirror the client's, or nil.
func (l *link) main() *farEnd { return cmp.Or(l.far, l.next) }

// handleAnswer passes the first broker's answer to the client.
func (l *link) handleAnswer(a *wire.Attach) {
	l.far = l.next
	l.next = nil
	l.down = nil
	l.client.isStale = l.client.isStale || l.move.view != l.client.view
	l.noteChange()
	l.surveyAnswer(a)
	if l.isAnswered {
		return
	}
	switch {
	case l.isRefusal(a):
		l.far.hop.countRefusal(refusedLink)
	case !l.isDynamic:
		a = withAddress(a, l.isSender, l.address)
	case l.isSender:
		l.noteCreated(a.Target.Address)
	default:
		l.noteCreated(a.Source.Address)
	}
	if !l.isSender && a.Source != nil {
		for _, kv := range a.Source.Filter {
			l.filters = append(l.filters, fmt.Sprint(kv.Key))
		}
	}
	l.isAnswered = true
	if !l.engine.AnswerRelayed(a) {
		l.fail(newError(wire.CondFrameSizeTooSmall, "the broker's answer to this attach is larger than the client's frames"))
	}
}

// noteCreated records a dynamic node's address, so that later links to it are routed to the broker
// that created it.
func (l *link) noteCreated(address string) {
	if address != "" && !l.client.isTaken(address) {
		l.created = address
		l.client.temporary[address] = l.far
		l.shareCreated()
	}
}

// staysAtBroker reports whether the link does not follow the table. A stream's reader would begin
// again at the offset of its attach, since only the client knows how far it has come.
func (l *link) staysAtBroker() bool { return l.belongsToBroker() || l.readsStream }

// belongsToBroker reports whether the link refers to something that exists only at its current
// broker.
func (l *link) belongsToBroker() bool {
	return l.belongsToConnection() || l.isDurable() || (l.namesTemporary() && !l.missesTemporary(&l.subject))
}

// belongsToConnection reports whether the link refers to something that ends with its connection to
// the broker.
func (l *link) belongsToConnection() bool {
	return l.client.temporary[l.address] != nil || l.isDynamic || l.isManagement() || strings.HasSuffix(l.address, "/$management")
}

// namesTemporary reports whether the link's terminus is temporary, regardless of which client
// created it.
func (l *link) namesTemporary() bool {
	capabilities := capabilitiesOf(l.asked)
	return slices.Contains(capabilities, "temporary-queue") || slices.Contains(capabilities, "temporary-topic")
}

// isDurable reports whether the link is a subscription that outlives the link. A receiver without a
// source counts too, because it resumes or ends such a subscription.
func (l *link) isDurable() bool {
	const unsettledState = 2 // AMQP 1.0 part 3, 3.5.5
	source := cmp.Or(l.asked.Source, &wire.Source{})
	k := cmp.Or(l.kind, kindIn(source.Capabilities))
	if l.isSender || l.isDynamic || k == queueKind {
		return false
	}
	asksToOutlast := source.ExpiryPolicy == wire.ExpireNever || source.Durable == unsettledState
	return l.address == "" || asksToOutlast || (source.Durable != 0 && k == topicKind)
}

// HandleAttach is not called: the client has attached first.
func (l *link) HandleAttach(*wire.Attach) {}

// HandleDetach handles the client's detach, or its answer to the broker's detach.
func (l *link) HandleDetach(d *wire.Detach) {
	if l.toBroker == nil {
		l.toBroker = new(*d)
	}
	l.pump()
}

// Dropped is called when the client's link is gone. If the session is ending, the far ends end with
// the session.
func (l *link) Dropped(err error) {
	l.client.links--
	if l.toBroker == nil && !l.session.isEnding() {
		l.toBroker = &wire.Detach{Closed: !l.belongsToBroker(), Error: errorOf(err)}
	}
	l.pump()
}

func (l *link) handleBrokerDetach(d *wire.Detach) {
	if l.toClient == nil {
		l.toClient = d
	}
	l.pump()
}

// handleEndGone deals with a far end that has ended, or that could not be attached.
func (l *link) handleEndGone(far *farEnd, wasVital bool) {
	switch {
	case far == l.retiring:
		l.endRetiring()
	case l.standby != nil && far == l.standby.far:
		l.standby.handleGone()
	case !wasVital && far == l.next && l.far != nil:
		l.handleMoveRefused(far)
	case wasVital && !l.isAnswered && far.isDown:
		l.awaitRedial(far)
	case wasVital && l.far == nil:
		if !l.isAnswered && !l.isClosing() {
			far.hop.countRefusal(far.refusalKind())
		}
		l.handleRefusal(far.failure)
	case wasVital && l.toClient == nil:
		l.fail(far.failure)
	}
	l.pump()
}

// fail detaches the link at both sides.
func (l *link) fail(e *wire.Error) {
	l.toClient = cmp.Or(l.toClient, &wire.Detach{Closed: true, Error: e})
	l.toBroker = cmp.Or(l.toBroker, &wire.Detach{Closed: !l.belongsToBroker()})
	l.pump()
}

func (l *link) isClosing() bool {
	return l.toBroker != nil || l.toClient != nil || l.session.isEnding()
}

// hasNoReceiver reports whether the link's messages have nowhere to go any more.
func (l *link) hasNoReceiver() bool {
	if l.isSender {
		return l.toClient != nil
	}
	if l.takesLateMessages() { // The client has detached, so only its remaining credit can be used.
		return l.engine.Gone() || (!l.engine.HadCredit() && !l.engine.IsSending())
	}
	return (l.toBroker != nil && l.toClient == nil) || l.engine.Gone()
}

// takesLateMessages reports whether a receiver that has detached still gets the pre-settled
// messages that its broker has sent in the meantime. That is the case if the client is another
// router, which detaches a link to move it while its own client stays attached.
func (l *link) takesLateMessages() bool {
	return l.toBroker != nil && !l.isSender && len(pathOf(l.client.conn.Engine.Remote())) > 0
}

// advanceDetach forwards a detach after the frames that preceded it.
func (l *link) advanceDetach() {
	if !l.queue.isEmpty() || l.heldStates > 0 || l.session.isEnding() || l.client.farewell != nil {
		return
	}
	l.cancelMove()
	l.dropStandby()
	main := l.main()
	for _, far := range slices.Clone(l.ends) {
		if far != main {
			far.detach(true, nil)
		} else if l.toBroker != nil {
			far.detach(l.toBroker.Closed, l.toBroker.Error)
		}
	}
	isBusyOther := func(far *farEnd) bool {
		mayStillDeliver := far.presettles && l.takesLateMessages()
		return far != main && (far.open > 0 || mayStillDeliver)
	}
	switch d := l.toClient; {
	case d != nil && !slices.ContainsFunc(l.ends, isBusyOther):
		l.engine.SendDetach(d.Closed, d.Error)
	case d == nil && len(l.ends) == 0:
		l.engine.SendDetach(l.toBroker.Closed, nil)
	}
	if l.engine.Gone() && len(l.ends) == 0 {
		l.forget()
	}
}

// forget removes the link. Its remaining far ends end with their session.
func (l *link) forget() {
	l.clearQueue()
	l.cancelMove()
	l.session.unit.move.removeRetiring(l)
	for _, far := range slices.Clone(l.ends) {
		far.disown()
		if far.engine == nil {
			far.leaveBroker()
		}
	}
	delete(l.client.temporary, l.created)
	l.unshareCreated()
	l.session.links.Delete(l)
	l.surveyEnd()
	l.noteChange()
}
