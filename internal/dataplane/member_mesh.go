package dataplane

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
)

// The cluster carries topic: names between its members, whatever links the mesh has. A message may
// therefore reach a member both ways, or enter the cluster at several members. One rule covers
// every layout and every change of layout: a message keeps its mesh id, and the member that has the
// receivers delivers each id to each interest once.
//
// For example, a Rembus client publishes to topic:news at a member, which has a mesh neighbour:
//
//	id     The adapter gives the publish its mesh id (Publish.ID). It says which message this is.
//	stamp  An AMQP sender's message has no such id. It gets a stamp when it is first copied to a
//	       neighbour, and the stamp serves as its id.
//	pass   Each router that sends it on over AMQP adds an entry to passesKey, which says that it has
//	       routed topic:news. Passes find loops: see loop.go.
//	mark   A member adds one more entry to a stamped message, which says that the whole cluster's
//	       receivers have had it. Another member that reads the mark makes no copies for them.
//
// Two kinds of copy are known to be repeats without remembering ids, and are not made at all: see
// delivery.wasInCluster and Publish.ReplayedTo.

// Publish identifies a message of an inlet that the mesh may also bring to other members of a cluster.
type Publish struct {
	// ID is the same at every router. The zero ID identifies nothing.
	ID [16]byte

	// ReplayedTo is set if the mesh replays the message, and lists the ids of the nodes that the
	// mesh reaches. Each of these nodes has had the message or gets its own replay, so this node
	// sends no copy to the members among them. They could not always detect the duplicate, since a
	// replay may be older than the ids that they remember. The slice must not change afterwards.
	ReplayedTo []string
}

// meshPassage is what a member notes about a message that has an id in the mesh.
type meshPassage struct {
	Publish              // set by an inlet, or by the member that sent the message
	served  []arrivalKey // the message's entries in cluster.served
	claimed []arrivalKey // the entries of its translations in Node.repeats
	mark    []byte       // the passesKey entry for neighbours: see appendClusterMark

	isRepeat bool // all its copies were repeats
}

// emptied returns an empty passage that reuses the buffers of x.
func (x *meshPassage) emptied() meshPassage {
	return meshPassage{served: x.served[:0], claimed: x.claimed[:0], mark: x.mark[:0]}
}

// unshare gives a passage that was copied buffers of its own, since emptied reuses the originals.
func (x *meshPassage) unshare() {
	x.served = slices.Clone(x.served)
	x.claimed = slices.Clone(x.claimed)
	x.mark = slices.Clone(x.mark)
}

// meshID returns the message's id in the mesh, or zero.
func (x *messageExtras) meshID() stamp { return cmp.Or(stamp(x.mesh.ID), x.identity.stamp) }

func (x *messageExtras) hasMeshID() bool { return x.identity.hasStamp() || x.mesh.ID != [16]byte{} }

// appendAnnotationsForMember appends the message annotations of a copy for a member.
func (m *Message) appendAnnotationsForMember(dst []byte) []byte {
	section := m.scan.MessageAnnotations.Of(m.Payload)
	if !m.extras().hasMeshID() || m.isOpaque() {
		return append(dst, section...)
	}
	id := m.extra.meshID()
	return appendWith(dst, section, wire.CodeMessageAnnotations, stampKey, id.append(nil))
}

// readMeshID reads the mesh id of a copy from a member. It is not stored as the stamp, since the
// message is not passed on.
func (m *Message) readMeshID() {
	m.readStamp()
	x := m.ensureExtras()
	x.mesh.ID = x.identity.stamp
	x.identity.stamp = stamp{}
}

// appendClusterMark appends the entry of passesKey by which a member says that it has sent copies
// to all of the cluster's receivers of an address. Members of the last release look for this
// entry too, so the member's ordinary entry cannot replace it.
func appendClusterMark(dst []byte, node string, s stamp, address string) []byte {
	var buffer [nodeIDLen + len(s)]byte
	return appendPassMark(dst, view(append(append(buffer[:0], node...), s[:]...)), address)
}

// markForNeighbours gives a stamped message this member's mark.
func (d *delivery) markForNeighbours(address string) {
	if n, x := d.conn.node, d.extra; n.cluster.membership.Load() != nil {
		x.mesh.mark = appendClusterMark(x.mesh.mark[:0], n.id, x.identity.stamp, address)
	}
}

// wasInCluster reports whether another member has routed the message by the same address. If so,
// that member collects the receivers' outcomes, and its choice among competing consumers is final.
func (d *delivery) wasInCluster(m *membership) bool {
	if !d.isFromNeighbour() {
		return false
	}
	passes := d.annotation(passesKey)
	return slices.ContainsFunc(m.nodeIDs, func(node string) bool {
		return bytes.Contains(passes, appendClusterMark(make([]byte, 0, markSize), node, d.extra.identity.stamp, d.link.target))
	})
}

// dropRepeatedCopies removes the new copies for receivers in the cluster that get the message by
// another path. The caller holds the lock.
func (d *delivery) dropRepeatedCopies() {
	n := d.conn.node
	x := d.extra
	m := n.cluster.membership.Load()
	if m == nil {
		return
	}
	wasInCluster := d.wasInCluster(m)
	d.dropRepeats(func(c *Copy) bool {
		t := c.plannedTarget()
		if t.member != nil {
			return wasInCluster || slices.Contains(x.mesh.ReplayedTo, m.nodeIDOf[t.member.first.conn.name])
		}
		return t.interest != 0 && (wasInCluster || !d.serve(t.interest))
	})
}

// serve records that the message goes to an interest of this router's receivers. It returns false
// if another delivery of the message already went there. A resent message is served again, since
// the first may have been lost.
func (d *delivery) serve(interest uint64) bool {
	x := d.extra
	key := arrivalKey{x.meshID(), interest}
	if d.conn.node.cluster.served.Add(key) {
		x.mesh.served = append(x.mesh.served, key)
		return true
	}
	return d.resent || slices.Contains(x.mesh.served, key)
}

// forgetServed lets a message that was not accepted be sent again.
func (d *delivery) forgetServed() {
	for _, key := range d.extras().mesh.served {
		d.conn.node.cluster.served.Remove(key)
	}
	for _, key := range d.extras().mesh.claimed {
		d.conn.node.repeats.Remove(key)
	}
}

// hashInterest returns planTarget.interest for a route that leads to the receiver.
func (r *receiver) hashInterest() uint64 {
	return maphash.Comparable(planSeed, interest.Interest{Pattern: r.address, Selector: r.selector, Pick: r.pick, Optional: r.isTap}) | 1
}
