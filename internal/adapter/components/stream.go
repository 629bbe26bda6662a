package components

import (
	"errors"
	"maps"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/components/proto"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/grpc"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/routetable"
)

// conduit is what a stream needs of gRPC.
type conduit interface {
	Start(o grpc.Owner)
	Flush()
	Pause()
	Resume()
}

// stream is the stream of one replica of a component: an outlet of the node, and the owner of a gRPC stream. What is read is handled in the goroutine
// that reads the connection; what is queued is written when the socket takes it, by whoever flushes.
type stream struct {
	// Set at construction, never changed.
	b       *Broker
	id      proto.Component // BrokerID is empty: as the component tells of itself
	key     string          // of hops: grpc:KEY
	grpc    conduit
	fixed   bool       // the dialect is a setting
	isKit   bool       // see isKit
	def     *Component // what it registered
	joined  bool       // other brokers are told; set before it reads
	since   time.Time
	account string
	secure  bool          // by TLS
	over    chan struct{} // closed with reason

	writing atomic.Bool // somebody is about to flush
	shared  atomic.Bool // and somebody else has left it to that one
	alone   int         // writes for one alone, in a row; owned by who is writing

	// Owned by who reads.
	in     *inlet
	finder *Finder

	mu             sync.Mutex // guards what follows; a leaf, also below the lock of the connection
	reason         error
	queue          []outgoing
	next           int // of queue
	bytes          int
	meter          memory.Meter // counts bytes
	sending        outgoing     // is with gRPC
	begun          time.Time    // since then
	owed           owed
	received, sent uint64    // events
	done           []settled // copies whose senders are to be told
	spare          []settled
	dialect        proto.Dialect
	learned        bool      // it has shown its dialect
	probed         bool      // the answer to its registration had a value
	spoke          bool      // it has sent an event since its registration
	tried          time.Time // when it was first sent what may have values
	held           int       // events of its own without outcome
	paused         bool      // it sends no more until there are less
	isLater        bool      // in Broker.later; guarded by that
}

// settled is a copy and what became of it.
type settled struct {
	copy    *forwarder.Copy
	outcome forwarder.Outcome
}

func newStream(b *Broker, g conduit) *stream {
	return &stream{b: b, grpc: g, since: b.o.Now(), over: make(chan struct{}), meter: memory.Meter{Account: b.memory}}
}

// outgoing is a MatchedEvent on its way to a component.
type outgoing struct {
	copy *forwarder.Copy // nil: of the broker's own
	msg  []byte          // owned
	at   time.Time       // when its ttl was what it says
}

// Bounds of a stream's line, in bytes.
const maxQueueBytes = 64 << 20

// Deliver queues copies. It is the outlet's part of forwarder.Outlet.
func (s *stream) Deliver(batch []*forwarder.Copy) (taken int, err error) {
	now := s.b.o.Now()
	for _, c := range batch {
		data, ok := s.b.tickets.data(c.Message())
		if !ok {
			c.Settle(forwarder.Rejected(wire.CondNotImplemented, "not an event of a component"))
			taken++
			continue
		}
		c.Keep()
		if err := s.put(outgoing{copy: c, msg: data, at: now}); err == errTooLarge {
			c.Settle(forwarder.Rejected(wire.CondMessageSizeExceeded, err.Error()))
		} else if err != nil {
			if err == forwarder.ErrBusy {
				s.b.warn(s.key, "a component does not keep up: its queue is full", "component", s.key)
			}
			s.write()
			return taken, err
		}
		taken++
	}
	s.write()
	return taken, nil
}

// write writes what was put, once for all who put something at the same time: the first lets those go on that can, and the others leave it to that one.
// Where for a while there were none it seldom looks for them: to let others go on wakes a processor.
func (s *stream) write() {
	if !s.writing.CompareAndSwap(false, true) {
		s.shared.Store(true)
		return
	}
	if s.alone++; (s.alone <= loneWrites || s.alone%loneWrites == 0) && s.Busy() < enoughToWrite {
		runtime.Gosched()
		if s.shared.Swap(false) {
			s.alone = 0
		}
	}
	s.writing.Store(false)
	s.grpc.Flush()
}

// enoughToWrite is from how many events on a write waits for no others.
const enoughToWrite = 4

