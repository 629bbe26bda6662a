package engine

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
)

type phase uint8

const (
	phaseHeader  phase = iota // waiting for the peer's first protocol header
	phaseSASL                 // exchanging SASL frames
	phaseHeader2              // SASL is done; waiting for the AMQP header
	phaseOpen                 // waiting for the peer's open
	phaseOpened
	phaseClosing // our close was sent; only the peer's close is handled
	phaseClosed
)

// Conn is one end of an AMQP connection. Its owner's lock guards it and its sessions, links and
// deliveries.
type Conn struct {
	cfg     Config
	handler Handler

	phase    phase
	openSent bool
	remote   wire.Open
	user     string      // the user that SASL has authenticated, or empty
	mech     wire.Symbol // the mechanism used, empty without SASL
	exchange Exchange
	steps    int // the number of SASL frames that the peer has sent

	peerMaxFrame uint32
	frameRoom    int // the most bytes of a message that go in one frame

	// The sessions, keyed by the peer's channel and by ours. last caches the most recently used
	// session.
	byRemote smallmap.Map[uint16, *Session]
	byLocal  smallmap.Map[uint16, *Session]
	last     *Session

	out       output
	stalled   []*Link    // links that wait for session window or output capacity
	truncated []*Link    // see TruncatedLinks
	dirty     []*Session // sessions with dispositions or flows to be written before output is taken
	freeIn    []*InDelivery
	resuming  bool
	gatherer  Gatherer // notified when a run of transfers ends; may be nil
	unclaimed bool     // the Claimer wants no more of the present run of transfers

	// Reused structs for the frequent frames, which are parsed in place.
	transfer  wire.Transfer
	sendFrame wire.Transfer
	flow      wire.Flow
	flowFor   *Link // the link that is handling flow, or nil
	tag       [4]byte

	heard, spoke bool // whether there was input, and output, since the last Tick
	lastHeard    time.Time
	inputs       uint32 // see Inputs
	lastSpoke    time.Time
	terminated   bool
	owed         owedAnswers
	closeErr     error
}

// NewConn makes one end of a connection. Where cfg.Client is set, call Start.
func NewConn(cfg Config, h Handler) *Conn {
	c := &Conn{cfg: cfg.withDefaults(), handler: h}
	c.setPeerMaxFrame(minMaxFrame)
	return c
}

func (c *Conn) setPeerMaxFrame(size uint32) {
	c.peerMaxFrame = size
	c.frameRoom = int(min(size, 1<<30)) - frameOverhead
}

// Start begins a client's handshake: the protocol header, and with no SASL layer the open as well.
func (c *Conn) Start() {
	if c.cfg.SASL != nil {
		c.out.append(HeaderSASL)
		return
	}
	c.out.append(headerAMQP)
	c.sendOpen()
}

// Remote is the peer's open; its zero value before the peer has opened.
func (c *Conn) Remote() *wire.Open { return &c.remote }

// Hostname returns the hostname of our open.
func (c *Conn) Hostname() string { return c.cfg.Hostname }

// User is the name proven by SASL; empty for ANONYMOUS and without SASL.
func (c *Conn) User() string { return c.user }

// Mechanism is the SASL mechanism that was used; empty without SASL.
func (c *Conn) Mechanism() wire.Symbol { return c.mech }

// LoggedIn reports whether a client's SASL exchange has succeeded.
func (c *Conn) LoggedIn() bool { return c.cfg.SASL != nil && c.openSent }

// IsOpen reports whether both ends have opened and neither has closed.
func (c *Conn) IsOpen() bool { return c.phase == phaseOpened }

// Client reports whether this end dialled.
func (c *Conn) Client() bool { return c.cfg.Client }

// These are the protocol headers (AMQP 1.0 part 2, 2.2; part 5, 5.3.1).
const (
	headerAMQP = "AMQP\x00\x01\x00\x00"
	HeaderSASL = "AMQP\x03\x01\x00\x00"
)

// Input handles every whole frame in the bytes that the peer sent, and returns how many bytes it
// used. The remaining bytes are the start of an incomplete frame; see Need. An error is final: the
// owner must write the remaining Output, close the transport and call Terminate.
func (c *Conn) Input(p []byte) (used int, err error) { return c.InputSome(p, len(p)) }

