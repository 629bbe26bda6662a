package mesh

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// session is the state of a remote component or router, which Rembus calls a twin. A named session
// outlives its connections.
type session struct {
	// These fields never change.
	mesh        *Mesh
	name        string
	tenant      string
	named       bool
	escapedName string // the name as the retention log stores it
	// actsFor is the peer whose JSON-RPC batch this session runs, or the member for whose sender
	// this session stands in. It is nil for an ordinary session.
	actsFor *session

	connected    atomic.Bool
	placeholder  atomic.Bool                         // the name is not registered, and a login creates another session
	isRouter     atomic.Bool                         // the peer relays for others
	isMember     atomic.Bool                         // the peer is another member of the cluster
	nativeID     atomic.Uint64                       // the router id of a native peer, or 0
	pendingCount atomic.Int64                        // len(pending)
	neighbour    atomic.Pointer[dataplane.Neighbour] // carries AMQP to a native peer; it may be nil
	silent       atomic.Pointer[silence.Verdict]     // nil unless the peer is silent

	exposed sync.Map // maps each method exposed on this connection to its pattern
	// ownPatterns has as keys the route patterns that a broker has subscribed to for its own handlers.
	ownPatterns sync.Map

	warnedOfTenant atomic.Bool

	// unlinking is held while a closed connection's link is removed. A new login waits for it, so
	// that the removal cannot hit the new link. Take it before any other lock.
	unlinking sync.Mutex

	// replacing serializes a login with the subscriptions that another member reports. It is held
	// while routes are written.
	replacing sync.Mutex

	mu       sync.Mutex // guards the fields below
	conn     *conn      // nil while the peer is offline
	reactive bool       // the peer wants publishes
	withheld withholding
	closing  bool // the router is shutting down: publishes are queued, not written

	// heldUntil holds back the send queue of a reconnected router until its setup arrives, or is
	// zero. Before the setup, a native peer treats this router as a publisher and would not detect
	// duplicates. The deadline is needed because other routers may never send a setup.
	heldUntil time.Time

	deliveryState
	log            ackLog  // persists deliveryState
	loggedPosition int64   // the position last written to log
	replay         *replay // nil unless the session is catching up
	replayed       replayedStamps
	inCluster      clusterPosition
	resume         resumeState
	echoes         dedup.Map[uint64, echo]     // see broker_patterns.go
	pending        map[wire.ID]*pendingRequest // keyed by the id that the peer was sent
	pendingBytes   int                         // the size of the pending requests
	meter          memory.Meter                // charges out and pending to the budget
	announced      map[linkstate.Key]bool      // what the peer knows (announce.go); nil for a component
	subscriptions  map[subscriptionKey]*subscription
	// unacked maps each publish whose ack is deferred (durable.go) to the connection that gets the
	// ack.
	unacked          map[publishKey]*conn
	needsClock       bool // a timer has started, and the next flush must tell the clock
	wroteWithinLimit bool // see isBacklogged

	// These fields are scratch space.
	frame []byte
	done  []*dataplane.Copy
}

func newSession(m *Mesh, name string) *session {
	return &session{
		mesh: m, name: name, tenant: wire.TenantOf(name), named: wire.IsNamed(name),
		escapedName: retain.EscapeName(name), meter: memory.Meter{Account: m.opts.memory},
		echoes: dedup.Map[uint64, echo]{Size: maxRecent},
	}
}

// isNative reports whether the peer is another Fingerpost router whose link is up. It is false until
// the link's setup is complete, and again once the link is lost.
func (s *session) isNative() bool { return s.nativeID.Load() != 0 }

// send buffers a frame and flushes it as flush does.
func (s *session) send(by *conn, f *wire.Frame) {
	if s.isOfMember() {
		s = s.actsFor
	}
	s.mu.Lock()
	s.sendLocked(f)
	s.mu.Unlock()
	s.flush(by)
}

// sendLocked buffers a frame. The caller holds s.mu.
func (s *session) sendLocked(f *wire.Frame) {
	if f.Type == wire.Response {
		f = s.limitResponse(f)
	}
	s.frame = wire.AppendFrame(s.frame[:0], f)
	s.write(f, s.frame)
	s.trimScratch()
}

// minBacklog is the unread output below which the memory budget never closes a connection.
const minBacklog = 1 << 20

// write buffers a frame, of which text is the CBOR encoding. The caller holds s.mu.
func (s *session) write(f *wire.Frame, text []byte) {
	c := s.conn
	if c == nil {
		return
	}
	c.transport.Lock()
	c.write(f, text)
	s.endWrite(c, f.Type == wire.Response)
}

