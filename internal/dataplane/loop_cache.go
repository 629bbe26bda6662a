package dataplane

import "bytes"

// Most messages that go from one router to the next carry the same loop marks as the message before.
// Each connection therefore remembers the last marks that it wrote and read. It then need not encode
// or parse them again. For example, a million messages for "orders" without annotations of their own
// cost the first router one encoding of x-opt-via and the passes, and the second router one check.

// maxCachedMarks bounds the bytes that a connection remembers, for an address and for annotations.
const maxCachedMarks = 512

// markCache holds the last marks of a connection. The connection's lock guards it.
type markCache struct {
	address []byte // the address by which a message without annotations was last routed
	onward  onward // what its copy had to tell the next hop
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
	dependsOnlyOnAddress := !d.hasAnnotations() && d.extra == nil && o.name == "" && !d.plan.hops.replyLink && d.link.source() == nil
	if !dependsOnlyOnAddress || q.conn == nil || len(address) > maxCachedMarks {
		return d.appendAnnotations(dst, &q.node.marker, o)
	}
	x := q.conn.ensureMarks()
	if x.written == nil || string(x.address) != address || x.onward != o {
		x.onward = o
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
