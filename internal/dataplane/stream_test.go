package dataplane_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestALargeMessageArrivesWhileItIsSent(t *testing.T) {
	t.Parallel()
	for _, settled := range []bool{false, true} {
		t.Run(fmt.Sprint("settled ", settled), func(t *testing.T) {
			r := startStreaming(t, dataplane.Options{})
			a, b := r.recv("q"), r.recv("q")
			for _, h := range []*manualClient{a, b} {
				h.auto = func(a *arrival) {
					if a.incoming != nil {
						a.incoming.SettleAs(wire.Accepted)
					}
				}
				h.credit(10)
			}
			s := r.send("q")
			m := large("", 6*mib)
			x := s.begin(m, settled, 2*mib)
			a.awaitBytes(2*mib - 64)
			b.awaitBytes(2*mib - 64)
			x.tell(mib)
			a.awaitBytes(3*mib - 64)
			if x.dispatch.answers > 0 {
				t.Fatal("answered before it was whole")
			}
			x.rest()
			for _, h := range []*manualClient{a, b} {
				if got := h.message(0); sum(&got.message) != sum(m) || got.settled != settled {
					t.Errorf("another message came, settled %v", got.settled)
				}
			}
			if settled {
				s.until("the rest is sent", func() bool { return x.dispatch.out.Link() == nil })
			} else if got := s.outcome(x.dispatch); got != "accepted" {
				t.Errorf("got %s", got)
			}
			if got := r.node.Counters()["streamed"]; got != 1 {
				t.Errorf("%d messages cut through, want 1", got)
			}
		})
	}
}

// However the sender cuts its frames and the receivers take them, all get the same bytes, and messages before and behind keep their order.
func TestALargeMessageIsTheSameForAll(t *testing.T) {
	t.Parallel()
	r := startStreaming(t, dataplane.Options{})
	var hands []*manualClient
	for i, cfg := range []engine.Config{{MaxFrameSize: 512, Window: 50}, {MaxFrameSize: 1 << 20}, {Window: 3}} {
		h := r.connect(engine.AttachOptions{Name: fmt.Sprint(i), Role: engine.RoleReceiver, SenderMode: engine.SenderMixed,
			Source: &wire.Source{Address: "q", HasAddress: true}, Target: &wire.Target{}}, cfg)
		h.auto = func(a *arrival) { a.incoming.SettleAs(wire.Accepted) }
		h.credit(100)
		hands = append(hands, h)
	}
	s := r.send("q")
	sizes := []int{10, 3 * mib, 20, 9*mib + 7, mib + 1, 30}
	var sent []*dispatch
	for _, n := range sizes {
		x := s.begin(large("", n), false, 1)
		sent = append(sent, x.dispatch)
		for x.told < len(x.payload) {
			x.tell(1 + rand.IntN(300_000))
		}
		s.until("it is sent", func() bool { return s.link.Whole(&x.dispatch.out) })
	}
	for i, x := range sent {
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("message %d: %s", i, got)
		}
	}
	for i, h := range hands {
		for j, n := range sizes {
			if got := h.message(j); sum(&got.message) != sum(large("", n)) {
				t.Errorf("receiver %d: message %d is another one", i, j)
			}
		}
	}
}

func TestAnAbortReachesEveryCopy(t *testing.T) {
	r := startStreaming(t, dataplane.Options{})
	a, b, idle := r.recv("q"), r.recv("q"), r.recv("q")
	a.credit(10)
	b.credit(10)
	s := r.send("q")
	x := s.begin(large("", 8*mib), false, 2*mib)
	a.awaitBytes(2*mib - 64)
	x.abort()
	for _, h := range []*manualClient{a, b} {
		h.until("the abort", func() bool { return h.aborted == 1 })
	}
	y := s.put(body("", 5), false)
	idle.credit(10)
	for _, h := range []*manualClient{a, b, idle} {
		if got := h.message(0); got.size > 100 {
			t.Errorf("a message of %d bytes came", got.size)
		}
		h.accept(h.message(0))
	}
	if got := s.outcome(y); got != "accepted" {
		t.Errorf("the next one: %s", got)
	}
	if x.dispatch.answers > 0 {
		t.Error("the aborted one was answered")
	}
}

