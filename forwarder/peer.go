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

	busyLanes   atomic.Int32         // the sum of line.busy over its lanes
	refusedLane atomic.Pointer[line] // one that has no link, and shares none

	neighbour *NeighbourOptions // nil: a hop that rows name by its address
	account   *admin.Account    // what its connections may do; nil: see grants

	linesMu sync.Mutex // guards what follows; Node.mu may be taken under it
	lines   map[lineKey]*line
	over    bool // given up, and off the node's list

	mu          sync.Mutex // the lock of its connections and lines; guards what follows
	c           *conn      // nil while away
	s           *engine.Session
	held        bool // lines wait for the peer to begin its session
	apart       bool // each line has a session of its own
	served      bool // on the last connection the peer began a session: one that turns us away opens too, to say why
	nodeID      string
	running     bool        // a goroutine keeps the connection
	failure     refusal     // why the last try failed, or the connection broke; zero: it did not
	relayed     bool        // an anonymous link has carried messages
	attachDue   bool        // links that were lost are to be attached before the next flush
	rerouteDue  bool        // likewise, what waits for anonymous links is to be moved
	unexplained wire.Symbol // the condition that a message failed with when an outage was not ruled out, until the hop accepts one
	rejoin      bool        // a message may have ended the connection, so the next one is dialled without back-off
	quarantine  *quarantine // nil: no copy is retried singly
	taken       bool        // of a neighbour: the other end has opened one
	leaving     int64       // of a neighbour that leaves: at the latest then
	lastUse     int64

	queued, queuedBytes   int // in all lines, as last published
	inLanes, inLanesBytes int // queued in all lines without a target, as last published

	back        *inlink // by which replies come back from it, where it is a node
	backAt      int64   // not to be attached before
	backRefused bool    // said once
}

type lineKey struct {
	target string
	noName bool   // null target
	lane   uint16 // where noName: see lanes.go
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
		p = &peer{n: n, key: key, endpoint: *hop, lines: map[lineKey]*line{}, count: n.hopCountFor(endpointText(hop))}
		n.peers[key] = p
	}
	return p
}

// lineFor gives the line to a hop of another node's.
func (n *Node) lineFor(hop *routetable.Hop, k lineKey) *line {
	for {
		if ln := n.peerFor(hop).line(hop, k); ln != nil {
			return ln
		}
	}
}

// line gives one line of the peer, nil where the peer was given up: then there is another.
func (p *peer) line(hop *routetable.Hop, k lineKey) *line {
	p.linesMu.Lock()
	defer p.linesMu.Unlock()
	ln := p.lines[k]
	if ln == nil && !p.over {
		ln = &line{n: p.n, dialled: p, mu: &p.mu, traffic: &traffic{}, toHop: &toHop{hop: hop, lineKey: k}}
		p.lines[k] = ln
		p.n.addLine(ln)
	}
	return ln.carrier()
}

// retire takes a line that nothing has used for long off the peer's list, and its link with it. A plan may still point to it: then
// enlist brings it back. Called under the lock.
func (p *peer) retire(ln *line) {
	p.linesMu.Lock()
	delete(p.lines, ln.lineKey)
	if ln.joined != nil {
		ln.joined = nil
		p.n.pruned.Add(1)
	}
	p.linesMu.Unlock()
	p.n.removeLine(ln)
	ln.retired = true
	p.retireJoined(ln)
	ln.refused.Store(false)
	if ln.l != nil {
		ln.l.Detach(nil)
	}
	if ln.s != nil {
		ln.s.End(nil)
		ln.s = nil
	}
}

// serving gives the line that takes the copies for this one: mostly itself. Both have the same lock, under which it is called.
func (ln *line) serving() *line {
	if ln.dialled != nil && (ln.retired || ln.joined != nil) {
		return ln.dialled.enlist(ln)
	}
	return ln
}

