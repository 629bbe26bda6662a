package forwarder

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// peer is a node that the table's amqp: hops name: one endpoint with its credentials, and one line for each target name on it. It
// is dialled when a copy wants to go there, again with back-off when it goes away, and closed when it is idle.
type peer struct {
	n        *Node
	endpoint routetable.Hop // without a name
	key      string
	count    *hopCount
	up       atomic.Bool // connected
	down     atomic.Bool // the last try failed, or the connection broke
	noRelay  atomic.Bool // it has no anonymous terminus: see norelay.go
	named    atomic.Bool // a row names its host: it is not only where clients have chosen to send

	busyShards   atomic.Int32              // the sum of line.busy over its lanes
	refusedShard atomic.Pointer[sendQueue] // one that has no link, and shares none

	neighbour *NeighbourOptions // nil: a hop that rows name by its address
	account   *admin.Account    // what its connections may do; nil: see grants

	queuesMu sync.Mutex // guards what follows; Node.mu may be taken under it
	queues   map[queueKey]*sendQueue
	removed  bool // given up, and off the node's list

	mu             sync.Mutex // the lock of its connections and lines; guards what follows
	c              *conn      // nil while away
	s              *engine.Session
	held           bool // lines wait for the peer to begin its session
	sessionPerLink bool // each line has a session of its own
	served         bool // on the last connection the peer began a session: one that turns us away opens too, to say why
	nodeID         string
	running        bool        // a goroutine keeps the connection
	failure        refusal     // why the last try failed, or the connection broke; zero: it did not
	relayed        bool        // an anonymous link has carried messages
	quarantine     *quarantine // nil: no copy is retried singly
	taken          bool        // of a neighbour: the other end has opened one
	leaving        int64       // of a neighbour that leaves: at the latest then
	recovery       peerRecovery
	replies        peerReplies
	lastUse        int64

	queued, queuedBytes     int // in all lines, as last published
	inShards, inShardsBytes int // queued in all lines without a target, as last published

}

// peerRecovery is what a peer has yet to do or to decide after a link was lost.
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
	anonymous bool   // null target
	shard     uint16 // where noName: see lanes.go
	terminus
}

// idlePeer is how long a connection to a peer is kept without traffic.
const idlePeer = 5 * time.Minute

// stableAfter is how long a connection must last for the next try to come at once; one that breaks sooner counts as a failure.
const stableAfter = 5 * time.Second

func peerKey(hop *routetable.Hop) string {
	return fmt.Sprintf("%s|%q|%q|%t%t|%s|%d", hop.Scheme, hop.User, hop.Password, hop.HasUser, hop.HasPass, hop.Host, hop.Port)
}

// maxChosen is how many peers there may be for one more to be dialled that a sender has chosen: by a direct URL, or by a capture.
const maxChosen = 1000

// mayChoose tells whether a sender may have the hop's peer dialled.
func (n *Node) mayChoose(hop *routetable.Hop) bool {
	key := peerKey(hop)
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.peers) < maxChosen || n.peers[key] != nil
}

// cutName splits a row's address, as written, where its name begins.
func cutName(written string) (before, name string) {
	before, name, _ = strings.Cut(strings.Replace(written, "://", "", 1), "/")
	return before, name
}

// capturesPeer tells whether a row's address has a capture before its name.
func capturesPeer(written string) bool {
	authority, _ := cutName(written)
	return strings.Contains(authority, "$")
}

// peerFor gives the peer of a hop, one for each endpoint and its credentials.
func (n *Node) peerFor(hop *routetable.Hop) *peer {
	key := peerKey(hop)
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.peers[key]
	if p == nil {
		p = &peer{n: n, key: key, endpoint: *hop, queues: map[queueKey]*sendQueue{}, count: n.hopCountFor(endpointText(hop))}
		n.peers[key] = p
	}
	return p
}

// queueFor gives the line to a hop of another node's.
func (n *Node) queueFor(hop *routetable.Hop, k queueKey) *sendQueue {
	for {
		if q := n.peerFor(hop).queueFor(hop, k); q != nil {
			return q
		}
	}
}

// queueFor gives one line of the peer, nil where the peer was given up: then there is another.
func (p *peer) queueFor(hop *routetable.Hop, k queueKey) *sendQueue {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	q := p.queues[k]
	if q == nil && !p.removed {
		q = &sendQueue{n: p.n, peer: p, mu: &p.mu, backlog: &backlog{}, outboundLink: &outboundLink{hop: hop, queueKey: k}}
		p.queues[k] = q
		p.n.addQueue(q)
	}
	return q.mergedInto()
}

