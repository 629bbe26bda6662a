package forwarder

import (
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/trust"
	"github.com/fingerpost/fingerpost/routetable"
)

// conn is the node's side of one AMQP connection, whoever opened it. It is the handler of its engine.
type conn struct {
	n  *Node
	c  *amqp.Conn // nil for the node's own inlet
	id uint64

	isClient  bool           // it came by a listener
	from      trust.Peer     // how a client arrived
	listener  *ListenOptions // that accepted a client; nil is the HTTP listener
	direct    bool           // that dials what matches nothing
	shared    bool           // whose receivers share an address where they do not say
	wholeOnly bool           // whose receivers get only whole messages

	dialledBy *amqp.DialOptions // how the node opened it; nil if it did not

	delivering    atomic.Bool // the reader has copies that are not with their outlets yet
	recheckWanted atomic.Bool // somebody wants to look at the waiting messages when it has none

	mu sync.Mutex // stands in for the connection's lock where c is nil

	// Under the connection's lock.
	dialled           *peer                 // we opened it, for this peer
	caller            admin.Caller          // who is at the other end, for commands
	account           *admin.Account        // what it may do
	links             int                   // that it has attached
	peerID            string                // the other end's node id, if it is one of our kind
	replyLink         *receiver             // where that end takes what is for it and those behind it
	paths             map[string]*replyPath // learned, that lead by back
	returns           *containerReplies     // of a client: by its container id
	warnedOfDuplicate bool                  // that another has its container id
	watchRole         admin.Role            // the highest that it has begun a watch with
	class             connClass
	since             int64 // when it opened, Unix nanoseconds

	received, sent uint64 // messages; copies
	work           *deferredWork
	free           *delivery      // a chain, until the next flush
	at             int64          // the time, as of this batch; 0 not looked at yet
	pendingRoutes  []*receiver    // whose rows are to be made or withdrawn before the next flush, in order
	needCredit     []*inboundLink // links whose credit is to be looked at before the next flush
	tallies        *tallies       // made when the first message comes
	run            planRun        // not tallied yet
	counts         connCounts     // as the tallies, of the node
	streams        []*stream      // that come in
	wakeReader     chan struct{}  // wakes the reader in AwaitRoom; nil before it first may wait
	inFlight       int64          // bytes of the messages that came by its links and have no answer; not kept for inlets
	partialBytes   int            // memory of the parts of all its links
	borrowing      *inboundLink   // whose message has come in part, which lies in the reader's buffer

	// Memory; under the connection's lock.
	uncounted   int64             // bytes charged and not yet added to the budget
	sessions    []*inboundSession // its sessions that have inbound links
	throttled   bool              // the budget was tight at the last flush
	overrunning *inboundSession   // a session whose transfers came with its window closed; nil: none
	unreadAt    int64             // Unix nanoseconds: since when the connection is not read for that; 0 it is

	mayWait atomic.Bool // the reader may have to wait: see AwaitRoom

	// Owned by the reader; Transfer and AfterInput run there.
	batch          batch
	pendingLookups []pendingLookup
	groups         []routetable.Group
}

func (c *conn) node() *Node { return c.n }

func (c *conn) lock() {
	if c.c == nil {
		c.mu.Lock()
		return
	}
	c.c.Lock()
}

func (c *conn) release() {
	if c.c == nil {
		c.flushCounters()
		c.releaseFreeList()
		c.at = 0
		c.mu.Unlock()
		return
	}
	c.c.Release()
}

var _ amqp.Owner = (*conn)(nil)

// Opened notes who the peer is.
func (c *conn) Opened() {
	if id, ok := c.c.Engine.Remote().Properties.Get(nodeIDProperty); ok {
		if text, _ := id.(string); isNodeID(text) {
			c.peerID = text
		}
	}
	c.n.join(c)
	if c.dialled != nil {
		c.dialled.opened(c)
		return
	}
	c.n.admit(c)
}

// AfterInput hands over the copies of a part of a read. Outlets of other packages get theirs after the last.
func (c *conn) AfterInput(more bool) {
	if more && len(c.batch.others.all) > 0 {
		return
	}
	if more {
		c.c.ExpectCopies(c.batch.fanOut)
	}
	c.batch.deliver(c.n, more)
	if more {
		return
	}
	if c.delivering.Load() {
		c.delivering.Store(false)
		if c.recheckWanted.Load() {
			c.recheckWanted.Store(false)
			c.n.scheduleRecheck()
		}
	}
}

// clock gives the time, once for each read. Called under the lock.
func (c *conn) clock() int64 {
	if c.at == 0 {
		c.at = now()
	}
	return c.at
}

// BeforeFlush writes the rows of links that came or went, adds what was counted to the rows, and gives new credit to the links that have room.
func (c *conn) BeforeFlush() {
	c.copyBorrowed()
	if len(c.c.Engine.Spoiled()) > 0 {
		c.detachSpoiled()
	}
	if p := c.dialled; p != nil && p.attachDue {
		p.attachLost(c)
	}
	if len(c.pendingRoutes) > 0 {
		c.commitRoutes()
	}
	c.flushCounters()
	c.throttle()
	c.releaseFreeList()
	c.at = 0
	for _, l := range c.needCredit {
		l.scheduled = false
		l.grantCredit()
	}
	clear(c.needCredit)
	c.needCredit = c.needCredit[:0]
}

// Closed: the connection is over.
func (c *conn) Closed(err error) {
	c.commitRoutes()
	c.flushCounters()
	c.n.leave(c)
	if c.dialled != nil {
		c.dialled.closed(c, err)
	}
	if c.returns != nil {
		c.n.replies.leave(c)
	}
}
