package load

import (
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// sender is one connection that sends. The connection's lock guards its fields.
type sender struct {
	endpoint
	index     uint32
	to        []target
	turn      int // the index of the next target
	step      int
	slots     []*slot // the free slots
	scheduled uint64  // messages so far, for the schedule

	accepted, rejected, released, modified uint64
	going                                  bool
}

// target is one address that a sender sends to.
type target struct {
	link   *engine.Link
	head   []byte // the message's bytes before the stamp
	number []byte // the part of head that differs from message to message; may be nil
	id     uint32
	seq    uint64
}

// slot is the memory of one message in flight.
type slot struct {
	engine.OutDelivery
	head []byte
}

func (r *runner) newSender(i int, c *amqp.Conn) *sender {
	s := &sender{conn: c, runner: r, index: uint32(i), step: 1}
	slots := r.options.Window
	if r.options.Settled {
		slots = 16 // More than one is used only if a message needs several frames.
	}
	for range slots {
		m := &slot{head: make([]byte, 0, 512)}
		m.Context = m
		s.slots = append(s.slots, m)
	}
	return s
}

// plan attaches the sender's links. An anonymous sender uses one link for all addresses in turn.
// Any other has one link for each address of its share.
func (s *sender) plan(session *engine.Session, attach func(engine.AttachOptions, *engine.Session) (*engine.Link, error)) error {
	o := &s.runner.options
	mode := uint8(engine.SenderUnsettled)
	if o.Settled {
		mode = engine.SenderSettled
	}
	add := func(l *engine.Link, k int, to string) (err error) {
		t := target{link: l, id: uint32(k), head: appendHead(nil, to, o.Size)}
		if o.Routed != nil {
			t.head, t.number, err = o.Routed.head(o)
		}
		s.to = append(s.to, t)
		return err
	}
	n := o.Addresses
	if o.Anonymous {
		l, err := attach(engine.AttachOptions{
			Name:       s.runner.linkName("s", s.index, 0),
			Role:       engine.RoleSender,
			SenderMode: mode,
			Source:     wire.SendersSource("", false),
			Target:     &wire.Target{},
			Context:    s,
		}, session)
		if err != nil {
			return err
		}
		for k := range n {
			if err := add(l, k, s.runner.address(k)); err != nil {
				return err
			}
		}
		s.step = pick.Stride(n)
		s.turn = int(s.index) * n / o.Senders
		return nil
	}
	for k := range n {
		if n >= o.Senders && k%o.Senders != int(s.index) {
			continue
		}
		l, err := attach(engine.AttachOptions{
			Name: s.runner.linkName("s", s.index, k), Role: engine.RoleSender, SenderMode: mode, Source: wire.SendersSource("", false),
			Target: &wire.Target{Address: s.runner.address(k), HasAddress: true}, Context: s,
		}, session)
		if err != nil {
			return err
		}
		if err := add(l, k, ""); err != nil {
			return err
		}
	}
	return nil
}

// pump sends as many messages as the schedule, the credit, the window and the output buffer allow.
// The caller holds the lock.
func (s *sender) pump() {
	if !s.going {
		return
	}
	o := &s.runner.options
	now := s.runner.clock()
	for len(s.slots) > 0 {
		at := now
		if o.Rate > 0 {
			at = s.runner.due(s.index, s.scheduled)
			if at > now {
				return
			}
		}
		t := &s.to[s.turn]
		if !t.link.CanSend() {
			return
		}
		if t.number != nil {
			putNumber(t.number, o.Routed.Next())
		}
		m := s.slots[len(s.slots)-1]
		st := stamp{run: s.runner.id, sender: s.index, address: t.id, seq: t.seq, at: at}
		m.head = st.append(append(m.head[:0], t.head...))
		switch t.link.Send(&m.OutDelivery, o.Settled, 0, m.head, s.runner.filler) {
		case engine.Refused:
			return
		case engine.Complete:
			if !o.Settled {
				s.slots = s.slots[:len(s.slots)-1]
			}
		case engine.Partial:
			s.slots = s.slots[:len(s.slots)-1]
		}
		t.seq++
		s.scheduled++
		s.turn += s.step
		if s.turn >= len(s.to) {
			s.turn -= len(s.to)
		}
		if s.scheduled == o.Messages {
			s.finish()
			return
		}
	}
}

// finish stops a sender that has sent all its messages.
func (s *sender) finish() {
	s.going = false
	if s.runner.finished.Add(1) == int64(s.runner.options.Senders) {
		close(s.runner.allSent)
	}
}

func (s *sender) free(d *engine.OutDelivery) { s.slots = append(s.slots, d.Context.(*slot)) }

// Flow sends more, since a link may have got credit.
func (s *sender) Flow(*engine.Link) { s.pump() }

// BeforeFlush sends more, since outcomes may have freed slots.
func (s *sender) BeforeFlush() { s.pump() }

// Sent frees the slot of a pre-settled message of several frames.
func (s *sender) Sent(d *engine.OutDelivery) {
	if d.Link() == nil {
		s.free(d)
	}
}

// Settled counts an outcome.
func (s *sender) Settled(d *engine.OutDelivery, kind wire.StateKind, _ []byte) {
	switch kind {
	case wire.Rejected:
		s.rejected++
	case wire.Released:
		s.released++
	case wire.Modified:
		s.modified++
	default:
		s.accepted++
	}
	s.free(d)
}

// answered returns how many messages have an outcome.
func (s *sender) answered() uint64 { return s.accepted + s.rejected + s.released + s.modified }
