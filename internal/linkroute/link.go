package linkroute

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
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

// HandleAttach is not called: the client has attached first.
func (l *link) HandleAttach(*wire.Attach) {}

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

// isRefusal reports whether a broker's attach announces a detach (AMQP 1.0 part 2, 2.6.3).
func (l *link) isRefusal(a *wire.Attach) bool {
	if l.isSender {
		return a.Target == nil && l.asked.Target != nil
	}
	return a.Source == nil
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
		l.handleRefusal(err)
		return
	}
	l.next = l.newFarEnd(c.order(ch))
	l.next.connect()
	l.noteChange()
}
