package dataplane_test

import (
	"context"
	"crypto/ed25519"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// splitNetwork passes nothing on the connections that it has dialled while it is split. Those connections
// never recover.
type splitNetwork struct {
	dataplane.Network
	isSplit atomic.Bool
}

type splitConn struct {
	net.Conn
	n      *splitNetwork
	isDead atomic.Bool
}

func (n *splitNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.isSplit.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &splitConn{Conn: c, n: n}, nil
}

func (c *splitConn) dead() bool {
	c.isDead.CompareAndSwap(false, c.n.isSplit.Load())
	return c.isDead.Load()
}

func (c *splitConn) Write(p []byte) (int, error) {
	if c.dead() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *splitConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.dead() {
			return n, err
		}
	}
}

// pair is two members, a and b, that the test can split.
type pair struct {
	cluster
	t       *testing.T
	network *splitNetwork
	options dataplane.Options
	state   [2]string
}

func startPair(t *testing.T, o dataplane.Options) *pair {
	p := &pair{t: t, cluster: make(cluster, 2), network: &splitNetwork{Network: networkOf(t)}, options: o, state: [2]string{t.TempDir(), t.TempDir()}}
	p.options.Network = p.network
	for i := range 2 {
		p.open(i, dataplane.NewID(), "127.0.0.1:0")
	}
	p.introduce()
	return p
}

// open starts a member on its state directory.
func (p *pair) open(i int, id, address string) {
	table, err := routetable.Open(p.state[i], nil)
	if err != nil {
		p.t.Fatal(err)
	}
	o := p.options
	o.ID = id
	n := dataplane.New(admin.New(table, admin.Options{}), o)
	n.AwaitMembers()
	at, err := n.Listen(address)
	if err != nil {
		p.t.Fatal(err)
	}
	r := &router{t: p.t, node: n, table: table, url: "amqp://" + at.String(), hop: at.String()}
	p.cluster[i] = r
	p.t.Cleanup(func() { r.stop(time.Second) })
}

func (r *router) stop(grace time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	r.node.Stop(ctx)
	r.table.Close()
}

func (p *pair) restart(i int, isReplaced bool) {
	old := p.cluster[i]
	old.stop(time.Second)
	id := old.node.ID()
	if isReplaced {
		id, p.state[i] = dataplane.NewID(), p.t.TempDir()
	}
	p.open(i, id, old.hop)
	if err := p.cluster[i].node.SetMembers(memberName(i), keyOf(memberName(i)), p.list()); err != nil {
		p.t.Fatal(err)
	}
}

func TestASilentMemberIsAHopThatIsDown(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		a, b := p.cluster[0], p.cluster[1]
		subscriber, leaver := b.accepting("topic:t"), b.accepting("left")
		b.recv("work", asQueue).accepts()
		worker := a.recv("work", asQueue)
		p.awaitAgreement()
		p.network.isSplit.Store(true)
		pass(8 * time.Second)
		leaver.close()
		if m := a.node.Members(); len(m) != 1 || m[0].Connected || m[0].Reason == "" {
			t.Errorf("got %+v", m)
		}

		s := a.send("")
		x := s.put(body("topic:t", 1), false)
		worker.accepts()
		s.mustSend(body("work", 1), "accepted")
		if pass(10 * time.Second); x.answers != 0 {
			t.Fatalf("a copy for the silent member has ended %s", x)
		}
		p.network.isSplit.Store(false)
		if got := s.outcome(x); got != "accepted" || subscriber.arrived() != 1 {
			t.Errorf("got %s, and %d messages", got, subscriber.arrived())
		}
		p.awaitAgreement()
		if pass(time.Minute); subscriber.ending() != "" || !a.node.Members()[0].Connected {
			t.Errorf("got %q, and %+v", subscriber.ending(), a.node.Members())
		}
	})
}

