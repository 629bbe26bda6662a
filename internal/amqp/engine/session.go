package engine

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
)

// Session is one end of an AMQP session (AMQP 1.0 part 2, 2.5).
type Session struct {
	conn      *Conn
	local     uint16
	remote    uint16
	hasRemote bool // the peer's begin has arrived
	ended     bool // either end has ended the session
	isHeld    bool // see HoldWindow
	isGoAMQP  bool // see abandoned.go

	// Outgoing: our transfers.
	initialOut   uint32
	nextOut      uint32 // transfer id
	remoteWindow uint32 // how many more transfers the peer accepts
	nextDelivery uint32
	unsettledOut window[OutDelivery]

	// Incoming: the peer's transfers.
	nextIn uint32
	window uint32 // the window to announce: wanted, or 0 while isHeld
	wanted uint32 // see SetWindow; at most cfg.Window
	told   uint32 // the first transfer id outside the window that was last announced
	// most is the first transfer id that counts as a window violation. It uses the full window,
	// because a peer may miss or miscompute a narrower one.
	most           uint32
	expectDelivery uint32
	skippedIDs     uint32 // the delivery-ids that the peer has left out
	hasDelivery    bool
	unsettledIn    window[InDelivery]

	remoteHandleMax uint32
	links           []*Link // indexed by our handle; nil for a free handle
	held            int     // the number of handles in use
	receivers       int     // the number of links on which we receive
	freeHandles     []uint32
	byHandle        handles // links, keyed by the peer's handle

	// The links, by our role, keyed by name. AMQP 1.0 part 2, 2.6.1 makes a name unique between two
	// containers, but brokers require that only within a session, and clients rely on it.
	senderNames, receiverNames smallmap.Map[string, *Link]

	isDirty   bool
	wantFlow  bool
	flowLinks []*Link
	asRecv    dispositions // outcomes of what we received
	asSend    dispositions // settlements of what we sent

	Context any // the handler's own

	// OnEnd, if not nil, is called when either end has ended the session, or its connection is over, before
	// its links are reported gone. e is the error of the end frame, if any.
	OnEnd func(e *wire.Error)

	// OnStall, if not nil, is called when IsStalled may have become true for a session of relayed links.
	OnStall func()
}

// handles maps the peer's handles to links. Low handles, and the handles of a peer that counts
// upwards, are in a slice, and the rest are in a map. Memory then depends on the number of links,
// and not on the numbers that a peer chooses.
//
// Invariant: len(low) <= max(lowHandles, 2*inLow+1) when a link is put.
type handles struct {
	low   []*Link
	inLow int // the number of links in low
	high  map[uint32]*Link
	end   uint64 // one more than the highest handle that has ever had a link
}

const lowHandles = 256

func (h *handles) get(n uint32) *Link {
	if n < uint32(len(h.low)) {
		if l := h.low[n]; l != nil {
			return l
		}
	}
	return h.high[n]
}

// mayHaveBeenUsed reports whether a handle is at most the highest one that has had a link.
func (h *handles) mayHaveBeenUsed(n uint32) bool { return uint64(n) < h.end }

func (h *handles) put(n uint32, l *Link) {
	h.end = max(h.end, uint64(n)+1)
	if n >= lowHandles && n >= uint32(len(h.low)) && (n != uint32(len(h.low)) || h.inLow < len(h.low)/2) {
		if h.high == nil {
			h.high = map[uint32]*Link{}
		}
		h.high[n] = l
		return
	}
	for uint32(len(h.low)) <= n {
		h.low = append(h.low, nil)
	}
	h.low[n] = l
	h.inLow++
}

func (h *handles) remove(n uint32) {
	if n < uint32(len(h.low)) && h.low[n] != nil {
		h.low[n] = nil
		h.inLow--
		return
	}
	delete(h.high, n)
}

func (c *Conn) session(ch uint16) *Session {
	if s := c.last; s != nil && s.remote == ch && s.hasRemote {
		return s
	}
	s := c.byRemote.Get(ch)
	if s != nil {
		c.last = s
	}
	return s
}

