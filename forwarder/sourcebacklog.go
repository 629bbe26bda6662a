package forwarder

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A source that reads a subscription ahead (see amqp/readahead.go) puts a backlog between the broker and its link. The
// source's window takes messages from the backlog as it would from the broker, and later arrivals join its end.
//
// When the link ends, its unsettled messages return to the front of the backlog, as they would to a queue. Their
// copies go on, and their histories keep them from being sent twice: see sourcereturn.go.
//
// The next link may deliver messages of the backlog again: those of an amqp.Overlap, or the amqp.Returns of a queue.

// sourceBacklog is the part of a subscription that the router has. The source's lock guards it.
type sourceBacklog struct {
	amqp.ReadAhead
	expiry   time.Time         // of the token whose renewal reads ahead
	messages []*backlogMessage // that the link has yet to take
	returned []*backlogMessage // while the link ends

	// standIns are the link's deliveries that no broker has. The Context of one that is settled is nil.
	standIns []*engine.InDelivery

	streams []copyRef // the link's streamed messages, which pass the backlog and cannot return to it

	overlap *amqp.Overlap // with the previous link, or nil
	returns amqp.Returns[*backlogMessage]
	doubts  amqp.Doubts
	repeats uint64 // counts the messages that the overlap and the returns have recognised
}

type backlogMessage struct {
	in *engine.InDelivery // is the broker's delivery while its Context is this message
	amqp.Kept
	format     uint32
	receivedAt int64

	// These are of a message that has returned.
	seq     uint64
	history *pullHistory
	isTaken bool
}

// keep gives a message a copy of its payload.
func (x *sourceBacklog) keep(m *backlogMessage, payload []byte) {
	m.Payload = bytes.Clone(payload)
	x.Keep(&m.Kept)
	x.Spill(&m.Kept)
}

// beginReadAhead has the source read ahead if the time has come, and reports whether it does. The caller holds the lock.
func (s *source) beginReadAhead() bool {
	if s.noteProbe(); !s.attached {
		return false
	}
	var expiry time.Time
	token, overlaps := s.link.c.c.Token(), s.hasStandby() && s.standby.overlap.IsJoined()
	if s.isSubscription && (token.IsLate() || overlaps) || s.isIdle && token.IsExpiring() {
		expiry = token.Expiry
	}
	if !s.backlog.expiry.Equal(expiry) {
		s.backlog.expiry = expiry
		s.link.scheduleCredit()
	}
	return s.readsAhead()
}

// readsAhead reports whether the link takes messages that the source's window has not asked for.
func (s *source) readsAhead() bool {
	return !s.backlog.expiry.IsZero() && s.attached && s.backlog.expiry.Equal(s.link.c.c.Token().Expiry)
}

// usesBacklog reports whether new messages go to the backlog.
func (s *source) usesBacklog() bool { return len(s.backlog.messages) > 0 || s.readsAhead() }

// spoolsArrivals reports whether the connection is that of a source whose new messages go on to the spool. They need no
// throttle.
func (c *conn) spoolsArrivals() bool {
	if c.dialled == nil {
		return false
	}
	s, ok := c.dialled.owner.(*source)
	return ok && s.usesBacklog() && s.backlog.Spools()
}

// takesArrival reports whether a message that has arrived is a repeat or has joined the backlog. s may be nil.
func (s *source) takesArrival(in *engine.InDelivery, payload []byte) bool {
	if s == nil {
		return false
	}
	if s.standby != nil {
		s.standby.overlap.Note(payload)
	}
	x := &s.backlog
	if x.overlap.Repeats(payload) {
		in.SettleAs(wire.Accepted)
	} else if m, isReturn := x.returns.Take(payload); !isReturn {
		return s.joinsBacklog(in, payload)
	} else if !in.Settled {
		m.in, in.Context = in, m
	}
	x.repeats++
	s.link.scheduleCredit()
	return true
}

// creditForReturns returns the credit of a link that may get messages of the backlog back. It is 0 afterwards.
func (s *source) creditForReturns() int {
	x := &s.backlog
	credit, _ := x.returns.Credit(s.link.c.c, s.link.l.Session(), s.isQueue)
	if credit == 0 && len(x.returns.End()) == 0 {
		s.isQueue, s.isIdle = true, false
	}
	return credit
}

// joinsBacklog adds a message that has arrived to the backlog, if that is in use. Credit may have been for smaller
// messages, so if neither memory nor the spool has room, they take the usual way, which has a throttle.
func (s *source) joinsBacklog(in *engine.InDelivery, payload []byte) bool {
	if !s.usesBacklog() || s.n.budget.Full() && !s.backlog.Spools() {
		return false
	}
	m := &backlogMessage{format: in.Format, receivedAt: now()}
	if !in.Settled {
		m.in, in.Context = in, m
	}
	s.backlog.keep(m, payload)
	s.backlog.messages = append(s.backlog.messages, m)
	s.link.scheduleCredit()
	return true
}