func TestASenderThatIsLostAbortsItsCopies(t *testing.T) {
	for _, how := range []string{"the connection", "the link", "its data"} {
		runSimulated(t, how, func(t *testing.T) {
			var o dataplane.Options
			if how == "its data" {
				o.DeliveryTimeout = 4 * time.Second
			}
			r := startStreaming(t, o)
			a := r.recv("q")
			a.credit(10)
			s := r.send("q")
			x := s.begin(large("", 8*mib), false, 2*mib)
			a.awaitBytes(2*mib - 64)
			switch how {
			case "the connection":
				s.cut()
			case "the link":
				s.conn.Do(func() { s.link.Detach(nil) })
			default:
				if got := s.outcome(x.dispatch); got != "modified failed" {
					t.Errorf("got %s, want modified failed", got)
				}
			}
			a.until("the abort", func() bool { return a.aborted == 1 })
			other := r.send("q")
			other.put(body("", 5), true)
			a.message(0)
		})
	}
}

func TestAReceiverThatIsLostGetsOneAttempt(t *testing.T) {
	r := startStreaming(t, dataplane.Options{})
	a, b := r.recv("q"), r.recv("q")
	a.credit(10)
	b.credit(10)
	s := r.send("q")
	m := large("", 8*mib)
	x := s.begin(m, false, 2*mib)
	a.awaitBytes(mib)
	b.awaitBytes(mib)
	a.cut()
	x.rest()
	b.accept(b.message(0))
	if got := s.outcome(x.dispatch); got != "modified failed" {
		t.Errorf("got %s, want modified failed", got)
	}
	if got := fmt.Sprint(x.dispatch.copies()); got != "[modified accepted]" && got != "[accepted modified]" {
		t.Errorf("copies %s", got)
	}
	y := s.begin(m, false, 2*mib)
	b.awaitBytes(mib)
	b.cut()
	y.rest()
	if got := s.outcome(y.dispatch); got != "modified failed" {
		t.Errorf("the only copy: %s", got)
	}
}

func TestACopyOfWhichNothingHasLeftGoesToAnotherRoute(t *testing.T) {
	r := startStreaming(t, dataplane.Options{})
	a := r.recv("q", asQueue)
	s := r.send("q")
	m := large("", 5*mib)
	x := s.begin(m, false, 2*mib)
	r.until("it is looked up", func() bool { return r.node.Counters()["streamed"] == 1 })
	b := r.recv("q", asQueue)
	b.credit(1)
	a.cut()
	b.awaitBytes(mib)
	x.rest()
	got := b.message(0)
	if sum(&got.message) != sum(m) {
		t.Error("another message came")
	}
	b.accept(got)
	if got := s.outcome(x.dispatch); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
}

