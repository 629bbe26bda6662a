package messenger

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options configures a [Messenger]. The zero value is usable.
type Options struct {
	// Name is the container id that peers see. If it is empty, a random id is used. A durable
	// subscription needs a name that stays the same.
	Name string

	// Routes is the route table, which several messengers may share. If it is nil, New creates an
	// empty table with [routetable.DynamicHosts], so that a route may take its whole host from the
	// message.
	Routes *routetable.Table

	// MaxOutgoing limits the messages that have been put and still have a required copy without an
	// outcome. Put blocks at the limit. Zero means 10000. Bytes are not counted, so lower it for
	// large messages.
	MaxOutgoing int

	// DeliveryTimeout is how long a copy may wait to be sent, unless its route sets a timeout. As at
	// a router, it does not end the wait for a hop that works. It also limits how long Subscribe waits
	// for its peers. Zero means 30 seconds.
	DeliveryTimeout time.Duration

	// Prefetch is the maximum number of unsettled deliveries on each receiving link. Zero means
	// 100, of which [Messenger.Consume] uses only what its handlers need.
	Prefetch int

	// MaxMessageSize is the size in bytes of the largest message that can be received. Zero means
	// 64 MiB, and a negative value means no limit.
	MaxMessageSize int64

	// TLS configures connections to amqps hops. If it is nil, the peer is verified against the
	// system's roots. An empty ServerName defaults to the hop's host. If no user is set, a client
	// certificate in TLS is used to log in.
	TLS *tls.Config

	// User and Password are used to log in at every hop whose address has no user, so the table
	// should name only hosts that you trust with them. The login uses SCRAM, which does not reveal
	// the password, if the peer offers it, and PLAIN otherwise.
	//
	// A peer has chosen the address of a Forward, of a Reply, and of a Put whose Address is the one
	// inside its Raw. For these, the login and the client certificate go only to a host and port
	// that the program has named: literally in a route, in Hops, as TLS.ServerName, by Subscribe, or
	// by another Put. Any other host is dialled without them.
	User, Password string

	// AllowInsecurePlain allows sending passwords without TLS to hosts other than loopback.
	AllowInsecurePlain bool

	// Hops gives single hops their own login, TLS, virtual host and addresses. It may be nil. New
	// copies it, so later changes have no effect.
	Hops *Hops

	// Log receives reports of hops that fail and return, subscriptions that end, rejected and kept
	// messages, failed replies and ignored columns. If it is nil, nothing is logged.
	Log *slog.Logger
}

// Messenger sends and receives messages by address. It is safe for concurrent use. Close it to end
// its goroutines.
type Messenger struct {
	// Set at construction, never changed.
	options     Options
	routes      *routetable.Table
	log         *slog.Logger
	id          string             // random; the node id in loop marks and in dynamic addresses
	ctx         context.Context    // cancelled when connections must close
	cancel      context.CancelFunc // cancels ctx
	abort       chan struct{}      // closed when connections must be aborted
	slots       chan struct{}      // a semaphore that holds one token per outgoing message
	drained     chan struct{}      // signalled when Close has begun and no copy is unsent
	over        chan struct{}      // closed when Close has finished
	dial        silence.Dial       // nil dials TCP
	hops        map[hostKey]hopSettings
	hasName     bool // the program has set Options.Name
	hasPrefetch bool // the program has set Options.Prefetch

	inbox          *inbox
	requests       pendingRequests
	nextID         atomic.Uint64
	closing        atomic.Bool
	unsent         atomic.Int64 // copies that are queued or partly sent
	unsentOptional atomic.Int64 // the optional ones among them
	running        sync.WaitGroup
	closeErr       atomic.Pointer[HopError] // the first required copy that Close could not send
	workspaces     sync.Pool                // see lookup.go
	plans          planCache

	// See review.go.
	worker             worker
	clockOnce          sync.Once
	subscriptions      sync.Map // the set of active subscriptions
	isReviewDue        atomic.Bool
	mayMove            atomic.Bool // a copy that waits for a hop may have an alternative
	reviewedGeneration uint64      // owned by the worker

	kept map[*forwarding]struct{} // owned by the worker; see keep.go

	// These fields are derived from the table.
	literals       atomic.Pointer[literalHops]
	forReceivers   atomic.Pointer[receiversTable]
	ignoredColumns sync.Map // the set of those that were logged

	mu         sync.Mutex // guards the fields below; a leaf lock
	stopped    bool       // no more goroutines may start
	endpoints  map[endpointKey]*endpoint
	idleHops   map[endpointKey]HopStatus // the counts of listed hops whose endpoints are forgotten
	namedHosts map[hostKey]bool          // the hosts that Put and Subscribe have used
	links      map[string]*sendQueue     // send queues of "link:" hops, keyed by hop name
	listeners  map[*Listener]struct{}
	cursors    map[uint64]*pick.Cursor // keyed by the id of a group's first route
}

const (
	defaultMaxOutgoing     = 10_000
	defaultDeliveryTimeout = 30 * time.Second
	defaultPrefetch        = 100
	defaultMaxMessageSize  = 64 << 20
)

