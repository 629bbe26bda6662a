package mesh

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
)

// session stands for who is, or was, at the other end of a connection: a component or a router. A named one outlives its connections.
type session struct {
	// Set at construction, never changed.
	m           *Mesh
	name        string
	tenant      string
	named       bool
	escapedName string // the name as it stands in lines of what is kept

	connected    atomic.Bool                         // it has a connection
	placeholder  atomic.Bool                         // its name is not on the roster: it keeps nothing, and who comes by that name gets another twin
	isRouter     atomic.Bool                         // it is a router, which passes on what others say
	nativeID     atomic.Uint64                       // its mark, where it is one of our kind
	pendingCount atomic.Int64                        // requests that it has not answered
	neighbour    atomic.Pointer[forwarder.Neighbour] // by which AMQP goes there; nil: it is no router of our kind, or takes none

	mu       sync.Mutex  // guards what follows; the lock of link's transport may be taken under it
	conn     *conn       // nil: it is away
	reactive bool        // it wants publishes
	withheld withholding // how far the log has been told that it is not reactive
	closing  bool        // the router is shutting down: publishes are queued, not written
	deliveryState
	log            ackLog                      // of the boxes
	loggedPosition int64                       // the mark that log has
	replay         *replay                     // it is catching up; nil: it has
	replayedUpTo   int64                       // up to here it has got what it was to get, by a replay
	pending        map[wire.ID]*pendingRequest // requests that it has not answered, by the id that it knows
	pendingBytes   int                         // of their arguments
	meter          memory.Meter                // counts out and asked
	announced      map[linkstate.Key]bool      // what a router knows to be here (foreign.go); nil: it is told nothing
	subscriptions  map[subscriptionKey]*subscription
	needsClock     bool // something has begun to wait, and the clock does not know

	// Scratch of Deliver.
	frame []byte
	done  []*forwarder.Copy
}

func newSession(m *Mesh, name string) *session {
	return &session{m: m, name: name, tenant: wire.TenantOf(name), named: wire.IsNamed(name), escapedName: retain.EscapeName(name), meter: memory.Meter{Account: m.opts.memory}}
}

// send has a frame written behind what was sent before. by is the connection whose reader says so: it flushes when it has no more; nil flushes at once.
func (s *session) send(by *conn, f *wire.Frame) {
	s.mu.Lock()
	s.sendLocked(f)
	s.mu.Unlock()
	s.flush(by)
}

// sendLocked is send without the flush. Called under the lock.
func (s *session) sendLocked(f *wire.Frame) {
	if f.Type == wire.Response {
		f = s.limitResponse(f)
	}
	s.frame = wire.AppendFrame(s.frame[:0], f)
	s.write(f, s.frame)
	s.trimScratch()
}

// minBacklog is the least that a peer has left unread when the memory budget has it closed.
const minBacklog = 1 << 20

// write puts a frame on the wire; text is the same, as CBOR. Called under the lock.
func (s *session) write(f *wire.Frame, text []byte) {
	c := s.conn
	if c == nil {
		return
	}
	c.transport.Lock()
	c.write(f, text)
	// Publishes are dropped long before either bound: what grows beyond is answers.
	pending, most := c.transport.Pending(), 2*s.m.opts.HardQueue
	if c.json.Load() {
		most *= 2 // a publish has its arguments twice
	}
	clogged := pending > most || f.Type == wire.Response && pending > minBacklog && !s.m.opts.memory.Fits(pending/2)
	c.transport.Unlock()
	if clogged {
		c.transport.Abort(errBacklog)
	}
}

// trimScratch lets go of a large scratch buffer. Called under the lock.
func (s *session) trimScratch() {
	if cap(s.frame) > 64<<10 {
		s.frame = nil
	}
}

// flush writes what was sent, now or when by's reader has no more.
func (s *session) flush(by *conn) {
	if by != nil && by.deferFlush(s) {
		return
	}
	s.mu.Lock()
	c, alarmed := s.conn, s.needsClock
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
		s.m.startTicking(s)
	}
}

// enqueue has a publish sent in its turn. Called under the lock.
func (s *session) enqueue(p queuedPublish, now time.Time) {
	p.native = s.nativeID.Load() != 0
	s.out.push(p)
	if p.isPersisted() {
		s.logRecord(recordQueued, p.frame)
	}
	s.pump(now)
}

// pump sends what may go. Called under the lock.
func (s *session) pump(now time.Time) {
	defer s.updateMeter()
	if s.conn == nil || !s.reactive || s.closing {
		return
	}
	for p := s.out.next(now, s.m.retries()); p != nil; p = s.out.next(now, s.m.retries()) {
		s.transmit(p)
		s.needsClock = s.needsClock || p.qos != 0
	}
}

