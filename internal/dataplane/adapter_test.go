package dataplane_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// pens are the outlets of a scheme: each keeps what it gets until it is told to settle it.
type pens struct{ of map[string]*pen }

func (p *pens) Outlet(hop *routetable.Hop, _ *routetable.Route, _ string) dataplane.Outlet {
	if x := p.of[hop.Name]; x != nil {
		return x
	}
	return nil
}

// pen is one hop of another protocol.
type pen struct {
	mu      sync.Mutex
	away    bool
	full    error // what Deliver says
	kept    []*dataplane.Copy
	accepts bool // at once
	got     int
}

func (p *pen) Present() bool { p.mu.Lock(); defer p.mu.Unlock(); return !p.away }
func (p *pen) Busy() int     { p.mu.Lock(); defer p.mu.Unlock(); return len(p.kept) }
func (p *pen) Deliver(batch []*dataplane.Copy) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.full != nil {
		return 0, p.full
	}
	p.got += len(batch)
	for _, c := range batch {
		if !p.accepts {
			c.Keep()
			p.kept = append(p.kept, c)
		}
	}
	if p.accepts {
		list := slices.Clone(batch)
		p.mu.Unlock()
		for _, c := range list {
			c.Settle(dataplane.Outcome{Kind: wire.Accepted})
		}
		p.mu.Lock()
	}
	return len(batch), nil
}

// take gives the nth copy that came, from 0.
func (p *pen) take(t *testing.T, n int) *dataplane.Copy {
	t.Helper()
	var kept []*dataplane.Copy
	poll.Eventually(t, fmt.Sprintf("copy %d comes", n), func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		kept = p.kept
		return len(kept) > n
	})
	return kept[n]
}

// penned is a router with the hops peer:a and peer:b.
func penned(t *testing.T, o dataplane.Options, rows ...string) (r *router, a, b *pen) {
	a, b = &pen{}, &pen{}
	r = start(t, o, rows...)
	r.node.Handle("peer", &pens{map[string]*pen{"a": a, "b": b}})
	return r, a, b
}

// outcomes collects what an inlet is told.
type outcomes struct {
	mu  sync.Mutex
	got []string
}

func (o *outcomes) told(x dataplane.Outcome) {
	text := fmt.Sprint(x.Kind)
	if x.State != nil && x.State.Error != nil {
		text += " " + string(x.State.Error.Condition)
	}
	o.mu.Lock()
	o.got = append(o.got, text)
	o.mu.Unlock()
}

func (o *outcomes) list() []string { o.mu.Lock(); defer o.mu.Unlock(); return slices.Clone(o.got) }

// A message of an AMQP client goes to a hop of another protocol, as it was; the hop's outcome is the sender's.
func TestOutletOfAnotherProtocol(t *testing.T) {
	r, a, _ := penned(t, dataplane.Options{}, "A --> peer:a")
	s := r.send("A")
	m := body("A", 10)
	m.Properties.ContentType = "application/json"
	m.ApplicationProperties = wire.Map{{Key: "k", Value: "v"}}
	x := s.put(m, false)
	c := a.take(t, 0)
	data, kind, ok := c.Message().Data()
	if !ok || kind != "application/json" || len(data) != 10 {
		t.Errorf("Data returns %q of type %q, %v; want 10 bytes of application/json", data, kind, ok)
	}
	if c.Hop().Text != "peer:a" {
		t.Errorf("the copy is for the hop %s, want peer:a", c.Hop().Text)
	}
	if c.Message().Source() != nil {
		t.Errorf("the message has the source %v, want none", c.Message().Source())
	}
	if v, ok := c.Message().Property("k"); !ok || v != "v" {
		t.Errorf("property k: got %q, %v", v, ok)
	}
	c.Settle(dataplane.Rejected(wire.CondNotAllowed, "not here"))
	if got := s.outcome(x); got != "rejected amqp:not-allowed" {
		t.Errorf("got %s, want rejected amqp:not-allowed", got)
	}
}

