package messenger

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// endpoint is a remote peer, identified by scheme, host, port and credentials. It is dialled while
// a queued copy, a subscription or a lookup needs it; see also redialOrForget.
type endpoint struct {
	// Set at construction, never changed.
	messenger *Messenger
	key       endpointKey
	text      string          // the URL without name and credentials
	ctx       context.Context // cancelled when the connection must close
	cancel    context.CancelFunc
	addresses *failover.Tracker
	busy      func() int // the method unsettled, which each lookup would otherwise allocate

	// Lookups use these fields without the lock.
	down         atomic.Bool  // the last dial failed, the connection broke, or the peer is silent
	isAsked      atomic.Bool  // a lookup has asked for the endpoint since the last tick
	copies       atomic.Int64 // the copies that are queued or await an outcome
	refusedNames sync.Map     // the targets whose links were refused since the last tick

	mu       sync.Mutex // shared with the endpoint's connections; guards the fields below
	queues   map[queueKey]*sendQueue
	subs     map[*subLink]struct{}
	conn     *conn // nil while disconnected
	lastErr  error // the error of the last connection attempt
	running  bool  // the run goroutine is active
	closed   bool
	pauses   backoff.Backoff
	nextDial time.Time
	askedAt  time.Time
	upSince  time.Time
	status   HopStatus // the totals and the last error; see currentStatus

	standbys    []endpointKey // see addStandbys
	hasHungUp   bool          // the peer answered until its connection ended, and no dial has failed since
	isReplacing bool          // the replace goroutine is active
}

// queueKey is the target of a sending link. Routes that differ in any part of it get separate links.
type queueKey struct {
	target       string
	noName       bool   // the target is the anonymous terminus
	capabilities string // the route's capabilities; see routetable.Route
	durability   routetable.Durability
}

// wireTarget returns the target for the link's attach frame.
func (k queueKey) wireTarget() *wire.Target {
	return &wire.Target{
		Address: k.target, HasAddress: !k.noName,
		Durable: uint32(k.durability), Capabilities: capabilitiesOf(k.capabilities),
	}
}

// capabilitiesOf parses a route's column of that name.
func capabilitiesOf(column string) (names []wire.Symbol) {
	if column != "" {
		for name := range strings.SplitSeq(column, ",") {
			names = append(names, wire.Symbol(name))
		}
	}
	return names
}

// maxRedialPause bounds the time from one dial to the next; see steadyAfter.
const maxRedialPause = 4 * time.Second

// maxQueues is the number of send queues at which an endpoint drops its idle ones.
const maxQueues = 1000

// endpoint returns an endpoint, and creates it if necessary. isNamed says that the program has
// chosen it, and not a peer.
func (m *Messenger) endpoint(key endpointKey, isNamed bool) (*endpoint, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return nil, ErrClosed
	}
	ep := m.endpoints[key]
	if ep == nil {
		ep = &endpoint{
			messenger: m, key: key, text: key.text(),
			queues: map[queueKey]*sendQueue{}, subs: map[*subLink]struct{}{},
			pauses: backoff.Backoff{First: 50 * time.Millisecond, Max: maxRedialPause},
		}
		ep.ctx, ep.cancel = context.WithCancel(m.ctx)
		ep.busy = ep.unsettled
		ep.addresses = failover.NewTracker(failover.Options{Log: m.log})
		ep.status = m.idleHops[key]
		ep.status.Hop = ep.text
		ep.status.State = HopIdle
		delete(m.idleHops, key)
		m.endpoints[key] = ep
		m.clockOnce.Do(func() { m.running.Go(m.runClock) })
	}
	if isNamed {
		m.namedHosts[key.hostKey] = true
	}
	ep.isAsked.Store(true)
	return ep, nil
}

// known returns an endpoint, or nil if none exists.
func (m *Messenger) known(key endpointKey) *endpoint {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.endpoints[key]
}

// prepare has the clock dial an endpoint that may soon get work, and returns how long it has been up.
func (m *Messenger) prepare(key endpointKey) time.Duration {
	ep, err := m.endpoint(key, false)
	if err != nil {
		return 0
	}
	ep.mu.Lock()
	defer ep.mu.Unlock()
	return ep.upFor()
}

// upFor returns how long the endpoint has been up, or 0. The caller holds the lock.
func (ep *endpoint) upFor() time.Duration {
	if ep.conn == nil || ep.down.Load() {
		return 0
	}
	return time.Since(ep.upSince)
}

func (ep *endpoint) unsettled() int { return int(ep.copies.Load()) }

// sendQueue returns the send queue for a target, and creates it if necessary.
func (ep *endpoint) sendQueue(k queueKey) *sendQueue {
	ep.mu.Lock()
	q := ep.queues[k]
	if q != nil {
		ep.mu.Unlock()
		return q
	}
	q = ep.sendQueueLocked(k)
	ep.unlock()
	return q
}

