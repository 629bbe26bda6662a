package dataplane

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A plan that depends on a message's properties, or that serves every address of a wildcard route,
// is not cached by address. It is cached by the routes that apply, in a decision tree.
//
// The planner records each lookup whose answer can differ from message to message as a question. A
// later message repeats the questions, without allocating, and each answer leads to the next question
// or to the plan. Equal answers give an equal plan, so a million addresses of one wildcard route share
// one plan, and so do all messages for which the same predicates hold.
//
// The tree's nodes are entries of planSet.byAnswers. An entry's key is the id of a question, followed
// by its answer. The first question is always the message's own address or, without one, the link's
// target. Its key has no id, and holds instead everything that the planner reads from the link.
//
// With the routes "shop/* --> route:stock/$1", "stock/a* --> A" and "stock/b* --> B", the tree is:
//
//	Which routes match the address?
//	└─ shop/*     a branch: which routes match stock/$1?
//	   ├─ stock/a*    the plan that leads to A, for shop/apples and shop/anchovies
//	   └─ stock/b*    the plan that leads to B, for shop/beans
//
// plan_dependence.go says which lookups become questions.

// A key of planSet.byAnswers begins with one of these.
const (
	firstQuestion = iota
	laterQuestion
)

// question is one lookup that a message repeats to find its plan.
type question struct {
	kind questionKind
	name string // askName: the name to look up

	route *routetable.Route // askCaptured: the route whose address gives the name
	of    int               // askCaptured: the index of the question whose name the route matched
}

type questionKind uint8

const (
	askName     questionKind = iota // the routes of a fixed name, some of which have predicates
	askCaptured                     // the routes of a name that has text captured from the address
	askAddress                      // the address itself, for a plan that serves only one address
)

// equals reports whether two questions look the same name up for every message.
func (q question) equals(o question) bool {
	if q.kind != o.kind || q.name != o.name || q.of != o.of {
		return false
	}
	return q.route == nil || (q.route.Pattern == o.route.Pattern && q.route.Address == o.route.Address)
}

// branch is an inner node of the decision tree.
type branch struct {
	id uint64 // unique in the node, and never 0
	question
}

// inquiry is the state of one message on its way through the decision tree. Its buffers are reused.
type inquiry struct {
	snapshot *routetable.Snapshot
	message  *Message
	from     *conn      // the connection that the message arrived on
	view     *routeView // nil unless the message is only supposed: see predict.go

	matcher    routetable.Matcher
	properties wire.PropertyReader
	property   func(string) (string, bool) // readProperty, bound once
	groups     []routetable.Group          // scratch for the planner

	read         readAhead                   // a property of the message that was already read
	noteProperty func(string) (string, bool) // readAndNote, bound once

	answered firstAnswer

	key      []byte   // the latest question and its answer
	names    []string // the name of each question so far; views of the message or of captured
	captured []byte
}

// firstAnswer is the plan that the latest first question led to, unless further questions were
// needed. It saves the next message with the same answer from building and comparing a key.
type firstAnswer struct {
	link  *inboundLink // nil if there is none
	hasTo bool
	plan  *plan
}

var inquiries = sync.Pool{New: func() any {
	x := &inquiry{}
	x.property = x.readProperty
	x.noteProperty = x.readAndNote
	return x
}}

// inquire returns the connection's inquiry, set to a message. The caller holds the lock.
func (c *conn) inquire(s *routetable.Snapshot, m *Message) *inquiry {
	if c.inquiry == nil {
		c.inquiry = inquiries.Get().(*inquiry)
	}
	x := c.inquiry
	x.snapshot = s
	x.message = m
	x.from = c
	x.read.name = ""
	if !m.isOpaque() {
		x.properties.Reset(m.Payload, &m.scan)
	} else {
		x.properties.Reset(nil, nil)
	}
	return x
}

// releaseInquiry moves the inquiry to the pool, so that an idle connection holds none. The caller
// holds the lock.
func (c *conn) releaseInquiry() {
	if x := c.inquiry; x != nil {
		c.inquiry = nil
		x.snapshot = nil
		x.message = nil
		x.from = nil
		x.read = readAhead{}
		x.answered = firstAnswer{}
		inquiries.Put(x)
	}
}

// readProperty returns a property of the message, without copying it. An adapter may supply
// properties that the message itself lacks.
func (x *inquiry) readProperty(name string) (string, bool) {
	if x.read.name != "" && name == x.read.name {
		return x.read.value, true
	}
	value, ok := x.properties.Get(name)
	if ok && value != wire.EncodedNull && !x.message.isOpaque() {
		return value, true
	}
	if strings.HasPrefix(name, wire.TypedPrefix+sentOnPrefix) {
		return x.from.readSentOn(name), true
	}
	if x.message.isOpaque() || x.properties.IsMalformed() {
		x.message.ensureExtras().unrouted.isUnreadable = true
	}
	if source, has := x.message.extras().origin.source.(PropertySource); has {
		return source.MessageProperty(x.message, name)
	}
	return value, ok
}

