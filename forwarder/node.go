package forwarder

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dedup"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/store/spool"
	"github.com/fingerpost/fingerpost/routetable"
)

// The limits of a hop's line where the options give none.
const (
	DefaultSoftQueue      = 800
	DefaultSoftQueueBytes = 16 << 20
	DefaultHardQueue      = 5000
	DefaultHardQueueBytes = 64 << 20
)

// Options of a node. The zero value is usable.
type Options struct {
	Name string // container id; empty: "fingerpost-" and a part of the node id
	ID   string // node id, 16 hexadecimal digits; empty: a random one

	LinkCredit      int           // messages a sender may have in flight on a link; 0 is 1000
	LinkBytes       int           // the same in bytes, by the mean size of the link's messages; 0 is 64 MiB
	SoftQueue       int           // messages in a hop's line from which links with that target get no more credit; 0 is 800
	SoftQueueBytes  int           // the same in bytes; 0 is 16 MiB
	HardQueue       int           // messages in a hop's line beyond which what does not count is dropped; 0 is 5000
	HardQueueBytes  int           // the same in bytes; 0 is 64 MiB
	DeliveryTimeout time.Duration // for copies not yet sent; 0 is 30 s
	RouteWait       time.Duration // how long a message on a link with a target waits for a route; 0 is DeliveryTimeout, negative not at all
	FanOutTimeout   time.Duration // for a copy with its receiver, where it is not the only one; 0 is 5 minutes
	StalledAfter    time.Duration // a copy of a large message is ended when its receiver takes nothing of it for so long; 0 is 5 s
	ReturnEvery     time.Duration // how often a hop that another place stands in for is looked for in its own; 0 is 15 s
	IdleLink        time.Duration // how long the link to a hop's target is kept without traffic; 0 is a minute
	MaxFrame        uint32        // bytes; 0 is 64 KiB
	MaxMessage      uint64        // bytes; 0 is no limit: a large message cuts through
	Spool           int64         // bytes of temporary files for large messages that would hold up other links; 0 is 4 GiB, less than 16 MiB none
	Memory          int64         // bytes that the messages of all protocols may occupy; 0 is 60 % of the cgroup's or the machine's memory
	Version         string        // told to peers
	Access          Access        // who may come in; SetAccess changes it
	Hops            Hops          // how hops are dialled; SetHops changes it

	Log *slog.Logger // nil: no log
}