// retire takes a line that nothing has used for long off the peer's list, and its link with it. A plan may still point to it: then
// enlist brings it back. Called under the lock.
func (p *peer) retire(q *sendQueue) {
	p.queuesMu.Lock()
	delete(p.queues, q.queueKey)
	if q.merged != nil {
		q.merged = nil
		p.n.pruned.Add(1)
	}
	p.queuesMu.Unlock()
	p.n.removeQueue(q)
	q.retired = true
	p.retireMerged(q)
	q.refused.Store(false)
	if q.l != nil {
		q.l.Detach(nil)
	}
	if q.session != nil {
		q.session.End(nil)
		q.session = nil
	}
}

// current gives the line that takes the copies for this one: mostly itself. Both have the same lock, under which it is called.
func (q *sendQueue) current() *sendQueue {
	if q.peer != nil && (q.retired || q.merged != nil) {
		return q.peer.reinstate(q)
	}
	return q
}

// reinstate brings a retired line back, or gives the one that has taken its place. It stays retired where the peer was given up. Called under the lock.
func (p *peer) reinstate(q *sendQueue) *sendQueue {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	for !p.removed {
		switch listed := p.queues[q.queueKey]; {
		case listed == nil:
			q.retired, q.attachment.retryAt = false, 0
			p.queues[q.queueKey] = q
			p.n.addQueue(q)
		case listed != q:
			p.n.pruned.Add(1) // a plan asks the wrong line for its room
			q = listed
		case q.merged != nil:
			q = q.merged
		default:
			return q
		}
	}
	return q
}

// removeIfUnused takes a peer that has no line off the node's list. Called under the lock.
func (p *peer) removeIfUnused() {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	if len(p.queues) > 0 {
		return
	}
	p.removed = true
	p.n.mu.Lock()
	delete(p.n.peers, p.key)
	p.n.mu.Unlock()
	p.n.pruned.Add(1)
}

// allQueues gives the peer's lines.
func (p *peer) allQueues() []*sendQueue {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	queues := make([]*sendQueue, 0, len(p.queues))
	for _, q := range p.queues {
		queues = append(queues, q)
	}
	return queues
}

// ensureConnected sees to it that somebody connects. Called under the lock.
func (p *peer) ensureConnected() {
	if p.running || p.neighbour != nil && (p.neighbour.Dial == nil || p.leaving != 0) || !p.n.start() {
		return
	}
	p.lastUse = now()
	p.running = true
	go p.run()
}

// run keeps the peer connected while it is wanted.
func (p *peer) run() {
	defer p.n.running.Done()
	retry := backoff.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		started := time.Now()
		opened, err := p.connect()
		if p.takeRejoin() || time.Since(started) > stableAfter {
			retry.Reset()
		}
		wasDown := p.down.Swap(true)
		inDoubtToo := isSilence(err) && p.settings().IdleTimeout > 0
		for _, q := range p.allQueues() {
			q.failOver(inDoubtToo)
		}
		if p.stopped(err) {
			return
		}
		level := slog.LevelDebug // said once, until the hop is back
		if opened && !retry.Failing() || !wasDown {
			level = slog.LevelWarn
		}
		p.n.log.Log(p.n.ctx, level, "hop away", "hop", p.endpoint.Text, "reason", reasonOf(err))
		select {
		case <-time.After(retry.Next()):
		case <-p.n.hops.Load().changed:
		case <-p.n.ctx.Done():
		}
	}
}

// takeRejoin returns p.rejoin and clears it.
func (p *peer) takeRejoin() (rejoin bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rejoin, p.recovery.redial = p.recovery.redial, false
	return rejoin
}

// stopped notes how the connection ended, and ends the keeping of a peer that nothing waits for.
func (p *peer) stopped(err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure = refusalOf(err)
	if p.n.ctx.Err() == nil {
		for _, q := range p.allQueues() {
			if q.busy.Load() > 0 {
				return false
			}
		}
		if p.neighbour != nil && p.leaving == 0 {
			return false
		}
		if p.leaving == 0 && now()-p.lastUse < int64(p.n.options.DeliveryTimeout) {
			return false
		}
	}
	p.running = false
	p.down.Store(false) // to be tried again when wanted
	return true
}

func reasonOf(err error) string {
	if err == nil {
		return "closed by the peer"
	}
	return refusalOf(err).reason
}

