package dataplane

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberlogin"
	"github.com/fingerpost/fingerpost/routetable"
)

// The program gives the node the list of members, and may replace it at any time. The list says whom
// the node dials, and whose logins it accepts. For example, b's list changes from a, b, c to a, b, d.
// Then b begins to dial d, stops dialling c, and closes the connections that c has opened. A member
// with a new key loses its connections in the same way.

// Member is a router of a cluster.
type Member struct {
	// Name is the member's name, which is unique in the cluster.
	Name string
	// URL is where the other members reach it, as amqp://host:port or amqps://host:port.
	URL string

	// Key is the public key that verifies its logins.
	Key ed25519.PublicKey

	// NodeID is the member's [Node.ID]. Without it, the other members cannot recognise a message
	// that left the cluster through this member and has returned.
	NodeID string
}

// membership is what SetMembers was last given. It is immutable.
type membership struct {
	memberlogin.Keys
	hops     map[string]*routetable.Hop // where the others are dialled, by name
	nodeIDOf map[string]string          // keyed by name
	nodeIDs  []string                   // the other members' node ids that are valid
	isEmpty  bool                       // the list does not even include this router
}

// keeps reports whether a member of an earlier list is still listed, with the same key.
func (m *membership) keeps(earlier *membership, name string) bool {
	key := m.Others[name]
	return key != nil && key.Equal(earlier.Others[name])
}

// mechanism returns what a listener offers to other members, whatever it offers to clients.
func (m *membership) mechanism() engine.Mechanism {
	return engine.Mechanism{
		Name:        memberlogin.Mechanism,
		IdleTimeout: memberIdleTimeout,
		Start:       func() engine.Exchange { return m.Listen() },
	}
}

// SetMembers makes the node a member of a cluster with one address space. self is the node's name
// in the cluster, and key signs its logins. The other members must list its public key. The list
// may include the node itself.
//
// Call SetMembers again whenever an argument changes. It does not wait for any connection. After
// the first list, messages wait for at most 2 seconds, until each listed member has answered or
// failed. See [Node.Joined].
//
// A member with an invalid URL or key is left out and reported in the error. The other members
// still take effect.
func (n *Node) SetMembers(self string, key ed25519.PrivateKey, members []Member) error {
	if self == "" || len(key) != ed25519.PrivateKeySize {
		return errors.New("set members: a member needs a name and an Ed25519 private key")
	}
	m := &membership{hops: map[string]*routetable.Hop{}, nodeIDOf: map[string]string{}, isEmpty: len(members) == 0}
	m.Keys = memberlogin.Keys{Self: self, Private: slices.Clone(key), Others: map[string]ed25519.PublicKey{}}
	var problems []error
	for _, x := range members {
		if x.Name == self {
			continue
		}
		hop, err := routetable.ParseHop(x.URL)
		if err != nil || !hop.IsDialled() || x.Name == "" {
			problems = append(problems, fmt.Errorf("member %q: %q is not an address like amqp://host:5672",
				x.Name, routetable.MaskUserinfo(x.URL)))
			continue
		}
		if len(x.Key) != ed25519.PublicKeySize {
			problems = append(problems, fmt.Errorf("member %q: its key is not an Ed25519 public key", x.Name))
			continue
		}
		m.hops[x.Name] = hop
		m.Others[x.Name] = slices.Clone(x.Key)
		m.nodeIDOf[x.Name] = x.NodeID
		if isNodeID(x.NodeID) && x.NodeID != n.id {
			m.nodeIDs = append(m.nodeIDs, x.NodeID)
		}
	}
	n.cluster.local.start(n, func(in interest.Interest, _ *receiver) bool { return n.cluster.isSharedInterest(in) })
	if n.cluster.applyMembership(m) {
		n.cluster.closeFormerMembers()
	}
	return errors.Join(problems...)
}

// applyMembership starts a goroutine for each new member, and signals the existing goroutines to
// reread the list. It reports whether a member has left the list or has a new key.
func (x *cluster) applyMembership(m *membership) (shrunk bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.begin()
	before := x.membership.Swap(m)
	for name, known := range x.members {
		shrunk = shrunk || (before.Others[name] != nil && !m.keeps(before, name))
		wake.Signal(known.changed)
	}
	awaitedUntil := x.noteList(m)
	x.assumeGapsOfFormer(m)
	for name := range m.Others {
		if x.members[name] == nil {
			x.addMember(name, awaitedUntil)
		}
	}
	maps.DeleteFunc(x.absent, func(name string, _ *absence) bool { return !m.isEmpty && x.members[name] == nil })
	x.updateFastPath()
	x.dismissIfRemoved()
	return shrunk
}

// addMember starts the goroutine that dials a new member. The caller holds x.mu.
func (x *cluster) addMember(name string, awaitedUntil int64) {
	x.members[name] = &member{
		node:         x.node,
		name:         name,
		changed:      make(chan struct{}, 1),
		reason:       "it has not answered yet",
		awaitedUntil: awaitedUntil,
	}
	// The new member's receivers may have been attached while earlier messages were routed.
	x.beginAbsence(name).missed = x.hasRouted
	if x.hasRouted {
		wake.Signal(x.storeWanted)
	}
	x.node.start(x.members[name].run)
}

// admitMember sets up a connection whose client has logged in as a member. Senders were authorised
// where their messages entered, so its account only has to cover the reply link. The caller holds the
// lock.
func (c *conn) admitMember() {
	c.member = &fromMember{name: c.caller.User, interests: &c.node.cluster.local}
	c.caller.User = memberOrigin(c.member.name)
	c.account = &access.Account{Name: c.caller.User, Send: nobody()}
	if c.checkMembership() {
		c.node.cluster.wakeMember(c.member.name) // The member may have just started.
	}
}

// checkMembership reports whether the connection's member is still listed with the key that it
// logged in with. If not, it closes the connection. The caller holds the lock.
func (c *conn) checkMembership() bool {
	if c.node.cluster.membership.Load().keeps(c.client.members, c.member.name) {
		return true
	}
	c.transport.CloseLocked(&engine.ConnectionError{
		Condition: wire.CondUnauthorizedAccess,
		Text:      fmt.Sprintf("%.100q is not on this router's list of members", c.member.name),
	})
	return false
}

// closeFormerMembers closes the connections that were opened by routers which are no longer members.
func (x *cluster) closeFormerMembers() {
	for _, c := range x.node.connections() {
		c.transport.Do(func() {
			if c.member != nil && c.transport.Engine.IsOpen() {
				c.checkMembership()
			}
		})
	}
}

// memberSlots returns how many sockets beyond the limits are accepted for the other members. Each
// member may have twice its usual connections, since it may redial before its old connections are
// found dead.
func (x *cluster) memberSlots() int {
	if m := x.membership.Load(); m != nil {
		return 2 * (1 + maxMemberStreams) * len(m.Others)
	}
	return 0
}
