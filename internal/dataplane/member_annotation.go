package dataplane

import (
	"encoding/binary"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
)

// appendForMember appends the annotations of a copy for a member, which name its receivers there.
func (q *sendQueue) appendForMember(dst []byte, cp *Copy, at int64) []byte {
	flags := cp.delivery.senderFlags(at) | cp.jobFlags() | memberwire.FlagNextID
	if cp.needsAllLegs() {
		flags |= memberwire.FlagNeedsAll
	}
	head := append(make([]byte, 0, 1+binary.MaxVarintLen64), flags)
	head = binary.AppendUvarint(head, q.node.cluster.local.nextID.Load())
	m := &cp.delivery.Message
	return m.appendAnnotationsForMember(m.appendReceivers(dst, head, cp.entries()))
}

// jobFlags returns the flags of the annotation that describe a source's job.
func (c *Copy) jobFlags() (flags byte) {
	if c.isJob() {
		flags |= memberwire.FlagRecalls
	}
	if c.goesAlone() {
		flags |= memberwire.FlagAlone
	}
	return flags
}

// appendReceivers appends the delivery annotations, in which the value of memberwire.Key is head
// and then entries.
func (m *Message) appendReceivers(dst, head, entries []byte) []byte {
	const vbin8, vbin32 = 0xa0, 0xb0
	dst, start := wire.BeginSection(dst, wire.CodeDeliveryAnnotations)
	dst = wire.AppendKey(dst, memberwire.Key)
	if size := len(head) + len(entries); size < 256 {
		dst = append(dst, vbin8, byte(size))
	} else {
		dst = binary.BigEndian.AppendUint32(append(dst, vbin32), uint32(size))
	}
	dst = append(dst, head...)
	dst = append(dst, entries...)
	n := 1
	var others wire.Entries
	others.Reset(m.scan.DeliveryAnnotations.Of(m.Payload))
	for others.Next() {
		if string(others.Key()) != memberwire.Key {
			dst = append(dst, others.Entry()...)
			n++
		}
	}
	return wire.EndSection(dst, start, n)
}

// senderFlags returns the first byte of the annotation.
func (d *delivery) senderFlags(at int64) (flags byte) {
	if l := d.link; l != nil && l.sendsByMessage() && l.recent.areSeveral(at) {
		flags = memberwire.FlagSeveralHops
	}
	if d.isPulled() {
		flags |= memberwire.FlagPulled
	}
	if d.extras().hasMeshID() {
		flags |= memberwire.FlagMeshID
	}
	return flags
}

// scanFromMember finds the member's annotation in a message whose format is not AMQP's. Only that
// annotation precedes the opaque part.
func (m *Message) scanFromMember() {
	if !m.isOpaque() || m.scan.Bare != 0 {
		return
	}
	if rest, err := wire.SkipValue(m.Payload); err == nil {
		end := len(m.Payload) - len(rest)
		m.scan = wire.Sections{DeliveryAnnotations: wire.Span{End: uint32(end)}, Bare: end}
	}
}

// receivers returns the value of memberwire.Key, or nil, and whether that is the only delivery annotation.
func (m *Message) receivers() (value []byte, isAlone bool) {
	var entries wire.Entries
	entries.Reset(m.scan.DeliveryAnnotations.Of(m.Payload))
	for entries.Next() {
		if string(entries.Key()) == memberwire.Key {
			value, _ = textOf(entries.Value())
			return value, entries.Len() == 1
		}
	}
	return nil, false
}
