package dataplane

import (
	"bytes"
	"encoding/hex"
)

// The routers of a mesh have routes to each other for the same address, so a message could go back and
// forth. A router therefore makes no copy for a neighbour that has had the message under the
// same address. The marks of loop.go tell which have.
//
// For example, a message for topic:news has come from A through B to C. C sends it to neither of
// them. If C translates it to topic:all, both get that, unless they have routed it by topic:all
// themselves.

// passedInMesh reports whether the given node has had a message under an address, since the
// message entered the mesh.
func (d *delivery) passedInMesh(node, address string) bool {
	via := d.viaInMesh()
	at := bytes.LastIndex(via, bytesOf(node))
	switch {
	case node == "" || at < 0:
		return false
	case !d.isFromNeighbour():
		return true
	case d.link.target == address && d.wasRoutedByAll(via[at+len(node):], address):
		return true // No router since that node has changed the address.
	}
	return d.wasRoutedAt(node, address)
}

// viaInMesh returns the encoded viaKey from the router that has stamped the message onwards.
func (d *delivery) viaInMesh() []byte {
	via := d.annotation(viaKey)
	if s := d.extras().identity.stamp; s != (stamp{}) {
		via = via[max(bytes.LastIndex(via, hex.AppendEncode(nil, s[:8])), 0):]
	}
	return via
}

// wasRoutedByAll reports whether each node in some encoded entries of viaKey has routed the message by
// an address.
func (d *delivery) wasRoutedByAll(entries []byte, address string) bool {
	const entrySize = 2 + nodeIDLen // a node id, encoded as str8
	for ; len(entries) >= entrySize; entries = entries[entrySize:] {
		if !d.wasRoutedAt(view(entries[entrySize-nodeIDLen:entrySize]), address) {
			return false
		}
	}
	return true
}

// wasRoutedAt reports whether the message has the mark of a node and an address.
func (d *delivery) wasRoutedAt(node, address string) bool {
	return d.hasMark(node, nil, address, routedPass)
}

// wouldLoop reports whether the queue leads to a router that has had the message under the name that it would get.
func (q *sendQueue) wouldLoop(c *Copy) bool {
	d := c.delivery
	p := q.peer
	switch {
	case p == nil, p.member != nil:
		return false
	case p.neighbour == nil: // Its node id may have been unknown when the copy was made.
		return d.link != nil && !d.isCarried() && !d.extras().letter.isLetter && d.isEchoAt(dialledHop{c.Hop(), p}, c.plan())
	}
	entersHere := !d.isFromNeighbour() && d.extras().identity.stamp.isOf(q.node.id)
	return !entersHere && d.passedInMesh(p.nodeID, q.target)
}