func (o Options) withDefaults() Options {
	if o.LinkCredit == 0 {
		o.LinkCredit = 1000
	}
	if o.LinkBytes == 0 {
		o.LinkBytes = 64 << 20
	}
	if o.SoftQueue == 0 {
		o.SoftQueue = DefaultSoftQueue
	}
	if o.SoftQueueBytes == 0 {
		o.SoftQueueBytes = DefaultSoftQueueBytes
	}
	if o.FanOutTimeout == 0 {
		o.FanOutTimeout = 5 * time.Minute
	}
	if o.HardQueue == 0 {
		o.HardQueue = DefaultHardQueue
	}
	if o.HardQueueBytes == 0 {
		o.HardQueueBytes = DefaultHardQueueBytes
	}
	if o.DeliveryTimeout == 0 {
		o.DeliveryTimeout = 30 * time.Second
	}
	if o.RouteWait == 0 {
		o.RouteWait = o.DeliveryTimeout
	}
	if o.StalledAfter == 0 {
		o.StalledAfter = 5 * time.Second
	}
	if o.ReturnEvery == 0 {
		o.ReturnEvery = 15 * time.Second
	}
	if o.IdleLink == 0 {
		o.IdleLink = time.Minute // a wildcard row can name a great many targets
	}
	if o.Spool == 0 {
		o.Spool = 4 << 30
	}
	if o.ID == "" {
		o.ID = NewID()
	}
	if o.Name == "" {
		o.Name = "fingerpost-" + o.ID[:8]
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// nodeIDProperty is the open property by which nodes know each other.
const nodeIDProperty = "fingerpost-node-id"

// capAnonymous is the capability of a peer that takes messages for any address on a link without one.
const capAnonymous = wire.Symbol("ANONYMOUS-RELAY")

// Node is a router: listeners, the links of their clients, and the lines to the hops that the table names.
type Node struct {
	options     Options
	name        string
	id          string
	log         *slog.Logger
	table       *routetable.Table
	core        *admin.Core
	budget      *Budget
	account     *memory.Account // of AMQP messages, in budget
	wasShort    atomic.Bool     // a connection may be throttled
	self        *conn           // the inlet of the node's own messages
	management  *managementEndpoint
	nextID      atomic.Uint64
	count       counters
	routeCounts routeCounts
	shared      sharedPlans
	cachedPlans atomic.Int64              // plans that links keep for themselves
	stamps      atomic.Uint64             // messages that were sent to neighbours first from here
	repeats     *dedup.Window[arrivalKey] // messages that neighbours have delivered
	shards      shardTable
	pruned      atomic.Uint64 // times that lines of peers were given up or replaced: plans that point to such lines are made anew

	alarms  alarms
	spool   spool.Store
	replies replyRoutes

	managementPlan *plan

	access  atomic.Pointer[access]
	hops    atomic.Pointer[hops]
	guard   *amqp.Guard  // against guessed passwords
	sockets atomic.Int64 // of clients, with those that have not opened yet
	hosts   hosts

	loneAfter time.Duration // the constant of that name; tests shorten it

	// changedSince is routetable.Snapshot.ChangedSince; tests put another in its place.
	changedSince func(s *routetable.Snapshot, generation uint64, name string) bool

	draining   atomic.Bool       // no more credit is given
	schemes    map[string]Scheme // outlets of other packages, by scheme
	changed    chan struct{}     // the table has changed
	tasksReady chan struct{}     // there are turns
	ctx        context.Context
	cancel     context.CancelFunc
	running    sync.WaitGroup

	mu        sync.Mutex // guards what follows; a leaf
	stopping  bool
	receivers map[uint64]*receiver // by id
	cursors   map[string]*cursor   // by who they are
	tasks     []func()
	peers     map[string]*peer
	active    []*sendQueue            // of receivers: all that have copies, and some that had
	queues    map[*sendQueue]struct{} // of peers
	limited   map[*inboundLink]struct{}
	blocked   map[*inboundLink]struct{} // without credit for want of room
	listeners []*amqp.Listener
	streams   map[*stream]struct{}
	conns     map[uint64]*conn     // open, by id
	hopCounts map[string]*hopCount // by name
	otherHops hopCount

	lost         lostTally
	missedEvents missedTally
}

// New starts a node whose commands go through core, and does not check the options. Most programs
// want NewNode. Stop ends the node.
func New(core *admin.Core, o Options) *Node {
	o = o.withDefaults()
	n := &Node{
		options: o, name: o.Name, id: o.ID, log: o.Log, table: core.Table(), core: core, budget: memory.New(o.Memory),
		changed: make(chan struct{}, 1), tasksReady: make(chan struct{}, 1), schemes: map[string]Scheme{},
		receivers: map[uint64]*receiver{}, cursors: map[string]*cursor{}, peers: map[string]*peer{}, queues: map[*sendQueue]struct{}{},
		limited: map[*inboundLink]struct{}{}, blocked: map[*inboundLink]struct{}{}, streams: map[*stream]struct{}{},
		conns: map[uint64]*conn{}, hopCounts: map[string]*hopCount{}, otherHops: hopCount{name: otherSeries},
		routeCounts: routeCounts{of: map[uint64]*routeCount{}}, changedSince: (*routetable.Snapshot).ChangedSince, loneAfter: loneAfter,
	}
	n.account = n.budget.Account("amqp")
	n.stamps.Store(firstStamp())
	n.repeats = dedup.NewWindow[arrivalKey](maxRepeats)
	n.spool.Limit = o.Spool
	n.guard = amqp.NewGuard()
	n.replies.init()
	n.access.Store(newAccess(o.Access))
	n.hops.Store(newHops(o.Hops))
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.alarms.sooner = make(chan struct{}, 1)
	n.self = &conn{n: n}
	n.management = newManagementEndpoint(n)
	n.managementPlan = newManagementPlan(n.management)
	n.registerEntities()
	unwatch := n.table.OnChange(func(c routetable.Change) {
		n.routeCounts.forget(c.Removed)
		n.routeCounts.rename(c.Updated)
		n.scheduleRecheck()
	})
	n.running.Add(2)
	go func() { defer n.running.Done(); n.management.serve() }()
	go func() { defer n.running.Done(); defer unwatch(); n.loop() }()
	return n
}

// ID is the node's id, 16 hexadecimal digits.
func (n *Node) ID() string { return n.id }

// Name is the node's container id.
func (n *Node) Name() string { return n.name }

// Budget counts the memory of messages against Options.Memory.
type Budget = memory.Budget

// Budget returns the node's memory budget, which the other protocols of a router share.
func (n *Node) Budget() *Budget { return n.budget }

func (n *Node) engineConfig() engine.Config {
	return engine.Config{
		ContainerID: n.name, MaxFrameSize: n.options.MaxFrame, MaxMessageSize: n.options.MaxMessage,
		OfferedCapabilities: []wire.Symbol{capAnonymous},
		Properties: wire.Map{
			{Key: wire.Symbol("product"), Value: "fingerpost"},
			{Key: wire.Symbol("version"), Value: n.options.Version},
			{Key: wire.Symbol(nodeIDProperty), Value: n.id},
		},
	}
}

// start takes a place in the list of goroutines that Stop waits for; false when the node is stopping.
func (n *Node) start() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopping {
		return false
	}
	n.running.Add(1)
	return true
}

// StopListening takes no more connections; those that are there live on until Stop.
func (n *Node) StopListening() {
	n.mu.Lock()
	listeners := n.listeners
	n.mu.Unlock()
	for _, l := range listeners {
		l.Stop()
	}
}

// Stop takes no more connections, waits until what is in flight is settled or ctx ends, and closes everything.
func (n *Node) Stop(ctx context.Context) {
	n.mu.Lock()
	n.stopping = true
	listeners := n.listeners
	n.mu.Unlock()
	for _, l := range listeners {
		l.Stop()
	}
	n.draining.Store(true)
	n.drain(ctx)
	n.awaitOutcomes(ctx)
	closing, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	var closed sync.WaitGroup // all at once: a mute client of each is waited for
	for _, l := range listeners {
		closed.Go(func() { l.Close(closing) })
	}
	closed.Wait()
	n.cancel()
	n.running.Wait()
}

// drain waits for the lines to be empty.
func (n *Node) drain(ctx context.Context) {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for n.inFlight() > 0 {
		select {
		case <-t.C:
		case <-ctx.Done():
			n.log.Warn("the grace is over with messages in flight: their senders are told no outcome", "copies", n.inFlight())
			return
		}
	}
}

// awaitOutcomes gives the last outcomes a moment on their way from the lines to the senders; no more, as a message that waits for a row gets none.
func (n *Node) awaitOutcomes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	waits := func(c *conn) bool {
		c.lock()
		defer c.release()
		return c.inFlight > 0
	}
	for ctx.Err() == nil && slices.ContainsFunc(n.connections(), waits) {
		time.Sleep(5 * time.Millisecond)
	}
}