// While one receiver takes nothing, the others wait, but not for long; a second link of its connection goes on all the time.
func TestAStalledCopyIsAborted(t *testing.T) {
	if rerunSimulated(t, TestAStalledCopyIsAborted) {
		return
	}
	r := startStreaming(t, dataplane.Options{StalledAfter: 4 * time.Second})
	quick, stuck, idle := r.recv("q"), r.recv("q"), r.recv("q")
	quick.credit(10)
	stuck.conn.Do(func() { stuck.link.Session().SetWindow(4) })
	stuck.credit(10)
	stuck.conn.Do(func() {
		s, err := stuck.conn.Engine.Begin()
		if err != nil {
			t.Fatal(err)
		}
		s.Attach(engine.AttachOptions{Name: "beside", Role: engine.RoleReceiver, SenderMode: engine.SenderMixed, Credit: 1000,
			Source: &wire.Source{Address: "other", HasAddress: true}, Target: &wire.Target{}})
	})
	small, s := r.send("other"), r.send("q")
	x := s.begin(large("", 20*mib), false, 21*mib)
	stuck.until("some of it", func() bool { return len(stuck.parts) > 0 })
	stuck.conn.Do(func() { stuck.link.Session().SetWindow(0) })
	for i := range 40 {
		small.put(body("", 10), true)
		stuck.until("what comes beside it", func() bool { return stuck.beside > i })
	}
	if n := r.node.Counters()["stalled"]; n != 0 {
		t.Error("it has stalled already")
	}
	got := quick.message(0)
	if got.size < 20*mib {
		t.Errorf("the quick one got %d bytes", got.size)
	}
	quick.accept(got)
	if got := s.outcome(x.dispatch); got != "modified failed" {
		t.Errorf("got %s, want modified failed", got)
	}
	want := map[string]int{"accepted": 1, "modified": 1, "released": 1}
	for _, o := range x.dispatch.copies() {
		want[o]--
	}
	if want["accepted"] != 0 || want["modified"] != 0 || want["released"] != 0 {
		t.Errorf("copies %v", x.dispatch.copies())
	}
	if n := r.node.Counters()["stalled"]; n != 2 {
		t.Errorf("%d copies stalled, want 2: one takes nothing, and one has no credit", n)
	}
	stuck.conn.Do(func() { stuck.link.Session().SetWindow(1000) })
	stuck.until("the abort", func() bool { return stuck.aborted == 1 })
	idle.credit(10)
	s.put(body("", 10), true)
	for _, h := range []*manualClient{stuck, idle} {
		if got := h.message(0); got.size > 100 {
			t.Errorf("a message of %d bytes came", got.size)
		}
	}
}

// An optional copy does not hold the others up: it is aborted when it lags too far.
func TestAnOptionalCopyThatLagsIsAborted(t *testing.T) {
	r := startStreaming(t, dataplane.Options{StalledAfter: time.Minute})
	tap := r.recv("tap")
	tap.conn.Do(func() { tap.link.Session().SetWindow(4) })
	tap.credit(10)
	if _, err := r.table.Add("q", "route:tap", optional...); err != nil {
		t.Fatal(err)
	}
	quick := r.recv("q")
	quick.credit(10)
	s := r.send("q")
	x := s.begin(large("", 20*mib), false, 2*mib)
	tap.until("some of it", func() bool { return len(tap.parts) > 0 })
	tap.conn.Do(func() { tap.link.Session().SetWindow(0) })
	x.rest()
	quick.accept(quick.message(0))
	if got := s.outcome(x.dispatch); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	tap.conn.Do(func() { tap.link.Session().SetWindow(1000) })
	tap.until("the abort", func() bool { return tap.aborted == 1 })
	if n := r.node.Counters()["droppedBusy"]; n != 1 {
		t.Errorf("%d copies dropped, want 1", n)
	}
}

// A receiver's early word ends the message: the rest is thrown away, the sender is told when it has sent that, or sends nothing any more, and the link goes on.
func TestALargeMessageIsAnsweredBeforeItIsWhole(t *testing.T) {
	for _, mode := range []string{"first", "second"} {
		for _, c := range []struct {
			answer *wire.State
			want   string
		}{
			{isRejected, "rejected x:no"}, {isModified, "modified failed"}, {isReleased, "released"}, {isAccepted, "modified failed"},
		} {
			runSimulated(t, mode+" "+c.want, func(t *testing.T) {
				r := startStreaming(t, dataplane.Options{StalledAfter: time.Second})
				a := r.recv("q")
				a.early = c.answer
				a.credit(10)
				s := r.send("q", func(o *engine.AttachOptions) {
					if mode == "second" {
						o.ReceiverMode = engine.ReceiverSecond
					}
				})
				x := s.begin(large("", 8*mib), false, 2*mib)
				if got := s.outcome(x.dispatch); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
				a.conn.Do(func() { a.early = nil })
				y := s.put(body("", 5), false)
				a.accept(a.message(0))
				if got := s.outcome(y); got != "accepted" {
					t.Errorf("the next one: %s", got)
				}
			})
		}
	}
}

