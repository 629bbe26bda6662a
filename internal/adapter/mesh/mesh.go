package mesh

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/handover"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/admin"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/routetable"
)

// Mesh is the Rembus adapter of one router.
type Mesh struct {
	// New sets these fields, and they do not change afterwards.
	opts      Options
	node      *dataplane.Node
	core      *admin.Core
	table     *routetable.Table
	account   *access.Account // limits the addresses that peers may send to
	floodMark uint64          // added to each flooded command that this router handles
	routerID  uint64          // identifies this process to native peers
	started   time.Time
	retained  *retain.Log // nil if retention is off
	names     *nameRegistry
	native    *nativePeers
	takers    *handover.Takers

	handoversDue chan struct{}            // wakes runHandovers
	memberNodes  atomic.Pointer[[]string] // the node ids of the other members

	seenCommands  *dedup.Window[floodKey]
	seenPublishes *dedup.Window[wire.ID]

	// admitting is held from finding capacity for a publish with QoS until its copies are queued.
	admitting sync.Mutex

	watched sync.Map // Its keys are the connections that the clock judges; see silent.go.

	patterns     patternIndex
	takeovers    takeovers
	translations translations
	responder    responder
	count        counters
	accessRules
	lifecycle
	directory
}

// access says who may log in, give privileged commands and use private topics.
type accessRules struct {
	keys             *auth.Keyring
	isAuthenticated  atomic.Bool // replaces opts.Authenticated
	admins           atomic.Pointer[map[string]bool]
	tenants          atomic.Pointer[map[string]string] // PIN by tenant
	grants           *admin.Core                       // changes Options.Grants
	hasPrivateTopics atomic.Bool
}

// lifecycle holds what Stop cancels and waits for.
type lifecycle struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	unwatch func() // stops the table from updating patterns
	untrim  func() // stops the memory budget from trimming the retention log
}

// directory lists the sessions, connections and listeners.
type directory struct {
	mu           sync.Mutex // guards the fields below
	sessions     map[string]*session
	timed        map[*session]struct{} // the sessions with running timers, which runClock ticks
	conns        map[*conn]struct{}
	listeners    []*listener
	configured   []*peer
	dialledNames map[string]bool                    // sessions of the routers that this one dials
	tokens       map[amqpToken]*dataplane.Neighbour // expected AMQP connections
	stopping     bool
}

type counters struct {
	published, requests, refused, badFrames, gaveUp, dropped, flooded, floodedTwice, replayed, behind, gaps atomic.Uint64

	connectionsRefused atomic.Uint64
}