// The rows of a first group are hops of other protocols: an absent one is passed over, and one that is gone or full is too.
func TestOutletsStandIn(t *testing.T) {
	for name, set := range map[string]func(*pen){
		"away": func(p *pen) { p.away = true },
		"gone": func(p *pen) { p.full = dataplane.ErrGone },
		"busy": func(p *pen) { p.full = dataplane.ErrBusy },
	} {
		t.Run(name, func(t *testing.T) {
			r, a, b := penned(t, dataplane.Options{})
			first := routetable.WithPick(routetable.PickFirst)
			r.rows(row{"A", "peer:a", []routetable.Column{first}}, row{"A", "peer:b", []routetable.Column{first}})
			set(a)
			s := r.send("A")
			x := s.put(body("A", 10), false)
			b.take(t, 0).Settle(dataplane.Outcome{Kind: wire.Accepted})
			if got := s.outcome(x); got != "accepted" {
				t.Errorf("got %s, want accepted", got)
			}
		})
	}
}

// What comes by an inlet goes wherever its address leads, and the outcome is told when all hops have theirs.
func TestInlet(t *testing.T) {
	r, a, _ := penned(t, dataplane.Options{}, "A --> peer:a")
	h := r.recv("A")
	h.credit(10)
	in := r.node.NewInlet(dataplane.InletOptions{Source: "there"})
	var told outcomes
	payload := encoded(t, body("A", 10))
	if err := in.Send(payload, told.told); err != nil {
		t.Fatal(err)
	}
	in.Flush()
	clear(payload) // the reader's buffer is used again
	c := a.take(t, 0)
	if data, _, ok := c.Message().Data(); !ok || len(data) != 10 || c.Message().Source() != any("there") {
		t.Errorf("got %q, %v, %v", data, ok, c.Message().Source())
	}
	c.Settle(dataplane.Outcome{Kind: wire.Accepted})
	got := h.message(0)
	if list := told.list(); len(list) != 0 {
		t.Errorf("told %v before the receiver had it", list)
	}
	h.accept(got)
	r.until("the outcome", func() bool { return len(told.list()) == 1 })
	if list := told.list(); list[0] != "accepted" {
		t.Errorf("told %v", list)
	}
}

// What an inlet sends that cannot go is answered at once.
func TestInletRefuses(t *testing.T) {
	r, a, _ := penned(t, dataplane.Options{}, "A --> peer:a", "topic:t --> peer:a")
	in := r.node.NewInlet(dataplane.InletOptions{})
	topics := r.node.NewInlet(dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfSchemes("topic")}})
	var told outcomes
	send := func(in *dataplane.Inlet, m *wire.Message) {
		t.Helper()
		if err := in.Send(encoded(t, m), told.told); err != nil {
			t.Fatal(err)
		}
		in.Flush()
	}
	send(in, body("nowhere", 10))
	send(in, body("topic:t", 10))
	late := body("A", 10)
	late.Properties.AbsoluteExpiryTime, late.Properties.HasAbsoluteExpiryTime = wire.Timestamp(time.Now().Add(-time.Second).UnixMilli()), true
	send(in, late)
	if got, want := told.list(), []string{"rejected amqp:not-found", "rejected amqp:unauthorized-access", "rejected fingerpost:expired"}; !slices.Equal(got, want) {
		t.Errorf("told %v, want %v", got, want)
	}
	if err := in.Send([]byte("no message"), told.told); err == nil {
		t.Error("took what is no message")
	}
	if err := in.Send(encoded(t, body("A", 1<<20)), told.told); !errors.Is(err, dataplane.ErrTooLarge) {
		t.Errorf("a large one: got %v", err)
	}
	send(topics, body("topic:t", 10))
	a.take(t, 0).Settle(dataplane.Outcome{Kind: wire.Accepted})
	if got := len(told.list()); got != 4 {
		t.Errorf("told %d outcomes, want 4", got)
	}
}

