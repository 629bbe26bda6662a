package dataplane_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

var withDLQ = dataplane.Options{DeadLetter: "DLQ", RouteWait: -1}

// why returns the reason, the address and the hop of a dead letter.
func why(m *wire.Message) string {
	var parts []string
	for _, key := range []string{"reason", "address", "hop"} {
		if v, ok := m.MessageAnnotations.Get("x-opt-dead-letter-" + key); ok {
			text, _, _ := strings.Cut(v.(string), ":") // A receiver's hop has a number that varies.
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, " ")
}

func deadError(m *wire.Message) string {
	v, _ := m.MessageAnnotations.Get("x-opt-dead-letter-error")
	return fmt.Sprint(v)
}

func expired(to string) *wire.Message {
	m := text(to, "x")
	m.Properties.AbsoluteExpiryTime, m.Properties.HasAbsoluteExpiryTime = 1000, true
	return m
}

func TestWhatBecomesADeadLetter(t *testing.T) {
	shortLived := text("X", "x")
	shortLived.Header = &wire.Header{TTL: 1, HasTTL: true, Durable: true}
	viaName := func(r *router, c ...routetable.Column) { r.rows(row{"X", "route:Y", c}) }
	for _, c := range []struct {
		name      string
		setUp     func(r *router)
		message   *wire.Message
		want, err string
		counter   string
		wasSent   bool // it fails after it was sent, which a pre-settled message cannot
	}{
		{"no route", func(*router) {}, text("X", "x"), "no-route X", "amqp:not-found: no route matches", "NoRoute", false},
		{"only a tap", func(r *router) { viaName(r, optional...); r.accepting("Y") }, text("X", "x"), "no-route X", "amqp:not-found", "NoRoute", false},
		{"no selector holds", func(r *router) { r.rows(row{"X", "null", columns(routetable.WithSelector("a = 1"))}) }, text("X", "x"), "no-route X", "amqp:not-found", "NoRoute", false},
		{"expired on arrival", func(r *router) { r.accepting("X") }, expired("X"), "expired X", "fingerpost:expired", "Expired", false},
		{"expired while queued", func(r *router) { r.recv("X") }, shortLived, "expired X link", "fingerpost:expired", "Expired", false},
		{"no credit in time", func(r *router) { viaName(r, routetable.WithTimeout(time.Millisecond)); r.recv("Y") }, text("X", "x"), "timeout X link", "within 1ms", "Timeout", false},
		{"rejected", func(r *router) { r.answering("X", isRejected) }, text("X", "x"), "rejected X link", "x:no: not me", "Rejected", true},
		{"no retry left", func(r *router) { viaName(r, routetable.WithRetry(1)); r.answering("Y", isReleased) }, text("X", "x"), "timeout X link", "released", "Timeout", true},
	} {
		for _, settled := range []bool{false, true} {
			if settled && c.wasSent {
				continue
			}
			runSimulated(t, fmt.Sprint(c.name, ", settled ", settled), func(t *testing.T) {
				r := start(t, withDLQ)
				c.setUp(r)
				dlq, s := r.accepting("DLQ"), r.send("")
				x := s.put(c.message, settled)
				got := &dlq.message(0).message
				if why(got) != c.want || !strings.Contains(deadError(got), c.err) {
					t.Errorf("got %q with the error %q, want %q with %q", why(got), deadError(got), c.want, c.err)
				}
				if !reflect.DeepEqual(got.Properties, c.message.Properties) || string(got.Data[0]) != "x" || len(got.DeliveryAnnotations) != 0 {
					t.Errorf("got %+v, with %+v", got, got.Properties)
				}
				if h := got.Header; c.message.Header != nil && (h.HasTTL || !h.Durable) {
					t.Errorf("got the header %+v", h)
				}
				if !settled && s.outcome(x) != "accepted" {
					t.Errorf("the sender got %s", s.outcome(x))
				}
				r.until("it is counted", func() bool { return r.counter("deadLetters"+c.counter) == 1 })
				if n := r.counter("droppedRefused") + r.counter("droppedExpired") + r.counter("droppedLate"); n != 0 {
					t.Errorf("%d count as dropped", n)
				}
				r.until("the memory is free", func() bool { return r.node.Kept()["memory"]+r.node.Kept()["bytes"] == 0 })
			})
		}
	}
}

func TestTheOriginalOutcomeStandsUnlessTheDeadLetterIsAccepted(t *testing.T) {
	t.Parallel()
	for name, setUp := range map[string]func(r *router){
		"it has no route":      func(*router) {},
		"it is rejected":       func(r *router) { r.answering("DLQ", isRejected) },
		"it is modified":       func(r *router) { r.answering("DLQ", isModified) },
		"only a tap gets it":   func(r *router) { r.rows(row{"DLQ", "route:TAP", optional}); r.accepting("TAP") },
		"its topic has nobody": func(r *router) { r.rows(row{"DLQ", "topic:t", nil}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t, withDLQ)
			setUp(r)
			r.answering("X", isRejected)
			s := r.send("")
			s.put(text("NOWHERE", "x"), true)
			for to, want := range map[string]string{"X": "rejected x:no", "NOWHERE": "rejected amqp:not-found"} {
				if got := s.outcome(s.put(text(to, "x"), false)); got != want {
					t.Errorf("%s: got %s, want %s", to, got, want)
				}
			}
			r.until("each has had one letter", func() bool { return r.counter("deadLettersFailed")+r.counter("deadLettersNoRoute") == 3 })
			if n := r.counter("droppedRefused"); n+r.counter("deadLettersNoRoute") != 1 {
				t.Errorf("the pre-settled message counts as dropped %d times", n)
			}
		})
	}
}