// New creates a messenger. It opens no connection until a message is put or a subscription is made.
// It returns an error if MaxOutgoing, Prefetch or DeliveryTimeout is negative, or Hops is invalid.
func New(o Options) (*Messenger, error) {
	if o.MaxOutgoing < 0 || o.Prefetch < 0 || o.DeliveryTimeout < 0 {
		return nil, errors.New("messenger options: MaxOutgoing, Prefetch and DeliveryTimeout may not be negative")
	}
	hops, err := o.Hops.parse()
	if err != nil {
		return nil, err
	}
	hasName := o.Name != ""
	if !hasName {
		o.Name = random()
	}
	o.MaxOutgoing = cmp.Or(o.MaxOutgoing, defaultMaxOutgoing)
	o.DeliveryTimeout = cmp.Or(o.DeliveryTimeout, defaultDeliveryTimeout)
	hasPrefetch := o.Prefetch != 0
	if !hasPrefetch {
		o.Prefetch = defaultPrefetch
	}
	o.MaxMessageSize = cmp.Or(o.MaxMessageSize, defaultMaxMessageSize)
	m := &Messenger{
		options: o, routes: o.Routes, log: o.Log, hops: hops, hasName: hasName, hasPrefetch: hasPrefetch,
		inbox: newInbox(), requests: pendingRequests{byID: map[string][]*request{}}, idleHops: map[endpointKey]HopStatus{},
		id: random(), namedHosts: map[hostKey]bool{}, kept: map[*forwarding]struct{}{},
		abort: make(chan struct{}), slots: make(chan struct{}, o.MaxOutgoing), drained: make(chan struct{}, 1), over: make(chan struct{}),
		endpoints: map[endpointKey]*endpoint{}, cursors: map[uint64]*pick.Cursor{},
		links: map[string]*sendQueue{}, listeners: map[*Listener]struct{}{},
	}
	if m.routes == nil {
		m.routes = routetable.New(routetable.DynamicHosts())
	}
	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	m.plans.seed = maphash.MakeSeed()
	m.workspaces.New = m.newWorkspace
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

// random returns 64 random bits in hexadecimal.
func random() string {
	var b [8]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// Name returns the messenger's container id.
func (m *Messenger) Name() string { return m.options.Name }

// Routes returns the table in which addresses are looked up. It may be edited at any time, and the
// next Put sees the change. Subscriptions follow it too.
func (m *Messenger) Routes() *routetable.Table { return m.routes }

func (m *Messenger) engineConfig() engine.Config {
	return engine.Config{
		ContainerID: m.options.Name, MaxMessageSize: uint64(max(m.options.MaxMessageSize, 0)),
		Properties: wire.Map{{Key: wire.Symbol("product"), Value: "fingerpost messenger"}},
	}
}

// start registers a goroutine for Close to wait for. It returns false if the messenger has stopped.
func (m *Messenger) start() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return false
	}
	m.running.Add(1)
	return true
}

// spawn runs f in a goroutine that Close waits for. It returns false if the messenger has stopped.
func (m *Messenger) spawn(f func()) bool {
	mayRun := m.start()
	if mayRun {
		go func() {
			defer m.running.Done()
			f()
		}()
	}
	return mayRun
}

// optionalWait is how long Close waits for optional copies that do not move. It allows for a dial.
const optionalWait = 2 * time.Second

// drain waits until all copies are sent, or only optional ones are left and none of them moves.
func (m *Messenger) drain(ctx context.Context) error {
	for left := m.unsent.Load(); left > 0; left = m.unsent.Load() {
		select {
		case <-m.drained:
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(optionalWait):
			if m.unsent.Load() == left && m.unsentOptional.Load() == left {
				return nil
			}
		}
	}
	return nil
}

func (m *Messenger) releaseSlot() { <-m.slots }

// Close shuts the messenger down. It refuses further puts, waits until every queued copy has been
// sent or has failed, and closes all connections. If ctx ends first, Close stops waiting and
// returns ctx.Err(). Otherwise, if a queued required copy could not be sent, it returns an error
// that wraps the first such copy's [*HopError]. Optional copies are dropped if their hop is down,
// or once none of them has been sent for two seconds.
//
// Close does not wait for outcomes, so wait for the trackers first if outcomes matter. A copy that
// was not sent is released with [ErrClosed]. A copy that was sent and has no outcome is modified
// with [ErrInDoubt]. Outcomes that the application has given are written, and unsettled deliveries
// go back to their senders.
func (m *Messenger) Close(ctx context.Context) error {
	if m.closing.Swap(true) {
		select {
		case <-m.over:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	m.worker.do(m.releaseKept)
	m.reviewSoon()
	err := m.drain(ctx)
	m.worker.wait() // Forwarded deliveries get the outcomes that are known.
	m.mu.Lock()
	m.stopped = true
	listeners := slices.Collect(maps.Keys(m.listeners))
	m.mu.Unlock()
	m.cancel()
	stop := context.AfterFunc(ctx, func() { close(m.abort) })
	defer stop()
	for _, ln := range listeners {
		ln.Close(ctx)
	}
	m.running.Wait()
	for _, ep := range m.allEndpoints() {
		ep.end()
	}
	m.worker.wait()
	for s := range m.subscriptions.Range {
		s.(*Subscription).finish(ErrClosed)
	}
	m.inbox.close()
	close(m.over)
	if unsent := m.closeErr.Load(); unsent != nil && err == nil {
		return fmt.Errorf("close: a queued message was not sent: %w", unsent)
	}
	return err
}