// InputSome is like Input, but stops once it has used at least some bytes. If it used fewer, it has
// handled all whole frames.
func (c *Conn) InputSome(p []byte, some int) (used int, err error) {
	c.heard = true
	c.inputs++
	used, err = c.handleFrames(p, some)
	c.endTransfers()
	if err != nil {
		return used, c.fail(err)
	}
	return used, nil
}

// Gatherer is a handler that deals with several messages together.
type Gatherer interface{ TransfersEnded() }

// AfterTransfers may be called inside Handler.Transfer. It arranges for g to be notified once, when
// the current run of transfers ends. That is before any other frame is handled, before a bad
// transfer ends its link, session or connection, and at the latest before Input returns.
func (c *Conn) AfterTransfers(g Gatherer) { c.gatherer = g }

func (c *Conn) endTransfers() {
	c.unclaimed = false
	if g := c.gatherer; g != nil {
		c.gatherer = nil
		g.TransfersEnded()
	}
}

// Need returns the size of the frame that begins with p. If p is too short to show that, it returns
// the size of a header.
func (c *Conn) Need(p []byte) int {
	if len(p) < wire.FrameHeaderSize || c.phase == phaseHeader || c.phase == phaseHeader2 {
		return wire.FrameHeaderSize
	}
	return int(min(uint32(p[0])<<24|uint32(p[1])<<16|uint32(p[2])<<8|uint32(p[3]), c.frameLimit()))
}

// handleFrames handles headers and frames until it has used some bytes, needs more, or meets an error.
//
//go:noinline
func (c *Conn) handleFrames(p []byte, some int) (used int, err error) {
	for used < some && len(p)-used >= wire.FrameHeaderSize {
		rest := p[used:]
		switch c.phase {
		case phaseHeader, phaseHeader2:
			if err := c.handleHeader(string(rest[:wire.FrameHeaderSize])); err != nil {
				return used, err
			}
			used += wire.FrameHeaderSize
			continue
		case phaseClosed:
			return len(p), nil
		}

		fh, err := wire.ParseFrameHeader(rest)
		switch {
		case err != nil:
			return used, connErr(wire.CondFramingError, "%v", err)
		case fh.Size > c.frameLimit():
			return used, connErr(wire.CondFramingError, "frame of %d bytes is larger than max-frame-size %d", fh.Size, c.frameLimit())
		case uint32(len(rest)) < fh.Size:
			return used, nil
		}

		body := rest[int(fh.DataOffset)*4 : fh.Size]
		if c.phase == phaseOpened && fh.Type == wire.FrameAMQP && wire.IsTransfer(body) {
			err = c.handleTransfer(fh.Channel, body)
		} else {
			err = c.handleFrame(fh, body)
		}
		if err != nil && !c.confineToSession(fh.Channel, err) {
			return used, err
		}
		used += int(fh.Size)
	}
	return used, nil
}

// confineToSession ends the session of a channel if an error concerns only that, and reports whether it does.
func (c *Conn) confineToSession(ch uint16, err error) bool {
	se, ok := err.(*SessionError)
	if !ok {
		return false
	}
	c.endTransfers()
	if s := c.session(ch); s != nil {
		s.End(se)
	}
	return true
}

// fail closes the connection for an error from handling a frame, and sends a close if the error is
// ours to report. It returns err.
func (c *Conn) fail(err error) error {
	if ce, ok := err.(*ConnectionError); ok && !ce.Remote {
		c.sendClose(wireError(ce.Condition, ce.Text))
	}
	c.phase = phaseClosed
	if c.closeErr == nil {
		c.closeErr = err
	}
	return err
}

