package dataplane

import (
	"encoding/binary"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The router where a message enters does all the routing. So a copy for a member has to say which
// receivers there should get it, and by which options. It does so in a delivery annotation, whose
// value is binary: one byte of sender flags, and then an entry for each interest. For example:
//
//	02           flagPulled
//	07           the interest 7
//	00           required, without competitors, and with its route's own timeout
//	b0 ea 01     a timeout of 30,000 ms
//	00           no limit on retries
//
// Members of different releases read each other's annotations, so a member gets only what its release
// can read or ignores.

// receiversKey is the name of that annotation.
const receiversKey = "x-opt-fingerpost-receivers"

// flagSeveralHops is the sender flag of a link that sends other messages to other hops. A stuck
// receiver may then hold only a share of that link's credit: see Copy.isOverShare.
const flagSeveralHops = 1

// flagPulled is the sender flag of a message that a source has pulled and not yet settled.
const flagPulled = 2

// flagMeshID is the sender flag of a copy whose annotation stampKey holds its mesh id. Without the
// flag, that annotation was written by a client or is left from an earlier trip through the mesh.
const flagMeshID = 4

// flagNeedsAll is the sender flag of a copy that must come back unsent if all interests of one of its legs
// have gone: see Copy.needsAllLegs. Releases up to 0.9.0 ignore it.
const flagNeedsAll = 8

// flagNextID is the sender flag that puts a varint before the entries: the id of the sender's next interest
// (member_catchup.go). Releases up to 0.9.0 cannot read it.
const flagNextID = 16

// flagRecalls is the sender flag of a pulled message whose source recalls it if it should wait no longer: see
// source_wait.go. That sender also reads which worker has crashed or released it. Releases up to 0.10.0
// ignore the flag.
const flagRecalls = 32

// flagAlone is the sender flag of a job that goes out alone: see receiver_crash.go. Release 0.11.0 ignores it.
const flagAlone = 64

// splitReceivers returns the parts of an annotation's value, which must not be empty.
func splitReceivers(value []byte) (flags byte, nextID uint64, entries []byte) {
	flags = value[0]
	if flags&flagNextID == 0 {
		return flags, 0, value[1:]
	}
	nextID, size := binary.Uvarint(value[1:])
	return flags, nextID, value[1+max(size, 0):] // After a malformed id, the entries are malformed too.
}

// receiversEntry is one interest in the annotation, with the options of the routes that led to it.
// It is encoded as four unsigned varints: id, flags, timeout in milliseconds, and retry + 1.
type receiversEntry struct {
	id             uint64
	optional       bool
	hasCompetitors bool // the sending router has other competing consumers for the copy
	timeout        time.Duration
	retry          int

	hasNodesTimeout   bool // see planTarget
	mayGetCompetitors bool // the sending router can give the copy to a consumer that attaches later

	// leg is the same for the interests that serve one leg of a fan-out, or 0 if none needs this
	// interest. It is encoded above the flags, where releases up to 0.9.0 ignore it.
	leg uint64
}

// These are the flags of an entry.
const (
	entryOptional = 1 << iota
	entryHasCompetitors
	entryHasNodesTimeout
	entryMayGetCompetitors
)

const entryFlagBits = 4

func (e receiversEntry) append(dst []byte) []byte {
	flags := bit(e.optional)*entryOptional | bit(e.hasCompetitors)*entryHasCompetitors | bit(e.hasNodesTimeout)*entryHasNodesTimeout |
		bit(e.mayGetCompetitors)*entryMayGetCompetitors
	dst = binary.AppendUvarint(dst, e.id)
	dst = binary.AppendUvarint(dst, uint64(flags)|e.leg<<entryFlagBits)
	dst = binary.AppendUvarint(dst, uint64((e.timeout + time.Millisecond - 1).Milliseconds()))
	return binary.AppendUvarint(dst, uint64(e.retry+1))
}

// maxEntryValue bounds the timeout and the retry of an entry, so that no sum with them overflows.
const maxEntryValue = 1<<31 - 1

// parseReceivers decodes entries. ok is false if they are malformed.
func parseReceivers(b []byte) (entries []receiversEntry, ok bool) {
	for len(b) > 0 {
		var v [4]uint64
		for i := range v {
			var n int
			v[i], n = binary.Uvarint(b)
			if n <= 0 {
				return nil, false
			}
			b = b[n:]
		}
		entries = append(entries, receiversEntry{
			id:                v[0],
			optional:          v[1]&entryOptional != 0,
			hasCompetitors:    v[1]&entryHasCompetitors != 0,
			hasNodesTimeout:   v[1]&entryHasNodesTimeout != 0,
			mayGetCompetitors: v[1]&entryMayGetCompetitors != 0,
			leg:               v[1] >> entryFlagBits,
			timeout:           time.Duration(min(v[2], maxEntryValue)) * time.Millisecond,
			retry:             int(min(v[3], maxEntryValue)) - 1,
		})
	}
	return entries, true
}

// appendForMember appends the annotations of a copy for a member, which name its receivers there.
func (q *sendQueue) appendForMember(dst []byte, cp *Copy, at int64) []byte {
	const vbin8, vbin32 = 0xa0, 0xb0
	m := &cp.delivery.Message
	entries := cp.plannedTarget().member.encoded
	flags := cp.delivery.senderFlags(at)
	if cp.needsAllLegs() {
		flags |= flagNeedsAll
	}
	if cp.isJob() {
		flags |= flagRecalls
	}
	if cp.goesAlone() {
		flags |= flagAlone
	}
	nextID := make([]byte, 0, binary.MaxVarintLen64)
	if q.peer.member.readsNextID.Load() {
		flags |= flagNextID
		nextID = binary.AppendUvarint(nextID, q.node.cluster.local.nextID.Load())
	}
	dst, start := wire.BeginSection(dst, wire.CodeDeliveryAnnotations)
	dst = wire.AppendKey(dst, receiversKey)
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
		if string(others.Key()) != receiversKey {
			dst = append(dst, others.Entry()...)
			n++
		}
	}
	return m.appendAnnotationsForMember(wire.EndSection(dst, start, n))
}

// senderFlags returns the first byte of the annotation.
func (d *delivery) senderFlags(at int64) (flags byte) {
	if l := d.link; l != nil && l.sendsByMessage() && l.recent.areSeveral(at) {
		flags = flagSeveralHops
	}
	if d.isPulled() {
		flags |= flagPulled
	}
	if d.extras().hasMeshID() {
		flags |= flagMeshID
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

// receivers returns the value of receiversKey, or nil, and whether that is the only delivery annotation.
func (m *Message) receivers() (value []byte, isAlone bool) {
	var entries wire.Entries
	entries.Reset(m.scan.DeliveryAnnotations.Of(m.Payload))
	for entries.Next() {
		if string(entries.Key()) == receiversKey {
			value, _ = textOf(entries.Value())
			return value, entries.Len() == 1
		}
	}
	return nil, false
}
