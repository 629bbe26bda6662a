package memberlinks

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

// Protocol describes an adapter that needs a link between each pair of members.
type Protocol struct {
	Name     string // must be the same in every release
	IsWanted bool   // two members are linked if either sets this

	// Serve serves a stream until it ends, and returns the reason.
	Serve func(dataplane.MemberStream) error

	// IsLinked reports whether the adapter has a link to a node. A link from the configuration
	// counts too.
	IsLinked func(nodeID string) bool
}

// Options configure Links.
type Options struct {
	Self      string // this member's name
	Protocols []Protocol

	// SetNodes is called with the ids of the other members.
	SetNodes func(ids []string)
}

// Links implements dataplane.MemberStreams.
type Links struct {
	options Options

	telling sync.Mutex // orders the calls of Options.SetNodes

	mu sync.Mutex // guards connections and their failures
	// connections holds the latest connection to each member, keyed by name. A connection may have
	// ended.
	connections map[string]*connection
}

type connection struct {
	dataplane.MemberConnection
	ctx      context.Context
	failures map[string]error // why the latest stream ended, keyed by protocol
}

func (c *connection) needs(p Protocol) bool {
	return p.IsWanted || slices.Contains(c.Protocols, p.Name)
}

const (
	// startWait limits the wait for links at startup. Linking two running members takes only
	// milliseconds.
	startWait = 5 * time.Second
	pollEvery = 10 * time.Millisecond
)

// New returns a Links, which the node starts: see dataplane.Node.SetMemberStreams.
func New(o Options) *Links { return &Links{options: o, connections: map[string]*connection{}} }

// SetMembers sets the list of members, which may include this router.
func (x *Links) SetMembers(members []dataplane.Member) {
	var ids []string
	for _, m := range members {
		if m.Name != x.options.Self {
			ids = append(ids, m.NodeID)
		}
	}
	x.telling.Lock()
	defer x.telling.Unlock()
	x.mu.Lock()
	maps.DeleteFunc(x.connections, func(_ string, c *connection) bool { return !slices.Contains(ids, c.NodeID) })
	x.mu.Unlock()
	x.options.SetNodes(ids)
}

// Protocols returns the names of the protocols that this member wants.
func (x *Links) Protocols() (names []string) {
	for _, p := range x.options.Protocols {
		if p.IsWanted {
			names = append(names, p.Name)
		}
	}
	return names
}

// Connected maintains the links to a member until ctx ends. The member with the lower name dials.
func (x *Links) Connected(ctx context.Context, to dataplane.MemberConnection) {
	c := &connection{MemberConnection: to, ctx: ctx, failures: map[string]error{}}
	x.mu.Lock()
	if ctx.Err() == nil { // Otherwise the map may already hold a later connection.
		x.connections[to.Name] = c
	}
	x.mu.Unlock()
	if to.Name < x.options.Self {
		return
	}
	var running sync.WaitGroup
	for _, p := range x.options.Protocols {
		if c.needs(p) {
			running.Go(func() { x.keepDialling(c, p) })
		}
	}
	running.Wait()
}

func (x *Links) keepDialling(c *connection, p Protocol) {
	dial := func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, p.Name) }
	retry := backoff.Backoff{First: 50 * time.Millisecond, Max: time.Second}
	for isDue := true; isDue; isDue = retry.Wait(c.ctx) {
		nc, err := dial(c.ctx)
		if err == nil {
			err = c.serve(p, nc, dial)
		}
		x.mu.Lock()
		c.failures[p.Name] = err
		x.mu.Unlock()
	}
}

func (c *connection) serve(p Protocol, nc net.Conn, dial func(context.Context) (net.Conn, error)) error {
	defer nc.Close()
	defer context.AfterFunc(c.ctx, func() { nc.Close() })()
	return p.Serve(dataplane.MemberStream{Conn: nc, Member: c.Name, NodeID: c.NodeID, Dial: dial})
}

// Serve serves a stream that a member has opened, once this router is connected to that member too.
func (x *Links) Serve(member, protocol string, nc net.Conn) {
	var c *connection
	isConnected := func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		c = x.connections[member]
		return c != nil && c.ctx.Err() == nil
	}
	i := slices.IndexFunc(x.options.Protocols, func(p Protocol) bool { return p.Name == protocol })
	if i >= 0 && await(context.Background(), time.Second, isConnected) {
		c.serve(x.options.Protocols[i], nc, nil)
	}
}

// await polls a condition for a limited time, and reports whether it holds.
func await(ctx context.Context, limit time.Duration, holds func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !holds() {
		if !wake.After(ctx.Done(), pollEvery) {
			return false
		}
	}
	return true
}

// AwaitStart returns when a starting node has joined its cluster and has its links, or has waited
// long enough for them.
func (x *Links) AwaitStart(ctx context.Context, node *dataplane.Node) {
	isPending := func(s State) bool { return s.Problem != nil }
	isUnknown := func(m dataplane.MemberState) bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		return m.Connected && x.connections[m.Name] == nil
	}
	await(ctx, startWait, func() bool {
		return node.Joined() && !slices.ContainsFunc(node.Members(), isUnknown) && !slices.ContainsFunc(x.States(), isPending)
	})
}

// State is the state of one link.
type State struct {
	Member, Protocol string
	Problem          error // nil if the link is up
}

var errNotOpened = errors.New("it is not open yet")

// States returns the links that this member should have with the members that it is connected to.
func (x *Links) States() (all []State) {
	x.mu.Lock()
	connections := maps.Clone(x.connections)
	x.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(connections)) {
		for _, p := range x.options.Protocols {
			if c := connections[name]; c.ctx.Err() == nil && c.needs(p) {
				all = append(all, State{name, p.Name, x.problem(c, p)})
			}
		}
	}
	return all
}

func (x *Links) problem(c *connection, p Protocol) error {
	if p.IsLinked(c.NodeID) {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return cmp.Or(c.failures[p.Name], errNotOpened)
}
