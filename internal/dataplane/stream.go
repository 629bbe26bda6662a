package dataplane

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
)

// A message may be larger than the router's memory. One that outgrows streamFrom is therefore
// streamed: it is routed by its first part, and each copy is sent as the bytes arrive.
//
//	0               base                    end
//	| first | freed |======== chunks ========| at the sender, or in the overflow |
//	                  ^              ^
//	                  pace           a faster copy
//
// The slowest required copy sets the pace. The first part is Message.Payload, and stays to the end.
//
// A stream's lead is end - pace. The sender is slowed so that the lead stays near streamWindow. It
// does not wait for an optional copy, which is aborted if it falls further behind than that.
//
//	stream_chunks.go      the bytes are stored, and freed when all copies have sent them
//	stream_keepchunks.go  they are kept for a copy that a broker may need again
//	stream_reader.go      each copy has its position
//	stream_window.go      the sender is slowed
//	stream_overflow.go    the rest waits on disk, if slowing the sender would hold up others
//	stream_whole.go       a hop takes only whole messages
//	stream_end.go         the message fails or is aborted before its last frame
//	stream_check.go       the clock finds stalled copies and silent senders, with stream_progress.go
//
// For a method of stream, "the lock" is that of the sender's connection. For a method of sendQueue it
// is the queue's.

// These are sizes in bytes.
const (
	minStreamFrom = 1 << 20 // no smaller message is streamed, however short memory is
	streamWindow  = 4 << 20 // the most lead for all streams of a session together
	// maxStreamLead is the lead of one stream at which reading pauses. It is large because the
	// contents of two full socket buffers arrive regardless of the window.
	maxStreamLead = 24 << 20
	minStreamLead = minStreamFrom + minStreamFrom/4 // replaces maxStreamLead in an exhausted budget

	// maxWhole bounds what is held whole: a message, a management request, or the sections of a stream
	// that routing reads.
	maxWhole = 16 << 20

	chunkSize = 64 << 10
)

// stream is a large message that is still arriving, or whose copies are still being sent.
type stream struct {
	// These never change.
	conn    *conn
	link    *inboundLink
	session *engine.Session

	// The lock of conn guards these.
	delivery *delivery // nil once the sender has its outcome
	frame    int       // the size of the largest frame so far
	verdict  *Outcome  // the outcome, held back until the last frame
	arrived  bool      // the last frame has come; with an overflow, that is before whole is set

	// heldBackSince is when the rest of the message began to wait at the sender or in overflow, or 0.
	heldBackSince atomic.Int64
	awaitsWhole   atomic.Bool // nothing is sent before the last frame: see stream_whole.go
	spoolRefused  atomic.Bool // the spool has refused some of the message

	overflow *overflow // may be nil; set once, under both the lock of conn and mu

	mu         sync.Mutex // guards the fields below; a leaf lock
	first      []byte     // Message.Payload
	chunks     []*chunk
	base       int // the offset of chunks[0] in the message
	end        int // the offset up to which bytes are available
	pace       int // the offset that all required copies have reached
	readers    []*streamReader
	dispatched bool        // the copies exist, so bytes that all have sent can be freed
	whole      bool        // the copies can read up to the last byte
	state      streamState // see stream_end.go

	lastPartAt int64 // when the latest frame arrived
	freed      int   // how far pace has advanced since the window was last reopened
	charged    int   // the bytes of chunks and overflow that the budget counts
	forgotten  bool  // the node's clock no longer checks it
	notifyDue  bool  // a call of notifyCopies is scheduled

	frames int // how many frames have arrived, counting the first part as one
	input  inputProgress
}

// largestWhole returns the size of the largest message that a budget lets a node hold whole.
func largestWhole(budget *memory.Budget) int {
	return int(max(min(maxWhole, budget.Limit()/16), minStreamFrom))
}

// streamFrom returns the size in bytes beyond which the link's unfinished message is streamed. The
// caller holds the lock.
//
// Only a whole message can be handed back, sent again or made a dead letter, so a message stays whole while
// there is memory for it. But any number of senders may begin one at once. A link to a broker's queue is
// exempt from that limit: the node has attached it, and so bounds how many there are.
func (l *inboundLink) streamFrom() int {
	if l.kind == sourceLink || l.kind == replyQueueLink || l.hasMemoryForWhole() {
		return l.conn.node.largestWhole
	}
	return minStreamFrom
}