// endWrite unlocks the transport after a write, and ends a connection that has too much unread output.
func (s *session) endWrite(c *conn, isResponse bool) {
	// Publishes are dropped long before either limit is reached, so only responses can exceed a
	// limit.
	pending := c.transport.Pending()
	most := 2 * s.mesh.opts.HardQueue
	if c.json.Load() {
		most *= 2 // a JSON publish carries its arguments twice
	}
	clogged := pending > most || (isResponse && pending > minBacklog && !s.mesh.opts.memory.Fits(pending/2))
	c.transport.Unlock()
	if clogged {
		c.transport.Abort(errBacklog)
	}
}

// trimScratch frees a large scratch buffer. The caller holds s.mu.
func (s *session) trimScratch() {
	if cap(s.frame) > 64<<10 {
		s.frame = nil
	}
}

// flush writes the buffered frames. If the reader of the connection by is active, flush leaves the
// write to that reader. by may be nil.
func (s *session) flush(by *conn) {
	if by != nil && by.deferFlush(s) {
		return
	}
	s.mu.Lock()
	c := s.conn
	alarmed := s.needsClock
	s.needsClock = false
	warn := s.takeWarning()
	s.mu.Unlock()
	if warn {
		s.warnWithheld()
	}
	if c != nil {
		c.flush()
	}
	if alarmed {
		s.mesh.startTicking(s)
	}
}

// enqueue adds a publish to the send queue. The caller holds s.mu.
func (s *session) enqueue(p queuedPublish, now time.Time) {
	p.native = s.isNative()
	s.out.push(p)
	if p.isPersisted() {
		s.logRecord(recordQueued, p.frame)
	}
	s.pump(now)
}

// pump sends queued publishes until one needs an ack. The caller holds s.mu.
func (s *session) pump(now time.Time) {
	defer s.updateMeter()
	if !now.Before(s.heldUntil) {
		s.heldUntil = time.Time{}
	}
	if s.conn == nil || !s.reactive || s.closing || !s.heldUntil.IsZero() {
		return
	}
	for p := s.out.next(now, s.mesh.retries()); p != nil; p = s.out.next(now, s.mesh.retries()) {
		s.transmit(p)
		s.needsClock = s.needsClock || p.qos != 0
	}
}

// transmit writes a queued publish. The caller holds s.mu.
func (s *session) transmit(p *queuedPublish) {
	var f wire.Frame
	if wire.ParseFrame(p.frame, &f) != nil {
		return
	}
	// The first attempt may have been long ago, so the publish is marked as replayed.
	if p.sent && s.out.tries == 1 && (p.native || s.isNative()) {
		f.Flags |= wire.FlagReplayed
		s.sendLocked(&f)
		return
	}
	s.write(&f, p.frame)
}

// isQueueFull reports whether the send queue is at a limit. The caller holds s.mu.
func (s *session) isQueueFull() bool {
	return len(s.out.waiting) >= s.mesh.opts.HardCount || s.out.bytes >= s.mesh.opts.HardQueue
}

func (s *session) handleAck(by *conn, id wire.ID) {
	s.mu.Lock()
	p, ok := s.out.acked(id)
	if ok {
		s.logAcked(&p)
		if p.qos == wire.FlagQoS2 {
			s.sendLocked(&wire.Frame{Type: wire.Ack2, ID: p.id})
		}
		s.pump(time.Now())
	}
	behind := s.replay != nil && len(s.out.waiting) < s.mesh.opts.HardCount/4
	s.mu.Unlock()
	if ok && p.copy != nil {
		p.copy.Settle(accepted)
	}
	if behind {
		s.catchUp()
	}
	s.flush(by)
}

// logAcked removes a publish from the ack log, before any ack2 is sent. The caller holds s.mu.
func (s *session) logAcked(p *queuedPublish) {
	if p.isPersisted() {
		s.logRecord(recordAcked, p.id.Bytes())
		s.commitLog()
	}
}

func (m *Mesh) retries() retryPolicy { return retryPolicy{m.opts.AckTimeout, m.opts.SendRetries} }