// askFirst asks the first question, and leaves its key in x.key.
func (x *inquiry) askFirst(l *inboundLink, to string, hasTo bool) *routetable.Matched {
	x.answered.link = nil
	name := to
	written := ""
	switch {
	case !hasTo:
		name = l.target
	case l.conn.node.plans.isSpecial(to):
		written = to
	}
	hasMore := l.inlet.own != "" || l.inlet.inside != "" || written != "" // Three more texts follow.
	origin := l.origin()
	flags := bit(hasTo) | bit(l.hasTarget)<<1 | bit(l.conn.client.direct)<<2 | bit(hasMore)<<3 |
		bit(l.inlet.filter != nil)<<4 | bit(l.isCarrier())<<5 | bit(origin != nil)<<6
	x.key = appendText(append(x.key[:0], firstQuestion, flags, l.handBack.depth), l.target)
	x.key = appendText(x.key, l.targetKind)
	if hasMore {
		x.key = appendText(appendText(appendText(x.key, l.inlet.own), l.inlet.inside), written)
	}
	if origin != nil {
		x.key = appendText(x.key, origin.Text)
	}
	x.names = x.names[:0]
	x.captured = x.captured[:0]
	return x.match(name)
}

func appendText(key []byte, text string) []byte {
	return append(binary.AppendUvarint(key, uint64(len(text))), text...)
}

// isSpecial reports whether an address affects the plan beyond its routes, because it is a URL or
// an adapter may own it.
func (ps *planSet) isSpecial(address string) bool {
	if strings.IndexByte(address, ':') < 0 {
		return false
	}
	scheme, reserved := routeaddress.ReservedScheme(address)
	return (!reserved && strings.Contains(address, "://")) || (reserved && ps.node.schemes[scheme] != nil)
}

// ask asks the question of a branch.
func (x *inquiry) ask(b *branch) {
	x.key = binary.LittleEndian.AppendUint64(append(x.key[:0], laterQuestion), b.id)
	switch b.kind {
	case askName:
		x.match(b.name)
	case askAddress:
		x.key = append(x.key, x.names[0]...) // No later question has captures, so it needs no name.
	case askCaptured:
		start := len(x.captured)
		captured, ok := b.route.AppendName(x.captured, x.names[b.of])
		if !ok { // No plan has an empty answer.
			x.names = append(x.names, "")
			return
		}
		x.captured = captured
		x.match(view(captured[start:]))
	}
}

// match looks a name up, and appends the answer to the key.
func (x *inquiry) match(name string) *routetable.Matched {
	m := x.matcher.Match(x.snapshot, name, x.property)
	x.names = append(x.names, name)
	x.key = append(x.key, m.Mode, byte(m.Selective)<<1|bit(m.Tested))
	for _, key := range m.Keys {
		x.key = binary.LittleEndian.AppendUint64(x.key, key)
	}
	return m
}

// findByAnswers follows the decision tree to a valid plan, or returns nil.
func (ps *planSet) findByAnswers(x *inquiry, l *inboundLink, to string, hasTo bool) *plan {
	// The message may have the same first answer as the link's previous one, which needs no key.
	if a := &x.answered; a.link == l && a.hasTo == hasTo && !l.plans.changed {
		name := to
		if !hasTo {
			name = l.target
		}
		if x.matcher.Repeats(x.snapshot, name, x.property) && a.plan.isValid(ps.node, x.snapshot) {
			return a.plan
		}
	}
	if ps.byAnswers.isEmpty() {
		return nil
	}
	x.askFirst(l, to, hasTo)
	for last := l.plans.last; ; {
		// The link's latest plan is in the processor's cache, so it is tried before the tree's entry.
		if last != nil && last.isByAnswers() && last.key == string(x.key) && last.isValid(ps.node, x.snapshot) {
			if last.tested && last.needsOneQuestion() {
				x.answered = firstAnswer{l, hasTo, last}
			}
			return last
		}
		p := ps.byAnswers.get(ps.node, x.snapshot, "", x.key)
		if p == nil || p.branch == nil {
			return p
		}
		x.ask(p.branch)
	}
}

// keepByAnswers adds a plan to the decision tree, under the questions that led to it. A branch that
// asks a different question is replaced, and its subtree becomes unreachable.
func (ps *planSet) keepByAnswers(x *inquiry, l *inboundLink, to string, hasTo bool, questions []question, p *plan) {
	x.askFirst(l, to, hasTo)
	for _, q := range questions {
		node := ps.byAnswers.get(ps.node, x.snapshot, "", x.key)
		if node == nil || node.branch == nil || !node.branch.equals(q) {
			node = &plan{branch: &branch{ps.branches.Add(1), q}}
			node.generation.Store(x.snapshot.Generation())
			ps.byAnswers.put("", string(x.key), node)
		}
		x.ask(node.branch)
	}
	ps.byAnswers.put("", string(x.key), p)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}