func TestACopyThatWaitsForAForgottenMemberIsNotAccepted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{ForgetAfter: 10 * time.Second})
		p.cluster[1].accepting("topic:t")
		p.awaitAgreement()
		p.network.isSplit.Store(true)
		pass(8 * time.Second)
		s := p.cluster[0].send("topic:t")
		if got := s.outcome(s.put(body("", 1), false)); got != "released" || len(p.cluster[0].routesOf("member:")) != 0 {
			t.Errorf("got %s, and the routes %q", got, p.cluster[0].routesOf("member:"))
		}
	})
}

func TestAGapIsReportedIfAndOnlyIfAMemberMayHaveMadeOne(t *testing.T) {
	const long = 45 * time.Second
	for name, c := range map[string]struct {
		forgetAfter, split          time.Duration
		accepts, restarts, replaced bool
		want                        bool
	}{
		"a long partition":                    {split: long, accepts: true, want: true},
		"forgetting at once":                  {forgetAfter: -1, split: 8 * time.Second, accepts: true, want: true},
		"nothing accepted":                    {split: long},
		"a restart after accepting":           {split: long, accepts: true, restarts: true, want: true},
		"a restart after accepting nothing":   {split: long, restarts: true},
		"a plain restart":                     {accepts: true, restarts: true},
		"a plain replacement":                 {accepts: true, restarts: true, replaced: true, want: true},
		"a replacement that cannot know what": {split: long, restarts: true, replaced: true, want: true},
	} {
		runSimulated(t, name, func(t *testing.T) {
			p := startPair(t, dataplane.Options{ForgetAfter: c.forgetAfter})
			b := p.cluster[1]
			subscriber, worker, tap := b.accepting("topic:t"), b.recv("work", asQueue), b.recv("seen", withCapability("fingerpost:tap"))
			p.awaitAgreement()
			p.network.isSplit.Store(c.split > 0)
			if pass(c.split); c.accepts {
				p.cluster[0].send("").mustSend(body("topic:t", 1), "accepted")
			}
			if c.restarts {
				p.restart(0, c.replaced)
			}
			p.network.isSplit.Store(false)
			if pass(15 * time.Second); subscriber.isToldOfGap() != c.want || worker.ending()+tap.ending() != "" {
				t.Fatalf("the subscriber has %q, the worker %q and the tap %q", subscriber.ending(), worker.ending(), tap.ending())
			}

			next := b.accepting("topic:t")
			p.awaitAgreement()
			p.restart(0, false)
			if pass(15 * time.Second); next.ending() != "" {
				t.Errorf("the gap was told again: %s", next.ending())
			}
		})
	}
}

func TestAMemberThatIsRestoredWithItsNodeIDCountsAsReplaced(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		subscriber, old := p.cluster[1].accepting("topic:t"), p.cluster[0]
		p.awaitAgreement()
		p.network.isSplit.Store(true)
		pass(45 * time.Second)
		old.send("").mustSend(body("topic:t", 1), "accepted")
		old.stop(time.Second)
		p.state[0] = t.TempDir()
		p.open(0, old.node.ID(), old.hop)
		key, list := keyOf("restored"), p.list()
		list[0].Key = key.Public().(ed25519.PublicKey)
		p.give(1, list)
		if err := p.cluster[0].node.SetMembers("a", key, list); err != nil {
			t.Fatal(err)
		}
		p.network.isSplit.Store(false)
		if pass(15 * time.Second); !subscriber.isToldOfGap() {
			t.Errorf("the subscriber has %d messages, and %q", subscriber.arrived(), subscriber.ending())
		}
	})
}

func TestAReceiverThatAttachesBeforeAReplacementHasJoinedIsToldOfTheGap(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		p.cluster[1].stop(time.Second)
		p.state[1] = t.TempDir()
		p.open(1, dataplane.NewID(), p.cluster[1].hop)
		early := p.cluster[1].accepting("topic:t")
		p.cluster[0].send("").mustSend(body("topic:t", 1), "accepted")
		pass(2 * time.Second)
		p.introduce()
		if pass(time.Second); !early.isToldOfGap() {
			t.Errorf("it has %d messages, and %q", early.arrived(), early.ending())
		}
	})
}

