package silence

import (
	"net"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/socket"
)

const (
	// Heartbeat is how often a peer is asked to send something. Azure Service Bus is reported to
	// refuse less.
	Heartbeat = 10 * time.Second

	// MuteAfter is how long a peer may owe an answer. It covers two heartbeats.
	MuteAfter = 2 * Heartbeat

	// DeadAfter is how long a host may leave TCP unanswered. It covers four tries on a short line.
	DeadAfter = 6 * time.Second

	// Every is how often an owner should call Judge.
	Every = 500 * time.Millisecond

	// keepAliveAfter is how long a watched connection may be idle before TCP asks the host for an
	// acknowledgement. A living host is therefore never quiet for doubtAfter.
	keepAliveAfter = 2 * time.Second
	doubtAfter     = keepAliveAfter + time.Second

	// answerWait is how long an acknowledgement may take before the try counts as failed.
	answerWait = 500 * time.Millisecond

	// restAfter is the pause between two calls of Judge that ends the watching. The owner has lost
	// interest, or this process was paused, so the time says nothing about the peer.
	restAfter = 5 * time.Second

	// maxKeepAlives is the most that Linux allows. The kernel must not end the connection early.
	maxKeepAlives = 127
)

// State says whether a peer is heard.
type State uint8

const (
	Answering State = iota
	Late            // an answer is overdue, so it is time to look for a replacement
	Mute
	Dead
)

// Verdict describes a peer at one moment.
type Verdict struct {
	State State

	// Since is when a silent peer was last heard, or since when an answering one has been watched
	// without being late.
	Since time.Time

	failedAt time.Time // when TCP made the latest try that has failed
}

// IsSilent reports whether the peer is dead or mute.
func (v Verdict) IsSilent() bool { return v.State >= Mute }

// IsStillDeadBeside is the fresh try for a peer that cannot be dialled. It reports whether a try of
// TCP has failed while the replacement was answering. After a blip that cut both off, TCP may wait
// as long again before it tries, and the peer only looks dead meanwhile.
func (v Verdict) IsStillDeadBeside(replacement Verdict) bool {
	return v.State == Dead && replacement.State == Answering && !v.failedAt.Before(replacement.Since)
}

// Reader is the reading side of a connection, such as a [socket.Reader].
type Reader interface {
	// Waiting reports whether a read waits for bytes, and a number that is new for each read.
	Waiting() (read uint32, isWaiting bool)
}

// Watch judges the peer of one connection. It costs nothing until Judge is called, and nothing
// again some seconds after the last call. Any goroutine may use it.
type Watch struct {
	// StaysQuiet leaves the connection its usual keep-alives, so that only retransmissions show a dead
	// host soon. Set it before the first call of Judge.
	StaysQuiet bool

	conn   net.Conn
	reader Reader

	mu         sync.Mutex // guards what follows
	isHastened bool       // keep-alives are sent early
	beganAt    time.Time
	judgedAt   time.Time
	verdict    Verdict

	read      uint32
	tcp       socket.TCPState
	owedSince time.Time // when the peer was last heard, or last had an excuse

	// TCP made its latest unanswered try between these times. They are zero if there is none.
	triedAfter, triedBefore time.Time
}

// NewWatch returns the watch of a connection, which may be TLS or a WebSocket.
func NewWatch(nc net.Conn, reader Reader) *Watch { return &Watch{conn: nc, reader: reader} }

// Judge looks at the connection, at the cost of one system call. owes says whether the peer owes a
// heartbeat, a pong or a response. Only time during which Judge is called regularly counts.
//
// A frozen peer looks like a slow line while its host still takes bytes that were waiting to be sent.
// MuteAfter then counts from the time at which its socket is full.
func (w *Watch) Judge(now time.Time, owes bool) Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	tcp, hasTCP := socket.StateOf(w.conn)
	if hasTCP && !w.isHastened && !w.StaysQuiet {
		w.hastenKeepAlives()
	}
	if now.Sub(w.judgedAt) >= restAfter {
		w.beganAt = now
		w.owedSince = now
		w.verdict = Verdict{Since: now}
	}
	if w.StaysQuiet { // A host has been quiet only for as long as it has been asked.
		if tcp.Repeats == 0 {
			w.beganAt = now
		}
		tcp.Quiet = min(tcp.Quiet, now.Sub(w.beganAt))
	}
	w.observeTries(now, tcp)
	read, isWaiting := w.reader.Waiting()
	wasHeard := read != w.read || tcp.Received != w.tcp.Received
	hasExcuse := !owes || !isWaiting || w.verdict.State == Dead
	// On a slow line, the ping or the request may still wait behind our other bytes.
	isBehind := tcp.HasUnsent && tcp.Acknowledged != w.tcp.Acknowledged
	if wasHeard || hasExcuse || isBehind {
		w.owedSince = now
	}
	w.read = read
	w.tcp = tcp
	w.judgedAt = now
	w.verdict.State, w.verdict.Since = w.state(now)
	return w.verdict
}

// observeTries records when TCP tries to reach the host, and when such a try has failed.
func (w *Watch) observeTries(now time.Time, tcp socket.TCPState) {
	if tcp.Repeats == 0 {
		w.triedAfter = time.Time{}
		w.triedBefore = time.Time{}
		w.verdict.failedAt = time.Time{}
		return
	}
	if now.Sub(w.triedBefore) >= answerWait {
		w.verdict.failedAt = w.triedAfter
	}
	if tcp.Repeats != w.tcp.Repeats {
		w.triedAfter = w.judgedAt
		if w.triedAfter.IsZero() {
			w.triedAfter = now.Add(-tcp.Quiet)
		}
		w.triedBefore = now
	}
}

func (w *Watch) state(now time.Time) (state State, since time.Time) {
	isRepeating := w.tcp.Repeats >= 2 && !w.verdict.failedAt.IsZero()
	owed := now.Sub(w.owedSince)
	switch {
	case isRepeating && min(w.tcp.Quiet, now.Sub(w.beganAt)) >= DeadAfter:
		return Dead, now.Add(-w.tcp.Quiet)
	case owed >= MuteAfter:
		return Mute, w.owedSince
	case owed >= Heartbeat || w.tcp.Quiet >= doubtAfter:
		return Late, now
	case w.verdict.State != Answering:
		return Answering, now
	}
	return Answering, w.verdict.Since
}

// Verdict returns the latest result of Judge, or the zero Verdict if the peer is not being watched.
func (w *Watch) Verdict(now time.Time) Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.judgedAt) >= restAfter {
		return Verdict{}
	}
	return w.verdict
}

// keepAliver is a TCP socket.
type keepAliver interface {
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// hastenKeepAlives makes TCP notice a dead host on an idle connection, until the watching ends.
func (w *Watch) hastenKeepAlives() {
	if tcp, ok := socket.Lowest(w.conn).(keepAliver); ok {
		w.isHastened = true
		tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveAfter, Interval: time.Second, Count: maxKeepAlives})
		w.restoreKeepAlivesLater(tcp)
	}
}

func (w *Watch) restoreKeepAlivesLater(tcp keepAliver) {
	time.AfterFunc(restAfter, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		state, _ := socket.StateOf(w.conn)
		// The usual count is lower, so restoring it after many tries would end the connection.
		if state.Repeats > 0 || time.Since(w.judgedAt) < restAfter {
			w.restoreKeepAlivesLater(tcp)
			return
		}
		w.isHastened = false
		tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true})
	})
}
