package dataplane_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// manualClient is a client with one link that does what a test says and nothing by itself: no credit, no outcome.
type manualClient struct {
	t       testing.TB
	conn    *amqp.Conn
	link    *engine.Link
	options engine.AttachOptions
	lax     bool // takes what is no message

	// Under the connection's lock.
	changed  chan struct{}
	up       bool
	source   *wire.Source // as the answer to the attach says
	detached error
	parts    []byte
	came     []*arrival
	sent     []*dispatch
	settled  int // arrivals that the sender settled
	aborted  int
	auto     func(*arrival)  // answers in place of the test
	taken    chan<- struct{} // if set, a message is only accepted and reported here, which allocates nothing
	early    *wire.State     // the answer to a message that is not whole
	stalls   bool            // it closes its window in the middle of a message
	hasty    int             // parts that had it
	beside   int             // messages that came by other links
}

// arrival is a message that came to a client.
type arrival struct {
	incoming *engine.InDelivery
	message  wire.Message
	size     int
	raw      string // where the client is lax
	format   uint32
	settled  bool
}

// dispatch is a message that a client sent.
type dispatch struct {
	out      engine.OutDelivery
	answers  int // outcomes that came
	kind     wire.StateKind
	state    wire.State
	progress []wire.State // states that are no outcomes
	dropped  bool
}

func (h *manualClient) Opened() {
	s, err := h.conn.Engine.Begin()
	if err != nil {
		panic(err)
	}
	h.link, err = s.Attach(h.options)
	if err != nil {
		panic(err)
	}
}
func (h *manualClient) Attached(l *engine.Link) {
	h.up, h.source = true, l.Remote().Source
	h.note()
}
func (h *manualClient) Detached(_ *engine.Link, err error) {
	h.detached = fmt.Errorf("detached: %v", err)
	h.note()
}

// expectedSize guesses the size of a message from the length of the data section in its first
// part. Growing a large buffer step by step is slow under the race detector.
func expectedSize(first []byte) int {
	_, data, _ := bytes.Cut(first, []byte{0, 0x53, 0x75, 0xb0})
	if len(data) < 4 {
		return 0
	}
	return len(first) - len(data) + 4 + int(min(binary.BigEndian.Uint32(data), 64*mib))
}

func (h *manualClient) Transfer(d *engine.InDelivery, p []byte, last bool) {
	if h.stalls && !last {
		d.Link().Session().SetWindow(0)
	}
	if h.taken != nil {
		d.SettleAs(wire.Accepted)
		h.taken <- struct{}{}
		return
	}
	if d.Link() != h.link {
		h.beside++
		h.note()
		return
	}
	if h.early != nil && !last {
		d.Settle(h.early)
		h.hasty++
		h.note()
		return
	}
	if d.First {
		h.parts = make([]byte, 0, expectedSize(p))
	}
	h.parts = append(h.parts, p...)
	if !last {
		h.note()
		return
	}
	a := &arrival{incoming: d, settled: d.Settled, size: len(h.parts), format: d.Format}
	if h.lax {
		a.raw = string(h.parts)
	}
	if err := a.message.Parse(h.parts); err != nil && !h.lax {
		h.t.Error(err)
	}
	h.parts = nil
	d.Context = a
	if d.Settled {
		a.incoming = nil
	}
	h.came = append(h.came, a)
	if h.auto != nil {
		h.auto(a)
	}
	h.note()
}
func (h *manualClient) Aborted(*engine.InDelivery) { h.parts = nil; h.aborted++; h.note() }
func (h *manualClient) RemoteSettled(d *engine.InDelivery, _ []byte) {
	d.Context.(*arrival).incoming = nil
	h.settled++
	h.note()
}
func (h *manualClient) Sent(*engine.OutDelivery) { h.note() }
func (h *manualClient) Settled(d *engine.OutDelivery, k wire.StateKind, raw []byte) {
	x := d.Context.(*dispatch)
	x.answers++
	x.kind = k
	if raw != nil {
		x.state.Parse(bytes.Clone(raw))
	}
	h.note()
}
func (h *manualClient) Received(d *engine.OutDelivery, raw []byte) {
	x := d.Context.(*dispatch)
	var s wire.State
	s.Parse(bytes.Clone(raw))
	x.progress = append(x.progress, s)
	h.note()
}
func (h *manualClient) Flow(*engine.Link)            { h.note() }
func (h *manualClient) InDropped(*engine.InDelivery) { h.note() }
func (h *manualClient) OutDropped(d *engine.OutDelivery, _ bool) {
	d.Context.(*dispatch).dropped = true
	h.note()
}
func (h *manualClient) Closed(error)        { h.note() }
func (h *manualClient) AfterInput(bool)     {}
func (h *manualClient) BeforeFlush()        {}
func (h *manualClient) TakeWork() amqp.Work { return nil }

