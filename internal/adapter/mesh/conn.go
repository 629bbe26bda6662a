package mesh

import (
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/internal/trust"
)

const (
	normalClosure = websocket.Normal
	goingAway     = websocket.GoingAway
	badProtocol   = websocket.BadProtocol
)

// conn is one connection. Its reader does everything that comes by it.
type conn struct {
	// Set at construction, never changed.
	m         *Mesh
	transport transport
	arrival   trust.Peer
	dialled   *peer // we opened it
	from      string

	session atomic.Pointer[session]
	json    atomic.Bool // the last message that came was JSON
	numbers atomic.Bool // its ids are numbers
	longIDs atomic.Bool // its ids have 16 bytes
	noFlags atomic.Bool // it passes over publishes with QoS or a slot, and acknowledges none

	auto autoReactive // has its own lock

	// Owned by the reader.
	frame        wire.Frame // the message that is handled
	login        auth.Login
	inlet        *forwarder.Inlet
	source       source // of in
	noticeInlet  *forwarder.Inlet
	noticeSource source // of copies
	batch        batch
	ending       bool // what is left is not read
	loginTimer   *time.Timer
	greetTimer   *time.Timer // sends the challenge to a peer that does not ask for it

	mu      sync.Mutex // guards what follows
	reading bool       // the reader is at it, and flushes what is dirty
	dirty   []*session
}

// source is where a message of an inlet came from, as our outlets see it.
type source struct {
	publisher retain.Publisher
	conn      *conn    // whose reader sends it
	session   *session // who said it

	taken bool // a peer took the request that was sent last
}

func (m *Mesh) newConn(t transport, arrival trust.Peer, from string) *conn {
	c := &conn{m: m, transport: t, arrival: arrival, from: from}
	c.source.conn, c.noticeSource.conn = c, c
	c.inlet, c.noticeInlet = m.newInlet(&c.source, false), m.newInlet(&c.noticeSource, true)
	return c
}

// serve reads a connection until it ends.
func (m *Mesh) serve(t transport, dialled *peer) error {
	c := m.newConn(t, arrivalOf(t), t.remote().String())
	c.dialled = dialled
	if !m.addConn(c) {
		t.close(goingAway, "the router takes no more connections")
		t.end()
		return errClosed
	}
	defer m.removeConn(c)
	switch {
	case dialled != nil:
		if err := dialled.identify(c); err != nil {
			return err
		}
	case m.opts.Authenticated:
		c.requireLogin()
	}
	c.assumeReactive()
	defer c.endAutoReactive()
	err := c.read()
	c.cancelGreeting()
	if c.loginTimer != nil {
		c.loginTimer.Stop()
	}
	return err
}

// newInlet makes a way into the node: of what peers publish, or of what the router has to say of them (asides), which nobody may want to hear.
func (m *Mesh) newInlet(src *source, asides bool) *forwarder.Inlet {
	return m.node.NewInlet(forwarder.InletOptions{Account: m.account, Source: src, Asides: asides, Own: "peer", MaxMessage: m.opts.MaxMessage + 16<<10})
}

// addConn takes a connection in, with a twin that has no name yet; false where the router ends.
func (m *Mesh) addConn(c *conn) bool {
	s := newSession(m, wire.NewAnonymousName())
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopping || len(m.conns) >= m.opts.Connections {
		return false
	}
	m.conns[c] = struct{}{}
	m.sessions[s.name] = s
	s.attach(c, false, false)
	c.setSession(s)
	return true
}

// setSession makes a twin the one that the connection speaks for.
func (c *conn) setSession(s *session) {
	c.session.Store(s)
	c.source.session = s
}

// removeConn forgets a connection that has ended. An anonymous twin leaves nothing; a named one keeps its rows.
func (m *Mesh) removeConn(c *conn) {
	s := c.session.Load()
	if s.detach(c) {
		if !s.named {
			m.mu.Lock()
			delete(m.sessions, s.name)
			m.mu.Unlock()
		}
		m.sessionDisconnected(s, c)
	}
	if c.dialled == nil {
		m.names.release(s.name)
	}
	c.transport.end()
	m.mu.Lock()
	delete(m.conns, c)
	m.mu.Unlock()
}

