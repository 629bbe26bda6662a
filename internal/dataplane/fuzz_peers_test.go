package dataplane_test

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// startForWhims starts a node with events, narrow limits and little patience.
func startForWhims(t *testing.T, hop string, soon time.Duration) *router {
	r := &router{t: t, table: routetable.New()}
	core := admin.New(r.table, admin.Options{})
	r.node = dataplane.New(core, dataplane.Options{
		LinkCredit: 8, SoftQueue: 4, HardQueue: 8, DeliveryTimeout: soon, FanOutTimeout: soon, StalledAfter: soon, IdleLink: soon,
	})
	r.node.StreamEarly()
	ev := events.New(core, events.Options{})
	ev.Attach(r.node)
	t.Cleanup(func() {
		(&inMemory{node: r.node}).stop(t)
		ev.Close()
	})
	one := pick(routetable.PickAny)
	r.rows(row{"far", hop, nil}, row{"all", hop + "/q", nil}, row{"all", "route:q", nil}, row{"all", "topic:t", optional},
		row{"any", hop + "/any", one}, row{"any", "route:q", one},
		row{"first", "route:q", pick(routetable.PickFirst)}, row{"first", "event:req/E", pick(routetable.PickFirst)},
		row{"event:req/E", hop + "/e", nil}, row{"event:req/E", "route:q", nil})
	addr, err := r.node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r.hop = addr.String()
	return r
}

// whim is one end of a connection. It says a few things at once, then hears all that the node has to say to them.
type whim struct {
	*rand.Rand
	router *router
	conn   net.Conn
	in     *bufio.Reader
	out    []byte

	node      string
	addresses []string
	sessions  []*whimSession // by our channel; the first only asks for echoes
	theirs    map[uint16]*whimSession
}

type whimSession struct {
	channel         uint16
	ended           bool
	nextIn, nextOut uint32 // transfers
	came, sent      uint32 // deliveries
	links           []*whimLink
	theirs          map[uint32]*whimLink
}

type whimLink struct {
	wire.Attach
	answered, detached bool
	count, limit       uint32
	rest               []byte // of the message that it sends
}

func oneOf[T any](w *whim, of ...T) T { return of[w.IntN(len(of))] }

func (w *whim) oneIn(n int) bool { return w.IntN(n) == 0 }

func (w *whim) say(channel uint16, p interface{ Append([]byte) []byte }, payload ...byte) {
	out, start := wire.BeginFrame(w.out, wire.FrameAMQP, channel)
	w.out = wire.EndFrame(append(p.Append(out), payload...), start)
}

func (w *whim) handleFrame(channel uint16, code byte, body []byte) {
	s := w.theirs[channel]
	link := func(handle uint32) *whimLink {
		if s.theirs[handle] == nil {
			w.router.t.Errorf("the node names a link that it has not attached: %q", body)
			return &whimLink{}
		}
		return s.theirs[handle]
	}
	switch code {
	case wire.CodeBegin:
		var b wire.Begin
		if b.Parse(body); !b.HasRemoteChannel {
			b.RemoteChannel = w.begin(wire.Begin{RemoteChannel: channel, HasRemoteChannel: true})
		}
		w.theirs[channel] = w.sessions[b.RemoteChannel]
	case wire.CodeAttach:
		var a wire.Attach
		a.Parse(body)
		s.theirs[a.Handle] = w.attached(s, a)
	case wire.CodeFlow:
		var f wire.Flow
		if f.Parse(body); f.HasHandle {
			l := link(f.Handle)
			if l.limit = f.DeliveryCount + f.LinkCredit; l.Role == wire.RoleReceiver {
				l.count = f.DeliveryCount
			}
		}
	case wire.CodeTransfer:
		var t wire.Transfer
		t.Parse(body)
		s.nextIn++
		if l := link(t.Handle); t.HasDeliveryID {
			l.count++
			s.came++
		}
	case wire.CodeDetach:
		var d wire.Detach
		d.Parse(body)
		w.detach(s, link(d.Handle))
		delete(s.theirs, d.Handle)
	case wire.CodeEnd:
		w.end(s)
	}
}

func (w *whim) begin(b wire.Begin) (channel uint16) {
	channel = uint16(len(w.sessions))
	w.sessions = append(w.sessions, &whimSession{channel: channel, theirs: map[uint32]*whimLink{}})
	b.IncomingWindow, b.HandleMax = 100, oneOf[uint32](w, 1, 999, 999, 999)
	w.say(channel, &b)
	return channel
}

func (w *whim) end(s *whimSession) {
	if !s.ended {
		w.say(s.channel, &wire.End{Error: oneOf(w, nil, isRejected.Error)})
	}
	s.ended = true
}