// handleHeader answers a protocol header (AMQP 1.0 part 2, 2.2; part 5, 5.3.2).
func (c *Conn) handleHeader(got string) error {
	if c.cfg.Client {
		return c.handleHeaderClient(got)
	}
	switch {
	case got == HeaderSASL && c.phase == phaseHeader && len(c.cfg.Mechanisms) > 0:
		c.out.append(HeaderSASL)
		c.phase = phaseSASL
		m := wire.SASLMechanisms{}
		for _, mech := range c.cfg.Mechanisms {
			m.Mechanisms = append(m.Mechanisms, mech.Name)
		}
		c.sendSASL(m.Append)
		return nil
	case got == headerAMQP && (c.phase == phaseHeader2 || !c.cfg.RequireSASL):
		c.out.append(headerAMQP)
		c.phase = phaseOpen
		return nil
	}
	// Answer an unsupported header with the header that we would have accepted.
	if c.phase == phaseHeader && len(c.cfg.Mechanisms) > 0 {
		c.out.append(HeaderSASL)
	} else {
		c.out.append(headerAMQP)
	}
	if strings.HasPrefix(got, "PROXY ") || got == "\r\n\r\n\x00\r\nQ" { // PROXY protocol, 2.1 and 2.2
		return fmt.Errorf("%w: it sends a PROXY header, and is not in the listener's proxyProtocol.from", ErrProtocolHeader)
	}
	return ErrProtocolHeader
}

func (c *Conn) handleHeaderClient(got string) error {
	want := headerAMQP
	if c.cfg.SASL != nil && c.phase == phaseHeader {
		want = HeaderSASL
	}
	switch {
	case got == want && want == HeaderSASL:
		c.phase = phaseSASL
		return nil
	case got == want:
		c.phase = phaseOpen
		return nil
	case got == HeaderSASL:
		return ErrSASLRequired
	}
	return ErrProtocolHeader
}

// handleFrame dispatches any frame but a transfer on an open connection.
func (c *Conn) handleFrame(fh wire.FrameHeader, body []byte) error {
	switch {
	case c.phase == phaseSASL && fh.Type == wire.FrameSASL:
		return c.handleSASL(body)
	case c.phase == phaseSASL:
		return connErr(wire.CondFramingError, "frame type %d during SASL", fh.Type)
	case fh.Type != wire.FrameAMQP:
		return connErr(wire.CondFramingError, "frame type %d on an AMQP connection", fh.Type)
	case len(body) == 0:
		return nil // a heartbeat
	}
	code, _, err := wire.PeekDescriptor(body)
	if err != nil {
		return connErr(wire.CondDecodeError, "frame: %v", err)
	}
	if c.phase == phaseClosing && code != wire.CodeClose {
		return nil // AMQP 1.0 part 2, 2.4.6: discarding
	}
	if c.phase == phaseOpen && code != wire.CodeOpen && code != wire.CodeClose {
		return connErr(wire.CondFramingError, "performative 0x%x before open", code)
	}
	c.endTransfers()
	switch ch := fh.Channel; code {
	case wire.CodeDisposition:
		return c.handleDisposition(ch, body)
	case wire.CodeFlow:
		return c.handleFlow(ch, body)
	case wire.CodeOpen:
		return c.handleOpen(body)
	case wire.CodeBegin:
		return c.handleBegin(ch, body)
	case wire.CodeAttach:
		return c.handleAttach(ch, body)
	case wire.CodeDetach:
		return c.handleDetach(ch, body)
	case wire.CodeEnd:
		return c.handleEnd(ch, body)
	case wire.CodeClose:
		return c.handleClose(body)
	}
	return connErr(wire.CondFramingError, "unknown performative 0x%x", code)
}

// decodeErr returns the error for a performative that does not parse. Its link or session cannot be
// known, so the connection ends.
func decodeErr(what string, err error) error {
	text := err.Error()
	if !strings.HasPrefix(text, what+": ") {
		text = what + ": " + text
	}
	return connErr(wire.CondDecodeError, "%s", text)
}