func (h *manualClient) note() { close(h.changed); h.changed = make(chan struct{}) }

// connect attaches a client's link and waits until it is there, or is refused.
func (r *router) connect(o engine.AttachOptions, cfg engine.Config) *manualClient {
	r.t.Helper()
	if o.Name == "" {
		o.Name = "hand"
	}
	cfg.ContainerID = "hand"
	h := &manualClient{t: r.t, options: o, changed: make(chan struct{})}
	_, err := amqp.Dial(within(r.t), amqp.DialOptions{Address: r.hop, Connect: networkOf(r.t).Dial, Engine: cfg}, func(c *amqp.Conn) amqp.Owner {
		h.conn = c
		return h
	})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(h.close)
	h.until("the link", func() bool { return h.up || h.detached != nil })
	return h
}

func (h *manualClient) close() { h.conn.Close(nil); <-h.conn.Done() }

// cut breaks the connection without a word.
func (h *manualClient) cut() { h.conn.Abort(fmt.Errorf("cut")); <-h.conn.Done() }

// recv attaches a receiver without credit; adjust may change how.
func (r *router) recv(address string, adjust ...func(*engine.AttachOptions)) *manualClient {
	r.t.Helper()
	o := engine.AttachOptions{Role: engine.RoleReceiver, SenderMode: engine.SenderMixed,
		Source: &wire.Source{Address: address, HasAddress: true}, Target: &wire.Target{}}
	for _, f := range adjust {
		f(&o)
	}
	return r.connect(o, engine.Config{})
}

// send attaches a sender; adjust may change how.
func (r *router) send(address string, adjust ...func(*engine.AttachOptions)) *manualClient {
	r.t.Helper()
	o := engine.AttachOptions{Role: engine.RoleSender, SenderMode: engine.SenderMixed,
		Source: wire.SendersSource("", false), Target: &wire.Target{Address: address, HasAddress: address != ""}}
	for _, f := range adjust {
		f(&o)
	}
	return r.connect(o, engine.Config{})
}

func asQueue(o *engine.AttachOptions)       { o.Source.Capabilities = []wire.Symbol{"queue"} }
func modeSecond(o *engine.AttachOptions)    { o.ReceiverMode = engine.ReceiverSecond }
func modeUnsettled(o *engine.AttachOptions) { o.SenderMode = engine.SenderUnsettled }

// until waits for what comes to be true under the connection's lock.
func (h *manualClient) until(what string, ok func() bool) {
	h.t.Helper()
	deadline := time.After(20 * time.Second)
	for {
		h.conn.Lock()
		done, changed := ok(), h.changed
		h.conn.Release()
		if done {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			h.t.Fatalf("not yet: %s", what)
		}
	}
}

func (h *manualClient) credit(n uint32) { h.conn.Do(func() { h.link.Grant(n) }) }

// message gives the nth message that came, from 0.
func (h *manualClient) message(n int) *arrival {
	h.t.Helper()
	h.until(fmt.Sprintf("message %d", n), func() bool { return len(h.came) > n })
	var a *arrival
	h.conn.Do(func() { a = h.came[n] })
	return a
}

func (h *manualClient) arrived() (n int) { h.conn.Do(func() { n = len(h.came) }); return n }

func (h *manualClient) answer(a *arrival, s *wire.State) { h.conn.Do(func() { a.incoming.Settle(s) }) }
func (h *manualClient) accept(a *arrival)                { h.answer(a, &wire.State{Kind: wire.Accepted}) }