// transmit writes a parcel. Called under the lock.
func (s *session) transmit(p *queuedPublish) {
	var f wire.Frame
	if wire.ParseFrame(p.frame, &f) != nil {
		return
	}
	if p.sent && s.out.tries == 1 && (p.native || s.nativeID.Load() != 0) { // it is long since, maybe
		f.Flags |= wire.FlagReplayed
		s.sendLocked(&f)
		return
	}
	s.write(&f, p.frame)
}

// isQueueFull tells whether no more publishes can wait. Called under the lock.
func (s *session) isQueueFull() bool {
	return len(s.out.waiting) >= s.m.opts.HardCount || s.out.bytes >= s.m.opts.HardQueue
}

// handleAck takes an ack.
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
	behind := s.replay != nil && len(s.out.waiting) < s.m.opts.HardCount/4
	s.mu.Unlock()
	if ok && p.copy != nil {
		p.copy.Settle(accepted)
	}
	if behind {
		s.catchUp()
	}
	s.flush(by)
}

// logAcked has a publish be forgotten, before the peer is told so. Called under the lock.
func (s *session) logAcked(p *queuedPublish) {
	if p.isPersisted() {
		s.logRecord(recordAcked, p.id.Bytes())
		s.commitLog()
	}
}

func (m *Mesh) retries() retryPolicy { return retryPolicy{m.opts.AckTimeout, m.opts.SendRetries} }

// tick does what is due, and tells whether there is more to wait for.
func (s *session) tick(now time.Time) (waits bool) {
	s.mu.Lock()
	var lost *queuedPublish
	var expired []*pendingRequest
	if s.conn != nil {
		var again *queuedPublish
		if again, lost = s.out.due(now, s.m.retries()); again != nil {
			s.transmit(again)
		}
		if lost != nil {
			s.logAcked(lost)
		}
		if s.replay != nil && !s.replay.busy {
			s.m.running.Go(s.catchUp)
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
		s.m.count.gaveUp.Add(1)
	}
	s.flush(nil)
	for _, q := range expired {
		q.onResponse(&wire.Frame{Type: wire.Response, Status: StatusTimeout, Data: wire.AppendText(nil, q.topic+": no answer in time")})
	}
	if lost != nil && lost.copy != nil {
		lost.copy.Settle(inDoubt)
	}
	return waits
}

// inDoubt is the outcome of what was sent and never acknowledged: the peer may have had it.
var inDoubt = forwarder.Outcome{Kind: amqpwire.Modified, State: &amqpwire.State{Kind: amqpwire.Modified, DeliveryFailed: true}}

// hasTimers tells whether the clock has something to do for the twin.
func (s *session) hasTimers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hasTimersLocked()
}

func (s *session) hasTimersLocked() bool {
	return len(s.pending) > 0 || s.out.tries > 0 || s.replay != nil
}

// attach gives the twin a connection.
func (s *session) attach(c *conn, reactive, router bool) {
	s.mu.Lock()
	s.conn, s.reactive, s.replay, s.announced = c, reactive, nil, nil
	s.isRouter.Store(router)
	s.out.resetRetries()
	s.mu.Unlock()
	s.connected.Store(true)
}

// detach takes the connection away; false where the twin has another by now.
func (s *session) detach(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != c {
		return false
	}
	s.conn, s.reactive, s.replay, s.announced = nil, false, nil, nil
	s.out.resetRetries()
	s.connected.Store(false)
	return true
}

// setReactive has publishes sent to the twin, or not.
func (s *session) setReactive(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reactive = on; on {
		s.pump(time.Now())
	} else {
		s.replay = nil
	}
}

// stopSending has publishes queued from now on. A closing connection would drop them, although they
// count as sent.
func (s *session) stopSending() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
}

// releaseQueue gives back what waits for the twin.
func (s *session) releaseQueue() {
	s.mu.Lock()
	parcels := s.out.clear()
	s.updateMeter()
	s.mu.Unlock()
	for _, p := range parcels {
		if p.copy != nil {
			p.copy.Settle(forwarder.Outcome{Kind: amqpwire.Released})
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
	p := Peer{Name: s.name, Hop: hopOf(s.name), Router: s.isRouter.Load(), Connected: s.conn != nil, Waiting: len(s.out.waiting), Asked: int(s.pendingCount.Load())}
	if s.conn != nil {
		p.Remote = s.conn.from
	}
	return p
}

// mayRelayTo tells whether what a twin says may go to another. A server relays nothing (relay_rule).
func (s *session) mayRelayTo(o *session) bool { return !s.m.opts.Server && s.tenant == o.tenant }

// handleAck2 takes an ack2.
func (s *session) handleAck2(id wire.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.in.release(id) {
		s.logRecord(recordReleased, id.Bytes())
		s.commitLog()
	}
}

// logReceived keeps the id of a publish that is sent on.
func (s *session) logReceived(f *wire.Frame) {
	if f.QoS() != wire.FlagQoS2 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logRecord(0, f.ID.Bytes())
	s.commitLog()
}