// Some clients look for an outcome only when they have sent all of a message, and wait for ever for one that came before.
func TestTheOutcomeComesBehindTheLastOfALargeMessage(t *testing.T) {
	r := startStreaming(t, dataplane.Options{StalledAfter: time.Minute})
	a := r.recv("q")
	a.early = isRejected
	a.credit(10)
	s := r.send("")
	for to, want := range map[string]string{"NOWHERE": "rejected amqp:not-found", "q": "rejected x:no"} {
		x := s.begin(large(to, 20*mib), false, 2*mib)
		if to == "q" {
			a.until("its word", func() bool { return a.hasty > 0 })
		} else {
			r.until("it is unrouted", func() bool { return r.counter("unrouted") == 1 })
		}
		s.conn.Do(func() {
			if x.dispatch.answers > 0 {
				t.Errorf("%s: told before all of it had come", to)
			}
		})
		x.rest()
		if got := s.outcome(x.dispatch); got != want {
			t.Errorf("%s: got %s, want %s", to, got, want)
		}
	}
}

func TestALargeMessageWaitsForARoute(t *testing.T) {
	r := startStreaming(t, dataplane.Options{})
	s := r.send("q")
	m := large("", 7*mib)
	x := s.begin(m, false, 7*mib+100)
	r.until("it waits", func() bool { return r.node.Counters()["unrouted"] == 1 })
	a := r.recv("q")
	a.credit(1)
	got := a.message(0)
	if sum(&got.message) != sum(m) {
		t.Error("another message came")
	}
	a.accept(got)
	if got := s.outcome(x.dispatch); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
}

// Over two nodes, with a time to live and the guard against loops in front of it.
func TestALargeMessageCrossesNodes(t *testing.T) {
	b := startStreaming(t, dataplane.Options{})
	a := startStreaming(t, dataplane.Options{}, "q --> amqp://"+b.hop+"/q")
	rcv := b.recv("q")
	rcv.credit(10)
	s := a.send("q")
	m := large("", 9*mib)
	m.Header = &wire.Header{TTL: 600_000, HasTTL: true}
	x := s.begin(m, false, 2*mib)
	rcv.awaitBytes(mib)
	x.rest()
	got := rcv.message(0)
	if sum(&got.message) != sum(m) || got.message.Header.TTL > 600_000 || got.message.Header.TTL < 500_000 {
		t.Errorf("another message came, ttl %d", got.message.Header.TTL)
	}
	rcv.accept(got)
	if got := s.outcome(x.dispatch); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	y := s.begin(m, false, 2*mib)
	rcv.awaitBytes(mib)
	y.abort()
	rcv.until("the abort", func() bool { return rcv.aborted == 1 })
	z := s.begin(m, false, 2*mib)
	rcv.awaitBytes(mib)
	a.node.CutPeers()
	z.rest()
	if got := s.outcome(z.dispatch); got != "modified failed" {
		t.Errorf("over a connection that broke: %s", got)
	}
}

// A receiver that says how much it takes gets no more.
func TestALargeMessageGrowsTooLargeForAReceiver(t *testing.T) {
	r := startStreaming(t, dataplane.Options{})
	a := r.connect(engine.AttachOptions{Role: engine.RoleReceiver, SenderMode: engine.SenderMixed,
		Source: &wire.Source{Address: "q", HasAddress: true}, Target: &wire.Target{}}, engine.Config{MaxMessageSize: 3 * mib})
	a.credit(10)
	s := r.send("q")
	x := s.begin(large("", 8*mib), false, 2*mib)
	a.awaitBytes(mib)
	x.rest()
	if got := s.outcome(x.dispatch); got != "rejected amqp:link:message-size-exceeded" {
		t.Errorf("got %s, want rejected amqp:link:message-size-exceeded", got)
	}
	a.until("the abort", func() bool { return a.aborted == 1 })
}