func TestEachFailedCopyHasItsOwnDeadLetter(t *testing.T) {
	t.Parallel()
	r := start(t, withDLQ)
	r.rows(row{"X", "route:A", nil}, row{"X", "route:B", columns(routetable.WithDeadLetter("OWN"))}, row{"X", "route:C", nil},
		row{"X", "route:TAP1", optional}, row{"X", "route:TAP2", append(columns(routetable.WithDeadLetter("TAPPED")), optional...)})
	for _, name := range []string{"A", "B", "TAP1", "TAP2"} {
		r.answering(name, isRejected)
	}
	slow, dlq, own, tapped, s := r.recv("C"), r.accepting("DLQ"), r.accepting("OWN"), r.accepting("TAPPED"), r.send("X")
	x := s.put(text("", "x"), false)
	for _, h := range []*manualClient{dlq, own, tapped} { // They do not wait for the slow copy.
		if got := why(&h.message(0).message); got != "rejected X link" {
			t.Errorf("got %s, want rejected X link", got)
		}
	}
	slow.credit(1)
	slow.accept(slow.message(0))
	if got := s.outcome(x); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	r.until("all copies have ended", func() bool { return r.node.Kept()["memory"] == 0 })
	if got := r.counter("deadLettersRejected"); got != 3 {
		t.Errorf("got %d dead letters, want 3", got)
	}
}

func TestTheColumnAppliesToAMessageWithoutCopies(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	r.rows(row{"X", "route:NOBODY", columns(routetable.WithDeadLetter("OWN"))})
	own, s := r.accepting("OWN"), r.send("")
	for i, m := range []*wire.Message{text("X", "x"), expired("X")} {
		if got := s.outcome(s.put(m, false)); got != "accepted" || why(&own.message(i).message) != []string{"no-route X", "expired X"}[i] {
			t.Errorf("message %d: got %s", i, got)
		}
	}
	if got := s.outcome(s.put(text("OTHER", "x"), false)); got != "rejected amqp:not-found" {
		t.Errorf("another address: got %s", got)
	}
}