// known returns the session of an incoming channel, or an error if the channel has none. If both
// results are nil, the session is ending and its frames are discarded (2.5.5).
func (c *Conn) known(ch uint16, what string) (*Session, error) {
	s := c.session(ch)
	if s == nil {
		return nil, connErr(wire.CondNotAllowed, "%s on channel %d, which has no session", what, ch)
	}
	if s.ended {
		return nil, nil
	}
	return s, nil
}

func (c *Conn) newSession() (*Session, bool) {
	limit := min(uint32(c.cfg.ChannelMax), uint32(c.remote.ChannelMax))
	if c.phase < phaseOpened {
		limit = uint32(c.cfg.ChannelMax)
	}
	if uint32(c.byLocal.Len()) > limit {
		return nil, false
	}
	ch := uint16(c.byLocal.Len())
	for c.byLocal.Get(ch) != nil {
		ch = uint16((uint32(ch) + 1) % (limit + 1))
	}
	s := &Session{conn: c, local: ch, window: c.cfg.Window, wanted: c.cfg.Window, told: c.cfg.Window, most: c.cfg.Window}
	c.byLocal.Put(ch, s)
	return s, true
}

// Begin opens a session. Links can be attached to it at once.
func (c *Conn) Begin() (*Session, error) {
	if c.phase != phaseOpened {
		return nil, connErr(wire.CondIllegalState, "begin on a connection that is not open")
	}
	s, ok := c.newSession()
	if !ok {
		return nil, connErr(wire.CondResourceLimitExceeded, "no channel is free")
	}
	s.sendBegin()
	return s, nil
}

// Sessions returns the number of channels in use.
func (c *Conn) Sessions() int { return c.byLocal.Len() }

func (s *Session) sendBegin() {
	b := wire.Begin{
		RemoteChannel: s.remote, HasRemoteChannel: s.hasRemote,
		NextOutgoingID: s.nextOut, IncomingWindow: s.conn.cfg.Window, OutgoingWindow: outgoingWindow, HandleMax: s.conn.cfg.HandleMax,
	}
	s.conn.sendPerformative(s.local, b.Append)
}

// outgoingWindow is what we announce: we hold no transfers back on our own account.
const outgoingWindow = 1<<31 - 1

func (c *Conn) handleBegin(ch uint16, body []byte) error {
	var b wire.Begin
	if _, err := b.Parse(body); err != nil {
		return decodeErr("begin", err)
	}
	if ch > c.cfg.ChannelMax {
		return connErr(wire.CondFramingError, "channel %d is above channel-max %d", ch, c.cfg.ChannelMax)
	}
	if c.byRemote.Get(ch) != nil {
		return connErr(wire.CondNotAllowed, "begin on channel %d, which is in use", ch)
	}
	var s *Session
	if b.HasRemoteChannel {
		s = c.byLocal.Get(b.RemoteChannel)
		if s == nil || s.hasRemote {
			return connErr(wire.CondNotAllowed, "begin answers channel %d, which has no pending begin", b.RemoteChannel)
		}
	} else {
		var ok bool
		s, ok = c.newSession()
		if !ok {
			return connErr(wire.CondResourceLimitExceeded, "more sessions than channel-max allows")
		}
	}
	s.remote = ch
	s.hasRemote = true
	s.nextIn = b.NextOutgoingID
	s.told = s.nextIn + c.cfg.Window
	s.most = s.nextIn + c.cfg.Window
	s.setRemoteWindow(b.IncomingWindow - min(b.IncomingWindow, s.nextOut-s.initialOut))
	s.remoteHandleMax = b.HandleMax
	s.isGoAMQP = isFromGoAMQP(&b)
	c.byRemote.Put(ch, s)
	if !b.HasRemoteChannel {
		s.sendBegin()
	}
	c.resume()
	return nil
}

// Ended reports whether either end has ended the session, so no link can be attached.
func (s *Session) Ended() bool { return s.ended }

// Begun reports whether the peer has begun the session too. Until then, its handle-max is unknown.
func (s *Session) Begun() bool { return s.hasRemote }

