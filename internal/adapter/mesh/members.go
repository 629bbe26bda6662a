package mesh

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// The members of a cluster are native peers of each other. Their link differs in these ways:
//
//   - It carries every publish, so that each member retains all of them.
//   - It carries all tenants, since each frame names its sender (member_sender.go).
//   - The member where a message enters applies the table. The others deliver only to their peers.
//
// member_routes.go and member_positions.go cover what members report about their components.
// member_uplinks.go covers the links to routers outside the cluster.

// memberPrefix begins the name of a member's session.
const memberPrefix = "member:"

// linkedMember is another member that this member has a working link to.
type linkedMember struct {
	session    *session
	router     uint64
	node       string
	neighbours []uint64 // the routers that it has links to
}

// ServeMember serves the link to another member until the stream ends.
func (m *Mesh) ServeMember(s dataplane.MemberStream) error {
	if !m.enter() {
		return errClosed
	}
	name := memberPrefix + s.Member
	m.names.hold(name, true) // never released, since no route would keep its session alive
	t := newTCPTransport(s.Conn, &m.opts)
	c := m.newConn(t, arrivalOf(t), t.remote().String())
	c.member = &memberConn{name: name, node: s.NodeID, inlet: m.newPeersInlet(&c.source)}
	if s.Dial != nil {
		c.dialled = &peer{mesh: m, name: name, opts: PeerOptions{URL: name, As: memberPrefix + m.opts.Name}, dialMember: s.Dial}
	}
	err := c.serve()
	m.running.Done() // The node, not the mesh, waits for an AMQP connection to end.
	if errors.Is(err, errSwitchToAMQP) {
		m.acceptAMQPTCP(s.Conn, t.token, (*dataplane.Neighbour).Serve)
	}
	return err
}

// peersOnly is the dataplane.RouteFilter for a message that another member has routed.
type peersOnly struct{}

func (peersOnly) Follows(_ *routetable.Route, hop *routetable.Hop) bool { return hop.Scheme == "peer" }

// IsLinked reports whether the mesh reaches a node.
func (m *Mesh) IsLinked(node string) bool {
	if reached := m.native.reached.Load(); reached != nil && slices.Contains(*reached, node) {
		return true
	}
	return slices.ContainsFunc(m.linkedMembers(), func(x linkedMember) bool { return x.node == node })
}

func (m *Mesh) linkedMembers() []linkedMember {
	if all := m.native.members.Load(); all != nil {
		return *all
	}
	return nil
}

// isMemberName reports whether a name is reserved for the link to a member.
func (m *Mesh) isMemberName(name string) bool {
	return m.opts.InCluster && strings.HasPrefix(name, memberPrefix)
}

// memberSession returns the session of a router that is a linked member, or nil. The caller holds np.mu.
func (np *nativePeers) memberSession(router uint64) *session {
	if sessions := np.adjacent[router]; sessions != nil && sessions[0].isMember.Load() {
		return sessions[0]
	}
	return nil
}

// lostInTransit is how far back a member may be missing publishes after it has lost its link to
// another member. Either end of a link disconnects a silent member after 6 s.
const lostInTransit = 15 * time.Second

// updateMembers rebuilds the list of linked members, and replays recent publishes to each member
// that may have missed some. The caller holds np.mu.
func (np *nativePeers) updateMembers() {
	var all []linkedMember
	for router, hop := range np.nextHops {
		s := np.memberSession(router)
		if s == nil || s.name != hop.name {
			continue
		}
		if c := s.currentConn(); c != nil {
			all = append(all, linkedMember{s, router, c.member.node, np.database.LinksOf(router)})
		}
	}
	for _, x := range all {
		if np.mesh.retained != nil && np.mayLackPublishes(x) {
			r := x.session.replayToRouter(time.Now().Add(-lostInTransit).UnixNano(), x.router)
			np.held = append(np.held, heldReplay{to: x.session, replay: r, hadAMQP: np.outages.since[x.node] == 0})
		}
	}
	np.members.Store(&all)
}

// mayLackPublishes reports whether member x has lost its link to a third member, or has just linked
// to this member. In the second case, a third member may have learned of the new link first and
// stopped forwarding this member's publishes.
func (np *nativePeers) mayLackPublishes(x linkedMember) bool {
	former := np.mesh.linkedMembers()
	i := slices.IndexFunc(former, func(was linkedMember) bool { return was.router == x.router })
	if i < 0 {
		return np.database.NodeName(x.router) != "" // Without retention it could not detect duplicates.
	}
	isLost := func(router uint64) bool { return np.isOfCluster(router) && !slices.Contains(x.neighbours, router) }
	return slices.ContainsFunc(former[i].neighbours, isLost)
}

// isOfCluster reports whether a router claims the name of this router's cluster. The caller holds np.mu.
func (np *nativePeers) isOfCluster(router uint64) bool {
	own, _, _ := strings.Cut(np.mesh.takerEntry(), " ")
	return strings.HasPrefix(np.database.TakerName(router), own+" ")
}

// memberKey is the subscription by which a member gets the publishes of a topic.
func memberKey(topic string) subscriptionKey {
	return subscriptionKey{kind: toTopic, name: topic, isTopic: true, isLearned: true}
}

// sendToMembers sends publishes to each member that does not get them from their sender. The
// iterator each yields the publishes with their stamps.
func (m *Mesh) sendToMembers(src *source, topic string, each func(yield func(*envelope, int64) bool)) {
	from := src.session
	for _, x := range m.linkedMembers() {
		s := x.session
		if from.isOfMember() && (from.actsFor == s || slices.Contains(x.neighbours, from.nativeID.Load())) {
			continue
		}
		sub := subscription{s, memberKey(topic)}
		now := time.Time{}
		s.beginPublishes()
		for e, stamp := range each {
			sub.offer(nil, e, from, stamp, &now)
		}
		s.endPublishes()
		s.flush(src.conn)
	}
}

// drainWait limits how long a stopping router spends sending its accepted publishes to the other
// members.
const drainWait = 2 * time.Second

// drainToMembers closes the other connections, and waits until the members have all publishes.
func (m *Mesh) drainToMembers(ctx context.Context, conns []*conn) {
	ctx, cancel := context.WithTimeout(ctx, drainWait)
	defer cancel()
	members := m.linkedMembers()
	for _, c := range conns {
		if len(members) > 0 && c.member == nil {
			c.closeForShutdown()
		}
	}
	for _, x := range members {
		for x.session.isBehind() && ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond)
		}
	}
}

func (s *session) isBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil && (s.replay != nil || len(s.out.waiting) > 0)
}

// withoutMembersOnly removes the advertisements that are meant only for members, and returns the
// list for routers outside the cluster.
func withoutMembersOnly(list []linkstate.Advertisement) []linkstate.Advertisement {
	return slices.DeleteFunc(slices.Clone(list), func(ad linkstate.Advertisement) bool { return ad.Kind > linkstate.Retained })
}

// memberOverhead bounds what the link between members adds to a frame.
const memberOverhead = wire.MaxName + 16