// sendQueueLocked is sendQueue for the holder of the lock, who must release it by unlock.
func (ep *endpoint) sendQueueLocked(k queueKey) *sendQueue {
	q := ep.queues[k]
	if q != nil {
		return q
	}
	if len(ep.queues) >= maxQueues {
		ep.dropIdle()
	}
	q = &sendQueue{messenger: ep.messenger, endpoint: ep, queueKey: k, mu: &ep.mu, conn: ep.conn, retired: ep.closed}
	ep.queues[k] = q
	return q
}

// dropIdle removes the send queues that have no queued or in-flight copies, and detaches their
// links.
func (ep *endpoint) dropIdle() {
	for k, q := range ep.queues {
		if q.length() > 0 {
			continue
		}
		delete(ep.queues, k)
		q.retired = true
		if l := q.link; l != nil {
			l.Detach(nil)
		}
	}
}

func (ep *endpoint) unlock() {
	if ep.conn != nil {
		ep.conn.transport.Release()
		return
	}
	ep.mu.Unlock()
}

// want starts the goroutine that connects, unless it is running. The caller holds the lock.
func (ep *endpoint) want() {
	if !ep.running && !ep.closed {
		ep.running = ep.messenger.spawn(ep.run)
	}
}

// run keeps the endpoint connected while a copy or a subscription needs it. It is started by want.
func (ep *endpoint) run() {
	for {
		began := time.Now()
		connected, err := ep.connect()
		ep.mu.Lock()
		if connected {
			ep.pauses.Reset()
			began = time.Now()
		} else {
			ep.hasHungUp = false
		}
		ep.nextDial = began.Add(ep.pauses.Next())
		pause := time.Until(ep.nextDial)
		if ep.ctx.Err() == nil {
			ep.recordFailure(err)
		}
		if ep.ctx.Err() != nil || !ep.isInUse() {
			ep.running = false
			ep.mu.Unlock()
			return
		}
		ep.mu.Unlock()
		wake.After(ep.ctx.Done(), pause)
	}
}

// isFinal reports whether err needs a change of configuration, so that retrying is useless.
func (ep *endpoint) isFinal(err error) bool {
	isWrongPassword := errors.Is(err, engine.ErrAuthentication) && ep.messenger.loginAt(ep.key).Tokens == nil
	return isWrongPassword || errors.Is(err, ErrInsecurePlain) || errors.Is(err, engine.ErrNoMechanism)
}

// recordFailure handles a failed dial or the end of a connection. The caller holds the lock.
func (ep *endpoint) recordFailure(err error) {
	if ep.key.isUntrusted && ep.isFinal(err) {
		err = fmt.Errorf("%w (a peer chose this host, so it got no login: name it in a route)", err)
	}
	isNews := ep.lastErr == nil || ep.lastErr.Error() != err.Error()
	if isNews && err != errEnded {
		ep.messenger.log.Warn("hop unreachable", "hop", ep.text, "error", err)
	}
	ep.lastErr = err
	ep.status.LastError = err
	ep.setDown()
	if !ep.isFinal(err) {
		return
	}
	for _, q := range ep.queues {
		q.refuse(err)
	}
	for s := range ep.subs {
		s.fail(err)
	}
}

// setDown makes lookups avoid the endpoint. The caller holds the lock.
func (ep *endpoint) setDown() {
	ep.messenger.mayMove.Store(true) // The lookups of waiting copies keep their standbys dialled.
	wasDown := ep.down.Swap(true)
	if !wasDown {
		ep.messenger.reviewSoon()
	}
}

// setUp records that the peer answers. The caller holds the lock.
func (ep *endpoint) setUp() {
	ep.upSince = time.Now()
	ep.standbys = nil
	wasDown := ep.down.Swap(false)
	if wasDown {
		ep.messenger.log.Info("hop reachable again", "hop", ep.text)
		ep.messenger.reviewSoon()
	}
}

// opened starts the send queues and subscriptions on a new connection. The caller holds the lock.
func (ep *endpoint) opened(c *conn) {
	ep.conn = c
	ep.lastErr = nil
	ep.status.Connects++
	ep.setUp()
	for _, q := range ep.queues {
		q.conn = c
	}
	for _, q := range ep.queues { // A queue may pass its copies to others.
		q.pump()
	}
	for s := range ep.subs {
		s.attach(c)
	}
}

// lost records that the connection has ended. Its links have already been reported as detached. The
// caller holds the lock.
func (ep *endpoint) lost(c *conn, err error) {
	if ep.conn != c {
		return
	}
	ep.conn = nil
	ep.hasHungUp = !ep.down.Load() && !isSilence(err)
	ep.status.LastError = public(err)
	ep.setDown()
	for _, q := range ep.queues {
		q.conn = nil
	}
}

// end closes the endpoint permanently, and fails all queued copies.
func (ep *endpoint) end() {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	ep.closed = true
	for _, q := range ep.queues {
		q.end(ErrClosed)
	}
}