func (n *Node) inFlight() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	total := n.management.Busy()
	for q := range n.queues {
		total += q.Busy()
	}
	for _, q := range n.active {
		total += q.Busy()
	}
	return total
}

// loop is the node's clock: timeouts, links that wait for a row, peers to be closed. It does what has its turn, too.
func (n *Node) loop() {
	t := time.NewTicker(250 * time.Millisecond)
	defer t.Stop()
	coolDown := time.NewTimer(0)
	defer coolDown.Stop()
	changed := n.changed
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-n.alarms.sooner:
			n.fireAlarms(alarm)
			continue
		case <-alarm.C:
			n.fireAlarms(alarm)
			continue
		case <-n.tasksReady:
			n.runTasks()
			continue
		case <-coolDown.C:
			changed = n.changed
			continue
		case <-changed:
		case <-t.C:
			n.tick(now())
		}
		began := time.Now()
		if n.recheckLimited(began.UnixNano()) == 0 {
			continue
		}
		// However fast the table changes and however many links wait, looking at them takes a fifth of the time.
		changed = nil
		coolDown.Reset(min(4*time.Since(began), maxCoolDown))
	}
}

// fireAlarms calls the lines whose alarm is due, and sets the timer to the next.
func (n *Node) fireAlarms(t *time.Timer) {
	at := now()
	for _, q := range n.alarms.due(at) {
		q.handleAlarm(at)
	}
	if next := n.alarms.next(); next != 0 {
		t.Reset(time.Duration(max(next-now(), 0)))
	}
}

