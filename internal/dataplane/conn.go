package dataplane

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/linkroute"
)

// conn is the node's side of one AMQP connection, whichever end opened it. It handles the events of
// the connection's engine (conn_handlers.go). An inlet has a conn too, without a socket.
type conn struct {
	// These never change.
	node      *Node
	transport *amqp.Conn // nil for an inlet
	id        uint64
	client    clientOrigin
	dialledBy *amqp.DialOptions // nil unless the node dialled

	isSuccessor bool // dialled to replace another connection: see hop_renewal.go

	router atomic.Pointer[routerProcess] // nil unless the other end is a Fingerpost router

	mu sync.Mutex // the connection's lock if transport is nil

	// The connection's lock guards these.
	dialled   *peer       // the hop at the other end, or nil for a client
	member    *fromMember // nil unless the client has logged in as a member of the cluster
	site      *siteLine   // nil unless the client has asked to join
	peerID    string      // the node id of the other end, if that is a Fingerpost router
	caller    admin.Caller
	account   *access.Account
	watchRole access.Role // the highest role under which any of this connection's watches began
	traced    []string    // the patterns of the traces that this connection began
	class     connClass
	since     int64 // when the connection opened
	links     int   // how many links the other end has attached

	expiry *time.Timer // closes the connection when its token expires; nil without one

	passed    *linkroute.Client // nil until a link is passed, unless the listener has a home
	hasPassed atomic.Bool       // passed is not nil; lets the reader check without the lock

	editsBegun, editsDone int64 // count the connection's edits of the table: see receiver_edits.go

	marks *markCache // nil until a message with loop marks passes

	reassembly  connReassembly
	memory      connMemory
	output      outputProgress
	replies     connReplies
	counters    connCounters
	deadLetters connDeadLetters

	// These fields collect state while the lock is held. BeforeFlush or TakeWork resets them.
	at         int64     // caches the time: see clock
	free       *delivery // a chain of deliveries for reuse
	inquiry    *inquiry  // buffers for finding plans
	head       []byte    // see makeHead
	needCredit []*inboundLink
	work       *deferredWork

	judged *tickVerdict // nil until one of its receivers has been waited for

	reader connReader
}

// clientOrigin records how a client connected, and its listener's settings at that time.
type clientOrigin struct {
	accepted bool // false for a connection that no listener accepted
	from     trust.Peer
	listener *listener // nil for the HTTP listener

	// These are the ListenOptions of the same names.
	direct, shared, wholeOnly bool
	routeBy                   string

	isAskedForCertificate bool       // see ListenOptions.verifiesCertificate
	isDelegated           bool       // the home's broker checked its login, so it is not a user of the router
	hasBrokerLogin        bool       // that login was not ANONYMOUS
	front                 *frontConn // nil unless conn.DialSelf made the connection

	// token is nil unless the client logged in with a token. It is set before the connection opens.
	token *tokenLogin

	members *membership // used to check a member's login; nil outside a cluster
}

// connReader is the state of the goroutine that reads the connection. Only the atomics are shared.
type connReader struct {
	batch   batch
	pending []pendingLookup
	keys    []byte         // backs the keys of pending
	ahead   *pendingLookup // the entry of pending that is being forwarded, or nil

	// delivering is set while batch has copies that have not reached their outlets. Messages that
	// wait for a route must not overtake these copies, so the node's clock then only sets
	// recheckWanted.
	delivering, recheckWanted atomic.Bool
}

func (c *conn) lock() {
	if c.transport == nil {
		c.mu.Lock()
		return
	}
	c.transport.Lock()
}

func (c *conn) release() {
	if c.transport == nil {
		c.flushCounters()
		c.releaseFreeList()
		c.releaseInquiry()
		c.at = 0
		c.mu.Unlock()
		return
	}
	c.transport.Release()
}

// Opened identifies the other end.
func (c *conn) Opened() {
	if id, ok := c.transport.Engine.Remote().Properties.Get(nodeIDProperty); ok {
		if text, _ := id.(string); isNodeID(text) {
			c.peerID = text
		}
	}
	c.node.join(c)
	if c.claimsRouter() {
		c.identifyRouter()
	}
	c.countAtAddress(1)
	if c.dialled != nil {
		if !c.isSuccessor {
			c.dialled.opened(c)
		}
		return
	}
	c.node.listeners.admit(c)
}

// AfterInput delivers the copies from one part of a read. Adapters get their copies only after the
// last part.
func (c *conn) AfterInput(more bool) {
	if more && len(c.reader.batch.others.all) > 0 {
		return
	}
	if more {
		c.transport.ExpectCopies(c.reader.batch.fanOut)
	}
	c.reader.batch.deliver(c.node, more)
	if more {
		return
	}
	c.reader.batch.table = readTable{}
	if c.reader.delivering.Load() {
		c.reader.delivering.Store(false)
		if c.reader.recheckWanted.Load() {
			c.reader.recheckWanted.Store(false)
			c.node.clock.scheduleRecheck()
		}
	}
}

// clock returns the current time, cached for as long as the lock is held.
func (c *conn) clock() int64 {
	if c.at == 0 {
		c.readClock()
	}
	return c.at
}

// readClock stays a call, so that clock is small enough to be inlined everywhere.
//
//go:noinline
func (c *conn) readClock() { c.at = now() }

// BeforeFlush does the work that is deferred until the connection writes, such as adding up the
// counters and granting credit.
func (c *conn) BeforeFlush() {
	c.copyBorrowed()
	if len(c.transport.Engine.TruncatedLinks()) > 0 {
		c.detachTruncated()
	}
	if p := c.dialled; p != nil && p.recovery.attachDue && (p.conn == c || p.conn == nil) {
		p.attachLost(c)
	}
	c.flushCounters()
	c.throttle()
	c.releaseFreeList()
	for _, l := range c.needCredit {
		l.credit.scheduled = false
		l.grantCredit()
	}
	clear(c.needCredit)
	c.needCredit = c.needCredit[:0]
	c.releaseInquiry()
}

// Shrink frees what an idle connection has kept from its last burst.
func (c *conn) Shrink() {
	if c.passed != nil {
		c.passed.Shrink()
	}
	c.transport.Engine.Links(func(l *engine.Link) {
		if r, ok := l.Context.(*receiver); ok && r.waiting.count == 0 {
			r.waiting = ring{}
		}
	})
}

// Closed unregisters the connection. Its links were reported detached before.
func (c *conn) Closed(err error) {
	c.flushCounters()
	if c.passed != nil {
		c.passed.Closed()
	}
	if c.expiry != nil {
		c.expiry.Stop()
	}
	c.node.leave(c)
	if c.since != 0 {
		c.countAtAddress(-1)
	}
	c.node.core.Disconnected(c.caller)
	if c.dialled != nil {
		c.dialled.closed(c, err)
	}
	if c.replies.container != nil {
		c.node.replies.releaseContainer(c)
	}
}