// Handles returns how many handles are in use, and how many the peer allows. Until the peer has
// begun the session, there is no limit.
func (s *Session) Handles() (used, limit uint64) {
	if !s.hasRemote {
		return uint64(s.held), 1 << 32
	}
	return uint64(s.held), uint64(s.remoteHandleMax) + 1
}

// Links is the number of links that the session has.
func (s *Session) Links() int { return len(s.links) }

// Receivers is the number of links that share the incoming window.
func (s *Session) Receivers() int { return s.receivers }

// IsOver reports whether both ends have ended the session, or its connection is over.
func (s *Session) IsOver() bool { return s.conn.byLocal.Get(s.local) != s }

// End ends the session; err (which may be nil) goes to the peer.
func (s *Session) End(err *SessionError) {
	if err == nil {
		s.EndWith(nil)
	} else {
		s.EndWith(wireError(err.Condition, err.Text))
	}
}

// EndWith is End for an error that is passed on whole.
func (s *Session) EndWith(e *wire.Error) {
	if s.ended {
		return
	}
	s.flush()
	s.conn.owed.giveAll()
	s.ended = true
	var why error
	if e != nil {
		why = &SessionError{Condition: e.Condition, Text: e.Description}
	}
	s.drop(e, why)
	s.conn.sendWithError(s.local, e, func(e *wire.Error, dst []byte) []byte { return (&wire.End{Error: e}).Append(dst) })
}

func (c *Conn) handleEnd(ch uint16, body []byte) error {
	var e wire.End
	if _, err := e.Parse(body); err != nil {
		return decodeErr("end", err)
	}
	if c.showsExpiry(e.Error) {
		return ErrLoginExpired
	}
	s := c.session(ch)
	if s == nil {
		return connErr(wire.CondNotAllowed, "end on channel %d, which has no session", ch)
	}
	if !s.ended {
		s.flush()
		var why error
		if e.Error != nil {
			why = &LinkError{Condition: e.Error.Condition, Text: e.Error.Description, Remote: true}
		}
		s.ended = true
		s.drop(e.Error, why)
		c.answer(func() {
			c.sendPerformative(s.local, (&wire.End{}).Append)
			c.byLocal.Delete(s.local)
		})
	} else {
		c.byLocal.Delete(s.local)
	}
	c.byRemote.Delete(ch)
	c.last = nil
	return nil
}

// drop reports every link of the session gone.
func (s *Session) drop(e *wire.Error, why error) {
	if report := s.OnEnd; report != nil {
		s.OnEnd = nil
		report(e)
	}
	for _, l := range s.links {
		if l != nil {
			l.forgetName() // An attach that has had no answer will get none.
			l.drop(why)
		}
	}
	s.links = nil
	s.held = 0
	s.receivers = 0
	s.freeHandles = nil
	s.byHandle = handles{}
}

// touch adds the session to the list of sessions with batched dispositions or flows.
func (s *Session) touch() {
	if !s.isDirty {
		s.isDirty = true
		s.conn.dirty = append(s.conn.dirty, s)
	}
}

// flush encodes what was held back: dispositions first, then flows.
func (s *Session) flush() {
	s.isDirty = false
	if s.ended {
		return
	}
	s.asRecv.flush(s, true)
	s.asSend.flush(s, false)
	for _, l := range s.flowLinks {
		if l.wantFlow && !l.gone && !l.closing && l.answered {
			s.sendFlow(l, nil)
			s.wantFlow = false
		}
		l.wantFlow = false
	}
	clear(s.flowLinks)
	s.flowLinks = s.flowLinks[:0]
	if s.wantFlow {
		s.sendFlow(nil, nil)
	}
	s.wantFlow = false
}

// SetWindow sets how many transfers the peer may send from now on, up to the configured window. A
// flow is sent if the peer must stop much sooner than it was told, or has used half of its window.
// The peer may still send what it was allowed before.
func (s *Session) SetWindow(n uint32) {
	s.wanted = min(n, s.conn.cfg.Window)
	s.window = s.wanted
	if s.isHeld {
		s.window = 0
	}
	if left := int32(s.told - s.nextIn); s.opens() || left > int32(s.window+s.window/2+8) {
		s.wantFlow = true
		s.touch()
	}
}