// maxCoolDown is how long a link that waits for a row may be left alone after a change because others were looked at before.
const maxCoolDown = 100 * time.Millisecond

// scheduleRecheck has the loop look at the waiting messages.
func (n *Node) scheduleRecheck() { signal(n.changed) }

func (n *Node) tick(at int64) {
	n.mu.Lock()
	n.active = slices.DeleteFunc(n.active, (*sendQueue).deactivate)
	queues := make([]*sendQueue, 0, len(n.queues)+len(n.active))
	for q := range n.queues {
		queues = append(queues, q)
	}
	queues = append(queues, n.active...)
	peers := make([]*peer, 0, len(n.peers))
	for _, p := range n.peers {
		peers = append(peers, p)
	}
	n.mu.Unlock()
	for _, q := range queues {
		q.check(at)
	}
	n.checkStreams(at)
	n.throttleAll(at)
	n.recheckBlocked()
	n.replies.sweep(at)
	for _, p := range peers {
		p.tick(at)
	}
	n.routeCounts.sweep(n.table)
	n.tellMissed()
	n.warnOfDrops(at)
	n.shared.sweep(n, at)
}

// activate has the clock look at a receiver's line. Called when the line has got its first copy for long.
func (n *Node) activate(q *sendQueue) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !q.active.Swap(true) {
		n.active = append(n.active, q)
	}
}

// deactivate takes the mark off a line that has no copies; false where it has. One that gets a copy meanwhile is seen here, or finds the mark
// gone. Called under Node.mu.
func (q *sendQueue) deactivate() bool {
	if q.busy.Load() > 0 {
		return false
	}
	q.active.Store(false)
	if q.busy.Load() > 0 {
		q.active.Store(true)
		return false
	}
	return true
}

// watchLimited has a link looked at when the table changes. Called under the lock of its connection.
func (n *Node) watchLimited(l *inboundLink) {
	l.watched = true
	n.mu.Lock()
	n.limited[l] = struct{}{}
	n.mu.Unlock()
}

// recheckLimited looks at all links that wait, and returns how many there are.
func (n *Node) recheckLimited(at int64) int {
	n.mu.Lock()
	links := make([]*inboundLink, 0, len(n.limited))
	for l := range n.limited {
		links = append(links, l)
	}
	n.mu.Unlock()
	for _, l := range links {
		l.recheckWaiting(at)
	}
	return len(links)
}

// unwatch ends that. Called under the lock of the link's connection.
func (n *Node) unwatch(l *inboundLink) {
	l.watched = false
	n.mu.Lock()
	delete(n.limited, l)
	n.mu.Unlock()
}

func (n *Node) addQueue(q *sendQueue) {
	n.mu.Lock()
	n.queues[q] = struct{}{}
	n.mu.Unlock()
}

func (n *Node) removeQueue(q *sendQueue) {
	n.mu.Lock()
	delete(n.queues, q)
	n.mu.Unlock()
}

// receiver gives the receiver of a link: hop by its name; nil where there is none.
func (n *Node) receiver(name string) *receiver {
	id, err := strconv.ParseUint(name, 10, 64)
	if err != nil || name[0] == '0' {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.receivers[id]
}

// newReplyAddress makes a name for a dynamic source.
func (n *Node) newReplyAddress() string { return replyPrefix + n.id + "/" + randomID(12) }

// NewID makes a node id: 64 random bits.
func NewID() string { return randomID(8) }

func randomID(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return hex.EncodeToString(b)
}
