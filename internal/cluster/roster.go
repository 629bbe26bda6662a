package cluster

import (
	"cmp"
	"crypto/ed25519"
	"slices"
)

// Peer is a member as the others know it.
type Peer struct {
	Name      string `cbor:"1,keyasint"`
	Advertise string `cbor:"2,keyasint"` // the AMQP URL at which members reach it
	NodeID    string `cbor:"3,keyasint"`
	Server    string `cbor:"4,keyasint,omitempty"` // the name of its embedded NATS server, if that is in a cluster

	Key [ed25519.PublicKeySize]byte `cbor:"5,keyasint"` // verifies its logins at other members
}

// conflictsWith reports whether two peers cannot both be members.
func (p Peer) conflictsWith(other Peer) bool { return p.Name == other.Name || p.NodeID == other.NodeID }

// roster is the replicated state besides the table. Entries of the log change it, and each member
// stores it with its table. Its slices are replaced, and never changed.
type roster struct {
	Log   string `cbor:"1,keyasint"` // the id of the log in NATS
	Epoch uint64 `cbor:"2,keyasint"` // counts reseeds

	Members []Peer   `cbor:"3,keyasint"` // sorted by name
	Removed []string `cbor:"4,keyasint"` // node ids that do not join again by themselves

	SeedRevision uint64 `cbor:"5,keyasint"` // the revision of the table in the last seed
	Snapshot     blob   `cbor:"6,keyasint"` // the table in the last snapshot

	Forced   bool     `cbor:"7,keyasint,omitempty"` // the last reseed replaces any table of an earlier epoch
	Returned []string `cbor:"8,keyasint,omitempty"` // a node id for each time that it joined after its removal
}

// maxRemoved bounds Removed and Returned. The oldest are forgotten.
const maxRemoved = 32

// with returns the roster with a member, which replaces those that it conflicts with.
func (r roster) with(p Peer) roster {
	if r.hasRemoved(p.NodeID) {
		r.Returned = slices.Concat(r.Returned[max(0, len(r.Returned)+1-maxRemoved):], []string{p.NodeID})
	}
	r = r.without(p.conflictsWith)
	r.Members = append(r.Members, p)
	slices.SortFunc(r.Members, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	r.Removed = slices.DeleteFunc(r.Removed, func(id string) bool { return id == p.NodeID })
	return r
}

// without returns the roster without some members.
func (r roster) without(remove func(Peer) bool) roster {
	members := r.Members
	removed := slices.Clone(r.Removed)
	r.Members = nil
	for _, p := range members {
		if remove(p) {
			removed = append(removed, p.NodeID)
		} else {
			r.Members = append(r.Members, p)
		}
	}
	r.Removed = removed[max(0, len(removed)-maxRemoved):]
	return r
}

func (r roster) lists(nodeID string) bool {
	return slices.ContainsFunc(r.Members, func(p Peer) bool { return p.NodeID == nodeID })
}

func (r roster) has(p Peer) bool { return slices.Contains(r.Members, p) }

// servers returns the names of the members' embedded NATS servers.
func (r roster) servers() (names []string) {
	for _, p := range r.Members {
		if p.Server != "" {
			names = append(names, p.Server)
		}
	}
	return names
}

func (r roster) hasRemoved(nodeID string) bool { return slices.Contains(r.Removed, nodeID) }

// moves counts how often a router was removed or has returned. The later of two rosters has the
// higher count.
func (r roster) moves(nodeID string) (n int) {
	for _, id := range r.Returned {
		if id == nodeID {
			n += 2
		}
	}
	if r.hasRemoved(nodeID) {
		n++
	}
	return n
}

func (r roster) find(name string) (Peer, bool) {
	if i := slices.IndexFunc(r.Members, func(p Peer) bool { return p.Name == name }); i >= 0 {
		return r.Members[i], true
	}
	return Peer{}, false
}