func (w *whim) detach(s *whimSession, l *whimLink) {
	if !s.ended && !l.detached {
		w.say(s.channel, &wire.Detach{Handle: l.Handle, Closed: w.oneIn(2), Error: oneOf(w, nil, isRejected.Error)})
	}
	l.detached = true
}

// attached takes the node's answer to an attach, or answers the node's.
func (w *whim) attached(s *whimSession, a wire.Attach) *whimLink {
	if a.Source != nil && a.Source.Dynamic {
		w.addresses = append(w.addresses, a.Source.Address)
	}
	for _, l := range s.links {
		if !l.answered && l.Name == a.Name && l.Role != a.Role {
			l.answered = true
			return l
		}
	}
	if a.Role = !a.Role; w.oneIn(10) {
		a.Source, a.Target = nil, nil
	}
	l := w.attach(s, a)
	l.answered = true
	return l
}

func (w *whim) attach(s *whimSession, a wire.Attach) *whimLink {
	a.Handle, a.SndSettleMode, a.RcvSettleMode = uint32(len(s.links)), uint8(w.IntN(3)), uint8(w.IntN(2))
	a.MaxMessageSize = oneOf[uint64](w, 0, 0, 0, 0, 300, 1<<20+1<<17)
	l := &whimLink{Attach: a}
	s.links = append(s.links, l)
	if !s.ended {
		w.say(s.channel, &a)
	}
	return l
}

// someLink is a link of any kind. There are few names, so that some are stolen.
func (w *whim) someLink() wire.Attach {
	a := wire.Attach{Name: fmt.Sprint(w.IntN(12)), Role: wire.RoleReceiver, Source: &wire.Source{HasAddress: true}, Target: &wire.Target{HasAddress: true}}
	switch w.IntN(14) {
	case 0:
		a.Source = &wire.Source{Dynamic: true}
	case 1:
		a.Source.Address, a.Target.Address = "$management", oneOf(w, w.addresses...)
	case 2:
		a.Source.Address, a.Source.Capabilities = oneOf(w, "*", "topic:*", "glob:{q,far}", "glob:event:*"), []wire.Symbol{"fingerpost:pattern"}
	case 3:
		a.Source.Address, a.Properties = "$reply/"+w.node+"/*", wire.Map{{Key: wire.Symbol("fingerpost-reply-key"), Value: "key"}}
	case 4, 5:
		a.Name = fmt.Sprint(w.IntN(2))
		a.Source.Address, a.Properties = "event:req/E", wire.Map{{Key: wire.Symbol("from_time"), Value: oneOf(w, "", "now", "restart")}}
	case 6, 7, 8:
		a.Source.Address, a.Source.DistributionMode = oneOf(w, "q", "q", "topic:t", "event:req/E"), oneOf[wire.Symbol](w, "", "move")
		a.Source.DefaultOutcome = w.someState()
	default:
		a.Role, a.Target.Address = wire.RoleSender, oneOf(w, "", "$management", oneOf(w, w.addresses...), oneOf(w, w.addresses...))
	}
	return a
}

func (w *whim) someState() []byte {
	if w.oneIn(8) {
		return nil
	}
	return oneOf(w, isAccepted, isAccepted, isReleased, isRejected, isModified, &wire.State{Kind: wire.Received}, &wire.State{Kind: wire.Rejected},
		&wire.State{Kind: wire.Modified, UndeliverableHere: true}, &wire.State{Kind: wire.Transactional, TxnID: []byte{1}}).Append(nil)
}

// someMessage is an event and a request to the door at once.
func (w *whim) someMessage() []byte {
	size := oneOf(w, 1, 1, 1, 1, 2000, 2000, 40_000)
	if w.oneIn(40) {
		size = 1<<20 + 1<<18
	}
	m := wire.Message{
		Header:                oneOf(w, nil, nil, &wire.Header{HasTTL: true, TTL: w.Uint32N(20)}, &wire.Header{HasPriority: true, Priority: 9}),
		Properties:            &wire.Properties{To: oneOf(w, w.addresses...), HasTo: !w.oneIn(3), ReplyTo: oneOf(w, w.addresses...), HasReplyTo: true},
		ApplicationProperties: wire.Map{{Key: "operation", Value: oneOf(w, "QUERY", "GET-TYPES", "WATCH")}, {Key: "snapshot", Value: w.oneIn(2)}},
		Data:                  [][]byte{[]byte(`{"data":{"x":"` + strings.Repeat("x", size) + `"}}`)},
	}
	if w.oneIn(4) {
		m.DeliveryAnnotations = wire.Map{{Key: wire.Symbol("x-opt-fingerpost-to"), Value: oneOf[any](w, "", true, oneOf(w, w.addresses...))}}
		m.MessageAnnotations = wire.Map{
			{Key: wire.Symbol("x-opt-via"), Value: oneOf[any](w, nil, "x", wire.List{aNode})},
			{Key: wire.Symbol("x-opt-fingerpost-id"), Value: []byte{7: 0xaa, 15: byte(w.IntN(4))}},
		}
	}
	b, _ := m.Append(nil)
	return b
}