// New returns a mesh that handles the node's peer: hops until Stop is called.
func New(node *dataplane.Node, core *admin.Core, o Options) *Mesh {
	m := &Mesh{
		opts: o.withDefaults(node), node: node, core: core, table: core.Table(),
		floodMark: cmp.Or(o.EID, newRouterID()), routerID: newRouterID(), started: time.Now(),
		seenCommands: dedup.NewWindow[floodKey](maxRecent), seenPublishes: dedup.NewWindow[wire.ID](maxRecent),
		sessions: map[string]*session{}, timed: map[*session]struct{}{}, conns: map[*conn]struct{}{},
		dialledNames: map[string]bool{}, tokens: map[amqpToken]*dataplane.Neighbour{},
	}
	schemes, err := access.NewGrants([]string{"topic:*", "rpc:*", "node:*"})
	if err != nil {
		panic(err)
	}
	m.opts.memory = node.Budget().Account("mesh")
	m.account = &access.Account{Name: "mesh", Send: schemes}
	m.grants = admin.New(m.opts.Grants, admin.Options{})
	admin.SetAuditLog(m.grants, m.opts.Log.With("table", "private topics"))
	admin.SetPrivateTopics(core, m.privateTopicNames)
	m.keys = auth.NewKeyring(m.opts.Keys)
	if m.opts.Retention > 0 {
		salt, _ := strconv.ParseUint(node.ID(), 16, 64)
		m.retained = retain.Open(retain.Options{
			Dir: m.opts.RetentionDir, MaxAge: m.opts.Retention, MaxBytes: m.opts.RetentionBytes,
			Salt: salt, Memory: m.opts.memory, Logger: m.opts.Log,
		})
		m.untrim = m.opts.memory.OnTight(func() { m.retained.Expire(time.Now()) })
	}
	removeExpiredAckLogs(m.opts.Acks, time.Unix(0, m.oldestStamp()))
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.hasPrivateTopics.Store(m.opts.Grants.Snapshot().Len() > 0)
	m.SetAdmins(m.opts.Admins, m.opts.Tenants)
	m.isAuthenticated.Store(m.opts.Authenticated)
	m.takers = m.newTakers()
	m.handoversDue = make(chan struct{}, 1)
	m.translations.originals.Size = maxRecent
	m.takeovers.mesh = m
	m.takeovers.unsafe = map[wire.ID][]handoverFrame{}
	m.takeovers.routed.Size = maxRouted
	m.native = newNativePeers(m)
	m.native.interests.load(&m.opts)
	m.native.advertiseNames()
	m.opts.Grants.OnChange(func(routetable.Change) {
		m.hasPrivateTopics.Store(m.opts.Grants.Snapshot().Len() > 0)
		m.native.regrant()
	})
	m.native.withdrawStaleRoutes()
	m.applyPolicy()
	m.names = newNameRegistry(m)
	m.responder.session = newSession(m, responderName)
	m.responder.inlet = m.newInlet(&m.responder.source, true)
	m.patterns.wake = m.native.wake
	m.patterns.ignorePeers = m.opts.Server
	m.unwatch = m.patterns.watch(m.table)
	node.Handle("peer", m)
	node.SetResendOptions("topic", dataplane.InletOptions{Account: m.account, Own: "peer"})
	node.SetDepositor(takerScheme, m.restoreDeposit)
	if !m.opts.Server {
		node.SetRetainer("topic", crossing{m})
	}
	m.running.Go(m.runHandovers)
	m.running.Go(m.runClock)
	m.running.Go(m.native.run)
	if m.opts.InCluster && m.retained != nil {
		m.running.Go(m.runPositions)
	}
	return m
}

// SetAdmins replaces Options.Admins and Options.Tenants.
func (m *Mesh) SetAdmins(admins []string, tenants map[string]string) {
	if admins == nil {
		admins = []string{"boss"}
	}
	set := map[string]bool{}
	for _, name := range admins {
		set[name] = true
	}
	m.admins.Store(&set)
	m.tenants.Store(&tenants)
}

// newRouterID returns a random id. Its top bit is set, because Rembus.jl needs eight-byte marks.
func newRouterID() uint64 { return rand.Uint64() | 1<<63 }

// Counters returns the counters of the mesh by name.
func (m *Mesh) Counters() map[string]uint64 {
	c := &m.count
	all := map[string]uint64{
		"meshPublished": c.published.Load(), "meshRequests": c.requests.Load(), "meshRefused": c.refused.Load(),
		"meshBadFrames": c.badFrames.Load(), "meshGaveUp": c.gaveUp.Load(), "meshDropped": c.dropped.Load(),
		"meshFlooded": c.flooded.Load(), "meshFloodedTwice": c.floodedTwice.Load(),
		"meshReplayed": c.replayed.Load(), "meshBehind": c.behind.Load(), "meshGaps": c.gaps.Load(),
	}
	if m.retained != nil {
		s := m.retained.Stats()
		all["meshKept"] = s.Appended
		all["meshKeptBytes"] = uint64(s.Bytes)
		all["meshTooLargeToKeep"] = s.TooLarge
		all["meshForgotten"] = s.Dropped
		all["meshNotKept"] = s.Failures
	}
	return all
}

// Peer describes a Rembus component or router to an operator.
type Peer struct {
	Name      string
	Hop       string // the peer's address in routes
	Router    bool
	Connected bool
	Remote    string // the network address, if the peer is connected
	Waiting   int    // counts the publishes that are queued or unacknowledged
	Asked     int    // counts the requests that it has not answered
}

// Peers returns up to most peers that are connected or have queued publishes, sorted by name.
func (m *Mesh) Peers(most int) []Peer {
	sessions := m.allSessions()
	slices.SortFunc(sessions, func(a, b *session) int { return strings.Compare(a.name, b.name) })
	var all []Peer
	for _, s := range sessions {
		if p := s.describe(); len(all) < most && (p.Connected || p.Waiting > 0) {
			all = append(all, p)
		}
	}
	return all
}

