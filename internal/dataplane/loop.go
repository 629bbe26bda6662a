package dataplane

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A message may return to a router under another address, for example after waiting in a broker's
// queue. It is in a loop if the router has routed it by the same address before, or if it keeps
// returning under new addresses. Two message annotations, added to copies for dialled hops, record
// its path. A pass through any member of a cluster counts as a pass through the others.
//
//	viaKey     lists the ids of the routers that it has passed
//	passesKey  has a mark for each pass: a hash of the router's id and the address that it routed by
//
// For example, A routes "orders" to B, and B sends the message back to A:
//
//	as "orders"    checkReturn finds A's id, and dispatch finds the mark of A and "orders": it is rejected
//	as "orders.2"  checkReturn finds A's id, but the mark is new: it is routed
//	a fourth time  it is rejected whatever its address (loopmark.MaxPasses), which B counts as a failure
//
// A router that passes a message on only by fallbacks has served nobody, so that pass has a mark of its own.
// Another router may send such a message back, for a receiver that was missing. A lone route with the pattern *
// has served nobody either. Its message is not sent back, but may take the standby of the route back.
//
// loop_echo.go and loop_mesh.go keep most messages from being sent back at all.

const (
	viaKey    = loopmark.ViaKey
	passesKey = loopmark.PassesKey
	markSize  = loopmark.Size
)

// passKind says what a router has done with a message.
type passKind uint8

const (
	routedPass   passKind = iota
	fallbackPass          // only fallbacks have passed it on; its mark also covers fallbackSuffix
	defaultPass           // only a plain * route has passed it on; it gets both marks
)

const fallbackSuffix = "\x00fallback"

// loopState is what the node has concluded from the marks of a message.
type loopState struct {
	returned      bool // the message has been at this node before
	forgetsPasses bool // the message's earlier passes are ignored and dropped: see source.pullMark
	isExcused     bool // see Copy.isExcused
}

// annotation returns the encoded value of viaKey or passesKey, or nil.
func (m *Message) annotation(key string) []byte {
	section := m.scan.MessageAnnotations.Of(m.Payload)
	if len(section) == 0 || m.extras().loop.forgetsPasses {
		return nil
	}
	raw, ok, err := wire.LookupAnnotation(section, key)
	if !ok || err != nil {
		return nil
	}
	return raw
}

// marker makes the entries of passesKey for one node.
type marker struct {
	id   string
	hash loopmark.Hash // the hash of id
}

func markerOf(node string) marker { return marker{node, loopmark.Of(node)} }

// append appends the mark for a message from the link l, which may be nil. If a source has pulled
// the message, the hash also covers the source's URL. Such a message may have entered the broker's
// queue by the same address, and is in a loop only if it comes out of that queue again.
func (x *marker) append(dst []byte, l *inboundLink, address string, kind passKind) []byte {
	h := x.hash
	if s := l.source(); s != nil {
		h = h.With(s.peer.endpoint.Text).With(" ")
	}
	h = h.With(address)
	if kind == fallbackPass {
		h = h.With(fallbackSuffix)
	}
	return h.Append(dst)
}

func appendPassMark(dst []byte, node, address string) []byte {
	return new(markerOf(node)).append(dst, nil, address, routedPass)
}

// hasMark reports whether the message has the mark that marker.append makes for a node.
func (m *Message) hasMark(node string, l *inboundLink, address string, kind passKind) bool {
	return bytes.Contains(m.annotation(passesKey), new(markerOf(node)).append(make([]byte, 0, markSize), l, address, kind))
}

// findPass returns the id of this node if hasMark holds for it, or that of another member, if the cluster shares the
// address. Otherwise it returns "".
func (l *inboundLink) findPass(address string, hasMark func(node string) bool) string {
	n := l.conn.node
	if hasMark(n.id) {
		return n.id
	}
	members := l.otherMembers()
	if i := slices.IndexFunc(members, hasMark); i >= 0 && n.cluster.isShared(address) {
		return members[i]
	}
	return ""
}

// routedBy returns the id of this node, or of a member, that has already routed the message by the given address.
// Otherwise it returns "". Only a router may bring back what has left by a fallback.
func (l *inboundLink) routedBy(m *Message, address string) string {
	return l.findPass(address, func(node string) bool {
		return m.hasMark(node, l, address, routedPass) || (!l.conn.claimsRouter() && m.hasMark(node, l, address, fallbackPass))
	})
}

// isBackFromFallback reports whether another router has returned a message that has left this one by a fallback, under
// the address of the plan.
func (l *inboundLink) isBackFromFallback(d *delivery, p *plan) bool {
	if !d.extras().loop.returned || !l.conn.claimsRouter() {
		return false
	}
	address := l.routedName(d, p)
	return l.findPass(address, func(node string) bool { return d.hasMark(node, nil, address, fallbackPass) }) != ""
}

func (l *inboundLink) wasRouted(m *Message, address string) bool { return l.routedBy(m, address) != "" }

// rejectEcho rejects a message that this node has routed by the address of its plan before.
func (l *inboundLink) rejectEcho(d *delivery, p *plan) {
	const text = "routing loop: this router has already routed the message by this address"
	state := cause.Rejection(cause.CondLoop, text)
	if l.kind == senderLink && l.conn.claimsRouter() {
		state = cause.Echo{Router: l.conn.node.id, Member: l.routedBy(&d.Message, l.routedName(d, p))}.Rejection(text)
	}
	d.fail(cause.Loop, state)
}