func TestAMemberThatHasNotJoinedAcceptsNothingForWantOfAReceiver(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		subscriber := p.cluster[1].accepting("topic:t")
		p.network.isSplit.Store(true)
		p.restart(0, false)
		a := p.cluster[0]
		a.accepting("own")
		s := a.send("")
		x := s.put(body("topic:t", 1), false)
		if pass(10 * time.Second); a.node.Joined() || x.answers != 0 {
			t.Fatalf("joined is %v, and the message has ended %s", a.node.Joined(), x)
		}
		p.network.isSplit.Store(false)
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("after the split, the message is %s, want accepted", got)
		}
		if !a.node.Joined() {
			t.Error("after the split, the member has not joined, want it joined")
		}
		if subscriber.arrived() != 1 || subscriber.ending() != "" {
			t.Errorf("the subscriber has %d messages and the ending %q, want 1 and none", subscriber.arrived(), subscriber.ending())
		}

		p.network.isSplit.Store(true)
		p.restart(0, false)
		a = p.cluster[0]
		a.accepting("own")
		if a.send("own").mustSend(body("", 1), "accepted"); a.node.Joined() {
			t.Error("it has given up too early")
		}
		if pass(30 * time.Second); !a.node.Joined() {
			t.Error("it has not given up")
		}
	})
}

func TestAMessageThatWaitedForAMembersRoutesMakesNoGap(t *testing.T) {
	for name, c := range map[string]struct {
		address string
		lose    func(*pair) // makes a lose b's routes
	}{
		"after a restart":                {"topic:t", func(p *pair) { p.restart(0, false) }},
		"after the member was forgotten": {"work", func(*pair) { pass(45 * time.Second) }},
	} {
		runSimulated(t, name, func(t *testing.T) {
			p := startPair(t, dataplane.Options{})
			subscriber, worker := p.cluster[1].accepting("topic:t"), p.cluster[1].recv("work", asQueue).accepts()
			p.awaitAgreement()
			p.network.isSplit.Store(true)
			c.lose(p)
			a := p.cluster[0]
			s := a.send(c.address)
			x := s.put(body("", 1), false)
			if pass(3 * time.Second); x.answers != 0 {
				t.Fatalf("the message has ended %s", x)
			}

			// The message finds b's routes before a has noted that they are complete.
			defer a.table.OnChange(func(routetable.Change) { a.node.Recheck() })()
			p.network.isSplit.Store(false)
			got := s.outcome(x)
			pass(time.Second)
			if arrived := subscriber.arrived() + worker.arrived(); got != "accepted" || arrived != 1 || subscriber.ending() != "" {
				t.Errorf("got %s, %d messages, and %q", got, arrived, subscriber.ending())
			}
		})
	}
}

func TestAMemberThatShutsDownSendsItsClientsAway(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		a, b := p.cluster[0], p.cluster[1]
		idle, sender, busy := b.accepting("topic:idle"), b.send("q"), b.recv("topic:busy")
		busy.credit(10)
		p.awaitAgreement()
		s := a.send("")
		first := s.put(body("topic:busy", 1), false)
		held := busy.message(0)
		go b.stop(time.Minute)
		if pass(100 * time.Millisecond); idle.ending() == "" || sender.ending() == "" || busy.ending() != "" {
			t.Fatalf("the idle receiver has %q, the sender %q and the busy receiver %q", idle.ending(), sender.ending(), busy.ending())
		}
		second := s.put(body("topic:busy", 2), false)
		if pass(5 * time.Second); second.answers != 0 {
			t.Fatalf("a message has ended %s while the receiver's link is open", second)
		}
		busy.accept(held)
		if got := s.outcome(first); got != "accepted" {
			t.Errorf("the message in flight: got %s", got)
		}
		if pass(time.Second); busy.ending() == "" || second.answers == 0 || len(a.routesOf("member:")) != 0 {
			t.Errorf("the receiver has %q, the next message is %s, and the routes are %q", busy.ending(), second, a.routesOf("member:"))
		}
	})
}

