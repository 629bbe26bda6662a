package forwarder

import (
	"bytes"
	"encoding/hex"
	"slices"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A message may return to a router under another address, for example after waiting in a broker's
// queue. It is in a loop if the router has routed it by the same address before, or if it keeps
// returning under new addresses. Two message annotations, added to copies for dialled hops, record
// its path. A pass through any member of a cluster counts as a pass through the others.
const (
	viaKey    = loopmark.ViaKey
	passesKey = loopmark.PassesKey
	markSize  = loopmark.Size
)

// loopState is what the node has concluded from the marks of a message.
type loopState struct {
	returned      bool // the message has been at this node before
	forgetsPasses bool // its earlier passes are ignored and dropped: see source.pullMark
}

func (x *loopState) noteReturn() { x.returned = true }

func (x *loopState) forgetPasses() { x.forgetsPasses = true }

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
func (x *marker) append(dst []byte, l *inboundLink, address string) []byte {
	h := x.hash
	if s := l.source(); s != nil {
		h = h.With(s.peer.endpoint.Text).With(" ")
	}
	return h.With(address).Append(dst)
}

func appendPassMark(dst []byte, node, address string) []byte {
	return new(markerOf(node)).append(dst, nil, address)
}

// wasRouted reports whether this node has already routed the message by the given address. A pass
// through another member counts too, if the cluster shares the address.
func (l *inboundLink) wasRouted(m *Message, address string) bool {
	n := l.conn.node
	passes := m.annotation(passesKey)
	routedAt := func(node string) bool {
		return bytes.Contains(passes, new(markerOf(node)).append(make([]byte, 0, markSize), l, address))
	}
	return routedAt(n.id) || (slices.ContainsFunc(l.otherMembers(), routedAt) && n.cluster.isShared(address))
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
func (d *delivery) appendPasses(dst, encoded []byte, node *marker) []byte {
	before, _ := textOf(encoded)
	if len(before) > 0 && !utf8.Valid(before) {
		before = nil
	}
	x := d.extras()
	l := d.link
	dst = wire.AppendStringHead(dst, len(before)+len(x.pull.attempt.pullMark)+len(x.mesh.mark)+markSize)
	if len(before) > 0 || d.extra != nil {
		dst = append(append(append(dst, before...), x.pull.attempt.pullMark...), x.mesh.mark...)
	}
	if x.letter.isLetter { // A dead letter is created here, so its mark includes no source.
		l = nil
	}
	return node.append(dst, l, d.plan.addressOf(&d.Message))
}

// passedInMesh reports whether the given node has had a message under an address, since the
// message entered the mesh. That is so if the node has routed it by that address, or if all routers
// after the node have.
func (d *delivery) passedInMesh(node, address string) bool {
	via := d.annotation(viaKey)
	if s := d.extras().identity.stamp; s != (stamp{}) {
		via = via[max(bytes.LastIndex(via, hex.AppendEncode(nil, s[:8])), 0):]
	}
	at := bytes.LastIndex(via, bytesOf(node))
	if node == "" || at < 0 {
		return false
	}
	if !d.isFromNeighbour() {
		return true
	}
	hasRouted := func(node string) bool {
		return bytes.Contains(d.annotation(passesKey), appendPassMark(make([]byte, 0, markSize), node, address))
	}
	const entrySize = 2 + nodeIDLen // a node id, encoded as str8
	isUnchanged := d.link.target == address
	for later := via[at+len(node):]; isUnchanged && len(later) >= entrySize; later = later[entrySize:] {
		isUnchanged = hasRouted(view(later[entrySize-nodeIDLen : entrySize]))
	}
	return isUnchanged || hasRouted(node)
}

// wouldLoop reports whether the queue leads to a mesh neighbour that has had the message under the
// queue's address.
func (q *sendQueue) wouldLoop(d *delivery) bool {
	p := q.peer
	if p == nil || p.neighbour == nil {
		return false
	}
	entersHere := !d.isFromNeighbour() && d.extras().identity.stamp.isOf(q.node.id)
	return !entersHere && d.passedInMesh(p.nodeID, q.target)
}

// checkReturn records whether a message has been here before, and rejects it after too many passes.
// It reports whether the message should be routed. The caller holds the lock.
func (c *conn) checkReturn(l *inboundLink, d *delivery, via []byte) bool {
	if s := l.source(); s != nil && s.wasPulledBeforeChange(&d.Message) {
		d.ensureExtras().loop.forgetPasses()
	}
	if d.extras().loop.forgetsPasses {
		return true
	}
	// Ids are random and have a fixed length, so a byte search is as good as parsing the list.
	passes := bytes.Count(via, bytesOf(c.node.id))
	for _, id := range l.otherMembers() {
		passes += bytes.Count(via, bytesOf(id))
	}
	if passes == 0 {
		return true
	}
	if l.kind == neighbourLink {
		d.readStamp()
	}
	if passes >= loopmark.MaxPasses || (l.kind == neighbourLink && d.passedInMesh(c.node.id, l.target)) {
		d.reject(cause.Loop, cause.CondLoop, "routing loop: the message keeps returning to this router")
		return false
	}
	x := d.ensureExtras()
	x.loop.noteReturn()
	if !x.naming.byTarget && c.targetWins(l, d) {
		_, hasOwnAddress := d.ownAddress()
		x.naming.preferTarget(l.target, hasOwnAddress)
	}
	return true
}

// targetWins reports whether a returning message is routed by its link's target instead of by its
// own address. The target usually wins, since the message's own address is usually the one by which
// it left this router.
//
// If the target has no route, the message's own address is used, provided that it has a route and
// that the message was not routed by it before. If the message was routed by it before and comes
// from another router, that address is used too, so that the loop is rejected at once. A message
// from any other sender, such as a broker's queue, waits for the target to get a route.
func (c *conn) targetWins(l *inboundLink, d *delivery) bool {
	if !l.hasTarget || l.kind != senderLink {
		return false
	}
	if l.targetHasRoute() {
		return true
	}
	p := c.node.plans.find(l, &d.Message)
	return !p.isFound() || (c.peerID == "" && l.wasRouted(&d.Message, p.addressOf(&d.Message)))
}

// routedTo returns the message's own address. ok is false if the message has none, or if it is
// routed by its link's target.
func (m *Message) routedTo() (to []byte, ok bool) {
	if m.extras().naming.byTarget {
		return nil, false
	}
	return m.ownAddress()
}

// Most messages that go from one router to the next carry the same loop marks as the message before.
// Each connection therefore remembers the last marks that it wrote and read. It then need not
// encode or parse them again.

// maxCachedMarks bounds the bytes that a connection remembers, for an address and for annotations.
const maxCachedMarks = 512

// markCache holds the last marks of a connection. The connection's lock guards it.
type markCache struct {
	address []byte // the address by which a message without annotations was last routed
	written []byte // the annotations that this message got

	read    []byte      // annotations that held nothing but the marks of other routers
	members *membership // the cluster's members when read was checked, since their marks count as ours
}

func (c *conn) ensureMarks() *markCache {
	if c.marks == nil {
		c.marks = &markCache{}
	}
	return c.marks
}

// appendOnwardAnnotations appends the annotations of a message that goes to a dialled hop or to
// another router. q.conn may be nil, since a message in doubt is encoded while its hop is disconnected.
func (q *sendQueue) appendOnwardAnnotations(dst []byte, d *delivery, o onward) []byte {
	address := d.plan.addressOf(&d.Message)
	dependsOnlyOnAddress := !d.hasAnnotations() && d.extra == nil && o == (onward{}) && !d.plan.hops.replyLink && d.link.source() == nil
	if !dependsOnlyOnAddress || q.conn == nil || len(address) > maxCachedMarks {
		return d.appendAnnotations(dst, &q.node.marker, o)
	}
	x := q.conn.ensureMarks()
	if x.written == nil || string(x.address) != address {
		x.address = append(x.address[:0], address...)
		x.written = d.appendAnnotations(x.written[:0], &q.node.marker, o)
	}
	return append(dst, x.written...)
}

// hasKnownMarks reports whether a message has the annotations that rememberMarks last saw.
func (l *inboundLink) hasKnownMarks(d *delivery) bool {
	x := l.conn.marks
	if x == nil || l.kind != senderLink || len(x.read) == 0 {
		return false
	}
	return bytes.Equal(x.read, d.annotationSections()) && x.members == l.conn.node.cluster.membership.Load()
}

// rememberMarks notes the annotations of a message that screenMarks has let pass, if they are
// only marks and the message has not been here before. members is the membership from before that
// check.
func (l *inboundLink) rememberMarks(d *delivery, members *membership) {
	sections := d.annotationSections()
	hasOnlyMarks := d.onlyAnnotated && d.extra == nil && !d.scan.DeliveryAnnotations.Present()
	if l.kind != senderLink || !hasOnlyMarks || len(sections) > maxCachedMarks {
		return
	}
	x := l.conn.ensureMarks()
	x.read = append(x.read[:0], sections...)
	x.members = members
}

// annotationSections returns the bytes between the header and the bare message.
func (m *Message) annotationSections() []byte { return m.Payload[m.scan.Header.End:m.scan.Bare] }
