package mesh

import (
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

const (
	normalClosure = websocket.Normal
	goingAway     = websocket.GoingAway
	badProtocol   = websocket.BadProtocol
)

// conn is one connection. Its reader goroutine handles everything that arrives on it.
type conn struct {
	// These fields do not change after serve has started.
	mesh      *Mesh
	transport transport
	arrival   trust.Peer
	dialled   *peer       // nil for an accepted connection
	member    *memberConn // nil unless the peer is another member of the cluster
	from      string
	since     time.Time

	session atomic.Pointer[session]
	json    atomic.Bool // the last message received was JSON
	numbers atomic.Bool // the peer's JSON ids are numbers
	longIDs atomic.Bool // the peer's ids have 16 bytes
	noFlags atomic.Bool // the peer ignores publishes that have QoS or a slot

	attested       atomic.Bool   // a copy of login.Attested, for other goroutines
	received, sent atomic.Uint64 // count frames
	openBatches    atomic.Int32  // counts the JSON-RPC batches that wait for responses

	auto   autoReactive
	broker brokerLink
	watching

	// The reader owns these fields.
	frame        wire.Frame // the message being handled
	login        auth.Login
	inlet        *dataplane.Inlet
	source       source // belongs to inlet
	noticeInlet  *dataplane.Inlet
	noticeSource source // belongs to noticeInlet
	batch        batch
	ending       bool // the connection closes after this message
	loginTimer   *time.Timer
	greetTimer   *time.Timer // sends the challenge to a peer that does not ask for it

	mu      sync.Mutex // guards the fields below
	reading bool       // the reader is active, and will flush the dirty sessions
	dirty   []*session
}

// source tells subscriptions where the messages of an inlet come from.
type source struct {
	mesh      *Mesh
	publisher retain.Publisher
	conn      *conn    // the connection whose reader sends them
	session   *session // the publisher or caller

	taken bool // a peer has accepted the last request
}

func (m *Mesh) newConn(t transport, arrival trust.Peer, from string) *conn {
	c := &conn{mesh: m, transport: t, arrival: arrival, from: from, since: time.Now()}
	c.socket, _ = t.(socketTransport)
	c.heartbeatAt = c.since
	c.source.conn = c
	c.noticeSource.conn = c
	c.inlet = m.newInlet(&c.source, false)
	c.noticeInlet = m.newInlet(&c.noticeSource, true)
	return c
}

func (m *Mesh) serve(t transport, dialled *peer) error {
	c := m.newConn(t, arrivalOf(t), t.remote().String())
	c.dialled = dialled
	return c.serve()
}

func (c *conn) serve() error {
	m := c.mesh
	t := c.transport
	dialled := c.dialled
	if t, ok := t.(interface{ SetSkip(func([]byte, bool) bool) }); ok {
		t.SetSkip(c.refuseOversize)
	}
	if !m.addConn(c) {
		t.close(goingAway, "too many connections")
		t.end()
		return errClosed
	}
	defer m.removeConn(c)
	switch {
	case dialled != nil:
		if err := dialled.identify(c); err != nil {
			return err
		}
	case m.isAuthenticated.Load() && c.member == nil:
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

// newInlet returns an inlet for publishes. If asides is true, the inlet is for notices, which are
// publishes that the router itself makes and that need no subscriber.
func (m *Mesh) newInlet(src *source, asides bool) *dataplane.Inlet {
	src.mesh = m
	return m.node.NewInlet(m.inletOptions(src, asides))
}

// newPeersInlet returns an inlet for publishes that another member has already routed. It follows
// only routes to peers.
func (m *Mesh) newPeersInlet(src *source) *dataplane.Inlet {
	o := m.inletOptions(src, true)
	o.Filter = peersOnly{}
	return m.node.NewInlet(o)
}

func (m *Mesh) inletOptions(src *source, asides bool) dataplane.InletOptions {
	return dataplane.InletOptions{Account: m.account, Source: src, Asides: asides, Own: "peer", MaxMessage: m.opts.MaxMessage + 16<<10}
}

// addConn registers a connection with an anonymous session. It fails at shutdown or at the limit.
func (m *Mesh) addConn(c *conn) bool {
	s := newSession(m, wire.NewAnonymousName())
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopping {
		return false
	}
	if len(m.conns) >= m.opts.Connections && c.member == nil {
		m.count.connectionsRefused.Add(1)
		return false
	}
	m.conns[c] = struct{}{}
	m.sessions[s.name] = s
	s.attach(c, false)
	c.setSession(s)
	return true
}

// ConnectionsRefused counts the connections that were closed at Options.Connections.
func (m *Mesh) ConnectionsRefused() uint64 { return m.count.connectionsRefused.Load() }

func (c *conn) setSession(s *session) {
	c.session.Store(s)
	c.source.session = s
}

// removeConn cleans up after a connection. A named session keeps its routes.
func (m *Mesh) removeConn(c *conn) {
	s := c.session.Load()
	m.native.updateBrokerLink(c, false)
	if m.detachAndUnlink(s, c) {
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

// read handles messages, and flushes whenever the input is drained.
func (c *conn) read() error {
	for {
		data, text, more, err := c.transport.next()
		if err != nil {
			c.flushAll() // deliver what preceded the error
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
			c.frame = wire.Frame{} // the frame refers to the read buffer
		}
		if c.ending {
			c.flushAll()
			c.transport.close(normalClosure, "")
			return errClosed
		}
	}
}

// handleMessage parses and handles one message. An error ends the connection.
func (c *conn) handleMessage(data []byte, text bool) error {
	if len(data) == 1+tokenSize && data[0] == tokenMarker && c.acceptToken(data[1:]) {
		return errSwitchToAMQP
	}
	f := &c.frame
	var err error
	if c.json.Load() != text {
		c.json.Store(text)
	}
	c.received.Add(1)
	if text && isRPCBatch(data) {
		c.handleRPCBatch(data)
		return nil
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
		c.mesh.count.badFrames.Add(1)
		return err
	}
	if f.Type == wire.Identity || f.ID.Len() == wire.MaxIDSize {
		c.cancelGreeting()
	}
	err = c.handle(f)
	if c.attested.Load() != c.login.Attested {
		c.attested.Store(c.login.Attested)
	}
	return err
}

func (c *conn) closeForShutdown() {
	c.session.Load().stopSending()
	c.transport.close(goingAway, "the router is shutting down")
}

// fail closes the connection, and tells a WebSocket peer about a malformed frame.
func (c *conn) fail(err error) {
	if fe, ok := errors.AsType[*wire.FrameError](err); ok {
		c.transport.close(badProtocol, fe.Error())
		return
	}
	c.transport.close(normalClosure, "")
}

// write buffers a frame, of which text is the CBOR encoding. The caller holds the transport's lock.
func (c *conn) write(f *wire.Frame, text []byte) {
	c.sent.Add(1)
	if !c.json.Load() {
		c.transport.append(false, text)
		return
	}
	b, err := wire.AppendJSON(nil, f, c.numbers.Load())
	if err != nil && f.Type == wire.Response {
		b, err = wire.AppendJSON(nil, errorResponse(f.ID, wire.StatusError, "the response cannot be encoded as JSON"), c.numbers.Load())
	}
	if err == nil {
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
	if c.reading { // only the reader writes this field
		return
	}
	c.mu.Lock()
	c.reading = true
	c.mu.Unlock()
}

// deferFlush leaves a session's flush to the reader. It returns false if the reader is idle.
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

// dirtyLookBack bounds the search for duplicates in conn.dirty; a second flush is harmless.
const dirtyLookBack = 32

// flushAll delivers the batch and flushes every session that the reader has written to.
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

// reply sends a frame on this connection. It drops the frame if a newer connection has replaced
// this one.
func (c *conn) reply(f *wire.Frame) {
	s := c.session.Load()
	s.mu.Lock()
	if s.conn == c {
		s.sendLocked(f)
	}
	s.mu.Unlock()
	s.flush(c)
}

// isReplaced reports whether a newer connection has taken over the session's name. The old
// connection is still read for a short time.
func (c *conn) isReplaced() bool { return c.mesh.opts.Overwrite && c.session.Load().currentConn() != c }

func (c *conn) respond(id wire.ID, status wire.Status, data []byte) {
	c.reply(&wire.Frame{Type: wire.Response, ID: id, Status: status, Data: data})
}

func (c *conn) refuse(id wire.ID, status wire.Status, reason string) {
	c.mesh.count.refused.Add(1)
	c.respond(id, status, wire.AppendText(nil, reason))
}

// isNormalClose reports whether an error only means that one side closed the connection.
func isNormalClose(err error) bool {
	ce, isClose := errors.AsType[*websocket.CloseError](err)
	return err == nil || errors.Is(err, io.EOF) || errors.Is(err, errClosed) || (isClose && ce.Remote)
}