func TestTheStoredListOfGapsOpens(t *testing.T) {
	for stored, want := range map[string]bool{
		`{"version":1,"members":["b"]}`: true,
		`{"version":1,"members":[]}`:    false,
		`{"version":2}`:                 true,
		``:                              true,
		`damaged`:                       true,
	} {
		runSimulated(t, stored, func(t *testing.T) {
			p := startPair(t, dataplane.Options{})
			subscriber := p.cluster[1].accepting("topic:t")
			p.awaitAgreement()
			if err := p.cluster[0].table.WriteValue("missed-members", []byte(stored)); err != nil {
				t.Fatal(err)
			}
			p.restart(0, false)
			if pass(5 * time.Second); subscriber.isToldOfGap() != want {
				t.Errorf("the subscriber has %q", subscriber.ending())
			}
		})
	}
}

func TestAMessageWaitsUntilItsGapIsOnDiskAndItsConnectionDoesNot(t *testing.T) {
	p := startPair(t, patient)
	a, s := p.cluster[0], p.cluster[0].send("")
	p.cluster[1].accepting("topic:t")
	p.awaitAgreement()
	resume := a.node.StallGapRecord()
	p.cluster[1].stop(time.Second)
	a.until("b is forgotten", func() bool { return len(a.routesOf("member:")) == 0 })
	x := s.put(body("topic:t", 1), false)
	a.until("the message is held", func() bool { return a.node.Kept()["limited"] == 1 })
	resume()
	got := s.outcome(x)
	if stored, err := a.table.ReadValue("missed-members"); got != "accepted" || !strings.Contains(string(stored), `["b"]`) {
		t.Errorf("got %s, and the state directory has %s: %v", got, stored, err)
	}
}

func TestAFullDiskLosesNoGapAndStopsNoMessage(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		subscriber := p.cluster[1].accepting("topic:t")
		p.awaitAgreement()
		p.cluster[0].node.FillDisk(1)
		p.network.isSplit.Store(true)
		pass(45 * time.Second)
		p.cluster[0].send("").mustSend(body("topic:t", 1), "accepted")
		p.restart(0, false)
		p.network.isSplit.Store(false)
		if pass(15 * time.Second); !subscriber.isToldOfGap() {
			t.Fatalf("the subscriber has %d messages, and %q", subscriber.arrived(), subscriber.ending())
		}

		next := p.cluster[1].accepting("topic:t")
		p.awaitAgreement()
		p.cluster[0].node.FillDisk(1)
		p.cluster[0].send("").mustSend(body("topic:t", 2), "accepted")
		p.restart(0, false)
		if pass(15 * time.Second); next.ending() != "" {
			t.Errorf("a plain restart on a full disk has made a gap: %s", next.ending())
		}
	})
}

func TestAMemberThatCannotRecordAGapAcceptsNothing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{DeliveryTimeout: 5 * time.Second})
		a := p.cluster[0]
		own, s := a.accepting("topic:t"), a.send("")
		p.awaitAgreement()
		free := a.node.FillDisk(0)
		s.mustSend(body("topic:t", 1), "accepted") // It makes no gap.
		p.network.isSplit.Store(true)
		pass(45 * time.Second)
		s.mustSend(body("topic:t", 2), "released")
		s.put(body("topic:t", 3), true)
		if pass(time.Second); own.arrived() != 2 {
			t.Errorf("the receiver has %d messages, and should have the first and the pre-settled one", own.arrived())
		}
		x := s.put(body("topic:t", 4), false)
		pass(time.Second)
		if free(); s.outcome(x) != "accepted" {
			t.Errorf("a message that waited for the disk has ended %s", x)
		}
	})
}

