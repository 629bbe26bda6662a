package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/routetable"
)

// peer is a dialled hop: one endpoint with its credentials, and a send queue for each target on it.
// It is dialled when a copy needs it, redialled with back-off, and closed when idle.
type peer struct {
	node     *Node
	endpoint routetable.Hop // endpoint.Name is not used
	key      string
	count    *hopCount
	up       atomic.Bool // connected
	down     atomic.Bool // the last dial failed, or the connection broke
	noRelay  atomic.Bool // the peer gets a link for each address: see hop_norelay.go
	named    atomic.Bool // a route names its host, so it is not just a sender's choice
	isRouter atomic.Bool // nodeID is not empty

	hasOpened atomic.Bool // it has been connected at some time
	isArtemis atomic.Bool // product is Artemis

	nodeIDs atomic.Pointer[[]string]      // nodeID, and the members of its cluster that are known: see loop_echo.go
	router  atomic.Pointer[routerProcess] // that of the latest connection

	busyShards   atomic.Int32              // the sum of sendQueue.busy over its shards
	refusedShard atomic.Pointer[sendQueue] // a shard that has no link and is not merged, or nil

	wake    chan struct{} // cuts the pause between two dials short; nil unless the peer is a hop
	wokenAt atomic.Int64

	hub atomic.Pointer[hubJoin] // nil unless the node has joined this peer

	owner     peerOwner
	neighbour *NeighbourOptions // nil unless the peer is a mesh neighbour
	member    *memberConn       // nil unless the peer is a member of the cluster
	account   *access.Account   // what its connections may do; if nil, grants decides

	queuesMu sync.Mutex // guards the fields below; Node.mu may be taken under it
	queues   map[queueKey]*sendQueue
	removed  bool // the peer is no longer in hopSet.peers

	mu             sync.Mutex // shared by its connections and queues; guards the fields below
	conn           *conn      // nil while not connected
	session        *engine.Session
	isRenewing     bool // no message is sent or pulled: see hop_renewal.go
	isJoining      bool // no message is sent: see join_line.go
	held           bool // queues wait for the peer to begin its session
	sessionPerLink bool // each queue has its own session
	// served is set if the peer began a session on the last connection. An open frame proves
	// nothing, since even a refusal sends one.
	served        bool
	product       product.Name // according to the open frame of its last connection
	assumedQueues []string     // sorted; see noteAssumedQueue
	nodeID        string
	containerID   string             // the id that its connections use; empty until it is first dialled
	running       bool               // the goroutine that dials it is running
	failure       quarantine.Refusal // why the last dial failed or the connection broke, or zero
	relayed       bool               // an anonymous link has carried messages
	quarantine    *peerQuarantine    // nil unless copies are in quarantine
	taken         bool               // a neighbour has opened a connection to this node
	leaving       int64              // the deadline of a neighbour that is leaving, or 0
	recovery      peerRecovery
	replies       peerReplies
	replyRefusal  replyQueueRefusal
	intake        hopIntake
	silence       peerSilence
	illNode       illNode
	lacks         hopLacks
	lastUse       int64
	dialBegan     int64 // when the node began to dial, or its last attempt ended
	answeredAt    int64 // the latest tick before which one of its links settled a copy

	queued, queuedBytes     int // totals of all queues, as last published
	inShards, inShardsBytes int // totals of all shards, as last published
}

// peerOwner is the user of a peer's connections: a source, a member, or the peer itself if it is a
// hop or a mesh neighbour.
type peerOwner interface {
	// attach attaches the links of a connection that has opened. The caller holds the lock.
	attach(c *conn)

	// isQuiet reports whether the connection can end without a message being sent twice. The caller
	// holds no lock.
	isQuiet() bool
}

// peerRecovery holds the work and decisions that remain after a peer's link was lost.
type peerRecovery struct {
	attachDue  bool // lost links are to be attached before the next flush
	rerouteDue bool // copies that wait for anonymous links are to be moved before the next flush
	redial     bool // a message may have ended the connection, so the next dial needs no back-off

	// unexplained is the condition that a message failed with when an outage could not be ruled
	// out. It is cleared when the hop accepts a message.
	unexplained wire.Symbol
}

type queueKey struct {
	target    string
	anonymous bool   // the link has a null target
	shard     uint16 // only if anonymous is set: see hop_shards.go
	depth     uint8  // see depthProperty
	terminus
}

// cutName splits a route's address, as written, where its name begins.
func cutName(written string) (before, name string) {
	before, name, _ = strings.Cut(strings.Replace(written, "://", "", 1), "/")
	return before, name
}

// capturesPeer reports whether a route's address has a capture before its name.
func capturesPeer(written string) bool {
	authority, _ := cutName(written)
	return strings.Contains(authority, "$")
}

// queueFor returns a send queue of the peer, or nil if the peer was removed.
func (p *peer) queueFor(hop *routetable.Hop, k queueKey) *sendQueue {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	q := p.queues[k]
	if q == nil && !p.removed {
		q = &sendQueue{node: p.node, peer: p, mu: &p.mu, backlog: newBacklog(), outboundLink: &outboundLink{hop: hop, queueKey: k}}
		if p.intake.shut.Load() {
			q.health.Store(uint32(health.Blocked))
		}
		p.queues[k] = q
		p.node.hops.addQueue(q)
	}
	return q.mergedInto()
}