// enlist brings a retired line back, or gives the one that has taken its place. It stays retired where the peer was given up. Called under the lock.
func (p *peer) enlist(ln *line) *line {
	p.linesMu.Lock()
	defer p.linesMu.Unlock()
	for !p.over {
		switch listed := p.lines[ln.lineKey]; {
		case listed == nil:
			ln.retired, ln.attachAt = false, 0
			p.lines[ln.lineKey] = ln
			p.n.addLine(ln)
		case listed != ln:
			p.n.pruned.Add(1) // a plan asks the wrong line for its room
			ln = listed
		case ln.joined != nil:
			ln = ln.joined
		default:
			return ln
		}
	}
	return ln
}

// giveUp takes a peer that has no line off the node's list. Called under the lock.
func (p *peer) giveUp() {
	p.linesMu.Lock()
	defer p.linesMu.Unlock()
	if len(p.lines) > 0 {
		return
	}
	p.over = true
	p.n.mu.Lock()
	delete(p.n.peers, p.key)
	p.n.mu.Unlock()
	p.n.pruned.Add(1)
}

// all gives the peer's lines.
func (p *peer) all() []*line {
	p.linesMu.Lock()
	defer p.linesMu.Unlock()
	lines := make([]*line, 0, len(p.lines))
	for _, ln := range p.lines {
		lines = append(lines, ln)
	}
	return lines
}

// want sees to it that somebody connects. Called under the lock.
func (p *peer) want() {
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
		for _, ln := range p.all() {
			ln.handOver(inDoubtToo)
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
	rejoin, p.rejoin = p.rejoin, false
	return rejoin
}

// stopped notes how the connection ended, and ends the keeping of a peer that nothing waits for.
func (p *peer) stopped(err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure = refusalOf(err)
	if p.n.ctx.Err() == nil {
		for _, ln := range p.all() {
			if ln.busy.Load() > 0 {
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
	p.backAt = 0
	p.askReplies(now()) // before the first request
	for _, ln := range p.all() {
		ln.attach()
	}
}

// closed: the connection is over. Its links were reported detached. Called under the lock.
func (p *peer) closed(c *conn, err error) {
	if p.c != c {
		return
	}
	p.served = p.apart || p.s.Begun() || c.sent > 0
	p.c, p.s, p.held, p.apart = nil, nil, false, false
	p.up.Store(false)
	for _, ln := range p.all() {
		ln.c, ln.s, ln.attachAt = nil, nil, 0
		ln.refused.Store(false)
	}
}

// tick attaches links that were refused a while ago, takes lines off the list that nobody has used for long, and then closes the
// connection and gives the peer up.
func (p *peer) tick(at int64) {
	p.mu.Lock()
	p.tickLines(at)
	if p.neighbour != nil {
		p.tickNeighbour(at)
		return
	}
	if p.c == nil {
		if !p.running {
			p.giveUp()
		}
		p.mu.Unlock()
		return
	}
	p.askReplies(at)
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
		p.askReplies(at)
		p.c.c.Release()
	}
	if leaving != 0 {
		p.leave(at)
	}
}

// maxLines is the weight of a peer's lines beyond which idle ones are not kept: by a row with a capture, senders choose the targets.
const maxLines = 32 << 10

// weight is 1, and more for a long target.
func (ln *line) weight() int { return 1 + len(ln.target)/256 }

// excessOf is the weight of the idle lines that are to go before their time: all, where copies wait because the peer takes no more links.
func excessOf(lines []*line) int {
	weight, kept := 0, maxLines
	for _, ln := range lines {
		weight += ln.weight()
		if ln.overLimit && ln.l == nil && ln.busy.Load() > 0 {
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

// tickLines looks at the peer's lines. Called under the lock.
func (p *peer) tickLines(at int64) {
	used := false
	lines := p.all()
	excess := excessOf(lines)
	for _, ln := range lines {
		if ln.busy.Load() > 0 {
			ln.attach()
		}
		switch {
		case ln.joined != nil || ln.retired: // it goes with the lane that it has joined
		case ln.used || ln.busy.Load() > 0:
			ln.used, ln.usedAt = false, at
			used = true
		case ln.usedAt > 0 && (excess > 0 || at-ln.usedAt > int64(p.n.options.IdleLink)):
			excess -= ln.weight()
			p.retire(ln)
		case ln.usedAt == 0:
			ln.usedAt = at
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