// loneWrites is after how many writes for one alone the next are taken for such too, and how seldom that is tried again.
const loneWrites = 16

// put queues a MatchedEvent in dialect D4, which it copies. Who puts flushes.
func (s *stream) put(x outgoing) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.reason != nil:
		return forwarder.ErrGone
	case s.isTooLarge(x.msg):
		return errTooLarge
	case len(s.queue)-s.next >= s.b.o.Queue || s.bytes+len(x.msg) > maxQueueBytes && s.bytes > 0, !s.b.memory.Fits(s.bytes + len(x.msg)):
		return forwarder.ErrBusy
	}
	x.msg = append([]byte(nil), x.msg...)
	s.queue = append(s.queue, x)
	s.bytes += len(x.msg)
	s.meter.Set(s.bytes)
	return nil
}

// Present tells whether the stream is open.
func (s *stream) Present() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason == nil
}

// Busy tells how many events wait for it.
func (s *stream) Busy() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.queue) - s.next
	if s.sending.msg != nil {
		n++
	}
	return n
}

// Next gives the next event whose life is not over. It is the stream's part of grpc.Owner.
func (s *stream) Next() (m []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.next < len(s.queue) && s.reason == nil {
		x := s.queue[s.next]
		s.queue[s.next] = outgoing{}
		if s.next++; s.next == len(s.queue) {
			s.queue, s.next = s.queue[:0], 0
		}
		if now := s.b.o.Now(); proto.Age(x.msg, int64(now.Sub(x.at))) {
			s.sending, s.begun = x, now
			if x.copy != nil && s.tried.IsZero() {
				s.tried = now
			}
			return s.inDialect(x.msg), true
		}
		s.finish(x, forwarder.Expired())
	}
	return nil, false
}

// finish notes what became of an event. mu is held.
func (s *stream) finish(x outgoing, o forwarder.Outcome) {
	s.bytes -= len(x.msg)
	s.meter.Set(s.bytes)
	if x.copy != nil {
		s.done = append(s.done, settled{x.copy, o})
	}
}

// Sent is the stream's part of grpc.Owner.
func (s *stream) Sent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent++
	s.owed.add(s.sending.msg, s.begun)
	s.finish(s.sending, forwarder.Outcome{Kind: wire.Accepted})
	s.sending = outgoing{}
}

// Settle tells the node what became of copies. It is the stream's part of grpc.Owner.
func (s *stream) Settle() {
	s.mu.Lock()
	done := s.done
	s.done, s.spare = s.spare, nil
	s.mu.Unlock()
	accepted := make([]*forwarder.Copy, 0, len(done))
	for _, x := range done {
		if x.outcome.Kind == wire.Accepted {
			accepted = append(accepted, x.copy)
		} else {
			x.copy.Settle(x.outcome)
		}
	}
	forwarder.SettleAll(accepted, forwarder.Outcome{Kind: wire.Accepted})
	clear(done)
	s.mu.Lock()
	s.spare = done[:0]
	s.mu.Unlock()
}

// giveBack releases what was not written. It is called when gRPC takes no more.
func (s *stream) giveBack() {
	s.mu.Lock()
	if s.sending.msg != nil {
		s.queue = slices.Insert(s.queue, s.next, s.sending)
	}
	for _, x := range s.queue[s.next:] {
		if x.copy == nil { // the node will not tell who waits for it
			s.owed.add(x.msg, x.at)
		}
		s.finish(x, forwarder.Outcome{Kind: wire.Released})
	}
	s.queue, s.next, s.sending = nil, 0, outgoing{}
	s.mu.Unlock()
	s.Settle()
}

// closeMeter gives the budget back what a stream that ended before it began still counts.
func (s *stream) closeMeter() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meter.Close()
}

// end ends the stream; the first reason counts.
func (s *stream) end(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reason == nil {
		s.reason = reason
		close(s.over)
	}
}

// hold notes an event without outcome; with too many the component is to wait. A response is owed no more.
func (s *stream) hold(e *proto.Event) {
	s.mu.Lock()
	if e.Category == proto.Response {
		delete(s.owed.all, e.ParentID)
	}
	s.received++
	s.held++
	pause := s.held >= s.b.o.Queue && !s.paused
	s.paused = s.paused || pause
	s.mu.Unlock()
	if pause {
		s.grpc.Pause()
	}
}

