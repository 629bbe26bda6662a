package linkroute

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Node is the part of the node that link routes use. Its methods may be called under a connection's
// lock.
type Node interface {
	// Broker returns how a hop is dialled.
	Broker(*routetable.Hop) Broker

	Counter(*routetable.Route) Counter
	HopCounter(name string) HopCounter

	// AreRouted reports for each hop whether a route names it. It may walk the whole table.
	AreRouted(hops []string) map[string]bool

	// DeadLetter returns the name of the dead letters of routes that name none, or "".
	DeadLetter() string
}

// Broker describes a hop that links are passed to.
type Broker struct {
	Hop         *routetable.Hop
	Key         string      // equal for hops that share a connection; it may hold a password
	Name        string      // the name shown to operators
	ClientLogin bool        // the broker receives the client's credentials
	HasUser     bool        // the hop has a login of its own
	IsListed    bool        // the hop is listed in the configuration
	Spreads     func() bool // see failover.Hop

	VirtualHost       string // the hop's virtual host, or empty
	ForcesVirtualHost bool   // a client's virtual host does not override the hop's

	// Dial returns the options for the hop's own address, then for each failover address.
	Dial func() ([]amqp.DialOptions, error)
}

// Counter counts the messages of a route.
type Counter interface {
	Add(admin.RowCounters)
	AddReceived(n uint64) // counts the added messages that went from a broker to a receiver
	AddFailure(outcome *wire.State)
	Cursor() *pick.Cursor
}

// HopCounter counts what becomes of the messages that are sent to a broker.
type HopCounter interface {
	AddAccepted(n uint64)
	AddFailure(outcome *wire.State)
	AddSettleTime(time.Duration)
}

// Options configures a Router. All fields are required.
type Options struct {
	Name   string // the router's name
	ID     string // the node's id, used to detect loops
	Node   Node
	Table  *routetable.Table
	Traces *admin.Traces
	Survey Survey
	Memory *memory.Account
	Log    *slog.Logger

	Addresses *failover.Tracker

	DeliveryTimeout time.Duration // how long a message waits for a broker
}

// Router holds the state that all clients of one node share.
type Router struct {
	Options

	latest  atomic.Pointer[view]
	claimed claimTimes
	stopped context.Context // cancelled by Stop
	stop    context.CancelFunc

	temporaries temporaries
	watch       moveWatch

	mu      sync.Mutex // guards the fields below; no other lock is acquired under it
	clients map[*Client]struct{}
	hops    map[string]*hopState     // keyed by Broker.Name
	logins  map[amqp.Credentials]int // counts the logins that wait for a broker's verdict
	homes   []string                 // the listeners' homes

	series     hopSeries
	split      splitTransactions
	stuck      stuckMoves
	exchanges  awayExchanges
	relayedAt  map[homeUse]int // counts the clients of other protocols
	passedOver passedOverHops

	passwordChecks map[loanKey]*passwordCheck
	withheld       map[loanKey]withholding
}

// New returns a router without clients.
func New(o Options) *Router {
	r := &Router{Options: o, clients: map[*Client]struct{}{}, hops: map[string]*hopState{}, logins: map[amqp.Credentials]int{}}
	r.series.holders = map[string]bool{}
	r.relayedAt = map[homeUse]int{}
	r.passwordChecks = map[loanKey]*passwordCheck{}
	r.withheld = map[loanKey]withholding{}
	r.stopped, r.stop = context.WithCancel(context.Background())
	return r
}

// Stop cancels all dials, and starts the shutdown of each passed client that Dismiss has not
// reached.
func (r *Router) Stop() {
	r.stop()
	r.eachClient(func(c *Client) {
		if c.isPassed() {
			c.beginLeaving(time.Time{})
		}
	})
}

// Follow moves the links that the current table routes elsewhere. The caller holds no lock.
func (r *Router) Follow() { r.eachClient((*Client).follow) }

func (r *Router) eachClient(f func(*Client)) {
	r.mu.Lock()
	clients := slices.Collect(maps.Keys(r.clients))
	r.mu.Unlock()
	for _, c := range clients {
		c.conn.Do(func() { f(c) })
	}
}

func (r *Router) eachLink(f func(*link)) {
	r.eachClient(func(c *Client) {
		for l := range c.allLinks() {
			f(l)
		}
	})
}