// takeFromBacklog lets the link have up to n messages, and returns how many it got. The clock routes them. This runs
// inside grantCredit, so it must not schedule credit.
func (s *source) takeFromBacklog(n int) int {
	x, l := &s.backlog, s.link
	if n = min(n, len(x.messages)); n <= 0 {
		return 0
	}
	x.standIns = slices.DeleteFunc(x.standIns, isSettledStandIn)
	for i, m := range x.messages[:n] {
		payload, ok := s.readForLink(m)
		if !ok { // The message keeps its place, and the link's next credit tries again.
			n = i
			break
		}
		if m.in == nil || m.in.Context != m {
			m.in = new(engine.InDelivery)
			x.standIns = append(x.standIns, m.in)
		}
		d := newDelivery(l.c, l, m.in)
		m.in.Context, d.Payload, d.owned, d.Format = d, payload, true, m.format
		extra := d.ensureExtras()
		extra.pulled = cmp.Or(m.history, &pullHistory{}) // That has admit scan the message.
		if extra.isTaken = m.isTaken; m.isTaken {
			s.window.taken++
		}
		x.Drop(&m.Kept)
		l.credit.noteSize(len(payload))
		if l.take(d); m.history != nil { // An earlier link has counted it.
			l.countMessages(-1)
		}
		d.receivedAt = m.receivedAt
		l.hold(heldMessage{d: d})
	}
	clear(x.messages[:n])
	if x.messages = x.messages[n:]; len(x.messages) == 0 {
		x.messages = nil
	}
	return n
}

// readForLink returns the payload of a message that the link may take now. The window counts messages, which may be
// larger than the earlier ones, so the link's share of memory bounds it too.
func (s *source) readForLink(m *backlogMessage) (payload []byte, ok bool) {
	if l := s.link; m.IsSpooled() && l.credit.inFlight > 0 && l.session.held >= s.n.linkShare() {
		return nil, false
	}
	payload, err := m.Read()
	if err != nil {
		s.n.log.Error("source stalled: failed to read the spool", "source", s.config.Name, "error", err)
	}
	return payload, err == nil
}

// acceptBacklog accepts the messages of the backlog that the broker still waits for, and reports whether there are any.
func (s *source) acceptBacklog() (hasAccepted bool) {
	for _, m := range s.backlog.messages {
		if in := m.in; in != nil && in.Context == m {
			m.in, in.Context, hasAccepted = nil, nil, true
			in.SettleAs(wire.Accepted)
		}
	}
	return hasAccepted
}

func isSettledStandIn(in *engine.InDelivery) bool { return in.Context == nil }

// keepsReturned reports whether the unsettled messages of a link that ends return to the backlog. If the address may be
// a queue, they do so only at a renewal or an expiry, or if the backlog has messages that the broker no longer has.
func (s *source) keepsReturned() bool {
	x := &s.backlog
	if x.standIns = slices.DeleteFunc(x.standIns, isSettledStandIn); len(x.standIns) > 0 {
		return true
	}
	c := s.link.c.c
	isRenewed := s.idleLink != nil || !c.Engine.IsOpen() && c.Token().IsExpiring()
	return s.usesBacklog() && (s.isSubscription || isRenewed || len(x.messages) > 0 && x.messages[0].in == nil)
}

// returnToBacklog keeps a message whose link is ending.
func (s *source) returnToBacklog(d *delivery) *backlogMessage {
	m := &backlogMessage{format: d.Format, receivedAt: d.receivedAt, seq: d.seq, isTaken: d.extras().isTaken}
	if m.history = d.ensureHistory(); !slices.ContainsFunc(s.held(), func(h heldMessage) bool { return h.d == d }) {
		m.history.adopt(d)
	}
	s.backlog.keep(m, d.Payload)
	s.backlog.returned = append(s.backlog.returned, m)
	return m
}

// keepUnsettled puts the unsettled messages of the link, which has ended, before the backlog. The engine has reported
// those that the broker waited for.
func (s *source) keepUnsettled() {
	x, l := &s.backlog, s.link
	for _, h := range s.held() {
		if h.d.Settled {
			s.returnToBacklog(h.d)
		}
	}
	for _, in := range x.standIns {
		s.returnToBacklog(in.Context.(*delivery))
		detachDelivery(in)
	}
	slices.SortFunc(x.returned, func(a, b *backlogMessage) int { return cmp.Compare(a.seq, b.seq) })
	x.messages, x.returned, x.standIns, x.expiry = append(x.returned, x.messages...), nil, nil, time.Time{}
	for _, m := range x.messages {
		if m.in != nil && !s.isSubscription {
			payload, _ := m.Read() // One that cannot be read is missed.
			x.returns.Add(payload, m)
		}
		m.in = nil
	}
	l.keepsCopies.Store(true)
}

// hasStreams reports whether a streamed message has no outcome yet.
func (x *sourceBacklog) hasStreams() bool {
	x.streams = slices.DeleteFunc(x.streams, func(r copyRef) bool { return r.d.serial.Load() != r.serial || r.d.answered })
	return len(x.streams) > 0
}

// noteStream notes a message that is streamed. s may be nil.
func (s *source) noteStream(d *delivery) {
	if s != nil {
		if s.standby != nil {
			s.standby.overlap.Abandon()
		}
		s.backlog.hasStreams()
		s.backlog.streams = append(s.backlog.streams, copyRef{d: d, serial: d.reference()})
	}
}

// dropBacklog ends the subscription of a source that has stopped. The caller holds no lock.
func (s *source) dropBacklog() {
	defer s.lock()()
	s.backlog.clear()
}

func (x *sourceBacklog) clear() {
	x.Clear()
	x.messages, x.expiry = nil, time.Time{}
	x.returns.End()
}