// read handles what comes, and flushes when there is no more.
func (c *conn) read() error {
	for {
		data, text, more, err := c.transport.next()
		if err != nil {
			c.flushAll() // what came before a bad frame in one read
			return err
		}
		c.setReading()
		if err := c.handleMessage(data, text); err != nil {
			c.flushAll()
			if err != errSwitchToAMQP {
				c.fail(err)
			}
			return err
		}
		if !more || c.batch.size() > maxBatchBytes {
			c.flushAll()
			c.frame = wire.Frame{} // it refers to the read buffer
		}
		if c.ending {
			c.flushAll()
			c.transport.close(normalClosure, "")
			return errClosed
		}
	}
}

// handleMessage reads a message and does what it says. An error ends the connection.
func (c *conn) handleMessage(data []byte, text bool) error {
	if len(data) == 1+tokenSize && data[0] == tokenMarker && c.acceptToken(data[1:]) {
		return errSwitchToAMQP
	}
	f := &c.frame
	var err error
	if c.json.Load() != text {
		c.json.Store(text)
	}
	if text {
		*f = wire.Frame{}
		if err = wire.ParseJSON(data, f); err == nil && f.HasID && f.ID.Form == wire.IDNumber {
			c.numbers.Store(true)
		}
	} else {
		err = wire.ParseFrame(data, f)
	}
	if err != nil {
		c.m.count.badFrames.Add(1)
		return err
	}
	if f.Type == wire.Identity || f.ID.Len() == wire.MaxIDSize {
		c.cancelGreeting()
	}
	return c.handle(f)
}

// fail tells a peer over WebSocket that it has done wrong.
func (c *conn) fail(err error) {
	var fe *wire.FrameError
	if errors.As(err, &fe) {
		c.transport.close(badProtocol, fe.Error())
		return
	}
	c.transport.close(normalClosure, "")
}

// write puts a frame on the wire; text is the same as CBOR. Called under the transport's lock.
func (c *conn) write(f *wire.Frame, text []byte) {
	if !c.json.Load() {
		c.transport.append(false, text)
		return
	}
	if b, err := wire.AppendJSON(nil, f, c.numbers.Load()); err == nil {
		c.transport.append(true, b)
	}
}

// errBacklog ends a connection whose peer sends and does not read.
var errBacklog = errors.New("the peer does not read what it is sent")

func (c *conn) flush() {
	c.transport.Lock()
	c.transport.Flush()
	c.transport.Unlock()
}

func (c *conn) setReading() {
	if c.reading { // the reader alone writes it
		return
	}
	c.mu.Lock()
	c.reading = true
	c.mu.Unlock()
}

// deferFlush notes a twin to be flushed when the reader has no more; false where the reader is not at it.
func (c *conn) deferFlush(s *session) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.reading {
		return false
	}
	if n := len(c.dirty); n == 0 || !slices.Contains(c.dirty[max(n-dirtyLookBack, 0):], s) {
		c.dirty = append(c.dirty, s)
	}
	return true
}

// dirtyLookBack bounds how far back a twin is looked for: to flush one twice does no harm.
const dirtyLookBack = 32

// flushAll hands the node what was sent in, and writes what became of it.
func (c *conn) flushAll() {
	c.flushBatch()
	c.mu.Lock()
	c.reading = false
	dirty := c.dirty
	c.dirty = nil
	c.mu.Unlock()
	for _, s := range dirty {
		s.flush(nil)
	}
	clear(dirty)
	c.mu.Lock()
	if c.dirty == nil {
		c.dirty = dirty[:0]
	}
	c.mu.Unlock()
}

// reply sends the peer a frame, written with the next flush. It is for this connection, never for one that has replaced it.
func (c *conn) reply(f *wire.Frame) {
	s := c.session.Load()
	s.mu.Lock()
	if s.conn == c {
		s.sendLocked(f)
	}
	s.mu.Unlock()
	s.flush(c)
}

// isReplaced tells whether another connection has taken the name. This one is closed then, but is still read for a while.
func (c *conn) isReplaced() bool { return c.m.opts.Overwrite && c.session.Load().currentConn() != c }

// respond answers a message.
func (c *conn) respond(id wire.ID, status wire.Status, data []byte) {
	c.reply(&wire.Frame{Type: wire.Response, ID: id, Status: status, Data: data})
}

// refuse answers with a status and words.
func (c *conn) refuse(id wire.ID, status wire.Status, reason string) {
	c.m.count.refused.Add(1)
	c.respond(id, status, wire.AppendText(nil, reason))
}

// isNormalClose tells whether an error says no more than that the peer went.
func isNormalClose(err error) bool {
	var ce *websocket.CloseError
	return err == nil || errors.Is(err, io.EOF) || errors.Is(err, errClosed) || errors.As(err, &ce) && ce.Remote
}