// retire removes an idle queue from the peer and detaches its link. A plan may still point to the
// queue, and reinstate then brings it back. The caller holds the lock.
func (p *peer) retire(q *sendQueue) {
	p.queuesMu.Lock()
	delete(p.queues, q.queueKey)
	if q.merged != nil {
		q.merged = nil
		p.node.hops.pruned.Add(1)
	}
	p.queuesMu.Unlock()
	p.node.hops.removeQueue(q)
	q.retired = true
	p.retireMerged(q)
	q.refused.Store(false)
	q.facts.HeldUpSince = 0
	q.setState(health.Blocked|health.OfSilence, 0)
	if q.link != nil {
		q.link.Detach(nil)
	}
	if q.session != nil {
		q.session.End(nil)
		q.session = nil
	}
}

// current returns the queue that takes q's copies, which is usually q. The caller holds the lock,
// which both queues share.
func (q *sendQueue) current() *sendQueue {
	if q.peer != nil && (q.retired || q.merged != nil) {
		return q.peer.reinstate(q)
	}
	return q
}

// reinstate brings a retired queue back, or returns the queue that has replaced it. The queue stays
// retired if the peer was removed. The caller holds the lock.
func (p *peer) reinstate(q *sendQueue) *sendQueue {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	for !p.removed {
		switch listed := p.queues[q.queueKey]; {
		case listed == nil:
			q.retired = false
			q.attachment.retryAt = 0
			p.queues[q.queueKey] = q
			p.node.hops.addQueue(q)
		case listed != q:
			p.node.hops.pruned.Add(1) // A plan reads the capacity of the wrong queue.
			q = listed
		case q.merged != nil:
			q = q.merged
		default:
			return q
		}
	}
	return q
}

// removeIfUnused removes a peer without queues from the node. The caller holds the lock.
func (p *peer) removeIfUnused() {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	if len(p.queues) > 0 || p.isHub() {
		return
	}
	p.removed = true
	p.node.hops.containerIDs.Release(p.containerID)
	p.containerID = ""
	p.node.mu.Lock()
	delete(p.node.hops.peers, p.key)
	p.node.mu.Unlock()
	p.node.hops.pruned.Add(1)
}

func (p *peer) allQueues() []*sendQueue {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	return slices.AppendSeq(make([]*sendQueue, 0, len(p.queues)), maps.Values(p.queues))
}

// isQuiet reports whether no copy is queued or unsettled. The caller may hold the lock.
func (p *peer) isQuiet() bool {
	return !slices.ContainsFunc(p.allQueues(), func(q *sendQueue) bool { return q.Busy() > 0 })
}

// opened begins a session and attaches the peer's links. The caller holds the lock.
func (p *peer) opened(c *conn) {
	if s, err := c.transport.Engine.Begin(); err == nil {
		p.use(c, s)
	}
}

// use attaches the peer's links in a session. The caller holds the lock.
func (p *peer) use(c *conn, s *engine.Session) {
	p.conn = c
	p.session = s
	p.nodeID = c.peerID
	p.router.Store(c.router.Load())
	p.noteNodeID(c.peerID)
	p.isRouter.Store(c.claimsRouter())
	p.product = product.Of(c.transport.Engine.Remote())
	p.isArtemis.Store(p.product == product.Artemis)
	p.failure = quarantine.Refusal{}
	p.silence.verdict = silence.Verdict{}
	if p.offersRelay() || p.isArtemis.Load() {
		p.setNoRelay(p.isArtemis.Load())
	}
	p.up.Store(true)
	p.hasOpened.Store(true)
	c.account = p.grants()
	p.down.Store(false)
	p.owner.attach(c)
}

// claimsRouter reports whether the other end says that it is a Fingerpost router. Any client can say
// so: see conn.isRouter.
func (c *conn) claimsRouter() bool { return c.peerID != "" }

// attach attaches the reply link and the links of the send queues.
func (p *peer) attach(c *conn) {
	if o := c.dialledBy; o != nil {
		p.node.log.Info("hop connected", "hop", p.endpoint.Text, "at", cmp.Or(o.Address, c.transport.RemoteAddr().String()))
	}
	c.replies.broker = p.newBrokerReplies()
	p.replies.retryAt = 0
	p.attachReplyLink(now()) // The reply link must precede the first request.
	if hub := p.hub.Load(); hub != nil {
		hub.attach(c)
	}
	if p.noRelay.Load() {
		p.reroute(c)
	}
	for _, q := range p.allQueues() {
		if q.Busy() > 0 || !p.isArtemis.Load() { // An unused link would create its address, perhaps as the wrong kind.
			q.attach()
		}
	}
}

// closed forgets a connection whose links were reported detached. The caller holds the lock.
func (p *peer) closed(c *conn, err error) {
	if p.conn != c {
		return
	}
	p.served = p.sessionPerLink || p.session.Begun() || c.counters.sent > 0
	p.up.Store(false)
	p.forgetConnection()
}

// forgetConnection resets the peer and its queues for another connection. The caller holds the
// lock.
func (p *peer) forgetConnection() {
	p.conn = nil
	p.session = nil
	p.held = false
	p.sessionPerLink = false
	for _, q := range p.allQueues() {
		q.conn = nil
		q.session = nil
		q.attachment.retryAt = 0
		q.refused.Store(false)
	}
}

// isHop reports whether the peer is neither a mesh neighbour nor a member of the cluster.
func (p *peer) isHop() bool { return p.neighbour == nil && p.member == nil }

// isHub reports whether the node has joined the peer. It is then connected whether or not it has copies.
func (p *peer) isHub() bool { return p.hub.Load() != nil }

// unlock releases the lock, and flushes the connection if there is one.
func (p *peer) unlock() {
	if c := p.conn; c != nil {
		c.release()
	} else {
		p.mu.Unlock()
	}
}

// isLimit reports whether a link failed because there are too many.
func isLimit(err error) bool {
	e, ok := err.(*engine.LinkError)
	return ok && e.Condition == wire.CondResourceLimitExceeded
}
