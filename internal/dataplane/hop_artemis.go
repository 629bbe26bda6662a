package dataplane

import (
	"fmt"
	"slices"
	"strings"
	"time"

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
// A link with a target then has that kind as its capability. On an anonymous link, the question only serves to
// create a new queue. A capability there would outrank the kind of every address. A kind in the message would
// reach its consumer, and Artemis would discard the message when that forwards it to the other kind.
//
// The browser takes no message. The hop's user needs no right for it, but Artemis may log the refusal.

// kindQuestion asks which kind an address at Artemis has.
type kindQuestion struct {
	address    string
	wantsTopic bool // a new address is to be a topic
}

// kindAnswer is the Context of the browser that asks a kindQuestion. The peer's lock guards it.
type kindAnswer struct {
	kindQuestion
	isKnown    bool
	isTopic    bool
	validUntil int64

	hasServedLink bool
}

const (
	// maxKindAnswers and maxKindAddress bound what a peer remembers.
	maxKindAnswers = 16 << 10
	maxKindAddress = 1 << 10

	// maxAssumedQueues bounds the addresses that are logged and listed for one hop.
	maxAssumedQueues = 1000

	// kindAnswerLife is how long an anonymous link relies on a queue. If Artemis deletes unused queues,
	// it does so after two scans, which by default are 30 s apart.
	kindAnswerLife = 20 * time.Second
)

// impliesKind reports whether the node chooses the capability of the queue's link. The caller holds
// the lock, as for all methods in this file that do not say otherwise.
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
	if !q.anonymous || !q.impliesKind() || (d.namesKind() && !q.dropsKind(d)) {
		return kindQuestion{}, false
	}
	to, _ := d.To()
	x, ok := newKindQuestion(view(to), d.link != nil && d.link.wantsTopic)
	return x, ok && !x.wantsTopic // Artemis makes a topic by itself.
}

// awaitsKind reports whether a message must wait for the answer to its question, which it asks.
func (q *sendQueue) awaitsKind(d *delivery) bool {
	x, ok := q.messageQuestion(d)
	return ok && !q.peer.askKind(x)
}

func (m *Message) namesKind() bool {
	return product.NamesKind(m.scan.MessageAnnotations.Of(m.Payload))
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
	a := &kindAnswer{kindQuestion: x, validUntil: at + int64(kindAnswerLife)}
	p.kinds[x] = a
	browser := product.KindBrowser(x.address, x.wantsTopic)
	browser.Name = fmt.Sprintf("%s/kind/%d", p.node.name, p.node.nextID.Add(1))
	browser.Context = a
	if _, err := p.session.Attach(browser); err != nil {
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

// noteAssumedQueue tells the operator of an address that is a queue although no route has said so. If only
// wildcard subscribers or a divert read it, that queue grows without any other sign.
func (p *peer) noteAssumedQueue(a *kindAnswer) {
	address := masked(a.address)
	i, isListed := slices.BinarySearch(p.assumedQueues, address)
	if a.wantsTopic || a.isTopic || isListed || len(p.assumedQueues) >= maxAssumedQueues {
		return
	}
	p.assumedQueues = slices.Insert(p.assumedQueues, i, address)
	p.node.log.Info("an address at Artemis is taken for a queue, because no route names its kind",
		"hop", endpointText(&p.endpoint), "address", address, "do", "give its route capabilities=queue, or capabilities=topic")
}

func (p *peer) isTopic(x kindQuestion) bool {
	if a := p.kinds[x]; a != nil && a.isKnown {
		return a.isTopic
	}
	return x.wantsTopic
}

// impliedCapabilities returns what the queue's link asks for in place of its route.
func (q *sendQueue) impliedCapabilities() []wire.Symbol {
	if x, ok := q.linkQuestion(); ok {
		return product.KindCapability(q.peer.isTopic(x))
	}
	return nil
}

// dropsKind reports whether a message loses the annotations by which it names a kind. They may be those of an
// earlier destination, so a target outranks them. A JMS sender's target has a capability, and they agree with it.
func (q *sendQueue) dropsKind(d *delivery) bool {
	if q.peer == nil || !q.peer.isArtemis() {
		return false
	}
	return (!q.anonymous || (d.link != nil && d.link.hasPlainTarget)) && d.namesKind()
}

// assumedQueues returns the addresses of noteAssumedQueue, by hop. The caller holds no lock.
func (hs *hopSet) assumedQueues() map[string][]any {
	all := map[string][]any{}
	for _, p := range hs.allPeers() {
		hop := endpointText(&p.endpoint)
		p.mu.Lock()
		for _, address := range p.assumedQueues {
			all[hop] = append(all[hop], address)
		}
		p.mu.Unlock()
	}
	return all
}
