package relay

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options configures a Broker. The zero value is usable.
type Options struct {
	Busy        time.Duration // how long an op may wait for the socket before it fails; 0 is 30 s
	MaxData     int           // limit on an op's data, in bytes; 0 is 1 MiB
	MaxMessage  int           // limit on a message, in bytes; 0 is 16 MiB
	Connections int           // limit on open connections; 0 is 20,000
	// PingEvery is how long a peer may be silent before it is pinged; 0 is 30 s. A peer that then
	// stays silent for twice as long is disconnected.
	PingEvery time.Duration
	Origins   []string // web pages that may connect: see websocket.Gate

	Memory *memory.Account // counts the ops that are held; nil: only the relay's own limits apply

	Log *slog.Logger // nil: no log

	received func([]byte) // test hook, called with each message
}

func (o Options) withDefaults() Options {
	o.Busy = cmp.Or(o.Busy, 30*time.Second)
	o.MaxData = cmp.Or(o.MaxData, 1<<20)
	o.MaxMessage = cmp.Or(o.MaxMessage, 16<<20)
	o.Connections = cmp.Or(o.Connections, 20_000)
	o.PingEvery = cmp.Or(o.PingEvery, 30*time.Second)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Broker is the relay. It is an http.Handler that accepts connections, and it holds their shared
// state.
type Broker struct {
	// Set at construction, never changed.
	core    *admin.Core
	table   *routetable.Table
	options Options
	log     *slog.Logger
	mint    *mint
	prefix  string // random prefix of connection names, so that they differ between processes
	roles   *roles

	leaders leaders
	silence *serverWatch
	cancel  context.CancelFunc

	keys   atomic.Pointer[Keys]   // nil if no keys are configured
	bridge atomic.Pointer[bridge] // nil until Bridge is called
	now    atomic.Int64           // the clock: Unix nanoseconds, at the last tick
	stats  stats
	serial atomic.Uint64

	// aliased is set once a route has led from one topic to another. A change to one topic's routes
	// may then affect the roles on other topics.
	aliased   atomic.Bool
	ownCursor pick.Cursor // stands in for the cursors of a node while there is no bridge

	running sync.WaitGroup // the broker's own goroutines
	reading sync.WaitGroup // the connections' readers

	mu       sync.RWMutex // guards the fields below; a leaf lock
	conns    map[uint64]*Conn
	lateList []*Conn // connections with ops that the socket has not accepted
	stopping bool
}

// New returns a broker that uses the table behind core. Call Stop to end it.
func New(core *admin.Core, o Options) *Broker {
	o = o.withDefaults()
	b := &Broker{core: core, table: core.Table(), options: o, log: o.Log, mint: newMint(), conns: map[uint64]*Conn{}}
	var tag [3]byte
	rand.Read(tag[:])
	b.prefix = hex.EncodeToString(tag[:]) + "-"
	b.now.Store(time.Now().UnixNano())
	b.roles = newRoles(b)
	b.silence = &serverWatch{broker: b}
	b.silence.problems.Store(new([]problem.Problem))
	var ctx context.Context
	ctx, b.cancel = context.WithCancel(context.Background())
	unwatch := b.table.OnPackedChange(b.roles.note)
	b.running.Go(func() { defer unwatch(); b.roles.run(ctx) })
	b.running.Go(func() { b.clock(ctx) })
	b.running.Go(func() { b.silence.run(ctx) })
	return b
}

// clock updates b.now, and expires queued ops and unanswered bridge requests.
func (b *Broker) clock(ctx context.Context) {
	for now := range wake.Every(ctx.Done(), max(min(250*time.Millisecond, b.options.Busy/8), time.Millisecond)) {
		b.now.Store(now.UnixNano())
		b.expire(now.Add(-b.options.Busy).UnixNano())
		if x := b.bridge.Load(); x != nil {
			x.forget(now.Add(-maxReplyWait))
		}
	}
}

// watch makes the clock check a connection for expired ops.
func (b *Broker) watch(c *Conn) {
	b.mu.Lock()
	b.lateList = append(b.lateList, c)
	b.mu.Unlock()
}

func (b *Broker) expire(before int64) {
	b.mu.Lock()
	list := b.lateList
	b.lateList = nil
	b.mu.Unlock()
	list = slices.DeleteFunc(list, func(c *Conn) bool { return !c.expire(before) })
	b.mu.Lock()
	b.lateList = append(b.lateList, list...)
	b.mu.Unlock()
}

// dropFrom removes the queued ops of a sender that has disconnected.
func (b *Broker) dropFrom(from *Conn) {
	if from.pending.Load() == 0 {
		return
	}
	b.mu.RLock()
	list := slices.Clone(b.lateList)
	b.mu.RUnlock()
	for _, c := range list {
		c.dropFrom(from)
	}
}

// SetKeys replaces the keys, and accepts nil for none. A connection whose key is gone is closed
// with code 1008. Routes for topics that a key may no longer serve are withdrawn. Changed request
// permissions apply from the next op.
func (b *Broker) SetKeys(k *Keys) {
	b.keys.Store(k)
	for _, c := range b.all() {
		key := k.of(c)
		if key == nil {
			c.close(websocket.BadPolicy, "the key is no longer valid")
			continue
		}
		c.withdrawUnserved(key)
	}
}

// withdrawUnserved removes the routes of topics that the key may not serve.
func (c *Conn) withdrawUnserved(key *Key) {
	for _, address := range c.topics() {
		if key.serve.has(address[len("relay:")+len(c.domain)+1:]) {
			continue
		}
		pattern, _ := routetable.QuotePattern(address)
		if _, err := c.broker.core.Do(c.caller, admin.Unsubscribe{Origin: c.origin, Pattern: pattern, Address: c.address}); err != nil {
			c.broker.log.Error("failed to remove a route", "origin", c.origin, "error", err)
		}
	}
}

// ServeHTTP accepts a connection: GET /api/{domain}/relay/connect?token=….
func (b *Broker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	domain := r.PathValue("domain")
	key, status, text := b.admit(domain, r.URL.Query().Get("token"))
	if status != 0 {
		b.stats.refused.Add(1)
		if status == http.StatusUnauthorized {
			admin.AuditFailedLogin(b.core, "", r.RemoteAddr, "relay: the token is missing or not valid")
		}
		http.Error(w, text, status)
		return
	}
	nc, already := websocket.Gate{Origins: b.options.Origins, Speaks: "the relay"}.Upgrade(w, r)
	if nc == nil {
		b.stats.refused.Add(1)
		return
	}
	b.start(nc, already, key, r.TLS != nil)
}

// Authenticates reports whether a request carries the token of a key.
func (b *Broker) Authenticates(r *http.Request) bool {
	keys := b.keys.Load()
	return keys != nil && keys.find(r.URL.Query().Get("token")) != nil
}

// admit returns the key for a new connection, or the HTTP status and text of the refusal.
func (b *Broker) admit(domain, token string) (key *Key, status int, text string) {
	keys := b.keys.Load()
	if keys == nil {
		return nil, http.StatusNotFound, "there is no relay here: configure relay: {keys: FILE}, or start the router with --relay-keys FILE"
	}
	switch key = keys.find(token); {
	case key == nil:
		return nil, http.StatusUnauthorized, "no such token: ?token=…"
	case !keys.domains[domain]:
		return nil, http.StatusNotFound, "no such domain"
	case !key.Relay:
		return nil, http.StatusForbidden, "the key has no claim to the relay"
	case key.Domain != domain:
		return nil, http.StatusForbidden, "the key belongs to another domain"
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.stopping || len(b.conns) >= b.options.Connections {
		return nil, http.StatusServiceUnavailable, "too many connections, or the router is shutting down: try again later"
	}
	return key, 0, ""
}

// start creates a connection and reads it in a goroutine that Stop waits for.
func (b *Broker) start(nc net.Conn, already []byte, key *Key, secure bool) {
	c := b.newConn(nc, already, key, secure)
	if c == nil {
		return
	}
	b.stats.connects.Add(1)
	b.log.Info("relay connection opened", "connection", c.name(), "key", c.key, "domain", c.domain, "remote", c.remote)
	go func() {
		defer b.reading.Done()
		c.run()
	}()
	if b.keys.Load().of(c) == nil { // the keys have changed since admit
		c.close(websocket.BadPolicy, "the key is no longer valid")
	}
}

// newConn creates and registers a connection, which Stop waits for. It returns nil if the broker is
// stopping.
func (b *Broker) newConn(nc net.Conn, already []byte, key *Key, secure bool) *Conn {
	c := &Conn{
		broker: b, serial: b.serial.Add(1), domain: key.Domain, key: key.Name, hash: key.hash, remote: nc.RemoteAddr().String(), secure: secure,
		since: time.Now(), room: make(chan struct{}, 1), told: newToldRoles(), pinned: pinned{Size: maxPinned},
	}
	name := b.prefix + strconv.FormatUint(c.serial, 10)
	c.address = "relay-conn:" + name
	c.origin = "relay:" + name
	c.caller = admin.Caller{Remote: c.remote, Via: "relay"}
	c.sendQueue.layered = secure
	c.meter.Account = b.options.Memory
	c.ws = websocket.New(nc, already, false, websocket.Options{
		MaxMessage: b.options.MaxMessage, PingEvery: b.options.PingEvery, PongWait: 2 * b.options.PingEvery, Mutex: &c.mu, Line: c, Release: c.release, Aborted: c.aborted,
		Memory: b.options.Memory,
	})
	b.mu.Lock()
	if b.stopping {
		b.mu.Unlock()
		c.ws.End(websocket.GoingAway, "")
		return nil
	}
	b.conns[c.serial] = c
	b.reading.Add(1)
	b.mu.Unlock()
	return c
}

func (b *Broker) remove(c *Conn) {
	b.mu.Lock()
	delete(b.conns, c.serial)
	b.mu.Unlock()
}

// numbered returns the connection with a serial number, or nil if it has ended.
func (b *Broker) numbered(serial uint64) *Conn {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if c := b.conns[serial]; c != nil {
		return c
	}
	if x := b.bridge.Load(); x != nil {
		return x.numbered(serial)
	}
	return nil
}

// named returns the connection that routes refer to by name, or nil.
func (b *Broker) named(name string) *Conn {
	text, ok := strings.CutPrefix(name, b.prefix)
	serial, err := strconv.ParseUint(text, 10, 64)
	if !ok || err != nil || text[0] == '0' || text[0] == '+' {
		return nil
	}
	return b.numbered(serial)
}

// all returns the connections, oldest first.
func (b *Broker) all() []*Conn {
	b.mu.RLock()
	list := slices.Collect(maps.Values(b.conns))
	b.mu.RUnlock()
	slices.SortFunc(list, func(x, y *Conn) int { return int(int64(x.serial) - int64(y.serial)) })
	return list
}

// Stop closes all connections and waits for them. Peers have until ctx ends to finish the closing
// handshake.
func (b *Broker) Stop(ctx context.Context) {
	b.mu.Lock()
	b.stopping = true
	b.mu.Unlock()
	for _, c := range b.all() {
		c.close(websocket.GoingAway, "the router is shutting down")
	}
	over := make(chan struct{})
	go func() { b.reading.Wait(); close(over) }()
	select {
	case <-over:
	case <-ctx.Done():
		for _, c := range b.all() {
			c.ws.Abort(ctx.Err())
		}
		<-over
	}
	b.cancel()
	b.running.Wait()
}

// Connection describes an open connection to an operator.
type Connection struct {
	Name     string
	Key      string
	Domain   string
	Remote   string
	Secure   bool
	Since    time.Time
	Topics   int // topics that it serves
	Waiting  int // ops from others that its socket has not accepted
	Received uint64
	Sent     uint64 // ops
}

// Connections returns the open connections, oldest first.
func (b *Broker) Connections() []Connection {
	var list []Connection
	for _, c := range b.all() {
		c.mu.Lock()
		list = append(list, Connection{
			Name: c.name(), Key: c.key, Domain: c.domain, Remote: c.remote, Secure: c.secure, Since: c.since, Topics: c.told.served,
			Waiting: len(c.sendQueue.ops) - c.sendQueue.first, Received: c.receivedOps.Load(), Sent: c.sent,
		})
		c.mu.Unlock()
	}
	return list
}

// maxDomains bounds the result of Domains, which must fit a message to the other members.
const maxDomains = 1000

// Domains returns the domains that have connections, sorted.
func (b *Broker) Domains() []string {
	domains := map[string]bool{}
	b.mu.RLock()
	for _, c := range b.conns {
		domains[c.domain] = true
	}
	b.mu.RUnlock()
	return slices.Sorted(maps.Keys(domains))[:min(len(domains), maxDomains)]
}

// CloseConnection closes a connection by its name, and reports whether there was one.
func (b *Broker) CloseConnection(name string) bool {
	c := b.named(name)
	if c != nil {
		c.close(websocket.GoingAway, "closed by an operator")
	}
	return c != nil
}