// otherMembers returns the node ids of the members whose passes count as this node's own, for
// messages of the link. It returns nil if the messages come straight from a member, and so have not
// left the cluster. It also returns nil for replies and mesh traffic, which are addressed to one
// router and may pass several members on the way.
func (l *inboundLink) otherMembers() []string {
	m := l.conn.node.cluster.membership.Load()
	if m == nil || !l.rules().entersCluster || slices.Contains(m.nodeIDs, l.conn.peerID) {
		return nil
	}
	return m.nodeIDs
}

// appendPasses appends the encoded value of passesKey with one more pass. It discards an existing
// value that is not valid text.
func (d *delivery) appendPasses(dst, encoded []byte, node *marker, kind passKind) []byte {
	before, _ := textOf(encoded)
	if len(before) > 0 && !utf8.Valid(before) {
		before = nil
	}
	x := d.extras()
	l := d.link
	if x.letter.isLetter { // A dead letter is created here, so its mark includes no source.
		l = nil
	}
	// Later routers do not know a source's URL, so they need the plain mark to see an echo.
	own := markSize * (1 + int(bit(l.source() != nil)) + int(bit(kind == defaultPass)))
	dst = wire.AppendStringHead(dst, len(before)+len(x.pull.attempt.pullMark)+len(x.mesh.mark)+own)
	if len(before) > 0 || d.extra != nil {
		dst = append(append(append(dst, before...), x.pull.attempt.pullMark...), x.mesh.mark...)
	}
	address := d.plan.addressOf(&d.Message)
	dst = node.append(dst, nil, address, kind)
	if kind == defaultPass {
		dst = node.append(dst, nil, address, fallbackPass)
	}
	if l.source() != nil {
		dst = node.append(dst, l, address, routedPass)
	}
	return dst
}

// passKind returns the kind of pass that a copy for a dialled hop records. Any holder of the copy may call it.
func (c *Copy) passKind() passKind {
	p := c.plan()
	if !p.isFallback && !p.hasDefaultHop {
		return routedPass
	}
	switch t := c.plannedTarget(); {
	case t.optional, c.queue.peer == nil, !c.queue.peer.isHop():
	case p.isFallback:
		return fallbackPass
	case t.isDefaultHop && p.whole == nil && !p.hasOwnReceivers && !p.fansOut():
		return defaultPass
	}
	return routedPass
}

// checkReturn records whether a message has been here before, and rejects it after too many passes.
// It reports whether the message should be routed. The caller holds the lock.
func (c *conn) checkReturn(l *inboundLink, d *delivery, via []byte) bool {
	if s := l.source(); s != nil && s.wasPulledBeforeChange(&d.Message) {
		d.ensureExtras().loop.forgetsPasses = true
	}
	if d.extras().loop.forgetsPasses {
		return true
	}
	passes := l.countPasses(via)
	if passes == 0 {
		return true
	}
	if l.kind == neighbourLink {
		d.readStamp()
	}
	const keepsReturning = "routing loop: the message keeps returning to this router"
	switch {
	case l.kind == neighbourLink && (passes >= loopmark.MaxPasses || d.passedInMesh(c.node.id, l.target)):
		d.reject(cause.Loop, cause.CondLoop, keepsReturning)
		return false
	case passes >= loopmark.MaxPasses:
		d.reject(cause.TooManyPasses, cause.CondLoop, keepsReturning)
		return false
	}
	x := d.ensureExtras()
	x.loop.returned = true
	if !x.naming.byTarget && c.targetWins(l, d) {
		_, hasOwnAddress := d.ownAddress()
		x.naming.preferTarget(l.target, hasOwnAddress)
	}
	return true
}

// countPasses returns how often the encoded viaKey names this node, or a member that counts as this
// node.
func (l *inboundLink) countPasses(via []byte) int {
	// Ids are random and have a fixed length, so a byte search is as good as parsing the list.
	passes := bytes.Count(via, bytesOf(l.conn.node.id))
	for _, id := range l.otherMembers() {
		passes += bytes.Count(via, bytesOf(id))
	}
	return passes
}

// targetWins reports whether a returning message is routed by its link's target instead of by its
// own address. The target usually wins, since the message's own address is usually the one by which
// it left this router. That matters only where the target does not decide anyway (routeby_target.go).
//
// If the target has no route, the message's own address is used, provided that it has a route and
// that the message was not routed by it before. If the message was routed by it before and comes
// from another router, that address is used too, so that the loop is rejected at once. A message
// from any other sender, such as a Messenger that reads a queue, waits for the target to get a route.
func (c *conn) targetWins(l *inboundLink, d *delivery) bool {
	if !l.hasTarget || l.kind != senderLink {
		return false
	}
	if l.targetHasRoute() {
		return true
	}
	p := c.node.plans.find(l, &d.Message)
	return !p.isFound() || (!c.claimsRouter() && l.wasRouted(&d.Message, p.addressOf(&d.Message)))
}

// routedTo returns the message's own address. ok is false if the message has none, or if it is
// routed by its link's target.
func (m *Message) routedTo() (to []byte, ok bool) {
	if m.extras().naming.byTarget {
		return nil, false
	}
	return m.ownAddress()
}