// try sends a message if there is credit for it now.
func (h *manualClient) try(m *wire.Message, settled bool) (x *dispatch) {
	payload, err := m.Append(nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return h.tryBytes(payload, 0, settled)
}

// tryBytes sends a message of any format if there is credit for it now.
func (h *manualClient) tryBytes(payload []byte, format uint32, settled bool) (x *dispatch) {
	h.conn.Do(func() {
		if h.link.Gone() {
			return
		}
		d := &dispatch{}
		d.out.Context = d
		if h.link.Send(&d.out, settled, format, nil, payload) != engine.Refused {
			h.sent = append(h.sent, d)
			x = d
		}
	})
	return x
}

// put sends a message, when there is credit.
func (h *manualClient) put(m *wire.Message, settled bool) *dispatch {
	h.t.Helper()
	payload, err := m.Append(nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return h.putEncoded(payload, settled)
}

// putEncoded is put for a message that is encoded already. It does not copy the payload.
func (h *manualClient) putEncoded(payload []byte, settled bool) *dispatch {
	h.t.Helper()
	var x *dispatch
	deadline := time.After(20 * time.Second)
	for {
		h.conn.Lock()
		changed := h.changed
		h.conn.Release()
		if x = h.tryBytes(payload, 0, settled); x != nil {
			return x
		}
		select {
		case <-changed:
		case <-deadline:
			h.t.Fatal("no credit")
		}
	}
}

// credits is what the sender may send now.
func (h *manualClient) credits() (n int) { h.conn.Do(func() { n = int(h.link.Credit()) }); return n }

// outcome waits for the outcome of a message and names it.
func (h *manualClient) outcome(x *dispatch) string {
	h.t.Helper()
	h.until("an outcome", func() bool { return x.answers > 0 || x.dropped })
	var text string
	h.conn.Do(func() { text = x.String() })
	return text
}

func (x *dispatch) String() string {
	switch {
	case x.dropped:
		return "dropped"
	case x.kind == wire.Rejected && x.state.Error != nil:
		return "rejected " + string(x.state.Error.Condition)
	case x.kind == wire.Modified:
		text := "modified"
		if x.state.DeliveryFailed {
			text += " failed"
		}
		return text
	}
	return map[wire.StateKind]string{wire.Accepted: "accepted", wire.Rejected: "rejected", wire.Released: "released", wire.StateNone: "none"}[x.kind]
}

// copies is what an outcome tells of each copy.
func (x *dispatch) copies() []string {
	var list any
	if x.state.Error != nil {
		list, _ = x.state.Error.Info.Get("copies")
	} else {
		list, _ = x.state.Annotations.Get("x-opt-fingerpost-copies")
	}
	var out []string
	entries, _ := list.(wire.List)
	for _, e := range entries {
		m := e.(wire.Map)
		outcome, _ := m.Get("outcome")
		out = append(out, outcome.(string))
	}
	return out
}

func body(to string, size int) *wire.Message {
	m := &wire.Message{Data: [][]byte{bytes.Repeat([]byte("x"), size)}}
	if to != "" {
		m.Properties = &wire.Properties{To: to, HasTo: true}
	}
	return m
}

var (
	isAccepted = &wire.State{Kind: wire.Accepted}
	isReleased = &wire.State{Kind: wire.Released}
	isRejected = &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "x:no", Description: "not me"}}
	isModified = &wire.State{Kind: wire.Modified, DeliveryFailed: true}
)

// refusal waits until the link is detached, and returns the error.
func (h *manualClient) refusal() (text string) {
	h.t.Helper()
	h.until("the detach", func() bool { return h.detached != nil })
	h.conn.Do(func() { text = h.detached.Error() })
	return text
}

func (h *manualClient) wantAccepted(sent ...*dispatch) {
	h.t.Helper()
	for i, x := range sent {
		if got := h.outcome(x); got != "accepted" {
			h.t.Fatalf("message %d: got %s", i, got)
		}
	}
}

// wantAcceptedAtOnce also fails if simulated time passes before the outcomes come.
func (h *manualClient) wantAcceptedAtOnce(sent ...*dispatch) {
	h.t.Helper()
	began := time.Now()
	if h.wantAccepted(sent...); time.Since(began) > 0 {
		h.t.Fatalf("the outcomes took %v", time.Since(began))
	}
}

// ending returns why the client's link has ended, or "".
func (h *manualClient) ending() (text string) {
	h.conn.Do(func() {
		if h.detached != nil {
			text = fmt.Sprint(h.detached)
		}
	})
	return text
}

func (h *manualClient) isToldOfGap() bool {
	return strings.Contains(h.ending(), "amqp:connection:forced") && strings.Contains(h.ending(), "fingerpost:gap")
}

func (h *manualClient) isToldOfRemoval() bool {
	return strings.Contains(h.ending(), "amqp:connection:forced") && strings.Contains(h.ending(), "the member b is not on its cluster's list")
}

// accepts makes a receiver accept every message from now on.
func (h *manualClient) accepts() *manualClient {
	h.conn.Do(func() {
		h.auto = func(a *arrival) {
			if a.incoming != nil {
				a.incoming.Settle(isAccepted)
			}
		}
	})
	h.credit(1 << 20)
	return h
}

func (h *manualClient) mustSend(m *wire.Message, want string) {
	h.t.Helper()
	if got := h.outcome(h.put(m, false)); got != want {
		h.t.Fatalf("got %s, want %s", got, want)
	}
}

