package forwarder

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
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
	from     *conn // the connection that the message arrived on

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
		x.message.ensureExtras().unrouted.noteUnreadable()
	}
	if source, has := x.message.extras().origin.source.(PropertySource); has {
		return source.MessageProperty(x.message, name)
	}
	return value, ok
}

// askFirst asks the first question.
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
	hasMore := l.inlet.own != "" || l.inlet.inside != "" || written != ""
	flags := bit(hasTo) | bit(l.hasTarget)<<1 | bit(l.conn.client.direct)<<2 | bit(hasMore)<<3 | bit(l.inlet.filter != nil)<<4 | bit(l.isCarrier())<<5
	x.key = appendText(append(x.key[:0], firstQuestion, flags), l.target)
	if hasMore {
		x.key = appendText(appendText(appendText(x.key, l.inlet.own), l.inlet.inside), written)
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
	scheme, reserved := routetable.ReservedScheme(address)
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

// view returns bytes as a string without copying them. It is valid while they do not change.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// bytesOf returns the bytes of a string, which must not be changed.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// dependence records what a plan depends on while the plan is made. A lookup whose answer may
// differ between messages becomes a question (planquestions.go). Every name that is looked up is
// added to plan.deps, even a name that is specific to the message for which the plan is made. Each
// pattern of the plan matches one of these names, so the plan becomes invalid when any of its
// groups changes.
type dependence struct {
	inquiry *inquiry
	plan    *plan

	questions []question
	varying   []string // the names that were derived from this message's address
}

// askedName is a name that the planner has looked up.
type askedName struct {
	text string
	// varies is set if a message with another address, but the same answers so far, would look up a
	// different name here.
	varies    bool
	question  int // if it varies, the index of its question; the first is 0
	selective routetable.Selective
}

// first records the names that routetable.Snapshot.Route tried, up to the name that matched, and
// returns that name. If no name matched, or only fallback routes did, the plan depends on all the
// names.
func (d *dependence) first(l *inboundLink, to string, hasTo bool, groups []routetable.Group, found bool) askedName {
	p := d.plan
	if !hasTo && !l.hasTarget {
		return askedName{}
	}
	stops := found && !slices.ContainsFunc(groups, func(g routetable.Group) bool { return g.Fallback })
	m := d.inquiry.askFirst(l, to, hasTo)
	own := askedName{text: d.inquiry.names[0], varies: hasTo && !m.Plain && !l.conn.node.plans.isSpecial(to), selective: m.Selective}
	p.tested = m.Tested
	p.anyName = own.varies
	isOwn := len(groups) > 0 && p.address == own.text
	p.byOwnName = own.varies && isOwn
	d.note(own)
	// These routes may have been unusable only because of text captured from this address.
	if !isOwn && len(m.Keys) > 0 {
		d.bind()
	}

	var others []string
	if name, ok := routetable.URLName(to); ok {
		others = append(others, name)
	}
	if hasTo && l.hasTarget {
		others = append(others, l.target)
	}
	last := own
	for _, name := range others {
		if stops && p.address == last.text {
			break
		}
		last = d.fixed(name)
		own.selective |= last.selective
	}
	p.selective = own.selective != 0
	if !found {
		p.declined = own.selective
	}
	if isOwn {
		return own
	}
	return askedName{text: p.address}
}

// inner records the lookup of the name that a route leads to. under is the name that the route
// matched.
func (d *dependence) inner(r *routetable.Route, name string, under askedName) askedName {
	if !under.varies || !r.HasCaptures() || !d.plan.anyName {
		return d.fixed(name)
	}
	m := d.inquiry.matcher.Match(d.inquiry.snapshot, name, d.inquiry.property)
	d.plan.tested = d.plan.tested || m.Tested
	d.questions = append(d.questions, question{kind: askCaptured, route: r, of: under.question})
	return d.note(askedName{name, !m.Plain, len(d.questions), m.Selective})
}

// fixed records the lookup of a name that every message of the plan has.
func (d *dependence) fixed(name string) askedName {
	a := askedName{text: name}
	if d.inquiry.snapshot.HasWhen() {
		if m := d.inquiry.matcher.Match(d.inquiry.snapshot, name, d.inquiry.property); m.Tested {
			d.plan.tested = true
			a.selective = m.Selective
			d.questions = append(d.questions, question{kind: askName, name: name})
		}
	}
	return d.note(a)
}

func (d *dependence) note(a askedName) askedName {
	if a.varies {
		d.varying = append(d.varying, a.text)
	}
	d.plan.deps.add(a.text)
	return a
}

// expand records the use of a route that matched the name given by under. If the route's address
// has the scheme route:, a later message can repeat the substitution of captures as a question.
// Captured text in any other address yields a different hop for each message address, so the plan
// is then restricted to its own address.
func (d *dependence) expand(r *routetable.Route, under askedName) {
	if under.varies && r.HasCaptures() {
		if _, ok := r.AppendName(nil, under.text); !ok {
			d.bind()
		}
	}
}

// bind restricts the plan to its own address, because the plan contains text from that address or
// was shaped by it.
func (d *dependence) bind() {
	if !d.plan.anyName {
		return
	}
	d.plan.anyName = false
	d.plan.byOwnName = false
	d.questions = append(d.questions, question{kind: askAddress})
}

// conclude removes the address from a plan that serves any address with the same answers.
func (d *dependence) conclude() {
	p := d.plan
	hopNeedsAddress := p.hops.foreign || p.hops.neighbour || p.hops.replyLink
	if hopNeedsAddress || p.problem.text != "" || slices.Contains(d.varying, p.problem.unmatchedName) {
		d.bind()
	}
	if !p.anyName {
		return
	}
	p.name = ""
	if p.byOwnName {
		p.address = ""
	}
}