// What an inlet says by the way goes to who wants it, and is not told among what is unrouted where nobody does.
func TestInletOfAsides(t *testing.T) {
	r, a, _ := penned(t, dataplane.Options{}, "A --> peer:a")
	in := r.node.NewInlet(dataplane.InletOptions{Asides: true})
	for _, to := range []string{"nowhere", "A"} {
		if err := in.Send(encoded(t, body(to, 10)), nil); err != nil {
			t.Fatal(err)
		}
		in.Flush()
	}
	a.take(t, 0).Settle(dataplane.Outcome{Kind: wire.Accepted})
	if c, all := r.node.Counters(), r.node.Unrouted(); len(all) != 0 || c["unrouted"]+c["notWired"]+c["droppedRefused"] != 0 {
		t.Errorf("got %v, %v", all, c)
	}
}

// Nothing holds back who sends by an inlet without wanting outcomes: a hop that takes nothing drops at its hard limit.
func TestInletIsDroppedAtTheHardLimit(t *testing.T) {
	r := start(t, dataplane.Options{HardQueue: 5})
	h := r.recv("A")
	in := r.node.NewInlet(dataplane.InletOptions{})
	payload := encoded(t, body("A", 10))
	for range 20 {
		if err := in.Send(payload, nil); err != nil {
			t.Fatal(err)
		}
		in.Flush()
	}
	h.credit(100)
	h.message(4)
	if got := r.node.Counters()["droppedBusy"]; got != 15 {
		t.Errorf("%d were dropped, want 15; counters %v", got, r.node.Counters())
	}
}

// Sending costs no memory once all has been sent once.
func TestInletAllocatesNothing(t *testing.T) {
	r := start(t, dataplane.Options{}, "A --> null")
	in := r.node.NewInlet(dataplane.InletOptions{})
	payload := encoded(t, body("A", 100))
	told := func(dataplane.Outcome) {}
	if n := testing.AllocsPerRun(1000, func() {
		in.Send(payload, nil)
		in.Send(payload, told)
		in.Flush()
	}); n > allocationsAllowed {
		t.Errorf("%v allocations", n)
	}
}

// rowPens are a pen for each pattern.
type rowPens struct {
	made map[string]*pen
}

func (p *rowPens) Outlet(hop *routetable.Hop, row *routetable.Route, name string) dataplane.Outlet {
	name = row.Pattern + " " + name + " " + hop.Name
	if p.made[name] == nil {
		p.made[name] = &pen{accepts: true}
	}
	return p.made[name]
}

// A hop of such a scheme gets a copy for each pattern of it that fits, and one for each pattern however many rows say it.
func TestOutletForEachPattern(t *testing.T) {
	r := start(t, dataplane.Options{})
	s := &rowPens{made: map[string]*pen{}}
	r.node.Handle("peer", s)
	var rows []row
	for _, pattern := range []string{"topic:a/b", "topic:a/*", "topic:**"} {
		for _, origin := range []string{"peer:a/1", "peer:a/2"} {
			rows = append(rows, row{pattern, "peer:a", []routetable.Column{routetable.WithOrigin(origin)}})
		}
	}
	r.rows(rows...)
	r.rows(row{"news", "topic:a/b", nil})
	in := r.node.NewInlet(dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfSchemes("topic")}})
	for _, to := range []string{"topic:a/b", "news"} {
		if err := in.Send(encoded(t, body(to, 10)), nil); err != nil {
			t.Fatal(err)
		}
	}
	in.Flush()
	for _, pattern := range []string{"topic:a/b", "topic:a/*", "topic:**"} {
		if p := s.made[pattern+" topic:a/b a"]; p == nil || p.got != 2 {
			t.Errorf("%s: got %+v", pattern, p)
		}
	}
}
