package dataplane

import (
	"encoding/binary"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
)

// appendForMember appends the annotations of a copy for a member, which name its receivers there.
func (q *sendQueue) appendForMember(dst []byte, cp *Copy, at int64) []byte {
	const vbin8, vbin32 = 0xa0, 0xb0
	m := &cp.delivery.Message
	entries := cp.entries()
	flags := cp.delivery.senderFlags(at) | memberwire.FlagNextID
	if cp.needsAllLegs() {
		flags |= memberwire.FlagNeedsAll
	}
	if cp.isJob() {
		flags |= memberwire.FlagRecalls
	}
	if cp.goesAlone() {
		flags |= memberwire.FlagAlone
	}
	nextID := make([]byte, 0, binary.MaxVarintLen64)
	nextID = binary.AppendUvarint(nextID, q.node.cluster.local.nextID.Load())
	dst, start := wire.BeginSection(dst, wire.CodeDeliveryAnnotations)
	dst = wire.AppendKey(dst, memberwire.Key)
	if size := 1 + len(nextID) + len(entries); size < 256 {
		dst = append(dst, vbin8, byte(size), flags)
	} else {
		dst = append(binary.BigEndian.AppendUint32(append(dst, vbin32), uint32(size)), flags)
	}
	dst = append(dst, nextID...)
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
	return m.appendAnnotationsForMember(wire.EndSection(dst, start, n))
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