func (w *whim) act() {
	sessions := slices.DeleteFunc(slices.Clone(w.sessions[1:]), func(s *whimSession) bool { return s.ended })
	if len(sessions) == 0 || w.oneIn(300) {
		w.begin(wire.Begin{})
		return
	}
	s := oneOf(w, sessions...)
	links := slices.DeleteFunc(slices.Clone(s.links), func(l *whimLink) bool { return l.detached })
	if len(links) == 0 || w.oneIn(12) {
		w.attach(s, w.someLink())
		return
	}
	switch l := oneOf(w, links...); {
	case w.oneIn(300):
		w.end(s)
	case w.oneIn(40):
		w.detach(s, l)
	case w.oneIn(4):
		next := s.came
		if l.Role == wire.RoleSender {
			next = s.sent
		}
		first := next - min(next, w.Uint32N(10))
		w.say(s.channel, &wire.Disposition{Role: l.Role, First: first, Last: first + w.Uint32N(10), Settled: w.oneIn(2), State: w.someState()})
	case l.Role == wire.RoleSender && (len(l.rest) > 0 || l.count < l.limit):
		w.transfer(s, l)
	default:
		w.say(s.channel, &wire.Flow{
			NextIncomingID: s.nextIn, HasNextIncomingID: true, IncomingWindow: oneOf[uint32](w, 0, 1, 100, 5000), NextOutgoingID: s.nextOut,
			Handle: l.Handle, HasHandle: true, DeliveryCount: l.count, HasDeliveryCount: true,
			LinkCredit: oneOf[uint32](w, 0, 1, 20, 1<<32-1), HasLinkCredit: true, Drain: w.oneIn(5), Echo: w.oneIn(5),
		})
	}
}

// transfer sends some frames of a message.
func (w *whim) transfer(s *whimSession, l *whimLink) {
	t := wire.Transfer{Handle: l.Handle, HasSettled: true, Settled: w.oneIn(3), Aborted: w.oneIn(15)}
	if len(l.rest) == 0 {
		l.rest = w.someMessage()
		t.DeliveryID, t.HasDeliveryID, t.Tag, t.HasTag, t.Resume = s.sent, true, []byte{byte(s.sent)}, true, w.oneIn(40)
		t.MessageFormat, t.HasMessageFormat = 1, w.oneIn(20)
		l.count++
		s.sent++
	}
	for frames := oneOf(w, 1, 24); frames > 0 && len(l.rest) > 0; frames-- {
		n := min(len(l.rest), oneOf(w, w.IntN(100), 60_000, 60_000, 60_000, 60_000))
		t.More = n < len(l.rest)
		w.say(s.channel, &t, l.rest[:n]...)
		s.nextOut++
		if l.rest = l.rest[n:]; t.Aborted {
			l.rest = nil
		}
		t = wire.Transfer{Handle: l.Handle}
	}
}

// Who hands an event to a connection may be left to pass on what that has just released, and holds the lock of the events' order.
func TestAReleasedCopyGoesOnToEventsWhileEventsGoOut(t *testing.T) {
	r := startForWhims(t, "null", time.Minute)
	r.rows(row{"job", "route:worker", pick(routetable.PickFirst)}, row{"job", "event:req/Undone", pick(routetable.PickFirst)})
	event := &wire.Message{Data: [][]byte{[]byte(`{"data":{}}`)}}
	worker := r.recv("worker")
	worker.conn.Do(func() {
		s := worker.link.Session()
		s.Attach(engine.AttachOptions{Name: "news", Role: engine.RoleReceiver, SenderMode: engine.SenderSettled, Credit: 1 << 30,
			Source: &wire.Source{Address: "event:req/News", HasAddress: true}, Target: &wire.Target{}})
	})
	worker.credit(1 << 30)
	jobs, news := r.send("job"), r.send("event:req/News")
	for i := range releasedJobs {
		job := jobs.put(event, false)
		a := worker.message(i)
		worker.conn.Do(func() {
			a.incoming.Settle(isReleased)
			for range 400 { // a read in several parts
				l, _ := worker.link.Session().Attach(engine.AttachOptions{Name: fmt.Sprintf("%200d", rand.Int()), Role: engine.RoleSender})
				l.Detach(nil)
			}
		})
		news.put(event, true)
		if got := jobs.outcome(job); got != "accepted" {
			t.Fatalf("got %v, want accepted", got)
		}
	}
}
