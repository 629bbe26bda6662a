package dataplane

import (
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
)

// Artemis accepts and discards a message in two cases. It makes a topic of a new address, unless the
// link has the capability queue. And it gives a message that names a kind only to the queues of that kind.
// So a route without capabilities means a queue, and on a link with a target a message names no kind.
//
// A sender cannot simply ask for a queue. At an existing topic, Artemis would refuse it, or make the
// address both kinds and then stop serving plain subscribers. A browser's attach changes no existing
// address, so the node first asks with one, for the kind that it wants:
//
//	the address is        Artemis                                   the node sends to
//	new                   creates it, and accepts the browser       the wanted kind
//	of the wanted kind    accepts, or refuses for lack of a right   the wanted kind
//	of the other kind     refuses with amqp:illegal-state           the other kind
//
// A link with a target then has that kind as its capability. An anonymous link has the capability
// queue, and marks its messages for topics. A message there that names its own kind is sent as it is.

// jmsDestKey is the message annotation in which JMS clients name the kind of their destination.
const jmsDestKey = "x-opt-jms-dest"

// kindQuestion asks which kind an address at Artemis has.
type kindQuestion struct {
	address    string
	wantsTopic bool // a new address is to be a topic
}

// kindAnswer is the Context of the browser that asks a kindQuestion. The peer's lock guards it.
type kindAnswer struct {
	wantsTopic bool
	isKnown    bool
	isTopic    bool
	validUntil int64

	hasServedLink bool
}

const (
	// maxKindAnswers and maxKindAddress bound what a peer remembers.
	maxKindAnswers = 16 << 10
	maxKindAddress = 1 << 10

	// kindAnswerLife limits how long an anonymous link misses that an address has changed its kind.
	kindAnswerLife = time.Minute
)

// impliesKind reports whether the node chooses the capability of the queue's link. The caller holds
// the lock, as for all methods in this file.
func (q *sendQueue) impliesKind() bool { return q.peer.isArtemis() && q.capabilities == "" }

// newKindQuestion returns false if the address needs no question.
func newKindQuestion(address string, wantsTopic bool) (_ kindQuestion, ok bool) {
	ok = len(address) <= maxKindAddress && product.IsPlainAtArtemis(address)
	return kindQuestion{address, wantsTopic || routeaddress.IsTopic(address)}, ok
}

// linkQuestion returns the question that precedes the attach of the queue's link, if any.
func (q *sendQueue) linkQuestion() (_ kindQuestion, ok bool) {
	if q.anonymous || !q.impliesKind() {
		return kindQuestion{}, false
	}
	return newKindQuestion(q.target, q.wantsTopic.Load())
}

// messageQuestion returns the question that precedes a message on an anonymous link, if any. Its
// address is a view of the payload.
func (q *sendQueue) messageQuestion(d *delivery) (_ kindQuestion, ok bool) {
	if !q.anonymous || !q.impliesKind() || d.namesKind() {
		return kindQuestion{}, false
	}
	to, _ := d.To()
	return newKindQuestion(view(to), d.link != nil && d.link.wantsTopic)
}

// awaitsKind reports whether a message must wait for the answer to its question, which it asks.
func (q *sendQueue) awaitsKind(d *delivery) bool {
	x, ok := q.messageQuestion(d)
	return ok && !q.peer.askKind(x)
}

func (m *Message) namesKind() bool {
	annotations := m.scan.MessageAnnotations.Of(m.Payload)
	return hasAnnotation(annotations, jmsDestKey) || hasAnnotation(annotations, routingTypeKey)
}

// askKind asks the question unless it has been asked, and reports whether the answer is known.
func (p *peer) askKind(x kindQuestion) (isKnown bool) {
	at := p.conn.clock()
	if a := p.kinds[x]; a != nil && (!a.isKnown || at < a.validUntil) {
		return a.isKnown
	}
	if p.kinds == nil || len(p.kinds) >= maxKindAnswers {
		p.kinds = map[kindQuestion]*kindAnswer{}
	}
	x.address = strings.Clone(x.address)
	a := &kindAnswer{wantsTopic: x.wantsTopic, validUntil: at + int64(kindAnswerLife)}
	p.kinds[x] = a
	_, err := p.session.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/kind/%d", p.node.name, p.node.nextID.Add(1)), Role: engine.RoleReceiver,
		Source: &wire.Source{Address: x.address, HasAddress: true, DistributionMode: modeCopy, Capabilities: kindCapability(x.wantsTopic)},
		Target: &wire.Target{}, Context: a,
	})
	if err != nil {
		a.noteAnswer(err)
	}
	return a.isKnown
}

// askKindForLink is askKind before an attach, which each answer serves only once. The earlier link may have
// ended because an operator deleted its address, and the old answer would create that again.
func (p *peer) askKindForLink(x kindQuestion) (isKnown bool) {
	if a := p.kinds[x]; a != nil && a.hasServedLink {
		delete(p.kinds, x)
	}
	isKnown = p.askKind(x)
	p.kinds[x].hasServedLink = isKnown
	return isKnown
}

// noteAnswer takes the error with which the browser has ended, or nil.
func (a *kindAnswer) noteAnswer(err error) {
	a.isKnown = true
	a.isTopic = a.wantsTopic != product.IsWrongKindAtArtemis(err)
}

func (p *peer) isTopic(x kindQuestion) bool {
	if a := p.kinds[x]; a != nil && a.isKnown {
		return a.isTopic
	}
	return x.wantsTopic
}

func kindCapability(isTopic bool) []wire.Symbol {
	if isTopic {
		return []wire.Symbol{capTopic}
	}
	return []wire.Symbol{capQueue}
}

// impliedCapabilities returns what the queue's link asks for in place of its route.
func (q *sendQueue) impliedCapabilities() []wire.Symbol {
	if x, ok := q.linkQuestion(); ok {
		return kindCapability(q.peer.isTopic(x))
	}
	if q.anonymous && q.impliesKind() {
		return kindCapability(false)
	}
	return nil
}

// kindEdit says what becomes of the annotations by which a message names its kind.
type kindEdit uint8

const (
	keepKind kindEdit = iota
	dropKind
	markAsTopic
)

// kindEditFor returns the edit that a message needs on the queue's link.
func (q *sendQueue) kindEditFor(d *delivery) kindEdit {
	if q.peer == nil || !q.peer.isArtemis() {
		return keepKind
	}
	if !q.anonymous && d.namesKind() {
		return dropKind
	}
	if x, ok := q.messageQuestion(d); ok && q.peer.isTopic(x) {
		return markAsTopic
	}
	return keepKind
}