// HoldWindow keeps the window closed, whatever SetWindow says. It is for the owner of relayed links.
func (s *Session) HoldWindow(held bool) {
	if s.isHeld != held {
		s.isHeld = held
		s.SetWindow(s.wanted)
	}
}

// IsStalled reports whether the peer has begun the session, and its window is closed.
func (s *Session) IsStalled() bool { return s.hasRemote && !s.ended && s.remoteWindow == 0 }

func (s *Session) setRemoteWindow(n uint32) {
	s.remoteWindow = n
	if n == 0 && s.OnStall != nil {
		s.OnStall()
	}
}

// opens reports whether it is time to announce a larger window to the peer.
func (s *Session) opens() bool {
	left := int32(s.told - s.nextIn)
	return left <= int32(s.window/2) && left < int32(s.window)
}

// sendFlow writes a flow frame with the session's state and, if l is not nil, the link's state
// (2.7.4). extra, which may be nil, has the fields that a relayed link passes on.
func (s *Session) sendFlow(l *Link, extra *wire.Flow) {
	s.told = s.nextIn + s.window
	s.most = s.nextIn + s.conn.cfg.Window
	f := wire.Flow{
		NextIncomingID: s.nextIn, HasNextIncomingID: s.hasRemote,
		IncomingWindow: s.window, NextOutgoingID: s.nextOut, OutgoingWindow: outgoingWindow,
	}
	if l != nil {
		f.Handle = l.handle
		f.HasHandle = true
		f.DeliveryCount = l.deliveryCount
		f.HasDeliveryCount = l.role == RoleSender || l.hasRemote
		f.LinkCredit = l.credit
		f.HasLinkCredit = true
		f.Drain = l.drain
		if l.role == RoleSender {
			f.Available = 0
			f.HasAvailable = true
		}
	}
	if extra != nil {
		passed := f
		passed.Available = extra.Available
		passed.HasAvailable = extra.HasAvailable
		passed.Echo = extra.Echo
		passed.Properties = extra.Properties
		if s.conn.sendIfFits(s.local, passed.Append) {
			return
		}
	}
	s.conn.sendPerformative(s.local, f.Append)
}

func (c *Conn) handleFlow(ch uint16, body []byte) error {
	f := &c.flow
	if _, err := f.Parse(body); err != nil {
		return decodeErr("flow", err)
	}
	s, err := c.known(ch, "flow")
	if s == nil {
		return err
	}
	// In transit: transfers that the peer had not seen when it wrote this (2.5.6).
	seen := s.initialOut
	if f.HasNextIncomingID {
		seen = f.NextIncomingID
	}
	inTransit := s.nextOut - seen
	if int32(inTransit) < 0 {
		return sessionErr(wire.CondInvalidField, "flow: next-incoming-id %d is ahead of what was sent (%d)", seen, s.nextOut)
	}
	s.setRemoteWindow(f.IncomingWindow - min(f.IncomingWindow, inTransit))

	var l *Link
	if f.HasHandle {
		// go-amqp may renew a receiver's credit after it has detached that link. That credit is
		// ignored, although the standard says to end the session, which would end its other links too.
		l = s.byHandle.get(f.Handle)
		if l == nil && !s.byHandle.mayHaveBeenUsed(f.Handle) {
			return sessionErr(wire.CondUnattachedHandle, "flow on handle %d, which is not attached", f.Handle)
		}
	}
	echo := f.Echo
	if l != nil && !l.gone && l.handleFlow(f) { // f is scratch: not used after this
		echo = false
	}
	switch {
	case !echo:
	case l != nil && !l.gone && l.answered:
		l.touchFlow()
	default: // No link flow can be sent before the link's attach.
		s.wantFlow = true
		s.touch()
	}
	c.resume()
	return nil
}
