package linkroute

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A client must see its broker's own answer to an attach, including a refusal. So the router leaves
// the attach unanswered, attaches a far end at the broker, and passes that answer back:
//
//	client                     link             far end              broker
//	attach "orders"  ------->  Pass ----------> connect  ----------> attach "/queues/orders"
//	attach "orders"  <-------  handleAnswer <-- HandleAttach <------ attach "/queues/orders"
//
// A link that the node has served itself is adopted when an edit gives its address a link route.
// Its client has had an answer already, so a broker's refusal does not end it: it returns to the
// message routes, and moves from there (move.go).
//
// role.go names a link's far ends, transfer.go passes its messages, and detach.go ends it. If all
// its brokers are down, a new link waits (outage.go).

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

	farEnds

	queue       queue
	arriving    *delivery // the delivery that the client has partly sent
	owedFlow    owedFlow
	acquisition acquisition
	// heldStates counts the dispositions that wait for a broker to declare their transaction.
	heldStates int
	messages   uint64
	request    []byte // the frames so far of a request to RabbitMQ's management node

	// hasRoutedMessages is set while an adopted sender waits for the messages that the node has routed.
	hasRoutedMessages func() bool

	anonymous anonymousRoutes
	move      linkMove
	feed      linkFeed
	// standby is nil unless a standby route matches the link or has been replaced by a link route.
	standby *standby

	detaches detaches
}

// Pass takes over a new link whose attach has not been answered.
func (c *Client) Pass(el *engine.Link) { c.take(el, el.Remote(), false, Past{}) }

// Past is what the node knows of a sender that it has served. A receiver has the zero value.
type Past struct {
	AttachedAt uint64 // the table's revision at the time of the attach
	// HasRoutedMessages reports whether messages are still on their way that later ones must not
	// overtake. It may be nil.
	HasRoutedMessages func() bool
}

// Adopt takes over a link that the node has served until now. The link must have no delivery in
// flight to the client. a is the client's original attach.
func (c *Client) Adopt(el *engine.Link, a *wire.Attach, past Past) { c.take(el, a, true, past) }

func (c *Client) take(el *engine.Link, a *wire.Attach, isAnswered bool, past Past) {
	s := c.sessionOf(el.Session())
	c.links++
	if a.Coordinator {
		s.attachCoordinator(el, a)
		return
	}
	c.follow()
	l := &link{client: c, session: s, engine: el, asked: a, subject: c.Naming().subjectOf(a), isAnswered: isAnswered, askedAt: time.Now()}
	s.links.Put(l, struct{}{})
	l.anonymous = anonymousRoutes{view: cmp.Or(s.unit.earlier.view, c.view), attachedAt: past.AttachedAt}
	l.hasRoutedMessages = past.HasRoutedMessages
	el.SetRelay(l)
	l.connectFirst()
	l.checkOutage()
	l.checkAdoption()
}

// connectFirst routes a link that has no far end yet, and connects it to its broker.
func (l *link) connectFirst() {
	c := l.client
	ch, err := c.choiceFor(c.view, &c.home, &l.subject)
	l.move.view = c.view
	if earlier := l.earlierChoice(ch); earlier.all != nil {
		ch = earlier
		err = nil
		l.move.view = l.session.unit.earlier.view
	}
	if err != nil {
		if !l.isAnswered {
			c.host.NoteRefusal(l.asked, err.Condition, err.Description)
		}
		l.handleRefusal(err)
		return
	}
	l.connectNext(c.order(ch))
	l.noteChange()
}

// AdoptionWait is how long an adopted link pauses for its broker's answer. Most brokers answer
// sooner, and the link then does not need to fall back to the message routes.
const AdoptionWait = time.Second

// checkAdoption makes an adopted link fall back to the message routes if its broker is slow to
// answer.
func (l *link) checkAdoption() {
	first := l.next
	switch {
	case !l.isAnswered || l.far != nil || first == nil:
		return // This is no adopted link that waits for its first far end.
	case first.isSelf():
		return // The link is on its way to the message routes already.
	case l.session.coordinators > 0:
		return // Message routes do not support transactions.
	case l.belongsToBroker():
		return // The link could never move away from the message routes again.
	}
	answerBy := first.usedAt.Add(AdoptionWait)
	l.client.wakeAt(answerBy)
	if isPast(answerBy) {
		l.farEnds.next = nil
		first.abandon()
		l.handleRefusal(newError(wire.CondDetachForced, "the broker has not answered"))
	}
}

// routedPoll is how often an adopted sender asks whether its earlier messages have ended.
const routedPoll = 20 * time.Millisecond

// awaitsRoutedMessages reports whether an adopted sender's messages have to wait, since they could
// overtake those that the node has routed. The wait is bounded, because the old hop may be stuck.
func (l *link) awaitsRoutedMessages() bool {
	if !l.hasRoutedMessages() || time.Since(l.askedAt) >= patience {
		l.hasRoutedMessages = nil
		return false
	}
	l.client.wakeAt(time.Now().Add(routedPoll))
	return true
}

// handleRefusal handles a link that cannot get its first far end. For an adopted link, this counts
// as a move that the new broker refuses: the link returns to the message routes, and tries again
// from there.
func (l *link) handleRefusal(e *wire.Error) {
	switch {
	case !l.isAnswered: // A new link is refused, as it would be at the broker.
		l.fail(e)
	case l.isClosing() && l.queue.isEmpty(): // No message is left that needs a far end.
		l.fail(e)
	case l.next != nil && l.next.isSelf(): // The message routes have refused the link too.
		l.fail(e)
	default:
		l.move.noteFailedAdoption()
		l.connectNext([]destination{self(l.address)})
	}
}

// handleAnswer makes the first far end current, and passes its broker's answer to the client.
func (l *link) handleAnswer(a *wire.Attach) {
	l.promoteNext()
	if l.move.view != l.client.view { // The present table may lead the link elsewhere.
		l.client.markStale()
	}
	l.noteChange()
	l.surveyAnswer(a)
	if l.isAnswered {
		return
	}
	switch {
	case l.isRefusal(a):
		l.far.hop.countRefusal(refusedLink)
	case !l.isDynamic: // The client sees the address that it asked for.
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

// isRefusal reports whether a broker's attach announces a detach (AMQP 1.0 part 2, 2.6.3).
func (l *link) isRefusal(a *wire.Attach) bool {
	if l.isSender {
		return a.Target == nil && l.asked.Target != nil
	}
	return a.Source == nil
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

// HandleAttach is not called: the client has attached first.
func (l *link) HandleAttach(*wire.Attach) {}

// handleEndGone deals with a far end that has ended, or that could not be attached. wasVital is
// what farEnd.isVital said before that.
func (l *link) handleEndGone(far *farEnd, wasVital bool) {
	switch role := l.roleOf(far); {
	case role == retiringEnd:
		l.endRetiring()
	case role.isStandby():
		l.standby.handleGone()
	case role == nextEnd && !wasVital:
		l.handleMoveRefused(far)
	case !wasVital: // The far end was idle, or the router has detached it.
	case !l.isAnswered && far.isDown: // A broker that is down has refused nothing.
		l.awaitRedial(far)
	case l.far == nil:
		if !l.isAnswered && !l.isClosing() {
			far.hop.countRefusal(far.refusalKind())
		}
		l.handleRefusal(far.failure)
	case l.detaches.toClient == nil: // No detach from the broker tells the client.
		l.fail(far.failure)
	}
	l.pump()
}