// wholeShare is the part of the budget, as a divisor, up to which large messages stay whole. The process
// needs several times what the budget counts for them: a message leaves behind each buffer that it has
// outgrown, and the collector lets the heap double.
const wholeShare = 8

// hasMemoryForWhole reports whether the link's unfinished message may go on growing in one buffer. The
// caller holds the lock.
func (l *inboundLink) hasMemoryForWhole() bool {
	c := l.conn
	n := c.node
	otherMessages := n.account.Used() + c.memory.uncounted - int64(cap(l.reassembly.parts))
	isShort := n.budget.Tight() || c.unfinishedBytes() > c.maxUnfinishedBytes()/2
	return !isShort && otherMessages < n.budget.Limit()/wholeShare
}

// startStream turns the link's partial message into a stream, if the size that has arrived is large enough
// and its properties are complete. The caller holds the lock.
func (c *conn) startStream(l *inboundLink, in *engine.InDelivery, size int) bool {
	if !l.rules().isTraffic || size <= l.streamFrom() {
		return false
	}
	var scan wire.Sections
	err, _ := wire.ScanMessage(l.reassembly.parts, &scan).(*wire.DecodeError)
	if in.Format == 0 && (err == nil || err.Short) && !scan.PropertiesComplete {
		return false
	}
	first := l.reassembly.parts
	if c.node.budget.Tight() { // Half of the buffer may be unused.
		first = slices.Clone(first)
		putBig(l.reassembly.parts)
	}
	s := &stream{
		conn:       c,
		link:       l,
		session:    l.link.Session(),
		first:      first,
		base:       len(first),
		end:        len(first),
		frame:      l.reassembly.frame,
		frames:     1,
		lastPartAt: c.clock(),
	}
	l.setParts(nil)
	l.reassembly.stream = s
	c.reassembly.streams = append(c.reassembly.streams, s)
	c.node.addStream(s)
	c.node.stats.count.streamed.Add(1)
	c.handleMessage(l, in, first, true, s)
	c.updateWindow(s.session)
	return true
}

// handlePart adds a frame's payload to the stream. The caller holds the lock.
func (s *stream) handlePart(in *engine.InDelivery, payload []byte, last bool) {
	if last {
		s.link.reassembly.stream = nil
	}
	d := s.delivery
	if d == nil {
		return // The message has ended, so the rest is discarded.
	}
	notify := s.add(payload, last, s.conn.clock())
	if last {
		s.arrived = true
		s.unlist()
		if in.Settled && (!d.Settled || d.isAcceptedReply()) {
			d.forgetSender()
			d.handleSenderSettled()
		}
	} else {
		s.conn.updateWindow(s.session)
	}
	if notify {
		s.deferNotify(s.conn)
	}
	switch {
	case !last:
	case s.verdict != nil: // The outcome has waited for this frame.
		d.settle(*s.verdict)
	case s.awaitsWhole.Swap(false): // The copies have waited for it.
		s.conn.forwardPending()
		s.conn.forward(s.link, d)
	case d.isAcceptedReply():
		d.tellAccepted()
	}
}

// add stores a part of the message. It reports whether notifyCopies is needed, because a copy waits
// for these bytes or has to be dropped.
func (s *stream) add(p []byte, last bool, at int64) (notify bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastPartAt = at
	s.frames++
	if s.state == streamOwesOutcome { // The bytes are discarded.
		if last {
			s.state = streamDead // handlePart gives the outcome now.
		}
		return false
	}
	if s.overflow != nil {
		s.overflow.add(p, last, at)
		return false
	}
	return s.extend(p, last, at)
}

// unlist removes the stream from the connection's arriving streams. The caller holds the lock.
func (s *stream) unlist() {
	for i, x := range s.conn.reassembly.streams {
		if x == s {
			s.conn.reassembly.streams = append(s.conn.reassembly.streams[:i], s.conn.reassembly.streams[i+1:]...)
			s.conn.updateWindow(s.session)
			return
		}
	}
}
