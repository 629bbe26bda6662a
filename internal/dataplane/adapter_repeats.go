package dataplane

import (
	"encoding/hex"
	"hash/maphash"
	"math/rand/v2"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A mesh may have several paths between two routers, so a message can arrive twice. The first router
// that copies it to a neighbour gives it a stamp, and each router remembers in Node.repeats the stamps
// that have arrived, with their addresses.
//
// For example, A sends a message for topic:news to its neighbours B and C, and both send it on to D:
//
//	first   from B  (stamp, topic:news) is new    it is recorded and routed
//	second  from C  (stamp, topic:news) is known  it is accepted and dropped
//
// If the first is not accepted in the end, its record is removed, so that it can be sent again. A
// message whose delivery-count is above 0 is neither recorded nor dropped, since its first transfer may
// have been lost. The same message under another address is no repeat: see adapter_translation.go.

// stampKey is the annotation between nodes that identifies a message arriving by two paths. Its 16
// bytes are the id of the first node and the message's number there.
const stampKey = "x-opt-fingerpost-id"

type stamp [16]byte

// meshIdentity is how the routers of a mesh recognise a message.
type meshIdentity struct {
	stamp   stamp      // zero until the message needs one
	arrival arrivalKey // the message's entry in Node.repeats, or zero
}

func (x *meshIdentity) hasStamp() bool { return x.stamp != stamp{} }

// ensureStamp gives the message a new stamp of the node, unless it has a stamp.
func (x *meshIdentity) ensureStamp(n *Node) {
	if !x.hasStamp() {
		x.stamp = n.newStamp()
	}
}

// firstStamp returns a random first number, since the node's id outlives the process and neighbours
// remember the stamps that they have seen.
func firstStamp() uint64 { return rand.Uint64() }

// newStamp returns the node's id, followed by its next number in big-endian order.
func (n *Node) newStamp() (s stamp) {
	hex.Decode(s[:8], []byte(n.id))
	for i, number := 8, n.stamps.Add(1); i < 16; i++ {
		s[i] = byte(number >> (8 * (15 - i)))
	}
	return s
}

// readStamp takes the stamp from the annotation stampKey, if that is well-formed.
func (m *Message) readStamp() {
	const bin8 = 0xa0
	raw, ok, err := wire.LookupAnnotation(m.scan.MessageAnnotations.Of(m.Payload), stampKey)
	if ok && err == nil && len(raw) == 2+len(stamp{}) && raw[0] == bin8 {
		m.ensureExtras().identity.stamp = stamp(raw[2:])
	}
}

// append appends the stamp as an encoded binary.
func (s *stamp) append(dst []byte) []byte { return append(append(dst, 0xa0, byte(len(s))), s[:]...) }

// stampForNeighbours gives a message its mesh-wide id, unless it already has one.
func (d *delivery) stampForNeighbours() {
	d.ensureExtras().identity.ensureStamp(d.conn.node)
	d.markForNeighbours(d.plan.addressOf(&d.Message))
}

// arrivalKey identifies a message for one name, whichever link it arrives on.
type arrivalKey struct {
	stamp stamp
	name  uint64 // a hash of the name
}

// maxRepeats is the number of recent messages from neighbours that the node recognises as repeats.
const maxRepeats = 1 << 16

// recordArrival reports whether a message had already arrived for the same address by another path,
// and remembers it if not. A resent message is neither looked up nor remembered.
func (c *conn) recordArrival(l *inboundLink, d *delivery) (isDuplicate bool) {
	if !c.readTrustedStamp(l, d) {
		return false
	}
	key := arrivalKey{stamp: d.extras().identity.stamp}
	if l.hasTarget {
		key.name = maphash.String(planSeed, l.target)
	} else if to, ok := d.ownAddress(); ok {
		key.name = maphash.Bytes(planSeed, to)
	}
	if !d.resent && !c.node.repeats.Add(key) {
		c.node.stats.count.repeats.Add(1)
		return true
	}
	d.ensureExtras().identity.arrival = key
	return false
}

// readTrustedStamp reads the stamp of a message, and reports whether it has one that identifies it.
func (c *conn) readTrustedStamp(l *inboundLink, d *delivery) bool {
	switch {
	case l.kind == neighbourLink:
		d.readStamp()
	case l.kind == senderLink && c.claimsOtherNode() && d.annotated:
		// Another router has sent it by an amqp: hop. Only a stamp of that very router counts: any
		// other may be left from an earlier trip through the mesh.
		d.readStamp()
		if !d.extras().identity.stamp.isOf(c.peerID) {
			d.ensureExtras().identity.stamp = stamp{}
		}
	default:
		return false
	}
	return d.extras().identity.hasStamp()
}

// isOf reports whether the stamp was made by the given node.
func (s *stamp) isOf(node string) bool {
	var id [8]byte
	_, err := hex.Decode(id[:], []byte(node))
	return err == nil && id == [8]byte(s[:8])
}
