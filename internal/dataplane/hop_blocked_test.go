package dataplane_test

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// hopLog collects a node's log.
type hopLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *hopLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *hopLog) count(message string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), `msg="`+message+`"`)
}

// standbyPair is a router that prefers the broker first to the broker standby.
type standbyPair struct {
	*router
	first, standby *broker
	log            hopLog
}

func startStandbyPair(t *testing.T, script brokerScript, target string) *standbyPair {
	p := &standbyPair{first: startBroker(t, script), standby: startBroker(t, brokerScript{})}
	p.router = start(t, dataplane.Options{Log: slog.New(slog.NewTextHandler(&p.log, nil))})
	p.rows(row{"*", p.first.url + target, pick(routetable.PickFirst)}, row{"*", p.standby.url + target, pick(routetable.PickFirst)})
	return p
}

// holdUp has a broker change its flow state, and returns when the router knows of that: it has then
// passed on an outcome that the broker gave later.
func (p *standbyPair) holdUp(s *manualClient, how func(*engine.Link)) {
	p.first.do(func() { p.first.script.mute = true })
	x := s.put(text("a", "before"), false)
	p.until("the first broker has a message", func() bool { return len(p.first.bodies()) == 1 })
	p.first.steer(how)
	p.first.do(func() { p.first.script.mute = false })
	p.first.steer(func(*engine.Link) {})
	s.wantAcceptedAtOnce(x)
}

func closeWindow(l *engine.Link) { l.Session().SetWindow(0) }

func TestAStandbyTakesOverFromABlockedHopUntilThatRecovers(t *testing.T) {
	for name, c := range map[string]struct {
		target, reason string
		block, unblock func(*engine.Link)
	}{
		"a closed window":   {"/q", "session window", closeWindow, func(l *engine.Link) { l.Session().SetWindow(1000) }},
		"no credit":         {"/q", "no credit", func(l *engine.Link) { l.Grant(0) }, func(l *engine.Link) { l.Grant(1000) }},
		"an anonymous link": {"", "no credit", func(l *engine.Link) { l.Grant(0) }, func(l *engine.Link) { l.Grant(1000) }},
	} {
		runSimulated(t, name, func(t *testing.T) {
			p := startStandbyPair(t, brokerScript{}, c.target)
			s := p.send("")
			p.holdUp(s, c.block)
			if pass(10 * time.Second); p.hopAt(p.first).Blocked {
				t.Fatal("it is blocked although nothing waits")
			}
			sent := []*dispatch{s.put(text("a", "one"), false), s.put(text("a", "two"), false)}
			p.until("both wait", func() bool { return p.hopAt(p.first).Depth == 2 })
			if pass(4750 * time.Millisecond); p.hopAt(p.first).Blocked || p.hopAt(p.first).Depth != 2 {
				t.Fatalf("too soon: %+v", p.hopAt(p.first))
			}
			pass(500 * time.Millisecond)
			s.wantAcceptedAtOnce(sent...)

			pass(90 * time.Second) // longer than an idle link is kept
			if h := p.hopAt(p.first); !h.Blocked || h.State != "connected" || !strings.Contains(h.Reason, c.reason) {
				t.Errorf("got %+v", h)
			}
			s.wantAcceptedAtOnce(s.put(text("a", "three"), false))

			p.first.steer(c.unblock)
			if pass(tick); p.hopAt(p.first).Blocked {
				t.Fatal("it stays blocked")
			}
			s.wantAcceptedAtOnce(s.put(text("a", "after"), false))
			if first, standby := p.first.bodies(), p.standby.bodies(); !slices.Equal(first, []string{"before", "after"}) || !slices.Equal(standby, []string{"one", "two", "three"}) {
				t.Errorf("the first has %q, and the standby %q", first, standby)
			}
			if began, ended := p.log.count("hop blocked"), p.log.count("hop no longer blocked"); began != 1 || ended != 1 {
				t.Errorf("the log has %d beginnings and %d ends", began, ended)
			}
		})
	}
}