func (c *Conn) handleOpen(body []byte) error {
	if c.phase != phaseOpen {
		return connErr(wire.CondFramingError, "open twice")
	}
	if _, err := c.remote.Parse(body); err != nil {
		return decodeErr("open", err)
	}
	if c.remote.IsRefusal() { // Qpid Broker-J then sends 0, and its close has the reason.
		c.remote.MaxFrameSize = max(c.remote.MaxFrameSize, minMaxFrame)
	}
	if c.remote.MaxFrameSize < minMaxFrame {
		return connErr(wire.CondInvalidField, "open: max-frame-size %d is below 512", c.remote.MaxFrameSize)
	}
	// 2.4.5: an end that cannot honour the timeout closes, and says why
	if t := c.remote.IdleTimeout; t > 0 && t < minIdleTimeout {
		return connErr(wire.CondResourceLimitExceeded, "open: idle-time-out %d ms is below %d ms", t, minIdleTimeout)
	}
	c.setPeerMaxFrame(c.remote.MaxFrameSize)
	if c.cfg.Refuse != nil && (c.mech == "" || c.mech != c.cfg.Exempt) {
		return c.cfg.Refuse
	}
	if err := c.awaitAnswer(); err != nil {
		return err
	}
	c.phase = phaseOpened
	// These are no longer needed, and the connection may live long.
	c.cfg.Mechanisms = nil
	c.cfg.Answer = nil
	c.sendOpen()
	c.handler.Opened()
	return nil
}

// awaitAnswer lets Config.Answer say what our open holds. It returns an error if the peer is refused.
func (c *Conn) awaitAnswer() error {
	if c.cfg.Answer == nil {
		return nil
	}
	ours := Answer{Open: c.ourOpen()}
	err := c.cfg.Answer(&ours)
	if c.phase != phaseOpen { // The owner has closed the connection meanwhile.
		return ErrUnanswered
	}
	cfg := &c.cfg
	cfg.ContainerID = ours.ContainerID
	cfg.MaxFrameSize = ours.MaxFrameSize
	cfg.ChannelMax = ours.ChannelMax
	cfg.OfferedCapabilities = ours.OfferedCapabilities
	cfg.DesiredCapabilities = ours.DesiredCapabilities
	cfg.Properties = ours.Properties
	cfg.IdleTimeout = time.Duration(ours.IdleTimeout) * time.Millisecond
	cfg.MaxSilence = ours.MaxSilence
	if e, ok := err.(*ConnectionError); ok {
		c.sendClose(&wire.Error{Condition: e.Condition, Description: e.Text, Info: e.Info})
		c.phase = phaseClosed
	}
	return err
}

func (c *Conn) sendOpen() {
	if c.openSent {
		return
	}
	c.openSent = true
	o := c.ourOpen()
	c.sendPerformative(0, o.Append)
}

func (c *Conn) ourOpen() wire.Open {
	o := wire.Open{
		ContainerID:         c.cfg.ContainerID,
		Hostname:            c.cfg.Hostname,
		MaxFrameSize:        c.cfg.MaxFrameSize,
		ChannelMax:          c.cfg.ChannelMax,
		OfferedCapabilities: c.cfg.OfferedCapabilities,
		DesiredCapabilities: c.cfg.DesiredCapabilities,
		Properties:          c.cfg.Properties,
	}
	if c.cfg.IdleTimeout > 0 {
		o.IdleTimeout = uint32(min(c.cfg.IdleTimeout.Milliseconds(), 1<<31))
	}
	return o
}

func (c *Conn) handleClose(body []byte) error {
	var cl wire.Close
	if _, err := cl.Parse(body); err != nil {
		return decodeErr("close", err)
	}
	if c.phase != phaseClosing {
		c.sendClose(nil)
	}
	e := &ConnectionError{Remote: true}
	if cl.Error != nil {
		e.Condition = cl.Error.Condition
		e.Text = cl.Error.Description
		e.Info = cl.Error.Info
	}
	return e
}

// Close sends a close. The connection ends when the peer's close arrives, or when the owner stops waiting.
func (c *Conn) Close(e *wire.Error) {
	if c.phase >= phaseClosing {
		return
	}
	if c.phase < phaseOpen && !c.openSent {
		c.phase = phaseClosed
		return
	}
	c.sendClose(e)
	c.phase = phaseClosing
}

// HangUp is Close without a close frame, for an open connection whose owner ends the transport.
func (c *Conn) HangUp() {
	if c.phase == phaseOpened {
		c.owed.giveAll()
		c.Flush()
		c.phase = phaseClosing
	}
}

