package mesh

import (
	"errors"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// The clock judges the connections in Mesh.watched: those of routers, and those of components that
// were lately called, whose name was claimed, or whose host has missed an acknowledgement. Any other
// connection costs one system call in each sweep. The members of a cluster are not judged.

const (
	sweepEvery     = 10 * time.Second
	watchFor       = time.Minute // how long a component is judged after the last reason to do so
	heartbeatEvery = silence.Heartbeat / 2

	// maxDeadTime ends a dead TCP connection about when the pings end a WebSocket.
	maxDeadTime = 80 * time.Second
)

var errSilent = errors.New("the peer has fallen silent")

// heartbeatID marks the requests by which a router only wants to hear its peer.
var heartbeatID, _ = wire.MakeID([]byte("fp-alive"))

func newHeartbeat() *wire.Frame {
	return &wire.Frame{Type: wire.Request, ID: heartbeatID, HasID: true, Name: []byte("rid"), Data: []byte{wire.MajorArray << 5}}
}

// socketTransport is a transport with a socket of its own, which an HTTP exchange lacks.
type socketTransport interface {
	transport
	silence.Reader
	NetConn() net.Conn

	// judge returns the verdict on the peer. Only the clock calls it. owes says whether the peer
	// owes a response.
	judge(now time.Time, owes bool) silence.Verdict
}

// judge goes by a WebSocket's pongs and ignores owed responses, since a method may take long.
func (t webTransport) judge(now time.Time, _ bool) silence.Verdict { return t.Judge(now) }

func (t *tcpTransport) judge(now time.Time, owes bool) silence.Verdict {
	if t.watch == nil {
		t.watch = silence.NewWatch(t.netConn, t)
	}
	return t.watch.Judge(now, owes)
}

// watching is what a connection needs to be judged.
type watching struct {
	socket    socketTransport // nil if the connection is never judged
	isRenewed atomic.Bool     // watch has been called since the last judgement
	isSetUp   atomic.Bool     // the dialled router has accepted the setup
	isSeeking atomic.Bool     // a goroutine looks for a replacement
	claimedAt atomic.Int64    // the time of the first claim of the peer's name in its present silence

	// The clock owns these fields.
	watchUntil   time.Time
	heartbeatAt  time.Time
	judgedFrames uint64 // conn.received at the last judgement
	owedFrames   uint64 // the peer owes a response until conn.received reaches this number
}

// watch has the clock judge the connection for watchFor. The caller may hold any lock.
func (c *conn) watch() {
	if c.socket != nil && c.member == nil && !c.isRenewed.Load() {
		c.isRenewed.Store(true)
		c.mesh.watched.Store(c, nil)
	}
}

// sweepConns watches the connections on which TCP is repeating data or a keep-alive, until their
// hosts answer.
func (m *Mesh) sweepConns() {
	m.mu.Lock()
	conns := slices.Collect(maps.Keys(m.conns))
	m.mu.Unlock()
	for _, c := range conns {
		if c.member == nil && c.tcpState().Repeats > 0 {
			m.watched.Store(c, nil)
		}
	}
}

func (c *conn) tcpState() (state socket.TCPState) {
	if c.socket != nil {
		state, _ = socket.StateOf(c.socket.NetConn())
	}
	return state
}

func (m *Mesh) judgeConns(now time.Time) {
	for key := range m.watched.Range {
		c := key.(*conn)
		goesOn := c.judge(now)
		if goesOn {
			continue
		}
		m.watched.Delete(c)
		if c.isRenewed.Load() {
			m.watched.Store(c, nil)
		}
	}
}

// judge acts on the peer's present state, and reports whether the connection is to be judged again.
func (c *conn) judge(now time.Time) (goesOn bool) {
	s := c.session.Load()
	isRenewed := c.isRenewed.Swap(false)
	if isRenewed || s.isRouter.Load() {
		c.watchUntil = now.Add(watchFor)
	}
	if s.currentConn() != c {
		return false
	}
	hasHeartbeat := c.sendHeartbeat(s, now)
	v := c.updateVerdict(s, now, hasHeartbeat)
	c.closeIfSilent(v, now)
	return v.State != silence.Answering || s.isSilent() || now.Before(c.watchUntil)
}

// sendHeartbeat sends a heartbeat if one is due, and reports whether the connection uses them.
// Native peers both send heartbeats, because a ping may wait long behind data on a slow line.
func (c *conn) sendHeartbeat(s *session, now time.Time) (hasHeartbeat bool) {
	_, isTCP := c.socket.(*tcpTransport)
	hasHeartbeat = s.isNative() || (isTCP && c.isSetUp.Load())
	if hasHeartbeat && now.Sub(c.heartbeatAt) >= heartbeatEvery {
		c.heartbeatAt = now
		c.reply(newHeartbeat())
	}
	return hasHeartbeat
}

// updateVerdict judges the peer, and records the verdict in its session.
func (c *conn) updateVerdict(s *session, now time.Time, hasHeartbeat bool) silence.Verdict {
	// A response is still owed after its request has expired, or the silence would end with it.
	received := c.received.Load()
	if s.pendingCount.Load() > 0 {
		c.owedFrames = received + 1
	}
	v := c.socket.judge(now, hasHeartbeat || c.dialled != nil || received < c.owedFrames)
	// A reader that has just failed also stops waiting, and the replay then needs the last verdict.
	_, isWaiting := c.socket.Waiting()
	if v.IsSilent() || isWaiting || received != c.judgedFrames {
		s.setVerdict(c, v)
	}
	c.judgedFrames = received
	return v
}

// closeIfSilent ends a TCP connection that has long been dead. A silent connection that this router
// has dialled ends as soon as a replacement answers.
func (c *conn) closeIfSilent(v silence.Verdict, now time.Time) {
	_, isTCP := c.socket.(*tcpTransport)
	switch {
	case isTCP && v.State == silence.Dead && now.Sub(v.Since) >= maxDeadTime:
		c.abortSilent()
	case c.dialled != nil && v.IsSilent() && !c.isSeeking.Load():
		c.isSeeking.Store(true)
		c.mesh.running.Go(func() { c.leaveIfReplaced(v) })
	}
}

// setVerdict records whether the peer is silent, unless c is no longer its connection.
func (s *session) setVerdict(c *conn, v silence.Verdict) {
	var silent *silence.Verdict
	if v.IsSilent() {
		silent = new(v)
	}
	s.mu.Lock()
	hasChanged := s.conn == c && s.isSilent() != v.IsSilent()
	if s.conn == c {
		s.silent.Store(silent)
	}
	s.mu.Unlock()
	if !hasChanged {
		return
	}
	s.mesh.reviewExposed(s)
	if v.IsSilent() {
		s.mesh.opts.Log.Warn("mesh peer is silent", "peer", s.name, "remote", c.from)
	} else {
		s.mesh.opts.Log.Info("mesh peer answers again", "peer", s.name, "remote", c.from)
	}
}

func (s *session) isSilent() bool { return s.silent.Load() != nil }

// verdict returns the zero Verdict unless the peer is silent.
func (s *session) verdict() silence.Verdict {
	if v := s.silent.Load(); v != nil {
		return *v
	}
	return silence.Verdict{}
}

// abortSilent ends the connection at once. It closes the socket, so that no last write is awaited.
func (c *conn) abortSilent() {
	socket.DiscardOnClose(c.socket.NetConn())
	c.transport.Abort(errSilent)
	socket.Lowest(c.socket.NetConn()).Close()
}
