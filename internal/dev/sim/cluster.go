package sim

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// The nodes that the verb "member" starts form one cluster, and sites may form others. The world
// replaces a cluster's log, by giving it the list of members. The scenario gives each member its table.

// addMember starts a node with a state directory, and lists it. "forgetAfter" is as in the configuration.
func (w *world) addMember(s Step) {
	if n := w.newNode(s); n != nil {
		n.startMember(s)
	}
}

func (n *node) startMember(s Step) {
	n.isMember = true
	n.cluster = s.text("of")
	n.forgetAfter = s.duration("forgetAfter", 30*time.Second)
	if s.has("forgetAfter") {
		n.options.ForgetAfter = cmp.Or(n.forgetAfter, -1)
	}
	n.openState()
	n.startFirst()
	n.enlist()
}

// openState gives the node an empty table in a new state directory.
func (n *node) openState() {
	n.stateDir = must(os.MkdirTemp("", "fingerpost-sim-"))
	n.table = must(routetable.Open(n.stateDir, nil))
}

// jam makes a member's state directory refuse every write of the record of gaps, as a broken disk
// does.
func (n *node) jam(s Step) {
	if !n.isMember || n.isJammed {
		return
	}
	synctest.Wait() // No write is under way.
	file := n.jamFile()
	n.isJammed = true
	n.jams = append(n.jams, span{n.world.now(), never})
	must(n, os.Mkdir(file, 0o700))
	n.world.undoLater(s, func() {
		n.isJammed = false
		n.jams[len(n.jams)-1].to = n.world.now()
		must(n, os.RemoveAll(file))
	})
}

// jamFile is the temporary file of that record. A directory in its place makes the write fail.
func (n *node) jamFile() string { return filepath.Join(n.stateDir, "value.missed-members.tmp") }

func (n *node) removeState() {
	must(n, os.RemoveAll(n.publisher.outboxDir))
	if n.stateDir != "" {
		must(n, n.table.Close())
		must(n, os.RemoveAll(n.stateDir))
	}
}

// key returns the member's private key, which changes with its node id.
func (n *node) key() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%*s", ed25519.SeedSize, n.options.ID))
}

// enlist puts the node on the member list, replacing any earlier node of the same name, and
// notifies all members.
func (n *node) enlist() {
	w := n.world
	n.unlist()
	w.members[n.cluster] = append(w.members[n.cluster], dataplane.Member{
		Name: n.name, URL: "amqp://" + n.name, Key: n.key().Public().(ed25519.PublicKey), NodeID: n.options.ID,
	})
	n.publishList()
}

func (n *node) unlist() {
	lists := n.world.members
	lists[n.cluster] = slices.DeleteFunc(lists[n.cluster], func(m dataplane.Member) bool { return m.Name == n.name })
}

// publishList gives the list to all members. This node gets it last, so that no other member
// refuses it as unlisted.
func (n *node) publishList() {
	for _, other := range n.world.nodes {
		if other != n && other.cluster == n.cluster {
			other.applyMembers()
		}
	}
	n.applyMembers()
}

// applyMembers gives the list to a running member that is on it, and an empty list to a removed
// member.
func (n *node) applyMembers() {
	switch {
	case n.router == nil:
	case n.isRemoved:
		must(n, n.router.SetMembers(n.name, n.key(), nil))
	case n.isListed():
		must(n, n.router.SetMembers(n.name, n.key(), n.world.members[n.cluster]))
	}
}

func (n *node) isListed() bool {
	return slices.ContainsFunc(n.world.members[n.cluster], func(m dataplane.Member) bool { return m.NodeID == n.options.ID })
}

// remove takes a running member off the list. It joins again when the fault ends.
func (n *node) remove(s Step) {
	if n.router == nil || !n.isListed() {
		return
	}
	w := n.world
	f := w.beginFault(removed, between{first: n.name})
	n.isRemoved = true
	n.unlist()
	n.publishList()
	w.undoLater(s, func() {
		n.isRemoved = false
		f.to = w.now()
		n.enlist()
	})
}

// replace crashes a member for good. A router with the same name and routes, but a new key, node id
// and state directory, starts in its place. The option "unlisted" is the delay from its start until
// it is listed.
func (n *node) replace(s Step) {
	if !n.isMember || n.router == nil || n.isRemoved {
		return
	}
	w := n.world
	f := w.beginFault(replaced, between{first: n.name})
	n.beforeStart = func() {
		n.removeState()
		n.openState()
		for _, r := range w.routes {
			if r.node == n.name && r.receiver == "" && r.removed.to == never {
				must(n.table.Add(r.pattern, r.address, r.columns...))
			}
		}
		if slices.ContainsFunc(n.matchFirst, func(s span) bool { return s.to == never }) {
			must(n.table.SetMatch(routetable.MatchFirst))
		}
		n.options.ID = fmt.Sprintf("%08x%s", len(n.stops), n.options.ID[8:])
		f.to = w.now()
		if delay := s.duration("unlisted", 0); delay > 0 {
			w.beginFault(blocked, between{first: n.name}).to = w.now() + delay
		}
		w.after(s.duration("unlisted", 0), n.enlist)
	}
	n.kill(s)
}

// block makes a node's port refuse the other nodes, or only the node named by "with". With "hangup"
// the port accepts and closes, as a proxy does. Open connections are not affected.
func (n *node) block(s Step) {
	w := n.world
	f := w.beginFault(blocked, between{s.text("with"), n.name})
	f.isOneWay = true
	b := &barrier{from: s.text("with"), to: n.name, hangsUp: s.has("hangup")}
	w.net.setBarrier(b, true)
	w.undoLater(s, func() {
		f.to = w.now()
		w.net.setBarrier(b, false)
	})
}

func (w *world) beginFault(kind faultKind, x between) *fault {
	f := &fault{kind: kind, between: x, span: span{w.now(), never}}
	w.faults = append(w.faults, f)
	return f
}