func TestAHopThatDoesNotReadItsSocketIsBlocked(t *testing.T) {
	if rerunSimulated(t, TestAHopThatDoesNotReadItsSocketIsBlocked) {
		return
	}
	p := startStandbyPair(t, brokerScript{}, "/q")
	s := p.send("a")
	s.wantAcceptedAtOnce(s.put(text("", "before"), false))
	var sent []*dispatch
	p.first.whileFrozen(func() {
		for p.hopAt(p.first).Depth < 4 {
			sent = append(sent, s.put(body("", 256<<10), false))
			p.until("the router has it", func() bool { return p.hopAt(p.first).Waiting == len(sent) })
		}
		p.until("it is blocked", func() bool { pass(time.Second); return p.hopAt(p.first).Blocked })
		if h := p.hopAt(p.first); !strings.Contains(h.Reason, "socket") {
			t.Errorf("got %+v", h)
		}
		s.wantAcceptedAtOnce(sent[len(sent)-1])
	})
	s.wantAcceptedAtOnce(sent...)
	if got := len(p.first.bodies()) + len(p.standby.bodies()); got != 1+len(sent) {
		t.Errorf("%d of %d are stored", got, 1+len(sent))
	}
	if pass(tick); p.hopAt(p.first).Blocked {
		t.Error("it stays blocked")
	}
}

func TestNewTargetsDoNotWaitForAHopWhoseSessionIsBlocked(t *testing.T) {
	if rerunSimulated(t, TestNewTargetsDoNotWaitForAHopWhoseSessionIsBlocked) {
		return
	}
	p := startStandbyPair(t, brokerScript{}, "/$1")
	s := p.send("")
	p.holdUp(s, closeWindow)
	x := s.put(text("a", "one"), false)
	p.until("it waits", func() bool { return p.hopAt(p.first).Depth == 1 })
	pass(6 * time.Second)
	s.wantAcceptedAtOnce(x, s.put(text("b", "two"), false), s.put(text("c", "three"), false))
}

func TestOneLinkWithoutCreditDoesNotBlockItsHop(t *testing.T) {
	if rerunSimulated(t, TestOneLinkWithoutCreditDoesNotBlockItsHop) {
		return
	}
	p := startStandbyPair(t, brokerScript{starves: "full"}, "/$1")
	s := p.send("")
	x := s.put(text("full", "diverted"), false)
	for range 6 {
		s.wantAcceptedAtOnce(s.put(text("free", "flows"), false))
		pass(time.Second)
	}
	s.wantAcceptedAtOnce(x)
	if h := p.hopAt(p.first); h.Blocked || !strings.HasPrefix(h.Reason, "link to full has taken nothing") || p.log.count("link to hop blocked") != 1 {
		t.Errorf("got %+v", h)
	}
	pass(6 * time.Second)
	s.wantAcceptedAtOnce(s.put(text("new", "flows"), false))
	if got := p.standby.bodies(); !slices.Equal(got, []string{"diverted"}) {
		t.Errorf("the standby has %q", got)
	}
}

func TestACopyWithoutAnotherRouteWaitsForItsBlockedHop(t *testing.T) {
	if rerunSimulated(t, TestACopyWithoutAnotherRouteWaitsForItsBlockedHop) {
		return
	}
	b := startBroker(t, brokerScript{starves: "q"})
	r := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q")
	s := r.send("JOBS")
	x := s.put(text("", "waits"), false)
	r.until("the broker has the link", func() (ok bool) { b.do(func() { ok = len(b.links) == 1 }); return ok })
	if pass(6 * time.Second); !r.hopAt(b).Blocked {
		t.Errorf("got %+v", r.hopAt(b))
	}
	b.steer(func(l *engine.Link) { l.Grant(1) })
	s.wantAcceptedAtOnce(x)
	if pass(time.Minute); r.hopAt(b).Blocked {
		t.Error("it stays blocked")
	}
}

func TestAHopThatStillGivesOutcomesIsNotBlocked(t *testing.T) {
	if rerunSimulated(t, TestAHopThatStillGivesOutcomesIsNotBlocked) {
		return
	}
	p := startStandbyPair(t, brokerScript{mute: true, starves: "q"}, "/q")
	s := p.send("a")
	sent := s.putAll(4)
	p.until("the broker has the link", func() (ok bool) { p.first.do(func() { ok = len(p.first.links) == 1 }); return ok })
	p.first.steer(func(l *engine.Link) { l.Grant(3) })
	p.until("three are sent and one waits", func() bool { return len(p.first.bodies()) == 3 && p.hopAt(p.first).Depth == 1 })
	for _, x := range sent[:3] {
		if pass(4 * time.Second); p.hopAt(p.first).Depth != 1 {
			t.Fatalf("got %+v", p.hopAt(p.first))
		}
		p.first.steer(func(l *engine.Link) {
			c := l.Context.(*brokerLink).conn
			c.unconfirmed[0].Settle(isAccepted)
			c.unconfirmed = c.unconfirmed[1:]
		})
		s.wantAcceptedAtOnce(x)
	}
	pass(6 * time.Second)
	s.wantAcceptedAtOnce(sent[3])
}