// A sender whose message nobody takes is held; another session of its connection is not.
func TestAHeldStreamHoldsItsSessionAlone(t *testing.T) {
	r := startStreaming(t, dataplane.Options{DeliveryTimeout: time.Minute}, "free --> null")
	r.recv("q")
	s := r.send("q")
	x := s.begin(large("", 20*mib), false, 2*mib)
	r.awaitSent(x, 2*mib)
	var free *engine.Link
	s.conn.Do(func() {
		session, err := s.conn.Engine.Begin()
		if err != nil {
			t.Fatal(err)
		}
		free, _ = session.Attach(engine.AttachOptions{Name: "free", Role: engine.RoleSender, SenderMode: engine.SenderMixed,
			Source: &wire.Source{}, Target: &wire.Target{Address: "free", HasAddress: true}})
	})
	s.wantMessagesPass(free) // by then it knows how narrow its window is
	x.rest()
	r.awaitSent(x, 4*mib)
	s.wantMessagesPass(free)
	if x.at > 10*mib || r.node.Counters()["spoolBytes"] > 0 {
		t.Errorf("%d bytes were taken of a message that nobody takes", x.at)
	}
}

// witness is a receiver that takes whatever comes, and knows what is whole and right.
type witness struct {
	*manualClient
	t     testing.TB
	whole map[byte]int // messages, by what they are made of
}

func (w *witness) watch(settle func(n int) *wire.State) {
	w.whole = map[byte]int{}
	w.auto = func(a *arrival) {
		kind, data := a.message.Data[0][0], a.message.Data[0]
		if bytes.Count(data, data[:1]) != len(data) || len(data) != int(kind)<<18 {
			w.t.Errorf("%d bytes of kind %d came", len(data), kind)
		}
		w.whole[kind]++
		if a.incoming != nil {
			a.incoming.Settle(settle(len(w.came)))
		}
	}
}

// Whatever senders and receivers do with large messages, and wherever in one they do it, what a receiver calls whole is whole and right, and
// at the end nothing is left over (ConsistencyCheck).
func FuzzStreams(f *testing.F) {
	for i := range streamScripts {
		script := make([]byte, 60)
		rand.NewChaCha8([32]byte{byte(i)}).Read(script)
		f.Add(script)
	}
	f.Add([]byte{0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, script []byte) { streams(t, script[:min(len(script), 200)]) })
}

