package events

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/handover"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options configures a Router. Each zero field selects its default.
type Options struct {
	ID          string        // this router's id, as sent to components and other routers
	Window      time.Duration // how long events are retained for replay; 0 is 30 s
	WindowBytes int           // limit on the retained events, in bytes; 0 is 256 MiB
	Mailbox     time.Duration // how long a mailbox retains events; 0 is an hour
	// Soft is the number of queued events at which a component counts as slow. 0 is 800, or Hard if
	// that is less.
	Soft        int
	Hard        int           // queued events at which a component is disconnected; 0 is 5000
	HardBytes   int           // queued bytes at which a component is disconnected; 0 is 64 MiB
	Stall       time.Duration // a send that takes longer is reported as stalled; 0 is 5 s
	HealthEvery time.Duration // interval of health checks; 0 is 10 s
	// HealthLimit is the number of health checks that may go unanswered; 0 is 3. After one more,
	// the component is in ERROR. After half of that time, it is in WARNING.
	HealthLimit int
	InfoEvery   time.Duration // interval of log lines about the window; 0 is a minute

	// Name identifies this router to linked routers across restarts. It is empty if the router has
	// no such name.
	Name string

	// InCluster says that the router is a member of a cluster: see members.go.
	InCluster bool

	// TakersFile persists which routers lead events to amqp: hops. Empty keeps them in memory.
	TakersFile string

	// Restart maps a component's name to the command and arguments that restart it. No shell is
	// used.
	Restart map[string][]string
	Origins []string // web pages that may connect: see websocket.Gate

	// Authorize returns the account of a request. If it is nil, local peers may do everything, and
	// others are refused.
	Authorize func(r *http.Request) (*Account, error)

	Trust func() trust.Policy // returns the current policy on local peers; nil: the zero policy

	Memory *memory.Account // counts the events that are held; nil: only the limits above apply

	Log *slog.Logger // nil: no log
}

// Account holds the permissions of a component or router. A nil list allows everything.
type Account struct {
	Name      string
	Names     *access.Grants // names of components that it may use
	Subscribe *access.Grants // addresses that it may subscribe to: event:req/TYPE, event:res/TYPE
	Send      *access.Grants // addresses that it may send to
	Shareable *access.Grants // types that it may declare shareable, as event:req/TYPE
	Link      bool           // the account may link as a router

	local *trust.Peer // set if the peer was admitted for being local, without a token
}