func TestAStartingMemberHasJoinedOnlyWhenTheOthersHaveReachedIt(t *testing.T) {
	// move restarts b at a new address, while a goes on dialling the old one.
	move := func(p *pair) (a, b *router) {
		old := p.cluster[1]
		old.stop(time.Second)
		p.open(1, old.node.ID(), "127.0.0.1:0")
		a, b = p.cluster[0], p.cluster[1]
		if err := b.node.SetMembers("b", keyOf("b"), p.list()); err != nil {
			p.t.Fatal(err)
		}
		if pass(20 * time.Second); !b.node.Members()[0].Connected || b.node.Joined() || !a.node.Joined() {
			p.t.Fatalf("b sees %+v; b has joined: %t, and a: %t", b.node.Members(), b.node.Joined(), a.node.Joined())
		}
		return a, b
	}
	t.Run("the other member finds it", func(t *testing.T) {
		simulated(t, func(t *testing.T) {
			p := startPair(t, dataplane.Options{})
			_, b := move(p)
			if p.introduce(); !b.node.Joined() {
				t.Error("b has not joined")
			}
		})
	})
	t.Run("it gives up", func(t *testing.T) {
		simulated(t, func(t *testing.T) {
			_, b := move(startPair(t, dataplane.Options{}))
			if pass(11 * time.Second); !b.node.Joined() {
				t.Error("b still waits after ForgetAfter")
			}
		})
	})
	t.Run("a member that starts later does not count", func(t *testing.T) {
		simulated(t, func(t *testing.T) {
			p := startPair(t, dataplane.Options{})
			old, stale := p.cluster[0], p.list()
			old.stop(time.Second)
			p.cluster[1].stop(time.Second)
			p.open(1, p.cluster[1].node.ID(), "127.0.0.1:0")
			b := p.cluster[1]
			if err := b.node.SetMembers("b", keyOf("b"), p.list()); err != nil {
				t.Fatal(err)
			}
			pass(2 * time.Second)
			p.open(0, old.node.ID(), old.hop)
			if err := p.cluster[0].node.SetMembers("a", keyOf("a"), stale); err != nil {
				t.Fatal(err)
			}
			if pass(5 * time.Second); !b.node.Members()[0].Connected || !b.node.Joined() {
				t.Errorf("b sees %+v, and has joined: %t", b.node.Members(), b.node.Joined())
			}
		})
	})
}

func TestARouterThatIsNotOnTheListHasNotJoined(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		r.node.AwaitMembers()
		own, s := r.accepting("own"), r.send("")
		x := s.put(body("own", 1), false)
		if pass(8 * time.Second); own.arrived() != 0 {
			t.Error("a message was routed while the list could still come")
		}
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("got %s, want accepted", got)
		}
		if pass(30 * time.Second); !r.node.Joined() {
			t.Error("it has not given up on the list")
		}

		if err := r.node.SetMembers("a", keyOf("a"), nil); err != nil {
			t.Fatal(err)
		}
		x = s.put(body("topic:t", 1), false)
		if pass(time.Minute); r.node.Joined() || s.outcome(x) != "released" {
			t.Errorf("joined is %v, and a message that nobody gets has ended %s", r.node.Joined(), x)
		}
	})
}

func TestRemovingAMemberReportsTheGapsThatItCannot(t *testing.T) {
	for name, before := range map[string]func(*pair){
		"in reach": func(*pair) {},
		"silent":   func(p *pair) { p.network.isSplit.Store(true) },
		"restarted unseen after its goodbye": func(p *pair) {
			p.cluster[1].stop(time.Second)
			p.network.isSplit.Store(true)
			p.restart(1, false)
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			p := startPair(t, dataplane.Options{})
			stays, leaves := p.cluster[0].accepting("topic:t"), p.cluster[1].accepting("topic:t")
			p.awaitAgreement()
			before(p)
			pass(time.Minute)
			p.cluster[1].send("").mustSend(body("topic:t", 1), "accepted")
			for i, list := range [][]dataplane.Member{p.list()[:1], nil} {
				p.give(i, list)
			}
			if pass(100 * time.Millisecond); !stays.isToldOfGap() || leaves.ending() == "" {
				t.Errorf("the receiver at the member that stays has %q, and the other %q", stays.ending(), leaves.ending())
			}
		})
	}
}