// putBytes sends a message of any format, when there is credit.
func (h *manualClient) putBytes(payload []byte, format uint32) (x *dispatch) {
	h.t.Helper()
	h.until("credit", func() bool { return h.link.Credit() > 0 })
	if x = h.tryBytes(payload, format, false); x == nil {
		h.t.Fatal("not sent")
	}
	return x
}

func (h *manualClient) answerWith(s *wire.State) {
	h.conn.Do(func() { h.auto = func(a *arrival) { a.incoming.Settle(s) } })
}

// putAll sends messages without waiting for outcomes: "good N", and "bad N" at the given places.
func (h *manualClient) putAll(n int, bad ...int) (sent []*dispatch) {
	for i := range n {
		kind := "good"
		if slices.Contains(bad, i) {
			kind = "bad"
		}
		sent = append(sent, h.put(text("", fmt.Sprintf("%s %02d", kind, i)), false))
	}
	return sent
}

// attachAnother asks for a further receiver on the client's connection, and does not wait for the answer.
func (h *manualClient) attachAnother(address string) {
	h.conn.Do(func() {
		h.up = false
		h.link.Session().Attach(engine.AttachOptions{
			Name: address, Role: engine.RoleReceiver, Source: &wire.Source{Address: address, HasAddress: true}, Target: &wire.Target{},
		})
	})
}

// putFor sends a message each second, and returns those that had credit.
func (h *manualClient) putFor(d time.Duration, settled bool) (sent []*dispatch) {
	for i := range int(d / time.Second) {
		if x := h.try(text("q", fmt.Sprint(i)), settled); x != nil {
			sent = append(sent, x)
		}
		pass(time.Second)
	}
	return sent
}

// work has a receiver take some messages one at a time, and returns the most that the broker had
// unsettled meanwhile.
func (h *manualClient) work(b *queueBroker, messages int, each time.Duration) (most int) {
	for first := h.arrived(); h.arrived() < first+messages; {
		next := h.arrived()
		h.credit(1)
		a := h.message(next)
		pass(each)
		most = max(most, b.state().unsettled)
		h.accept(a)
	}
	return most
}

// tryBegin sends the first of a message of one byte over and over, where there is credit.
func (h *manualClient) tryBegin(kind byte, settled bool) *tale {
	m := &wire.Message{Data: [][]byte{bytes.Repeat([]byte{kind}, int(kind)<<18)}}
	payload, _ := m.Append(nil)
	x := &tale{client: h, dispatch: &dispatch{}, payload: payload, told: 3 << 16, settled: settled}
	x.dispatch.out.Context = x.dispatch
	began := false
	h.conn.Do(func() {
		began = !h.link.Gone() && h.link.SendStream(&x.dispatch.out, settled, 0, nil, x) != engine.Refused
	})
	if !began {
		return nil
	}
	h.sent = append(h.sent, x.dispatch)
	return x
}

// begin sends the first n bytes of a message, when there is credit.
func (h *manualClient) begin(m *wire.Message, settled bool, n int) *tale {
	h.t.Helper()
	payload, err := m.Append(nil)
	if err != nil {
		h.t.Fatal(err)
	}
	x := &tale{client: h, dispatch: &dispatch{}, payload: payload, told: min(n, len(payload))}
	x.dispatch.out.Context = x.dispatch
	h.until("credit", func() bool { return h.link.SendStream(&x.dispatch.out, settled, 0, nil, x) != engine.Refused })
	return x
}

// awaitBytes waits until a receiver has n bytes of a message that is still coming.
func (h *manualClient) awaitBytes(n int) {
	h.t.Helper()
	h.until(fmt.Sprintf("%d bytes", n), func() bool { return len(h.parts) >= n })
}

// sibling attaches another sender, to "free", in the session of the client's.
func (h *manualClient) sibling() (l *engine.Link) {
	h.conn.Do(func() {
		l, _ = h.link.Session().Attach(engine.AttachOptions{Name: "free", Role: engine.RoleSender, SenderMode: engine.SenderMixed,
			Source: &wire.Source{}, Target: &wire.Target{Address: "free", HasAddress: true}})
	})
	return l
}

// wantMessagesPass has a hundred messages accepted by a link, one after another.
func (h *manualClient) wantMessagesPass(l *engine.Link) {
	h.t.Helper()
	payload, _ := body("", 10).Append(nil)
	for range 100 {
		y := &dispatch{}
		y.out.Context = y
		h.until("credit", func() bool { return l.Send(&y.out, false, 0, nil, payload) != engine.Refused })
		if got := h.outcome(y); got != "accepted" {
			h.t.Fatalf("got %v, want accepted", got)
		}
	}
}