// tick resends, replays and expires what is due, and reports whether timers remain.
func (s *session) tick(now time.Time) (waits bool) {
	s.mu.Lock()
	var lost *queuedPublish
	var expired []*pendingRequest
	if s.conn != nil {
		var again *queuedPublish
		if !s.awaitsDeadPeer() {
			again, lost = s.out.due(now, s.mesh.retries())
		}
		if again != nil {
			s.transmit(again)
		}
		if lost != nil {
			s.logAcked(lost)
		}
		if s.replay != nil && s.replay.isIdle() {
			s.mesh.running.Go(s.catchUp)
		}
		s.pump(now)
	}
	for id, q := range s.pending {
		if now.After(q.deadline) {
			s.removePending(id)
			if q.onResponse != nil {
				expired = append(expired, q)
			}
		}
	}
	waits = s.hasTimersLocked()
	s.mu.Unlock()
	if lost != nil {
		s.mesh.count.gaveUp.Add(1)
	}
	s.flush(nil)
	for _, q := range expired {
		q.onResponse(errorResponse(q.id, StatusTimeout, q.topic+": no answer in time"))
	}
	if lost != nil && lost.copy != nil {
		lost.copy.Settle(inDoubt)
	}
	return waits
}

// awaitsDeadPeer reports whether the publish in flight is kept, as for a peer that is offline. A
// sender that waits for the outcome still gets it in time. The caller holds s.mu.
func (s *session) awaitsDeadPeer() bool {
	return s.verdict().State == silence.Dead && s.out.tries > 0 && s.out.waiting[0].copy == nil
}

// inDoubt is the outcome of a publish that was sent but never acknowledged.
var inDoubt = dataplane.Outcome{Kind: amqpwire.Modified, State: &amqpwire.State{Kind: amqpwire.Modified, DeliveryFailed: true}}

func (s *session) hasTimers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hasTimersLocked()
}

func (s *session) hasTimersLocked() bool {
	return len(s.pending) > 0 || s.out.tries > 0 || s.replay != nil || (s.conn != nil && !s.heldUntil.IsZero())
}

// attach gives the session a connection. A router is reactive from the start.
func (s *session) attach(c *conn, router bool) {
	s.mu.Lock()
	s.rewindIfDead()
	s.conn = c
	s.reactive = router
	s.replay = nil
	s.announced = nil
	s.heldUntil = time.Time{}
	if router && len(s.out.waiting) > 0 {
		s.heldUntil = time.Now().Add(s.mesh.opts.RequestTimeout)
		s.needsClock = true
	}
	s.isRouter.Store(router)
	s.isMember.Store(c.member != nil && s.named)
	s.out.resetRetries()
	s.mu.Unlock()
	s.connected.Store(true)
}

// detach removes the connection. It returns false if the session already has another.
func (s *session) detach(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != c {
		return false
	}
	s.rewindIfDead()
	s.conn = nil
	s.reactive = false
	s.replay = nil
	s.announced = nil
	s.out.resetRetries()
	s.skipAcknowledged()
	if s.resume.point != 0 && !s.closing {
		s.dropResumePoint()
	}
	s.connected.Store(false)
	return true
}

func (s *session) setReactive(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reactive = on
	s.heldUntil = (time.Time{})
	if on {
		s.pump(time.Now())
	} else {
		s.replay = nil
		s.dropResumePoint()
	}
}

// stopSending makes publishes wait in the queue, because a closing connection would lose them.
func (s *session) stopSending() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
}

// releaseQueue empties the send queue and releases the copies in it.
func (s *session) releaseQueue() {
	s.mu.Lock()
	queue := s.out.clear()
	s.updateMeter()
	s.mu.Unlock()
	for _, p := range queue {
		if p.copy != nil {
			p.copy.Settle(dataplane.Outcome{Kind: amqpwire.Released})
		}
	}
}

func (s *session) currentConn() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn
}

func (s *session) describe() Peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := Peer{
		Name: s.name, Hop: hopOf(s.name), Router: s.isRouter.Load(), Connected: s.conn != nil,
		Asked: int(s.pendingCount.Load()),
	}
	for i := range s.out.waiting {
		if !s.out.waiting[i].isHandover {
			p.Waiting++
		}
	}
	if s.conn != nil {
		p.Remote = s.conn.from
	}
	return p
}

// mayRelayTo reports whether two sessions share a tenant on a router that relays. A member belongs
// to all tenants, and so does a stand-in for a sender of another protocol.
func (s *session) mayRelayTo(o *session) bool {
	return !s.mesh.opts.Server && (s.tenant == o.tenant || s.tenant == "" || o.isMember.Load())
}

func (s *session) handleAck2(id wire.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inbox.release(id) {
		s.logRecord(recordReleased, id.Bytes())
		s.commitLog()
	}
}

// logReceived persists the id of an accepted QoS 2 publish.
func (s *session) logReceived(f *wire.Frame) {
	if f.QoS() != wire.FlagQoS2 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logRecord(0, f.ID.Bytes())
	s.commitLog()
}
