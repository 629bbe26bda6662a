package forwarder

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/internal/linkroute/passthrough"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// nodeIDProperty is the property of the open frame by which routers recognise each other.
const nodeIDProperty = "fingerpost-node-id"

// capAnonymous is offered by a peer that accepts anonymous links.
const capAnonymous = wire.Symbol("ANONYMOUS-RELAY")

// Node is a running router. It owns the listeners, their clients' links, and the send queues to the
// hops that the table names. Its methods are safe for concurrent use.
type Node struct {
	options     Options
	name        string
	id          string
	marker      marker
	process     string // differs at each start
	log         *slog.Logger
	table       *routetable.Table
	core        *admin.Core
	traces      *admin.Traces
	budget      *Budget
	account     *memory.Account // the part of budget that AMQP messages use
	wasShort    atomic.Bool     // a connection may be throttled
	self        *conn           // the inlet of the node's own messages
	management  *managementEndpoint
	nextID      atomic.Uint64
	count       counters
	routeCounts routeCounts
	shared      sharedPlans               // plans by address, for anonymous links except at direct listeners
	byAnswers   sharedPlans               // the decision tree: see planquestions.go
	branches    atomic.Uint64             // the id of the tree's latest branch
	cachedPlans atomic.Int64              // counts the plans in the caches of links
	stamps      atomic.Uint64             // numbers the messages that enter the mesh here
	repeats     *dedup.Window[arrivalKey] // messages that neighbours have delivered
	served      *dedup.Window[arrivalKey] // messages that this member has given to an interest: see membermesh.go
	shards      shardTable
	pruned      atomic.Uint64 // increases when a peer's queue is replaced, which invalidates plans

	deadLetter    atomic.Pointer[string] // Options.DeadLetter as it is now
	unsentLetters atomic.Int64           // counts the batches of dead letters that the clock has yet to deliver

	edits      editQueue
	spool      spool.Store
	replies    replyRoutes
	sources    sourceSet
	outbox     *outbox
	cluster    cluster
	links      *linkroute.Router
	addresses  *failover.Tracker
	routedHops routedHops
	others     otherProtocols

	someHome atomic.Pointer[string] // the home of any one listener; nil if none has one

	managementPlan *plan
	releaseTable   func() // ends NewNode's claim on the table; nil after New

	access  atomic.Pointer[access]
	hops    atomic.Pointer[hops]
	guard   *amqp.Guard  // slows down password guessing
	sockets atomic.Int64 // counts the clients' sockets, even before their open frame
	hosts   hosts

	containerIDs containerIDs

	addressRules   atomic.Pointer[[]AddressRule]
	dynamicTargets sync.Map // keyed by address: see replydynamictarget.go

	// changedSince is routetable.Snapshot.ChangedSince; tests replace it.
	changedSince func(s *routetable.Snapshot, generation uint64, name string) bool

	draining   atomic.Bool       // no more credit is given
	finishing  atomic.Bool       // clients' new unsettled messages are no longer routed
	schemes    map[string]Scheme // the outlets of adapters
	embedding  *embedding        // nil unless NewNode has made the node
	changed    chan struct{}     // signals that the table has changed
	tasksReady chan struct{}     // signals that tasks is not empty
	ctx        context.Context
	cancel     context.CancelFunc
	running    sync.WaitGroup

	mu        sync.Mutex // guards the fields below; a leaf lock
	stopping  bool
	receivers map[uint64]*receiver // keyed by id
	cursors   map[string]*cursor   // keyed by cursor.key
	tasks     []func()
	peers     map[string]*peer
	active    []*sendQueue            // the receivers' queues that have copies, or recently had some
	queues    map[*sendQueue]struct{} // the queues of dialled hops
	drains    pick.Drains
	watched   map[*inboundLink]struct{} // links that hold messages, or whose target has no route
	blocked   map[*inboundLink]struct{} // links without credit for lack of capacity
	listeners []*amqp.Listener
	streams   map[*stream]struct{}
	conns     map[uint64]*conn     // open, by id
	hopCounts map[string]*hopCount // keyed by name
	otherHops hopCount

	lost         lostTally
	recent       recentAddresses
	missedEvents missedTally
	samples      sampleLog
}

