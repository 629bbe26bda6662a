package linkroute

import (
	"context"
	"iter"
	"net"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
)

// Host is the node's side of a client's connection. Its methods are called under the lock.
type Host interface {
	// Account returns the client's permissions, and whether it is a local ANONYMOUS client.
	Account() (_ *access.Account, isLocal bool)

	// ID returns the number by which operators know the connection.
	ID() uint64

	// DialSelf returns a connection to the node's message routes, on which the client has its own
	// rights.
	DialSelf() (net.Conn, error)

	// IsBusy reports whether the links that the node serves itself have messages in flight.
	IsBusy() bool

	// RejectsFailures reports whether a sender with this source must get a rejection in place of a
	// release that the router itself decides on.
	RejectsFailures(*wire.Source) bool

	// NoteRefusal counts and logs a link that the router itself has refused, and not a broker.
	NoteRefusal(asked *wire.Attach, condition wire.Symbol, text string)
}

type clientPhase uint8

const (
	opening clientPhase = iota // the client's open is not answered yet
	open
	closing // the client's connection has ended, or a close has been sent
)

// Client holds the passed-link state of one client connection. Its methods are called under the
// connection's lock, unless they say otherwise.
type Client struct {
	router *Router
	conn   *amqp.Conn
	host   Host

	phase     clientPhase
	giveUpAt  time.Time       // the deadline of the closing phase; see limitWait
	farewell  farewell        // see closing.go
	departure departure       // see shutdown.go
	deferred  []func()        // see Defer
	ctx       context.Context // cancels the client's dials
	cancel    context.CancelFunc

	routing
	home home
	// told holds the address prefixes in the open that the client received, or else the prefixes in
	// its home's note.
	told  prefixes
	login login

	sessions    smallmap.Map[*engine.Session, *session]
	ending      []*session  // sessions that have ended at the client
	moving      []*moveUnit // units that have moving links
	stalled     []*session  // sessions for which a broker has closed its window
	orders      []*order    // orders in which frames are waiting
	brokers     []*broker
	standbys    []*standby // standbys that are being checked or are due for a check
	waitingEnds []*farEnd  // see attachWaiting
	links       int        // number of passed links and coordinator links
	// temporary holds the far ends that created dynamic nodes, keyed by the node's address.
	temporary    map[string]*farEnd
	transactions map[uint64]*transaction
	progressed   []*transaction // see noteProgress
	serial       uint64         // numbers far ends, transactions, and link names that had to be changed

	toBrokers, toClient direction
	meter               memory.Meter
	received, sent      uint64 // messages from and to the client

	tallied []*farEnd // far ends whose tally is not zero
	counted []*usage  // usages with messages not yet reported to the survey
	free    []*delivery
	scratch []byte

	redialAt time.Time // see link.awaitRedial
	timer    *time.Timer
	timerAt  time.Time // zero if the timer is not set
}

// NewClient returns the Client for a connection. home is the listener's home, or empty. If there is
// a home, the connection must not be served yet, and its engine must call Answer. If there is no
// home, the connection must already be open.
func (r *Router) NewClient(home string, host Host) *Client {
	c := &Client{
		router: r, host: host, routing: routing{view: r.view()}, meter: memory.Meter{Account: r.Memory},
		temporary: map[string]*farEnd{}, transactions: map[uint64]*transaction{},
	}
	c.home.name = home
	if home == "" {
		c.phase = open
	}
	c.ctx, c.cancel = context.WithCancel(r.stopped)
	return c
}

// Bind sets the client's connection. The caller must call Closed later.
func (c *Client) Bind(conn *amqp.Conn) {
	c.conn = conn
	c.router.mu.Lock()
	defer c.router.mu.Unlock()
	c.router.clients[c] = struct{}{}
}

// Links returns the number of the client's links that are passed.
func (c *Client) Links() int { return c.links }

// Messages returns how many messages have been passed from and to the client.
func (c *Client) Messages() (received, sent uint64) { return c.received, c.sent }

func (c *Client) allLinks() iter.Seq[*link] {
	return func(yield func(*link) bool) {
		for _, s := range c.sessions.All {
			for l := range s.links.All {
				if !yield(l) {
					return
				}
			}
		}
	}
}

// Flush performs the steps that have become possible, and writes to the client and the brokers. It
// is called before each release of the lock.
func (c *Client) Flush() {
	for again := true; again; { // A write makes space for frames that wait.
		c.advance()
		again = c.conn.Flush()
		for _, b := range c.brokers {
			again = (b.conn != nil && b.conn.Flush()) || again
		}
	}
}

// advance performs the steps that depend on the state of several links, or on the time.
func (c *Client) advance() {
	if c.phase == open && !c.conn.Engine.IsOpen() {
		c.beginClosing()
	}
	if c.isStale {
		c.follow()
	}
	c.advanceTransactions()
	c.advanceStandbys()
	if len(c.moving) > 0 || len(c.ending) > 0 {
		c.advanceSessions()
		c.advanceTransactions()
	}
	for c.advanceOrders() { // A transaction, move or end may have waited for these frames.
		c.advanceTransactions()
		c.advanceSessions()
	}
	c.attachWaiting()
	c.stalled = slices.DeleteFunc(c.stalled, (*session).followWindows)
	switch c.phase {
	case open:
		c.closeUnusedBrokers()
		if c.IsLeaving() && !c.farewell.isDue() {
			c.closeIfDone()
		}
		if c.farewell.isDue() {
			c.closeWhenSent()
		}
	case closing:
		c.closeBrokers()
	}
	c.flushTallies()
	c.updateMemory()
	if len(c.deferred) > 0 && !c.owesBrokers() {
		answers := c.deferred
		c.deferred = nil
		for _, f := range answers {
			f()
		}
	}
}

// wakeAt schedules another call of advance at the given time, unless that time has passed. Call it
// before isPast. In the other order, the time could pass between the two calls and the wake-up
// would be lost.
func (c *Client) wakeAt(at time.Time) {
	wait := time.Until(at)
	switch {
	case wait <= 0:
	case !c.timerAt.IsZero() && !at.Before(c.timerAt):
	case c.timer == nil:
		c.timerAt = at
		c.timer = time.AfterFunc(wait, c.wake)
	default:
		c.timerAt = at
		c.timer.Reset(wait)
	}
}

func isPast(at time.Time) bool { return time.Until(at) <= 0 }

func (c *Client) wake() {
	c.conn.Do(func() {
		c.timerAt = time.Time{}
		for l := range c.allLinks() {
			l.checkAdoption()
			l.checkOutage()
			l.retryStandby()
			if !l.queue.isEmpty() { // A message may have waited long enough for its new broker.
				l.pump()
			}
			if l.isAnonymous() {
				l.detachIdleEnds()
			}
		}
	})
}

// nextSerial returns a number that the client has not used before.
func (c *Client) nextSerial() uint64 {
	c.serial++
	return c.serial
}
