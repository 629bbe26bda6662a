package components

import (
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// stream is the state of one connected replica of a component. Its reader (stream_read.go) routes
// the replica's events, and its writer (stream_write.go) empties the send queue.
type stream struct {
	// These fields are set during admission and do not change afterwards.
	broker  *Broker
	id      proto.Component    // the id that the component gives itself, so without a BrokerID
	key     string             // the hop is grpc:KEY
	def     *objects.Component // what the component registered
	fixed   bool               // the dialect is configured
	isKit   bool               // see isKit
	joined  bool               // other brokers have been told of the replica
	since   time.Time
	account string
	remote  string
	secure  bool // the connection has TLS

	queued chan struct{} // wakes the writer
	resume chan struct{} // wakes a paused reader
	ended  chan struct{} // closed when reason is set

	mu             sync.Mutex // guards the fields below; a leaf
	reason         error      // why the stream ended
	received, sent uint64     // events
	pending        pendingRequests

	// The send queue is queue[next:].
	out           *grpcStream // nil until the writer starts
	queue         []outgoing
	next          int
	sending       []byte       // the event that is being handed to gRPC; only its sender may use out
	answeredEarly bool         // the response to sending overtook its sender
	bytes         int          // total size of the queue and sending
	meter         memory.Meter // counts bytes

	// The reader pauses at Options.Queue unsettled events, and resumes at half of that.
	unsettled int // received events that have no outcome yet
	paused    bool

	// See dialect.go.
	dialect proto.Dialect
	learned bool      // the component has shown its dialect
	probed  bool      // the answer to its registration had a value
	spoke   bool      // the replica has sent an event since its registration
	tried   time.Time // when it was first sent an event that may have values
}

func newStream(b *Broker) *stream {
	return &stream{
		broker: b, since: time.Now(), meter: memory.Meter{Account: b.memory},
		queued: make(chan struct{}, 1), resume: make(chan struct{}, 1), ended: make(chan struct{}),
	}
}

// Present reports whether the stream is open.
func (s *stream) Present() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason == nil
}

// end ends the stream. The first reason counts.
func (s *stream) end(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reason == nil {
		s.reason = reason
		close(s.ended)
		wake.Signal(s.queued)
	}
}

// closeMeter takes the stream out of the memory budget.
func (s *stream) closeMeter() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meter.Close()
}