func TestWhatHasNoDeadLetter(t *testing.T) {
	t.Parallel()
	r := startStreaming(t, withDLQ, "DLQ --> null")
	r.answering("MODIFIES", isModified)
	r.answering("REJECTS", isRejected)
	letter := text("REJECTS", "x")
	letter.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-dead-letter-reason"), Value: "timeout"}}
	s := r.send("")
	for want, m := range map[string]*wire.Message{"modified failed": text("MODIFIES", "x"), "rejected x:no": letter} {
		if got := s.outcome(s.put(m, false)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for to, want := range map[string]string{"REJECTS": "rejected x:no", "NOWHERE": "rejected amqp:not-found"} {
		if got := s.outcome(s.put(body(to, 2<<20), false)); got != want {
			t.Errorf("a streamed message: got %s, want %s", got, want)
		}
	}
	if got := r.counter("deadLettersImpossible"); got != 2 {
		t.Errorf("%d are counted as impossible", got)
	}
	if got := s.outcome(s.put(text("REJECTS", "x"), false)); got != "accepted" {
		t.Errorf("a letter that null discards: got %s", got)
	}
}

func TestASenderReachesTheDeadLetterOnlyByItsOwnAddresses(t *testing.T) {
	t.Parallel()
	o := withDLQ
	o.Access = accessOf(t, users.User{Name: "bob", Send: []string{"MINE"}})
	r := start(t, o, "DLQ --> null")
	s := mustSender(t, sessionOf(t, r.loginAs("bob")), "")
	old := message("SECRET", "x")
	old.Properties.AbsoluteExpiryTime = new(time.Unix(1, 0))
	for m, want := range map[*amqp.Message]string{message("MINE", "x"): "", message("SECRET", "x"): forbidden, old: "fingerpost:expired"} {
		if got := conditionOf(s.Send(within(t), m, nil)); got != want {
			t.Errorf("%s: got %q, want %q", *m.Properties.To, got, want)
		}
	}
}

func TestADeadLetterCrossesRoutersByItsName(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	next := start(t, dataplane.Options{DeadLetter: "SECOND"}, "X --> null", "SECOND --> null", "DLQ --> "+b.url)
	r := start(t, withDLQ, "DLQ --> "+next.url)
	s := r.send("")
	if got := s.outcome(s.put(expired("X"), false)); got != "accepted" {
		t.Fatalf("got %s, want accepted", got)
	}
	b.do(func() {
		if got := b.stored[0]; got.target != "DLQ" || why(got.message) != "expired X" || len(got.message.DeliveryAnnotations) != 0 {
			t.Errorf("got %+v at %q", got.message, got.target)
		}
	})
	if _, err := next.table.DeletePattern("DLQ"); err != nil {
		t.Fatal(err)
	}
	next.answering("DLQ", isRejected)
	if got := s.outcome(s.put(expired("X"), false)); got != "rejected fingerpost:expired" {
		t.Errorf("a letter that fails at the next router: got %s", got)
	}
}

func TestADeadLetterThatNobodyGetsAtTheNextRouterFails(t *testing.T) {
	t.Parallel()
	next := start(t, dataplane.Options{}, "quiet --> topic:dead")
	next.recv("selective", selecting("a = 1"))
	next.until("the receiver has a route", func() bool { return next.table.Snapshot().HasWhen() })
	for _, name := range []string{"selective", "quiet"} {
		s := start(t, dataplane.Options{DeadLetter: name}, name+" --> "+next.url).send("")
		if got := s.outcome(s.put(expired("X"), false)); got != "rejected fingerpost:expired" {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestACircleHasOneDeadLetter(t *testing.T) {
	t.Parallel()
	a, b := start(t, withDLQ), start(t, withDLQ)
	a.rows(row{"*", b.url, nil})
	b.rows(row{"X", a.url, nil}, row{"SERVED", a.url, nil})
	a.accepting("SERVED")
	dlq, s := b.accepting("DLQ"), a.send("")
	for _, to := range []string{"SERVED", "X"} {
		if got := s.outcome(s.put(text(to, "x"), false)); got != "accepted" {
			t.Errorf("%s: got %s", to, got)
		}
	}
	got := &dlq.message(0).message
	if !strings.HasPrefix(why(got), "no-route X") || !strings.HasSuffix(deadError(got), "only leads back") {
		t.Errorf("the dead letter has the annotations %v, want no-route X, and the route that leads back", got.MessageAnnotations)
	}
	if dlq.arrived() != 1 {
		t.Errorf("%d dead letters arrived, want 1", dlq.arrived())
	}
	if b.counter("deadLettersRejected") != 0 {
		t.Errorf("the second router has rejected %d dead letters, want none", b.counter("deadLettersRejected"))
	}
}

func TestAMessageThatReturnsFromAQueueIsADeadLetter(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	r := start(t, withDLQ, "X --> "+b.url+"/q", "DLQ --> "+b.url+"/dead")
	s := r.send("X")
	s.outcome(s.put(text("", "x"), false))
	if got := s.outcome(s.put(b.last(), false)); got != "accepted" || why(b.last()) != "rejected X" {
		t.Errorf("got %s, and %v", got, b.last().MessageAnnotations)
	}
}

func TestDeadLettersKeepTheirOrderAndHoldTheirSenderBack(t *testing.T) {
	t.Parallel()
	o := withDLQ
	o.LinkCredit = 10
	r := start(t, o)
	dlq, s := r.recv("DLQ"), r.send("")
	var want, got []string
	for i := range 50 {
		if i == 10 {
			r.until("the letters wait", func() bool { return r.node.Kept()["copies"] == 10 })
			if n := s.credits(); n != 0 {
				t.Errorf("the sender has %d credits", n)
			}
			dlq.credit(50)
		}
		want = append(want, fmt.Sprint(i))
		s.put(text("NOWHERE", want[i]), true)
	}
	for i := range want {
		got = append(got, string(dlq.message(i).message.Data[0]))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestADeadLetterNeedsMemory(t *testing.T) {
	t.Parallel()
	r := start(t, withDLQ, "DLQ --> null")
	x, s := r.recv("X"), r.send("X")
	x.credit(1)
	sent := s.put(text("", "x"), false)
	got := x.message(0)
	others := r.node.Budget().Account("others")
	others.Add(r.node.Budget().Limit())
	x.answer(got, isRejected)
	r.until("the letter fails", func() bool { return r.counter("deadLettersFailed") == 1 })
	others.Add(-r.node.Budget().Limit())
	if got := s.outcome(sent); got != "rejected x:no" {
		t.Errorf("got %s, want rejected x:no", got)
	}
}

func TestAnAdaptersPublishHasADeadLetterButNotItsRequest(t *testing.T) {
	if rerunSimulated(t, TestAnAdaptersPublishHasADeadLetterButNotItsRequest) {
		return
	}
	r := start(t, withDLQ)
	r.rows(row{"SLOW", "route:Y", columns(routetable.WithTimeout(time.Millisecond))})
	r.recv("Y")
	dlq, in := r.accepting("DLQ"), r.node.NewInlet(dataplane.InletOptions{})
	outcomes := make(chan dataplane.Outcome, 2)
	for _, m := range []struct {
		to        string
		onOutcome func(dataplane.Outcome)
	}{{"NOWHERE", func(o dataplane.Outcome) { outcomes <- o }}, {"SLOW", func(o dataplane.Outcome) { outcomes <- o }}, {"SLOW", nil}} {
		payload, _ := text(m.to, fmt.Sprint("publish ", m.onOutcome == nil)).Append(nil)
		if err := in.Send(payload, m.onOutcome); err != nil {
			t.Fatal(err)
		}
		in.Flush()
	}
	if first, second := <-outcomes, <-outcomes; first.Kind != wire.Rejected || second.Kind != wire.Released {
		t.Errorf("the requests got %v and %v", first, second)
	}
	if got := &dlq.message(0).message; string(got.Data[0]) != "publish true" || why(got) != "timeout SLOW link" {
		t.Errorf("got %+v", got)
	}
}