func (c *Conn) sendClose(e *wire.Error) {
	c.owed.giveAll()
	if c.phase < phaseOpen && !c.openSent {
		return // no AMQP frame may come before the header and the open
	}
	if c.phase >= phaseClosing {
		return
	}
	c.sendOpen() // a close must follow an open
	c.Flush()
	c.sendWithError(0, e, func(e *wire.Error, dst []byte) []byte { return (&wire.Close{Error: e}).Append(dst) })
}

// Terminate ends the connection after its transport is gone. It reports the end of all links and
// deliveries, and then calls Handler.Closed.
func (c *Conn) Terminate(err error) {
	if c.terminated {
		return
	}
	c.terminated = true
	c.phase = phaseClosed
	if c.closeErr == nil {
		c.closeErr = err
	}
	c.DropSessions()
	c.handler.Closed(c.closeErr)
}

// DropSessions reports the end of all links and deliveries. The owner may call it once Input has
// failed, to learn of them before it has written the close. Terminate calls it in any case.
func (c *Conn) DropSessions() {
	encoded := len(c.out.buf)
	for _, s := range c.byLocal.All {
		s.ended = true
		s.drop(nil, c.closeErr)
	}
	c.out.buf = c.out.buf[:encoded] // No frame may follow the close, whatever the handler did.
	c.owed.waiting = nil
	c.byLocal.Clear()
	c.byRemote.Clear()
	c.last = nil
}

// CloseError returns why the connection has ended, or nil while that is not known.
func (c *Conn) CloseError() error { return c.closeErr }

// IsBroken reports whether the connection has ended without a close from the peer.
func (c *Conn) IsBroken() bool {
	e, ok := errors.AsType[*ConnectionError](c.closeErr)
	return c.Done() && !(ok && e.Remote)
}

// Done reports whether all further input is ignored, so the owner may close the transport.
func (c *Conn) Done() bool { return c.phase == phaseClosed }

// Heard restarts the idle time-out. It is for an owner that has stopped reading, and so cannot hear the peer.
func (c *Conn) Heard() { c.heard = true }

// Inputs returns a number that changes whenever bytes arrive.
func (c *Conn) Inputs() uint32 { return c.inputs }

// AgreeIdleTimeout replaces the idle timeouts of both open frames, for two ends that have agreed on another.
func (c *Conn) AgreeIdleTimeout(idle time.Duration) {
	c.cfg.IdleTimeout = idle
	c.cfg.MaxSilence = 0
	c.remote.IdleTimeout = uint32(idle.Milliseconds())
}

// EarlyTickDivisor says which part of its time a call of Tick may come early, and still send the heartbeat.
const EarlyTickDivisor = 8

// Tick handles the idle timeouts (AMQP 1.0 part 2, 2.4.5). It returns how long to wait before the
// next call. An error means that the peer has been silent for too long.
func (c *Conn) Tick(now time.Time) (time.Duration, error) {
	if c.heard || c.lastHeard.IsZero() {
		c.heard = false
		c.lastHeard = now
	}
	if c.spoke || c.lastSpoke.IsZero() {
		c.spoke = false
		c.lastSpoke = now
	}
	next := time.Duration(1 << 62)
	if c.cfg.IdleTimeout > 0 {
		limit := cmp.Or(c.cfg.MaxSilence, 2*c.cfg.IdleTimeout)
		if now.Sub(c.lastHeard) >= limit {
			text := fmt.Sprintf("no frame for %v", limit)
			return 0, c.fail(&ConnectionError{Condition: wire.CondResourceLimitExceeded, Text: text, Silent: true})
		}
		next = c.cfg.IdleTimeout / 4
		if c.cfg.Client { // It may ask for far more heartbeats than its limit needs.
			next = limit / 8
		}
		next = min(next, limit-now.Sub(c.lastHeard))
	}
	if c.phase == phaseOpened && c.remote.IdleTimeout > 0 {
		every := max(time.Duration(c.remote.IdleTimeout)*time.Millisecond/4, time.Millisecond)
		if now.Sub(c.lastSpoke) >= every-every/EarlyTickDivisor {
			c.out.append("\x00\x00\x00\x08\x02\x00\x00\x00")
			c.spoke = false
			c.lastSpoke = now
		}
		next = min(next, every)
	}
	return next, nil
}