func (o Options) withDefaults() Options {
	o.Window = cmp.Or(o.Window, 30*time.Second)
	o.Mailbox = cmp.Or(o.Mailbox, time.Hour)
	o.Stall = cmp.Or(o.Stall, 5*time.Second)
	o.HealthEvery = cmp.Or(o.HealthEvery, 10*time.Second)
	o.InfoEvery = cmp.Or(o.InfoEvery, time.Minute)
	o.WindowBytes = cmp.Or(o.WindowBytes, 256<<20)
	o.Hard = cmp.Or(o.Hard, 5000)
	o.Soft = cmp.Or(o.Soft, min(800, o.Hard))
	o.HardBytes = cmp.Or(o.HardBytes, 64<<20)
	o.HealthLimit = cmp.Or(o.HealthLimit, 3)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Router sequences, retains and routes the events of a node.
type Router struct {
	// Set at construction, never changed.
	options Options
	log     *slog.Logger
	core    *admin.Core
	table   *routetable.Table
	began   time.Time // the base of the router's clock, which ignores changes of the wall clock
	stop    chan struct{}

	demandsDue chan struct{} // signals that the demands may have changed
	dialer     func(ctx context.Context, url string, o websocket.DialOptions) (*websocket.Conn, error)
	unwatch    func()
	untrim     func()       // ends the budget's calls of trim
	links      atomic.Int32 // routers that are linked
	present    sync.Map     // a copy of conns, for readers that cannot take mu

	hasNewTypes atomic.Bool // a route of an event has changed since members.subscribed was made

	fullAhead atomic.Pointer[map[typeKey]bool] // the types that are full at other routers, or nil

	running  sync.WaitGroup
	counters counters

	picked picked

	// large is taken before mu for a large event, so that a small event waits behind at most one
	// large event.
	large sync.Mutex

	// mu is the sequencer's lock. Events are stamped, retained, looked up and queued under it, and
	// subscriptions are added under it.
	mu            sync.Mutex
	last          int64  // the last stamp
	taken         uint64 // events published
	nowhere       uint64 // events that had no subscriber
	copies        uint64 // copies queued for components and routers; excludes the node's hops
	ring          ring
	pinned        memory.Meter        // chunks that the ring has dropped and replays still read
	kinds         [2]map[string]*kind // requests and responses that are in the ring, by type
	leading       map[*kind]struct{}  // the kinds whose events may be routed on to other names
	open          map[*conn]struct{}  // all connections, with or without a name
	conns         map[string]*conn    // the named connections, by key
	joined        uint64              // incremented when conns changes, which invalidates all plans
	records       map[string]*record  // keyed like conns
	restartPoints restartPoints
	mail          mailboxes
	valueRequests valueRequests
	unrouted      tally
	shareable     map[string]bool
	// full holds the types for which an event from a link has found the outbox full. The value is
	// that event's message, with which the outbox is checked again.
	full map[typeKey][]byte
	// ids of the routers whose events came here; 0 is this router; append-only
	origins      []string
	seen         []*seen // indexed like origins; nil at index 0
	ownSeq       uint64  // the sequence number of the last event that originated here
	firstSeq     uint64  // sequence numbers up to this one belong to earlier runs
	members      members
	configured   []*configuredLink
	demanders    map[string]*demander // by router id
	takers       *handover.Takers     // nil until Attach
	offers       map[string]*offer    // the offers last passed to takers, by key
	hasStoredFor map[string]bool      // the keys of the takers that an earlier run has left events for
	// unsafe holds the events from links that are neither stored nor delivered to their hops yet.
	// The value is the path of a handover that waits for its answer, or nil.
	unsafe      map[eventID][]string
	groups      []routetable.Group
	ends        []routetable.Candidate
	round       uint64  // counts the lists of recipients that were made
	to, toLinks []*conn // scratch of sendOn
	frame       []byte  // scratch space, as are the next three fields
	body        []byte
	linkFrame   []byte
	sent        []byte
	inlet       *dataplane.Inlet // carries events to the node's hops; nil until Attach
	ownInlet    *dataplane.Inlet // like inlet, for events that another member routes
	node        *dataplane.Node  // nil until Attach
	stamp       stamp
	stopping    bool
	kept        bool // the route to the ring has been added
}

// New returns the event router of a node. Call Close to stop it.
func New(core *admin.Core, o Options) *Router {
	o = o.withDefaults()
	r := &Router{
		options: o, log: o.Log, core: core, table: core.Table(), began: time.Now(), stop: make(chan struct{}),
		open: map[*conn]struct{}{}, conns: map[string]*conn{}, records: map[string]*record{}, shareable: map[string]bool{},
		kinds: [2]map[string]*kind{{}, {}}, leading: map[*kind]struct{}{}, full: map[typeKey][]byte{},
		demanders:     map[string]*demander{},
		hasStoredFor:  map[string]bool{},
		unsafe:        map[eventID][]string{},
		ring:          ring{window: int64(o.Window), max: o.WindowBytes},
		restartPoints: restartPoints{window: int64(o.Window)},
		// ownSeq starts at the current time, so that sequence numbers also increase across
		// restarts.
		demandsDue: make(chan struct{}, 1), dialer: websocket.Dial, ownSeq: uint64(time.Now().UnixMicro()),
		origins: []string{o.ID}, seen: []*seen{nil},
	}
	r.firstSeq = r.ownSeq
	r.hasNewTypes.Store(true)
	r.unwatch = r.table.OnPackedChange(r.noteChange)
	r.ring.forget = r.forgetKind
	r.ring.leaving = r.noteLeaving
	r.mail.init(o)
	r.ring.meter.Account = o.Memory
	r.pinned.Account = o.Memory
	r.untrim = o.Memory.OnTight(r.trim)
	r.running.Go(r.loop)
	return r
}

// keepEvents adds the route that retains events, when it is first needed. The caller holds r.mu.
func (r *Router) keepEvents() {
	if r.kept {
		return
	}
	row := routetable.NewRoute("event:*", ringAddress)
	row.Optional = true
	row.Note = "events are retained for replay"
	if _, err := r.core.Do(admin.Caller{}, admin.AddSystem{Route: row}); err != nil {
		r.log.Error("events are not retained for replay: failed to add the route", "error", err)
		return
	}
	r.kept = true
}

// ringAddress is the hop that retains events.
const ringAddress = "replay:ring"

// Close disconnects all components with a code that lets them reconnect later, and waits for their
// connections to end.
func (r *Router) Close() {
	r.mu.Lock()
	if !r.stopping {
		r.stopping = true
		close(r.stop)
	}
	open := slices.Collect(maps.Keys(r.open))
	r.mu.Unlock()
	deadline := time.Now().Add(drainWait)
	for _, c := range open {
		if c.isMember() {
			c.awaitSent(deadline)
		}
	}
	for _, c := range open {
		c.ws.Close(closeGoingAway, "the router is shutting down")
	}
	r.running.Wait()
	r.unwatch()
	r.untrim()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ring.meter.Close()
	r.mail.ring.meter.Close()
	r.pinned.Close()
}

// noteChange schedules an update of the demands if a change of the table may affect them.
func (r *Router) noteChange(ch routetable.Change) {
	if r.links.Load() == 0 {
		r.hasNewTypes.Store(true)
		return
	}
	isOwn := func(_, origin string) bool { return !strings.HasPrefix(origin, "event:"+linkPrefix) }
	isOwnType := func(pattern, origin string) bool {
		return strings.HasPrefix(pattern, "event:") && isOwn(pattern, origin)
	}
	if hasRoute(ch, isOwnType) {
		r.hasNewTypes.Store(true)
	}
	if hasRoute(ch, isOwn) {
		r.scheduleDemands()
	}
}

// hasRoute reports whether a change touches a route for which selects returns true.
func hasRoute(ch routetable.Change, selects func(pattern, origin string) bool) bool {
	l := ch.Lists()
	for _, routes := range [...]routetable.RouteList{l.Removed, l.Before, l.Added, l.Updated} {
		for range routes.Where(selects) {
			return true
		}
	}
	return false
}

// list returns the connected components and routers. The caller holds r.mu.
func (r *Router) list() []*conn {
	return slices.AppendSeq(make([]*conn, 0, len(r.conns)), maps.Values(r.conns))
}

// start registers a goroutine that Close waits for. It returns false if the router is stopping.
func (r *Router) start() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping {
		return false
	}
	r.running.Add(1)
	return true
}

// enter registers a connection, which Close closes and waits for. It returns false if the router is
// stopping.
func (r *Router) enter(c *conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping {
		return false
	}
	r.running.Add(1)
	r.open[c] = struct{}{}
	return true
}

// exit undoes enter when a connection has ended.
func (r *Router) exit(c *conn) {
	c.mu.Lock()
	c.over = true
	c.out.drop()
	c.mu.Unlock()
	r.mu.Lock()
	delete(r.open, c)
	r.mu.Unlock()
	r.running.Done()
}

// now returns the router's clock in Unix nanoseconds. It advances monotonically from r.began.
func (r *Router) now() int64 { return r.began.UnixNano() + int64(time.Since(r.began)) }

// keyOf escapes a component's name for use in addresses and origins.
func keyOf(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }
