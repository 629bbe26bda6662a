package dataplane

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/refusedlinks"
	"github.com/fingerpost/fingerpost/routetable"
)

// nodeIDProperty is the property of the open frame by which routers recognise each other.
const nodeIDProperty = "fingerpost-node-id"

// capAnonymous is offered by a peer that accepts anonymous links.
const capAnonymous = wire.Symbol("ANONYMOUS-RELAY")

// Node is a running router. It owns the listeners, their clients' links, and the send queues to the
// hops that the table names. Its methods are safe for concurrent use.
type Node struct {
	// These fields are set when the node is made.
	options      Options
	name         string
	id           string
	marker       marker
	log          *slog.Logger
	table        *routetable.Table
	core         *admin.Core
	traces       *admin.Traces
	budget       *memory.Budget
	account      *memory.Account   // the part of budget that AMQP messages use
	largestWhole int               // in bytes: see inboundLink.streamFrom
	self         *conn             // the inlet of the node's own messages
	schemes      map[string]Scheme // the outlets of adapters
	awaiter      subscriberAwaiter // the scheme that is one, or nil
	releaseTable func()            // ends NewNode's claim on the table; nil after New
	ctx          context.Context
	cancel       context.CancelFunc
	running      sync.WaitGroup

	// Each part owns the state and the methods of one feature. README.md draws them.
	listeners   listenerSet
	plans       planSet
	hops        hopSet
	passing     passing
	sources     sourceSet
	cluster     cluster
	sites       siteSet
	replyQueues replyQueueSet
	replies     replyRoutes
	dynamic     dynamicAddresses
	edits       editQueue
	stats       statistics
	observer    routeObserver
	refusals    refusedlinks.Watch
	clock       nodeClock
	follower    follower
	spool       spool.Store
	outbox      *outbox
	management  *managementEndpoint
	embedding   *embedding // nil unless NewNode has made the node

	isSite atomic.Bool             // Join has been called
	hub    atomic.Pointer[hubJoin] // nil until Join has prepared it

	// These settings may change while the node runs.
	access        atomic.Pointer[accessRules]
	addressRules  atomic.Pointer[[]AddressRule]
	deadLetter    atomic.Pointer[string]
	lenientFanOut atomic.Bool

	nextID        atomic.Uint64
	stamps        atomic.Uint64             // numbers the messages that enter the mesh here
	repeats       *dedup.Window[arrivalKey] // messages that neighbours have delivered
	unsentLetters atomic.Int64              // counts the batches of dead letters that the clock has yet to deliver
	promised      atomic.Int64              // the sum of linkCredit.promised
	wasShort      atomic.Bool               // a connection may be throttled
	draining      atomic.Bool               // no more credit is given
	cutoff        atomic.Pointer[cutoff]    // nil until a stop holds new work back

	mu        sync.Mutex // guards the fields below, and those of the parts that say so; a leaf lock
	stopping  bool
	conns     map[uint64]*conn             // open, by id
	namesakes map[uint64][2]*routerProcess // by the id of the first one's connection: see noteSameID
	receivers map[uint64]*receiver         // keyed by id
	cursors   map[string]*cursor           // keyed by cursor.key
	watched   map[*inboundLink]uint64      // links that hold messages, or whose target has no route
	watches   uint64                       // numbers the links as they enter watched
	blocked   map[*inboundLink]struct{}    // links without credit for lack of capacity
	streams   map[*stream]struct{}
}

// New starts a node whose commands go through core. It does not validate the options. Most programs
// should use [NewNode]. [Node.Stop] ends the node.
func New(core *admin.Core, o Options) *Node {
	o = o.withDefaults()
	n := &Node{
		options: o, name: o.Name, id: o.ID, marker: markerOf(o.ID), log: o.Log, budget: memory.New(o.Memory),
		table: core.Table(), core: core, traces: core.Traces(), schemes: map[string]Scheme{},
		conns: map[uint64]*conn{}, namesakes: map[uint64][2]*routerProcess{}, receivers: map[uint64]*receiver{}, cursors: map[string]*cursor{},
		watched: map[*inboundLink]uint64{}, blocked: map[*inboundLink]struct{}{}, streams: map[*stream]struct{}{},
	}
	admin.SetAuditLog(core, n.log)
	n.account = n.budget.Account("amqp")
	n.largestWhole = largestWhole(n.budget)
	n.stamps.Store(firstStamp())
	n.repeats = dedup.NewWindow[arrivalKey](maxRepeats)
	n.spool.Limit = o.Spool
	n.access.Store(newAccess(o.Access))
	n.deadLetter.Store(&o.DeadLetter)
	n.lenientFanOut.Store(o.LenientFanOut)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.self = &conn{node: n}

	n.edits.node = n
	n.clock.init(n)
	n.follower.node = n
	n.stats.init(n)
	n.listeners.init(n)
	n.cluster.init(n)
	n.sites.init(n)
	n.replies.init(n)
	n.replyQueues.init(n)
	n.sources.init(n)
	n.outbox = newOutbox(n)
	n.hops.init(n)
	n.passing.init(n)
	n.observer.init(n)
	n.management = newManagementEndpoint(n)
	n.plans.init(n)
	n.registerEntities()

	unwatch := n.table.OnPackedChange(func(c routetable.Change) {
		n.stats.routes.forget(c.Lists().Removed)
		n.stats.routes.update(c.Lists().Updated)
		n.passing.links.NoteChange(c)
		n.sources.noteChange(&c)
		n.observer.absentWorkers.NoteChange(&c, n.table.Snapshot())
		n.hops.noteDrains(c)
		n.hops.noteRemovals(c.Lists())
		n.sites.noteChange(&c)
		n.clock.scheduleRecheck()
	})
	n.hops.followDrains()
	n.sites.restore()
	for range managementWorkers {
		n.start(n.management.work)
	}
	n.start(n.outbox.run)
	n.start(n.observer.loop)
	n.start(func() { defer unwatch(); n.clock.loop() })
	return n
}

// ID returns the node's id, 16 hexadecimal digits.
func (n *Node) ID() string { return n.id }

// Name returns the node's name, which its container ids begin with.
func (n *Node) Name() string { return n.name }

// Budget returns the node's memory budget, which the other systems of a router share.
func (n *Node) Budget() *memory.Budget { return n.budget }

func (n *Node) engineConfig() engine.Config {
	cfg := engine.Config{
		ContainerID: n.name, MaxFrameSize: n.options.MaxFrame, MaxMessageSize: n.options.MaxMessage,
		OfferedCapabilities: []wire.Symbol{capAnonymous},
		Properties: wire.Map{
			{Key: wire.Symbol("product"), Value: "fingerpost"},
			{Key: wire.Symbol("version"), Value: n.options.Version},
			{Key: wire.Symbol(nodeIDProperty), Value: n.id},
			{Key: wire.Symbol(processProperty), Value: n.cluster.process},
		},
	}
	if x := n.cluster.streams; x != nil {
		cfg.Properties = append(cfg.Properties, wire.KV{Key: wire.Symbol(protocolsProperty), Value: strings.Join(x.Protocols(), " ")})
	}
	return cfg
}

// awaitLookups returns when the messages that are being looked up have been routed. That happens before their
// connection's lock is released, so it waits for each lock once. The caller holds no lock.
func (n *Node) awaitLookups() {
	for _, c := range n.connections() {
		c.lock()
		c.release()
	}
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