// release notes an outcome. It may be called under a lock of the node.
func (s *stream) release() {
	s.mu.Lock()
	s.held--
	resume := s.paused && s.held < s.b.o.Queue/2+1
	s.mu.Unlock()
	if resume {
		s.b.later.add(s)
	}
}

// goOn writes what was queued, and lets the component go on where it had to wait.
func (s *stream) goOn() {
	s.mu.Lock()
	resume := s.paused && s.held < s.b.o.Queue/2+1
	if resume {
		s.paused = false
	}
	s.mu.Unlock()
	if resume {
		s.grpc.Resume()
	}
	s.grpc.Flush()
}

// later is the streams that are to go on, where that was found out under a lock.
type later struct {
	wake chan struct{} // of room one

	mu   sync.Mutex // a leaf
	list []*stream
}

func (l *later) add(s *stream) {
	l.mu.Lock()
	if !s.isLater {
		s.isLater = true
		l.list = append(l.list, s)
	}
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// goOn has streams go on until the broker ends.
func (b *Broker) goOn() {
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.later.wake:
		}
		b.later.mu.Lock()
		list := b.later.list
		b.later.list = nil
		for _, s := range list {
			s.isLater = false
		}
		b.later.mu.Unlock()
		for _, s := range list {
			s.goOn()
		}
	}
}

// streams are the streams by key: the scheme grpc. It tells which are there, not who gets what.
type streams struct {
	mu  sync.Mutex
	all map[string]*stream // by key
}

// Outlet finds the stream of a hop.
func (x *streams) Outlet(hop *routetable.Hop, _ *routetable.Route, _ string) forwarder.Outlet {
	if s := x.get(hop.Name); s != nil {
		return s
	}
	return nil
}

func (x *streams) get(key string) *stream {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.all[key]
}

// put puts a stream in the place of the one with the same key, which it gives back.
func (x *streams) put(s *stream) (old *stream) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all == nil {
		x.all = map[string]*stream{}
	}
	old = x.all[s.key]
	x.all[s.key] = s
	return old
}

// remove takes the stream out, unless another has its place.
func (x *streams) remove(s *stream) (removed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all[s.key] != s {
		return false
	}
	delete(x.all, s.key)
	return true
}

// end ends all streams.
func (x *streams) end(reason error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.all {
		s.end(reason)
	}
}

var errReplaced = errors.New("another stream has taken its place")

// Stream is the stream of a replica, for people.
type Stream struct {
	Hop     string // as rows name it
	Name    string // of the component, and of the replica
	Remote  string
	Waiting int // events that it has not taken
	Full    bool

	Account        string
	Secure         bool // by TLS
	Since          time.Time
	Received, Sent uint64 // events
}

// CloseStream ends the stream of a hop; false: there is none. The component may come back.
func (b *Broker) CloseStream(hop string) bool {
	key, ok := strings.CutPrefix(hop, "grpc:")
	s := b.streams.get(key)
	if !ok || s == nil {
		return false
	}
	s.end(&grpc.Status{Code: grpc.Unavailable, Message: "closed by an operator"})
	return true
}

// Streams gives those that are open, by hop; at most so many.
func (b *Broker) Streams(most int) []Stream {
	b.streams.mu.Lock()
	list := slices.Collect(maps.Values(b.streams.all))
	b.streams.mu.Unlock()
	slices.SortFunc(list, func(x, y *stream) int { return strings.Compare(x.key, y.key) })
	all := make([]Stream, 0, min(len(list), most))
	for _, s := range list[:cap(all)] {
		x := Stream{Hop: "grpc:" + s.key, Name: s.id.Address() + "/" + s.id.ID, Waiting: s.Busy(), Account: s.account, Secure: s.secure, Since: s.since}
		s.mu.Lock()
		x.Received, x.Sent = s.received, s.sent
		s.mu.Unlock()
		x.Full = x.Waiting >= b.o.Queue
		if r, ok := s.grpc.(interface{ RemoteAddr() net.Addr }); ok {
			x.Remote = r.RemoteAddr().String()
		}
		all = append(all, x)
	}
	return all
}