// New starts a node whose commands go through core. It does not validate the options. Most programs
// should use [NewNode]. [Node.Stop] ends the node.
func New(core *Core, o Options) *Node {
	o = o.withDefaults()
	n := &Node{
		options: o, name: o.Name, id: o.ID, marker: markerOf(o.ID), process: randomID(8), log: o.Log, table: core.Table(), core: core, budget: memory.New(o.Memory),
		changed: make(chan struct{}, 1), tasksReady: make(chan struct{}, 1), schemes: map[string]Scheme{},
		receivers: map[uint64]*receiver{}, cursors: map[string]*cursor{}, peers: map[string]*peer{}, queues: map[*sendQueue]struct{}{},
		watched: map[*inboundLink]struct{}{}, blocked: map[*inboundLink]struct{}{}, streams: map[*stream]struct{}{},
		conns: map[uint64]*conn{}, hopCounts: map[string]*hopCount{}, otherHops: hopCount{name: otherSeries},
		routeCounts: routeCounts{byID: map[uint64]*routeCount{}}, changedSince: (*routetable.Snapshot).ChangedSince,
	}
	n.missedEvents.of = map[string]Missed{}
	n.missedEvents.logged = map[string]missedWarning{}
	n.shards.byTarget = map[string]targetShard{}
	n.traces = core.Traces()
	admin.SetAuditLog(core, n.log)
	n.account = n.budget.Account("amqp")
	n.stamps.Store(firstStamp())
	n.repeats = dedup.NewWindow[arrivalKey](maxRepeats)
	n.served = dedup.NewWindow[arrivalKey](maxRepeats)
	n.spool.Limit = o.Spool
	n.guard = amqp.NewGuard()
	n.replies.init()
	n.sources.init(n)
	n.access.Store(newAccess(o.Access))
	n.hops.Store(newHops(o.Hops))
	n.deadLetter.Store(&o.DeadLetter)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.self = &conn{node: n}
	n.outbox = newOutbox(n)
	n.addresses = n.newAddressTracker()
	n.links = linkroute.New(linkroute.Options{
		Name: n.options.Name, ID: n.id, Node: linkNode{n}, Table: n.table, Traces: n.traces, Memory: n.account, Log: n.log,
		Survey: admin.SurveyOf(core), DeliveryTimeout: n.options.DeliveryTimeout, Addresses: n.addresses,
	})
	n.others.Server = passthrough.NewServer()
	n.management = newManagementEndpoint(n)
	n.managementPlan = newManagementPlan(n.management)
	n.registerEntities()
	unwatch := n.table.OnPackedChange(func(c routetable.Change) {
		n.routeCounts.forget(c.Lists().Removed)
		n.routeCounts.rename(c.Lists().Updated)
		n.links.NoteChange(c)
		n.sources.noteChange(&c)
		n.noteDrains(c)
		n.scheduleRecheck()
	})
	n.followDrains()
	for range managementWorkers {
		n.start(n.management.work)
	}
	n.start(n.outbox.run)
	n.start(func() { defer unwatch(); n.loop() })
	return n
}

// ID returns the node's id, 16 hexadecimal digits.
func (n *Node) ID() string { return n.id }

// Name returns the node's name, which its container ids begin with.
func (n *Node) Name() string { return n.name }

// Budget counts the bytes that messages occupy against [Options.Memory]. It is safe for concurrent
// use. Its main methods are:
//
//   - Limit and Used return the limit and the current use, in bytes.
//   - ByProtocol returns the use of each protocol.
//   - Tight reports whether half of the limit is used, and Full whether three quarters are.
//   - Account(protocol) returns the [MemoryAccount] of a protocol.
//   - Govern(ctx) sets the Go runtime's memory limit from the budget until ctx ends, unless
//     GOMEMLIMIT is set. It affects the whole process, so only a main package should call it.
type Budget = memory.Budget

// Budget returns the node's memory budget, which the other systems of a router share.
func (n *Node) Budget() *Budget { return n.budget }

func (n *Node) engineConfig() engine.Config {
	cfg := engine.Config{
		ContainerID: n.name, MaxFrameSize: n.options.MaxFrame, MaxMessageSize: n.options.MaxMessage,
		OfferedCapabilities: []wire.Symbol{capAnonymous},
		Properties: wire.Map{
			{Key: wire.Symbol("product"), Value: "fingerpost"},
			{Key: wire.Symbol("version"), Value: n.options.Version},
			{Key: wire.Symbol(nodeIDProperty), Value: n.id},
		},
	}
	if n.cluster.fastPathUntil.Load() != notInCluster {
		cfg.Properties = append(cfg.Properties, wire.KV{Key: wire.Symbol(processProperty), Value: n.process})
	}
	if x := n.cluster.streams; x != nil {
		cfg.Properties = append(cfg.Properties, wire.KV{Key: wire.Symbol(protocolsProperty), Value: strings.Join(x.Protocols(), " ")})
	}
	return cfg
}