// connect dials, first the hop's own place and then those that stand in for it, and stays until the connection is over. opened tells whether there was one.
func (p *peer) connect() (opened bool, err error) {
	if p.neighbour != nil {
		return p.connectBy([]amqp.DialOptions{{Open: p.neighbour.Dial, Engine: p.n.engineConfig()}}, 0)
	}
	ways, err := p.n.ways(&p.endpoint)
	for i := 0; i < len(ways) && !opened && p.n.ctx.Err() == nil; i++ {
		opened, err = p.connectBy(ways, i)
	}
	return opened, err
}

// opened: the peer is there. Called under the lock.
func (p *peer) opened(c *conn) {
	s, err := c.c.Engine.Begin()
	if err != nil {
		return
	}
	p.c, p.s, p.nodeID = c, s, c.peerID
	p.failure = refusal{}
	if p.offersRelay() && p.noRelay.Swap(false) {
		p.n.pruned.Add(1)
	}
	p.up.Store(true)
	c.account = p.grants()
	p.down.Store(false)
	p.replies.retryAt = 0
	p.attachReplyLink(now()) // before the first request
	for _, q := range p.allQueues() {
		q.attach()
	}
}

// closed: the connection is over. Its links were reported detached. Called under the lock.
func (p *peer) closed(c *conn, err error) {
	if p.c != c {
		return
	}
	p.served = p.sessionPerLink || p.s.Begun() || c.counters.sent > 0
	p.c, p.s, p.held, p.sessionPerLink = nil, nil, false, false
	p.up.Store(false)
	for _, q := range p.allQueues() {
		q.c, q.session, q.attachment.retryAt = nil, nil, 0
		q.refused.Store(false)
	}
}

// tick attaches links that were refused a while ago, takes lines off the list that nobody has used for long, and then closes the
// connection and gives the peer up.
func (p *peer) tick(at int64) {
	p.mu.Lock()
	p.tickQueues(at)
	if p.neighbour != nil {
		p.tickNeighbour(at)
		return
	}
	if p.c == nil {
		if !p.running {
			p.removeIfUnused()
		}
		p.mu.Unlock()
		return
	}
	p.attachReplyLink(at)
	c := p.c.c
	c.Release()
	if at-p.idleSince() > int64(idlePeer) {
		c.Close(nil)
	}
}

// tickNeighbour keeps what a neighbour needs, and sees to its end. Called under the lock, which it gives back.
func (p *peer) tickNeighbour(at int64) {
	leaving := p.leaving
	if p.c == nil {
		p.mu.Unlock()
	} else {
		p.attachReplyLink(at)
		p.c.c.Release()
	}
	if leaving != 0 {
		p.leave(at)
	}
}

// maxQueueWeight is the weight of a peer's lines beyond which idle ones are not kept: by a row with a capture, senders choose the targets.
const maxQueueWeight = 32 << 10

// weight is 1, and more for a long target.
func (q *sendQueue) weight() int { return 1 + len(q.target)/256 }

// excessOf is the weight of the idle lines that are to go before their time: all, where copies wait because the peer takes no more links.
func excessOf(queues []*sendQueue) int {
	weight, kept := 0, maxQueueWeight
	for _, q := range queues {
		weight += q.weight()
		if q.attachment.overLimit && q.l == nil && q.busy.Load() > 0 {
			kept = 0
		}
	}
	return weight - kept
}

// isLimit tells whether a link failed because there are too many.
func isLimit(err error) bool {
	e, ok := err.(*engine.LinkError)
	return ok && e.Condition == wire.CondResourceLimitExceeded
}

// tickQueues looks at the peer's lines. Called under the lock.
func (p *peer) tickQueues(at int64) {
	used := false
	queues := p.allQueues()
	excess := excessOf(queues)
	for _, q := range queues {
		if q.busy.Load() > 0 {
			q.attach()
		}
		switch {
		case q.merged != nil || q.retired: // it goes with the lane that it has joined
		case q.used || q.busy.Load() > 0:
			q.used, q.usedAt = false, at
			used = true
		case q.usedAt > 0 && (excess > 0 || at-q.usedAt > int64(p.n.options.IdleLink)):
			excess -= q.weight()
			p.retire(q)
		case q.usedAt == 0:
			q.usedAt = at
		}
	}
	if used && p.c != nil {
		p.lastUse = at
	}
}

func (p *peer) idleSince() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastUse
}