// view is one revision of the table. The routes that receivers add also create revisions, but never
// match a link.
type view struct{ pick.Links }

func viewOf(s *routetable.Snapshot) *view { return &view{pick.LinksOf(s)} }

// view returns the current revision of the table. It returns the same pointer until the revision
// changes, unless two calls race.
func (r *Router) view() *view {
	s := r.Table.Snapshot()
	v := r.latest.Load()
	if v == nil || v.Revision() != s.Revision() {
		v = viewOf(s)
		r.latest.Store(v)
	}
	return v
}

// downFor is how long a hop is tried last after a dial has failed, even if one of its addresses is
// up, as when no token can be had.
const downFor = 5 * time.Second

// hopState is the state of one broker that all clients share.
type hopState struct {
	name        string
	counter     HopCounter
	links       atomic.Int64  // number of far ends
	connections atomic.Int64  // number of open connections
	toBroker    atomic.Uint64 // number of messages sent to the broker
	toClients   atomic.Uint64
	series      series

	// missedAt and turnedAway describe the current outage.
	missedAt   atomic.Pointer[time.Time] // when a client last waited or was turned away; may be nil
	turnedAway atomic.Uint64

	features            atomic.Pointer[survey.Features] // taken from the broker's latest open
	hasTransactions     atomic.Bool                     // the broker has accepted a coordinator link
	refusesTransactions atomic.Bool                     // the broker has refused a coordinator link

	hasAttachedLink atomic.Bool // the broker has tried to attach a link toward a client

	// Router.mu guards these.
	users     int // number of connections, including any being dialled
	failure   error
	failedAt  time.Time
	isPassive bool   // the hop is down, but is only the standby of a broker that serves
	refusal   string // why the broker refused a connection; cleared when it serves one

	servers  map[serverKey]*server
	services map[string]*addressService // keyed by address
}

// maxUnusedHops is the number of hops above which a hop is forgotten when its last connection ends.
// A route with dynamic-host lets clients name any number of hops.
const maxUnusedHops = 1000

// useHop returns the state of a hop. The caller later calls releaseHop.
func (r *Router) useHop(name string) *hopState {
	counter := r.Node.HopCounter(name)
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.hops[name]
	if h == nil {
		h = &hopState{name: name, counter: counter, servers: map[serverKey]*server{}}
		r.hops[name] = h
		r.series.admit(name)
	}
	h.users++
	return h
}

func (r *Router) releaseHop(h *hopState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h.users--
	if h.users == 0 && len(r.hops) > maxUnusedHops && !r.series.holders[h.name] {
		h.series.moveTo(&r.series.other)
		delete(r.hops, h.name)
	}
}

// noteDial records whether a hop could be reached. It logs one warning per outage.
func (r *Router) noteDial(h *hopState, failure error) {
	r.mu.Lock()
	wasDown := h.failure != nil
	h.failure = failure
	h.failedAt = time.Now()
	h.isPassive = false
	r.mu.Unlock()
	if failure == nil {
		h.forgetMissed()
	}
	if failure != nil && !wasDown {
		r.Log.Warn("links cannot be passed: the hop is unreachable", "hop", h.name, "reason", failure)
	}
}

// EndOutage forgets that a hop was unreachable, because it answers again or has left the table.
func (r *Router) EndOutage(hop string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.hops[hop]; h != nil {
		h.failure = nil
		h.refusal = ""
		h.forgetMissed()
	}
}

// noteServed records that one broker of a home has served a client, so none of them turns clients
// away any more.
func (r *Router) noteServed(home []destination, by *destination) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range home {
		if h := r.hops[d.broker.Name]; h != nil {
			h.isPassive = d.tier > by.tier
			h.forgetMissed()
		}
	}
}

func (h *hopState) forgetMissed() {
	h.missedAt.Store(nil)
	h.turnedAway.Store(0)
}

func (r *Router) setRefusal(h *hopState, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h.refusal = reason
}

// loadOf returns how many links and connections a hop has, and whether it is worth dialling.
func (r *Router) loadOf(name string) (load int, up bool) {
	isDown := r.Addresses.IsDown(name)
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.hops[name]
	if h == nil {
		return 0, !isDown
	}
	hasFailed := h.failure != nil && time.Since(h.failedAt) <= downFor
	return int(h.links.Load()) + h.users, !isDown && !hasFailed
}
