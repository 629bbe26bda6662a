package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// scanOpaque scans a message whose format is not AMQP's. It finds only the annotations that another
// router put in front. The rest is never read or changed, so such a message has no address of its
// own.
func (m *Message) scanOpaque(fromNode bool) {
	var s wire.Sections
	if fromNode {
		_ = wire.ScanHead(m.Payload, &s) // The scan fails where the opaque part begins.
	}
	if s.Header.Present() || !hasAnnotation(s.MessageAnnotations.Of(m.Payload), viaKey) {
		m.scan = wire.Sections{}
		return
	}
	m.scan = wire.Sections{DeliveryAnnotations: s.DeliveryAnnotations, MessageAnnotations: s.MessageAnnotations, Bare: int(s.MessageAnnotations.End)}
}

// makeHead encodes what precedes the bare message toward dialled hops: the sections as received, with
// this node added to x-opt-via.
func (d *delivery) makeHead(node string) {
	x, address := d.ensureExtras(), d.plan.address
	if d.plan.byOwnName { // The name is copied, since the payload may move.
		x.ownName = append(x.ownName[:0], d.plan.nameOf(&d.Message)...)
		address = view(x.ownName)
	}
	if d.plan.hops.replyLink {
		if to, ok := d.To(); !ok || string(to) != address || d.annotated {
			x.replyAddress = address
		}
	}
	if d.plan.hops.neighbour {
		if x.stamp == (stamp{}) {
			x.stamp = d.conn.n.newStamp()
		}
		d.markForNeighbours(address)
	}
	if x.routed = address; !x.isLetter { // A dead letter is made here, and has come out of no queue.
		x.routed = d.link.passName(address)
	}
	x.head = d.appendAnnotations(append(x.head[:0], d.scan.Header.Of(d.Payload)...), node, false)
	if d.hasNamedHead() {
		annotations := x.head[len(d.scan.Header.Of(d.Payload))+len(d.appendToward(x.named[:0], false)):]
		x.named = append(d.appendToward(append(x.named[:0], d.scan.Header.Of(d.Payload)...), true), annotations...)
	}
}

// appendAnnotations appends the annotations as received, with node added to x-opt-via.
func (m *Message) appendAnnotations(dst []byte, node string, toRouter bool) []byte {
	return m.appendPass(m.appendToward(dst, toRouter), node)
}

// appendPass appends the message annotations, with node added to x-opt-via.
func (m *Message) appendPass(dst []byte, node string) []byte {
	section := m.scan.MessageAnnotations.Of(m.Payload)
	var viaBuffer, passesBuffer [128]byte // enough for three passes
	var sectionBuffer [512]byte
	via := wire.AppendListWithString(viaBuffer[:0], m.annotation(viaKey), node)
	if x := m.extras(); x.stamp != (stamp{}) {
		section = appendWith(nil, section, wire.CodeMessageAnnotations, stampKey, x.stamp.encoded())
	}
	passes := m.appendPasses(passesBuffer[:0], node, m.extras().routed)
	section = appendWith(sectionBuffer[:0], section, wire.CodeMessageAnnotations, passesKey, passes)
	return appendWith(dst, section, wire.CodeMessageAnnotations, viaKey, via)
}

// appendToward appends the delivery annotations as received, and the address of a reply.
func (m *Message) appendToward(dst []byte, toRouter bool) []byte {
	var buffer [512]byte
	section := m.deliveryAnnotations(buffer[:0], toRouter)
	if m.extras().replyAddress == "" {
		return append(dst, section...)
	}
	raw, err := wire.AppendValue(nil, m.extras().replyAddress)
	if err != nil {
		return append(dst, section...)
	}
	return appendWith(dst, section, wire.CodeDeliveryAnnotations, towardKey, raw)
}

// findRouterAnnotations sets annotated if routers have annotated the message.
func (m *Message) findRouterAnnotations() {
	if !m.scan.MessageAnnotations.Present() && !m.scan.DeliveryAnnotations.Present() {
		return
	}
	annotations, ofDelivery := m.scan.MessageAnnotations.Of(m.Payload), m.scan.DeliveryAnnotations.Of(m.Payload)
	m.annotated = hasAnnotation(annotations, viaKey) || hasAnnotation(annotations, stampKey) ||
		hasAnnotation(ofDelivery, towardKey) || hasAnnotation(ofDelivery, routeByKey) || hasAnnotation(ofDelivery, needKey)
}

func hasAnnotation(section []byte, key string) bool {
	if len(section) == 0 {
		return false
	}
	_, ok, err := wire.LookupAnnotation(section, key)
	return ok && err == nil
}

// appendPlain appends the annotations without those of routers, as receivers get them.
func (m *Message) appendPlain(dst []byte) []byte {
	s := &m.scan
	if !m.annotated {
		return append(dst, m.Payload[s.Header.End:s.Bare]...)
	}
	return m.appendPlainMessage(m.appendPlainDelivery(dst))
}

// appendPlainDelivery appends the delivery annotations without those of routers.
func (m *Message) appendPlainDelivery(dst []byte) []byte {
	var buffer [512]byte
	return appendWith(dst, m.deliveryAnnotations(buffer[:0], false), wire.CodeDeliveryAnnotations, towardKey, nil)
}

// appendPlainMessage appends the message annotations without those of routers.
func (m *Message) appendPlainMessage(dst []byte) []byte {
	annotations := m.scan.MessageAnnotations.Of(m.Payload)
	var buffers [2][256]byte
	for i, key := range []string{stampKey, passesKey} {
		if hasAnnotation(annotations, key) {
			annotations = appendWith(buffers[i][:0], annotations, wire.CodeMessageAnnotations, key, nil)
		}
	}
	return appendWith(dst, annotations, wire.CodeMessageAnnotations, viaKey, nil)
}

// appendWith appends a section in which a key has a new encoded value; nil removes the key. A section
// that cannot be parsed is appended unchanged.
func appendWith(dst, section []byte, code uint64, key string, value []byte) []byte {
	out, err := wire.AppendMapWithEntry(dst, section, code, key, value)
	if err != nil {
		return append(dst, section...)
	}
	return out
}

// remoteNode returns the node id of the other end, which is empty for a broker. ok is false for a
// client's receiver.
func (q *sendQueue) remoteNode() (id string, ok bool) {
	if q.peer != nil {
		return q.peer.nodeID, true
	}
	if !q.toRouter && !q.toSource {
		return "", false
	}
	return q.c.peerID, true
}

// property returns a copy of a property as text: an application property, else a standard one by its
// name in the specification. Predicates use inquiry.readProperty instead.
func (m *Message) property(name string) (string, bool) {
	var s wire.Sections
	if m.Format != 0 || wire.ScanMessage(m.Payload, &s) != nil && (m.stream == nil || !s.PropertiesComplete) {
		return "", false
	}
	if p := s.ApplicationProperties; p.End > p.Start {
		if v, ok, err := wire.ApplicationProperty(p.Of(m.Payload), name); err == nil && ok {
			return v, true
		}
	}
	if p := s.Properties; p.End > p.Start {
		if v, ok, err := wire.StandardProperty(p.Of(m.Payload), name); err == nil && ok {
			return v, true
		}
	}
	if source, ok := m.extras().source.(PropertySource); ok {
		return source.MessageProperty(m, name)
	}
	return "", false
}