// oldestStamp returns the stamp before which nothing is retained.
func (m *Mesh) oldestStamp() int64 {
	if m.retained == nil {
		return time.Now().UnixNano()
	}
	return time.Now().Add(-m.opts.Retention).UnixNano()
}

func (m *Mesh) findSession(name string) *session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sessions[name]
}

// loadSession is findSession, but restores a named session that is not in memory, as after a
// restart.
func (m *Mesh) loadSession(name string) *session {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.sessions[name]; s != nil || !wire.IsNamed(name) || wire.NameProblem(name) != "" {
		return s
	}
	s := newSession(m, name)
	if m.names.entries[name] == nil { // an operator's route names a peer that never connected
		s.placeholder.Store(true)
		return s
	}
	m.loadAcks(s)
	m.sessions[name] = s
	return s
}

// runClock drives retransmission, request timeouts, replays, the expiry of retained publishes, and
// the search for silent peers.
func (m *Mesh) runClock() {
	every := max(min(m.opts.AckTimeout, m.opts.RequestTimeout)/8, time.Millisecond)
	t := time.NewTicker(min(every, 250*time.Millisecond))
	defer t.Stop()
	judge := time.Tick(silence.Every)
	sweep := time.Tick(sweepEvery)
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-judge:
			m.judgeConns(time.Now())
		case <-sweep:
			m.sweepConns()
		case now := <-t.C:
			if m.retained != nil {
				m.retained.Expire(now)
				m.native.reportGaps()
			}
			if !m.takers.IsEmpty() {
				wake.Signal(m.handoversDue)
			}
			for _, s := range m.timedSessions() {
				if !s.tick(now) {
					m.stopTicking(s)
				}
			}
		}
	}
}

func (m *Mesh) allSessions() []*session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.sessions))
}

func (m *Mesh) timedSessions() []*session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.timed))
}

// startTicking adds a session to the clock. The caller must not hold s.mu.
func (m *Mesh) startTicking(s *session) {
	m.mu.Lock()
	m.timed[s] = struct{}{}
	m.mu.Unlock()
}

// stopTicking removes a session from the clock, unless it has started a timer meanwhile.
func (m *Mesh) stopTicking(s *session) {
	m.mu.Lock()
	delete(m.timed, s)
	m.mu.Unlock()
	if s.hasTimers() {
		m.startTicking(s)
	}
}

// Stop closes the listeners and all connections, and waits for them.
func (m *Mesh) Stop(ctx context.Context) {
	m.StopListening()
	m.native.reportUnstored() // Closing the links begins an outage for every router.
	m.mu.Lock()
	m.stopping = true
	conns := slices.Collect(maps.Keys(m.conns))
	m.mu.Unlock()
	m.drainToMembers(ctx, conns)
	m.cancel()
	m.unwatch()
	for _, c := range conns {
		c.closeForShutdown()
	}
	over := make(chan struct{})
	go func() { m.running.Wait(); close(over) }()
	select {
	case <-over:
	case <-ctx.Done():
		for _, c := range conns {
			c.transport.Abort(ctx.Err())
		}
		<-over
	}
	m.closeSessions()
	m.native.interests.save(&m.opts, m.oldestStamp())
}

// closeSessions persists the sessions and releases their queued copies.
func (m *Mesh) closeSessions() {
	sessions := m.allSessions()
	for _, s := range sessions {
		m.saveAcks(s)
		m.saveUnsent(s)
		s.releaseQueue()
	}
	for _, s := range append(sessions, m.timedSessions()...) { // a removed session may still have requests
		s.mu.Lock()
		s.meter.Close()
		s.mu.Unlock()
	}
	if m.retained != nil {
		m.untrim()
		m.retained.Close()
	}
}

// StopListening closes the listeners and leaves the connections open.
func (m *Mesh) StopListening() {
	m.mu.Lock()
	listeners := slices.Clone(m.listeners)
	m.mu.Unlock()
	for _, l := range listeners {
		l.stop()
	}
}

var accepted = dataplane.Outcome{Kind: amqpwire.Accepted}
