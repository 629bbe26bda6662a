package dataplane

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/routetable"
)

// A site dials one hub, and attaches its receivers of some names there. The hub then routes to them as to
// its own, and the site looks nothing up again. In the other direction, the hub is an ordinary hop of the
// site's table: routetable/lookup_join.go says which messages take it.
//
// These files are the site's part:
//
//	join_line.go      the connection is made, refused and lost
//	join_names.go     the hub's answers become routes
//	join_attach.go    a receiver is announced, and its attach is answered
//	join_link.go      the link on which the hub sends the messages of one interest
//
// These are the hub's part:
//
//	join_sites.go     a site joins and leaves
//	join_answers.go   the hub tells each site what else it has for a name
//	join_copy.go      a copy goes to a site
//	join_lost.go      a lost site's subscribers are awaited, also after a restart of the hub
//	join_gap.go       subscribers are told that they may have missed a message
//	join_retry.go     a site's source or outbox repeats a message only for the hops that have failed
//
// A site's connection begins like this:
//
//	site                                              hub
//	attaches to joinAddress, without credit   ---->
//	                                          <----   accepts, once the site's earlier connection has ended
//	names what it has served alone            ---->   closes the other subscribers of those names
//	attaches a link for each interest         ---->   adds their routes, in place of the lost ones
//	gives one credit, and sends messages      ---->
//	                                          <----   an update with answers and gaps
//	applies it, and gives one credit          ---->   answers the attaches that have waited for it

// joinAddress is the source of the hub's updates.
const joinAddress = "$join"

// These are the properties by which a site and its hub talk.
const (
	// joinedProperty is true in the hub's answer to the attach of joinAddress. A broker might
	// accept that too.
	joinedProperty = wire.Symbol("fingerpost-joined")
	// failoverProperty is true in that attach if the site has several addresses for its hub.
	failoverProperty = wire.Symbol("fingerpost-failover")
	// siteNameProperty is the site's name, in that attach.
	siteNameProperty = wire.Symbol("fingerpost-site")
	// servedProperty is a pattern, in a flow of that link, whose messages the site has kept from the
	// hub: while it was alone or, after the first update, with the hub's leave.
	servedProperty = wire.Symbol("fingerpost-served")
	// resumesProperty is true in the attach of an interest whose receivers have been attached for a while.
	resumesProperty = wire.Symbol("fingerpost-resumes")
	// soleProperty is true in that attach unless the latest answer for the name lacked join.Answer.IsSole.
	soleProperty = wire.Symbol("fingerpost-sole")
)

// joinWait is how long both ends wait for a broken line, counted from its last frame.
const joinWait = 10 * time.Second

// hubJoin is the state of a node that is a site.
type hubJoin struct {
	// These never change.
	node    *Node
	address string // of the routes to the hub
	names   *join.Names
	peer    *peer
	local   localInterests // the receivers that are announced

	// The peer's lock guards these.
	feed   *interest.Feed[interested]
	groups map[uint64]interest.Interest // the groups of local, by id
	wanted map[interest.Interest]uint64 // the reverse of groups
	links  map[interest.Interest]*interestLink
	line   joinLine

	// mu guards the fields below. It is taken under a connection's lock, and held to queue edits.
	mu       sync.Mutex
	state    joinState
	since    int64  // when state began
	refusal  string // why the hub does not take this site, or ""
	byName   map[string]*joinedName
	attached map[interest.Interest]bool // the hub has answered the attach, and the link is not ending
	waiting  []waitingAttach            // oldest first
	refused  []NameRefusal              // the latest ones
	served   servedNames
}

// joinState says how a site stands with its hub.
type joinState uint8

const (
	joinWaits joinState = iota // the line is not up, and messages wait for it
	joinIsUp
	joinAlone // the site serves its own receivers
)

// CheckJoin returns the error that [Node.Join] would return for its arguments.
func CheckJoin(url string, names []string) error {
	if _, err := join.ParseHub(url); err != nil {
		return err
	}
	_, err := join.ParseNames(names)
	return err
}

// Join makes the node a site of the hub at url, with which it shares the names that match some patterns. It
// returns without waiting for the hub. A node can join only once.
func (n *Node) Join(url string, names ...string) error {
	hop, err := join.ParseHub(url)
	if err != nil {
		return err
	}
	x := &hubJoin{
		node: n, address: strings.ReplaceAll(url, "$", "$$"), since: now(),
		groups: map[uint64]interest.Interest{}, wanted: map[interest.Interest]uint64{},
		links: map[interest.Interest]*interestLink{}, byName: map[string]*joinedName{}, attached: map[interest.Interest]bool{},
	}
	if x.names, err = join.ParseNames(names); err != nil {
		return err
	}
	if !n.isSite.CompareAndSwap(false, true) {
		return errors.New("this node has joined a hub already, and a site has only one")
	}
	x.local.start(n, func(_ interest.Interest, r *receiver) bool { return r != nil && x.announces(r) })
	x.local.with(func(s *interestSet) { x.feed = s.Subscribe("", func() {}) })
	x.peer = n.hops.lockPeer(hop)
	x.peer.hub.Store(x)
	x.peer.named.Store(true)
	n.hub.Store(x)
	x.peer.ensureConnected()
	if c := x.peer.conn; c != nil {
		x.attach(c)
	}
	x.peer.unlock()
	n.sites.dismissAll()
	x.adoptReceivers()
	for _, entry := range x.names.Entries {
		n.edits.add(admin.Subscribe{Origin: routetable.OriginJoinDefault, Pattern: entry, Address: x.address, Fallback: true}, nil)
	}
	n.edits.await()
	return nil
}

// announces reports whether the site attaches a receiver at the hub.
func (x *hubJoin) announces(r *receiver) bool { return !r.private && x.names.Cover(r.pattern()) }

// isListed reports whether the node is a site that shares all names of a pattern.
func (n *Node) isListed(pattern string) bool {
	x := n.hub.Load()
	return x != nil && x.names.Cover(pattern)
}

// HubState describes a site's join.
type HubState struct {
	// Hop is the hub's address, without credentials.
	Hop string
	// IsJoined reports that the hub has the site's receivers.
	IsJoined bool
	// IsAlone reports that the site has stopped waiting for the hub, and serves its own receivers.
	IsAlone bool
	// Since is when IsJoined or IsAlone last changed.
	Since time.Time
	// Refusal says why the hub does not take the site. It is empty if only the line is down.
	Refusal string
	// Refused lists the names whose receivers the hub has lately refused.
	Refused []NameRefusal
}

// NameRefusal says why a site's receivers of a name could not be attached at the hub.
type NameRefusal struct {
	Name   string
	Reason string
	At     time.Time
}

// Hub returns the state of the join. ok is false unless the node is a site.
func (n *Node) Hub() (_ HubState, ok bool) {
	x := n.hub.Load()
	if x == nil {
		return HubState{}, false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return HubState{
		Hop: endpointText(&x.peer.endpoint), IsJoined: x.state == joinIsUp, IsAlone: x.state == joinAlone,
		Since: wallTime(x.since), Refusal: x.refusal, Refused: recentRefusals(x.refused),
	}, true
}