func streams(t *testing.T, script []byte) {
	r := startStreaming(t, dataplane.Options{DeliveryTimeout: 300 * time.Millisecond, StalledAfter: 300 * time.Millisecond})
	receive := func(i int, queue bool) *witness {
		w := &witness{t: t}
		if queue {
			w.manualClient = r.recv("q", asQueue)
		} else {
			w.manualClient = r.recv("q")
		}
		w.watch(func(n int) *wire.State {
			return []*wire.State{isAccepted, isAccepted, isAccepted, isReleased, isRejected, isModified}[(n+i)%6]
		})
		w.credit(uint32(i * 2))
		return w
	}
	receivers := []*witness{receive(0, false), receive(1, false), receive(2, true), receive(3, true)}
	senders := []*manualClient{r.send("q"), r.send("q", modeSecond)}
	senders[1].sibling()
	tales := make([]*tale, len(senders))
	for n, b := range script {
		i, arg := int(b>>3)%len(senders), int(b>>4)
		s, x := senders[i], tales[i]
		switch w := receivers[int(b>>3)%len(receivers)]; b & 7 {
		case 0, 1, 2:
			if x != nil {
				x.tell(arg << 16)
				break
			}
			tales[i] = s.tryBegin(byte(1+arg), n%5 == 0)
		case 3:
			if x != nil {
				x.rest()
				tales[i] = nil
			}
		case 4:
			if x != nil {
				x.abort()
				tales[i] = nil
			}
		case 5:
			w.credit(uint32(arg))
		case 6:
			w.conn.Do(func() { w.link.Session().SetWindow(uint32(arg) * 2) })
		default:
			if arg < 4 {
				s.cut()
				senders[i], tales[i] = r.send("q"), nil
			} else if arg < 8 {
				w.cut()
				receivers[int(b>>3)%len(receivers)] = receive(int(b>>3)%4, arg&1 == 0)
			}
		}
	}
	for i, x := range tales {
		if x != nil && (i == 0 || x.settled || x.told < 2*mib) { // the rest of another one does not come
			x.rest()
		}
	}
	for _, w := range receivers {
		w.conn.Do(func() { w.link.Session().SetWindow(1 << 20) })
		w.credit(1000)
	}
	for _, s := range senders {
		s.until("every answer", func() bool {
			for _, x := range s.sent {
				if x.answers == 0 && x.out.Link() != nil {
					return false
				}
			}
			return true
		})
	}
}

func TestTheTimeoutOfACopyBeginsWhenALargeMessageHasLeft(t *testing.T) {
	for _, how := range []string{"whole", "taken back"} {
		runSimulated(t, how, func(t *testing.T) {
			const timeout = 10 * time.Second
			r := startStreaming(t, dataplane.Options{DeliveryTimeout: timeout, StalledAfter: time.Minute})
			to := r.recv("q")
			to.credit(1)
			x := r.send("q").begin(large("", 3*mib), false, 2*mib)
			to.awaitBytes(mib)
			r.send("q").begin(body("", 10), false, mib)
			r.until("the small message waits", func() bool { return r.queued() == 1 })
			pass(timeout / 2)
			x.tell(mib / 2) // A sender that is silent for the whole timeout is given up.
			if pass(timeout/2 + tick); r.queued() != 1 {
				t.Fatal("it is given up while the large one is on its way")
			}
			if how == "whole" {
				x.rest()
				to.accept(to.message(0))
			} else {
				x.abort()
				to.until("the abort", func() bool { return to.aborted > 0 })
			}
			if pass(timeout - tick); r.queued() != 1 {
				t.Fatal("it is given up as soon as the large one has left")
			}
			if pass(2 * tick); r.queued() != 0 {
				t.Error("it still waits a whole timeout later")
			}
		})
	}
}

func TestADrainEndsBehindALargeMessageThatIsTakenBack(t *testing.T) {
	if rerunSimulated(t, TestADrainEndsBehindALargeMessageThatIsTakenBack) {
		return
	}
	r := startStreaming(t, dataplane.Options{})
	h := r.recv("q")
	x := r.send("q").begin(large("", 4*mib), false, 2*mib)
	r.until("it waits", func() bool { return r.queued() == 1 })
	h.conn.Do(func() { h.link.Grant(5); h.link.Drain() })
	h.awaitBytes(2*mib - 64)
	x.abort()
	h.until("the credit is given back", func() bool { return h.aborted == 1 && h.link.Credit() == 0 })
}

func TestSendersOfOtherTargetsAreNotHeldUpOnTheWayToANode(t *testing.T) {
	b := startStreaming(t, dataplane.Options{}, "free --> null")
	a := startStreaming(t, dataplane.Options{}, "* --> "+b.url)
	h := b.recv("q")
	h.credit(1)
	x := a.send("q").begin(large("q", 4*mib), false, 2*mib)
	h.awaitBytes(mib)
	s := a.send("free")
	if got := s.outcome(s.put(body("free", 10), false)); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	x.rest()
	h.accept(h.message(0))
}
