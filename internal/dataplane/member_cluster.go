package dataplane

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// cluster is the node's state as a member of a cluster.
//
// A node is outside a cluster until SetMembers or AwaitMembers is called. It is then joining until it
// knows the others' receivers, and joins again after a pause of its process. If the cluster does not
// list it, it is unlisted and then removed.
//
// A message's path calls hasFastPath, and only without that inboundLink.holdForMembers. A copy from
// another member takes inboundLink.routeFromMember instead of a lookup.
type cluster struct {
	node    *Node
	process string                    // differs at each start
	served  *dedup.Window[arrivalKey] // messages that this member has given to an interest: see member_mesh.go

	membership atomic.Pointer[membership] // nil outside a cluster
	local      localInterests
	streams    MemberStreams // set before the node listens, or nil

	// fastPathUntil is the time until which messages skip holdForMembers, or notInCluster.
	fastPathUntil atomic.Int64

	isRemoved atomic.Bool // the enrolment at the latest heartbeat or list; if set, sources stop

	storeWanted chan struct{} // wakes keepStored
	storeMu     sync.Mutex    // orders the calls of storeMissed; taken before mu

	// writeValue is the table's WriteValue, unless a test simulates a full disk. storeMu guards it.
	writeValue func(name string, value []byte) error

	mu      sync.Mutex                 // guards the fields below; Node.mu may be taken under it
	members map[string]*member         // keyed by name; each has a goroutine; nil outside a cluster
	remote  map[string]*remoteInterest // keyed by hop name
	joining
	gaps
}

func (x *cluster) init(n *Node) {
	x.node = n
	x.process = randomID(8)
	x.served = dedup.NewWindow[arrivalKey](maxRepeats)
}

// The members of a cluster share one address space. Each dials every other, learns which receivers are
// attached there, and adds routes to them. The router where a message enters then does all the routing:
// it names the receivers in a delivery annotation, and the other member looks nothing up.
//
//	member_list.go      the list of members, and their logins
//	member.go          a member is dialled, and forgotten when it is gone
//	memberconn.go      the connection to it, and the routes that are learned over that
//	member_interest.go  the receivers of this router are announced to the others
//	member_target.go    a copy is planned for a member, and sent; member_annotation.go names its receivers
//	member_compete.go   competing consumers at several members share messages, by the figures of receiver_share.go
//	member_link.go      a copy arrives from a member, and gets a plan from member_plan.go
//	member_catchup.go   that copy waits for the announcements that it has overtaken
//	member_join.go      this router learns the others' receivers when it starts
//	member_hold.go      messages wait while this router is unfit to route them
//	member_gap.go       receivers are told that they have missed messages
//	member_sources.go   one member runs a source of the table
//	member_leave.go     this router shuts down
//	member_listing.go   this router is removed while it runs
//	member_stream.go    the adapters of two members get their links
//
// Replies return by the reply link that every dialled router has (reply.go). The packages interest
// and memberlogin have the parts that need no lock.

// MemberState describes the node's AMQP connection to another member.
type MemberState struct {
	// Name is the member's name.
	Name string
	// Connected reports that the node knows the member's receivers, and can reach them.
	Connected bool
	// Reason says why the member is not connected. It is empty while Connected is true.
	Reason string
	// IsShutDown reports that the member is not connected, because it has announced its shutdown.
	IsShutDown bool
}

// Members returns the other members of the cluster, sorted by name.
func (n *Node) Members() (all []MemberState) {
	x := &n.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(x.members)) {
		if m := x.members[name]; x.membership.Load().Others[name] != nil {
			all = append(all, MemberState{Name: name, Connected: m.connected, Reason: m.reason, IsShutDown: m.isShutDown && !m.connected})
		}
	}
	return all
}

// wakeMember redials a member now if it is waiting for its next attempt.
func (x *cluster) wakeMember(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if m := x.members[name]; m != nil {
		if m.isShutDown {
			m.isShutDown = false
			m.reason = "it has started again"
		}
		wake.Signal(m.changed)
	}
}

// isShared reports whether the receivers of a pattern belong to the cluster's address space. Plain
// names and topics do: see member_mesh.go. Names with any other reserved scheme do not, since they
// travel between routers on their own protocol's links. Nor do reply addresses, which use reply
// links.
func (x *cluster) isShared(pattern string) bool {
	if scheme, reserved := address.ReservedScheme(strings.TrimPrefix(pattern, "glob:")); reserved {
		_, carried := address.NeighbourSchemes()
		return slices.Contains(carried, scheme)
	}
	return !isReplyPattern(pattern)
}

// isSharedInterest is isShared for receivers. In a scheme with replay, every member gets each
// message from its adapter, but only one of the cluster's competing consumers may get it, so
// competing consumers are shared.
//
// A name in join.names is not shared, since each member joins the hub by itself.
func (x *cluster) isSharedInterest(in interest.Interest) bool {
	if x.node.isListed(in.Pattern) {
		return false
	}
	scheme, _ := address.ReservedScheme(in.Pattern)
	_, hasReplay := x.node.schemes[scheme].(Replayer)
	return x.isShared(in.Pattern) || (hasReplay && in.Pick != routetable.PickAll)
}

// remoteInterest returns the receivers at another member that a link: hop names, or nil.
func (x *cluster) remoteInterest(name string) *remoteInterest {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.remote[name]
}

// isApart reports whether the name of a hop is that of a remote interest whose member is not connected.
func (x *cluster) isApart(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	in := x.remote[name]
	return in != nil && !in.conn.connected
}