// start runs f in a goroutine that Stop waits for, unless the node is stopping. It reports whether it did.
func (n *Node) start(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.stopping {
		n.running.Go(f)
	}
	return !n.stopping
}

// StopListening closes the listeners. Open connections stay until Stop.
func (n *Node) StopListening() {
	n.mu.Lock()
	listeners := n.listeners
	n.mu.Unlock()
	for _, l := range listeners {
		l.Stop()
	}
}

// DismissPassed closes the passed and relayed clients one after another, evenly over the duration
// spread, while the rest of the node keeps working. A passed client gets grace, from its turn, to
// settle its messages. DismissPassed returns after the last client's turn, or when ctx ends. Call
// it between [Node.StopListening] and [Node.Stop].
func (n *Node) DismissPassed(ctx context.Context, spread, grace time.Duration) {
	n.links.Dismiss(ctx, spread, grace, n.others.Server)
}

// Stop closes the listeners, waits until the messages in flight are settled or ctx ends, and then
// closes all connections. A passed client is closed as soon as it has nothing in flight.
//
// After half of the time until the deadline of ctx, or after 5 s if it has none, clients' new unsettled
// messages are no longer routed, except for replies. They get no outcome.
func (n *Node) Stop(ctx context.Context) {
	n.mu.Lock()
	n.stopping = true
	listeners := n.listeners
	n.mu.Unlock()
	n.StopListening()
	n.cluster.local.leave()
	n.draining.Store(true)
	n.links.Stop()
	halfTime := time.AfterFunc(halfOfGrace(ctx), func() { n.finishing.Store(true) })
	n.drain(ctx)
	halfTime.Stop()
	if !n.finishing.Swap(true) && ctx.Err() == nil { // A steady sender may only have paused.
		n.drain(ctx)
	}
	n.awaitOutcomes(ctx)
	n.dismissMembers()
	n.others.Stop()
	closing, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	var closed sync.WaitGroup // The listeners close in parallel, since each may wait for a silent client.
	for _, l := range listeners {
		closed.Go(func() { l.Close(closing) })
	}
	closed.Wait()
	n.cancel()
	n.running.Wait()
	n.embedding.releaseIfStopped()
	n.awaitEdits()
	if n.releaseTable != nil {
		n.releaseTable()
	}
}

// halfOfGrace returns how long a stopping node still routes what senders send on their earlier credit.
// A worker that sends on before it accepts needs that time, and the rest lets the deliveries finish.
func halfOfGrace(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline) / 2
	}
	return 5 * time.Second
}

// drain waits until no copy is queued or unsettled.
func (n *Node) drain(ctx context.Context) {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for n.dismissClients(); n.inFlight() > 0; n.dismissClients() {
		select {
		case <-t.C:
		case <-ctx.Done():
			n.log.Warn("shutdown grace period expired with messages in flight: their senders get no outcome", "copies", n.inFlight())
			return
		}
	}
}

// awaitOutcomes gives the last outcomes a moment to reach their senders. It waits only briefly,
// because a message that waits for a route never gets an outcome.
func (n *Node) awaitOutcomes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	waits := func(c *conn) bool {
		c.lock()
		defer c.release()
		return c.memory.inFlight > 0
	}
	for ctx.Err() == nil && slices.ContainsFunc(n.connections(), waits) {
		time.Sleep(5 * time.Millisecond)
	}
}

func (n *Node) inFlight() int {
	total := n.management.Busy() + int(n.unsentLetters.Load()) + n.links.InFlight() + n.embedding.inFlight()
	for _, q := range n.busyQueues() {
		total += q.Busy()
	}
	return total
}

func (n *Node) addQueue(q *sendQueue) {
	n.mu.Lock()
	n.queues[q] = struct{}{}
	n.markDrained(q)
	n.mu.Unlock()
}

func (n *Node) removeQueue(q *sendQueue) {
	n.mu.Lock()
	delete(n.queues, q)
	n.mu.Unlock()
}

// receiver returns the receiver that a link: hop names, or nil.
func (n *Node) receiver(name string) *receiver {
	id, err := strconv.ParseUint(name, 10, 64)
	if err != nil || name[0] == '0' {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.receivers[id]
}

// newReplyAddress returns a new address for a dynamic source or target.
func (n *Node) newReplyAddress() string { return replyPrefix + n.id + "/" + randomID(12) }

// NewID returns a new node id of 64 random bits.
func NewID() string { return admin.NewNodeID() }

func randomID(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return hex.EncodeToString(b)
}
