package dataplane_test

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestFanOutSendsOneCopyToEachMember(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, patient, "news --> route:other", "news --> null")
	var all []*manualClient
	for _, r := range c {
		all = append(all, r.accepting("news"), r.accepting("news"), r.accepting("other"),
			r.recv("*", withCapability("fingerpost:pattern")).accepts(), r.recv("news", selecting("n >= 0")).accepts())
	}
	c.awaitAgreement()
	s := c[0].send("")
	for i := range 20 {
		m := withNumber("news", i)
		m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-own"), Value: "kept"}}
		if i%2 == 0 {
			m.DeliveryAnnotations = m.MessageAnnotations
		}
		s.put(m, i < 10)
	}
	s.mustSend(withNumber("news", 20), "accepted")
	for _, h := range all {
		for i := range 20 {
			m := h.message(i).message
			if string(m.Data[0]) != fmt.Sprint(i) {
				t.Fatalf("message %d is %q, want its number", i, m.Data[0])
			}
			if len(m.MessageAnnotations) != 1 || len(m.DeliveryAnnotations) != 1-i%2 {
				t.Fatalf("message %d has the message annotations %v and the delivery annotations %v, want 1 and %d", i, m.MessageAnnotations, m.DeliveryAnnotations, 1-i%2)
			}
			if h.message(i).settled != (i < 10) {
				t.Fatalf("message %d has settled %v, want %v", i, h.message(i).settled, i < 10)
			}
		}
		if got := h.arrived(); got != 21 {
			t.Errorf("a receiver got %d messages", got)
		}
	}
	for _, r := range c[1:] {
		r.until("it has counted", func() bool { return r.counter("received") >= 21 })
		if got, discarded := r.counter("received"), r.counter("discarded"); got != 21 || discarded != 0 {
			t.Errorf("a member received %d messages and discarded %d", got, discarded)
		}
	}
}

// One router is the naive model of a cluster. Competing consumers of one address count as one receiver.
func TestAClusterDeliversAsOneRouterDoes(t *testing.T) {
	t.Parallel()
	routes := []row{
		{"x", "route:q/1", nil}, {"x", "route:q/2", nil}, {"y", "route:q/1", optional}, {"y", "route:x", pick(routetable.PickFirst)},
		{"z", "route:q/1", nil}, {"z", "route:x", pick(routetable.PickAny)}, {"q/3", "route:spare", []routetable.Column{routetable.WithFallback(true)}},
	}
	addresses := []string{"q/1", "q/2", "q/3", "x", "y", "z", "spare", "topic:t"}
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 1))
		c, alone := startCluster(t, 3, patient), start(t, patient)
		for _, r := range append(cluster{alone}, c...) {
			r.rows(routes...)
		}
		spread, together := map[string][]*manualClient{}, map[string][]*manualClient{}
		for i := range 3 + 2*int(seed) {
			address, name := addresses[random.IntN(len(addresses))], fmt.Sprint(i)
			var options []attachOption
			switch random.IntN(5) {
			case 0:
				address, options = "q/*", append(options, withCapability("fingerpost:pattern"))
			case 1, 2:
				name, options = address, append(options, withCapability("queue"))
			}
			if random.IntN(2) == 0 {
				options = append(options, selecting(fmt.Sprint("n > ", random.IntN(3))))
			}
			spread[name] = append(spread[name], c[random.IntN(3)].recv(address, options...).accepts())
			together[name] = append(together[name], alone.recv(address, options...).accepts())
		}
		c.awaitAgreement()
		count := func(receivers map[string][]*manualClient) string {
			got := map[string]int{}
			for name, list := range receivers {
				for _, h := range list {
					got[name] += h.arrived()
				}
			}
			return fmt.Sprint(got)
		}
		senders, model := []*manualClient{c[0].send(""), c[1].send(""), c[2].send("")}, alone.send("")
		for _, to := range addresses {
			for n := range 4 {
				senders[random.IntN(3)].mustSend(withNumber(to, n), model.outcome(model.put(withNumber(to, n), false)))
				poll.Eventually(t, fmt.Sprintf("seed %d: message %d to %s reaches the same receivers", seed, n, to), func() bool { return count(spread) == count(together) })
			}
		}
	}
}

func TestLocalConsumersArePreferredWhileTheyHaveCredit(t *testing.T) {
	t.Parallel()
	o := patient
	o.PreferLocal = true
	c := startCluster(t, 3, o)
	near, far1, far2 := c[0].recv("jobs", asQueue).accepts(), c[1].recv("jobs", asQueue).accepts(), c[2].recv("jobs", asQueue).accepts()
	near.credit(5)
	c.awaitAgreement()
	c[0].until("the credit has arrived", func() bool {
		return slices.ContainsFunc(c[0].node.Links(), func(l dataplane.Link) bool { return l.Address == "jobs" && l.Credit == 5 })
	})
	s := c[0].send("jobs")
	for range 5 {
		s.mustSend(body("", 1), "accepted")
	}
	if got := near.arrived(); got != 5 {
		t.Fatalf("the local consumer got %d of 5", got)
	}
	for far1.arrived() == 0 || far2.arrived() == 0 {
		s.mustSend(body("", 1), "accepted")
	}
	if got := near.arrived() + far1.arrived() + far2.arrived(); got != len(s.sent) || near.arrived() != 5 {
		t.Errorf("%d messages were delivered %d times, %d of them locally", len(s.sent), got, near.arrived())
	}
}

func TestWorkThatAMemberCannotDeliverGoesToAnother(t *testing.T) {
	for name, fail := range map[string]func(*manualClient){
		"the consumer leaves":        (*manualClient).close,
		"the consumer has no credit": func(*manualClient) {},
		"the consumer releases it": func(h *manualClient) {
			h.conn.Do(func() { h.auto = func(a *arrival) { a.incoming.Settle(isReleased) } })
			h.credit(1000)
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			c := startCluster(t, 3, patient)
			first, second, copies := c[1].recv("jobs", asQueue), c[2].recv("jobs", asQueue), c[1].accepting("jobs")
			c.awaitAgreement()
			s := c[0].send("jobs")
			for i := range 8 {
				s.put(withNumber("", i), false)
			}
			c[1].until("all have arrived", func() bool { return copies.arrived() == 8 })
			second.accepts()
			fail(first)
			for _, x := range slices.Clone(s.sent) {
				if got := s.outcome(x); got != "accepted" {
					t.Fatalf("got %s, want accepted", got)
				}
			}
			if second.arrived() != 8 || copies.arrived() != 8 {
				t.Errorf("of 8 messages the other consumer got %d, and the receiver of copies %d", second.arrived(), copies.arrived())
			}
		})
	}
}

func TestOutcomesCrossMembers(t *testing.T) {
	if rerunSimulated(t, TestOutcomesCrossMembers) {
		return
	}
	c := startCluster(t, 2, dataplane.Options{DeliveryTimeout: time.Minute, DeadLetter: "dead"})
	c[0].rows(row{"brief", "route:stuck", []routetable.Column{routetable.WithTimeout(time.Millisecond)}}, row{"once", "route:released", []routetable.Column{routetable.WithRetry(1)}})
	c[1].answering("rejected", isRejected)
	c[1].answering("modified", isModified)
	c[1].recv("stuck")
	tap := c[1].recv("watched", withCapability("fingerpost:tap")).accepts()
	released := c[1].answering("released", isReleased)
	c.awaitAgreement()
	s := c[0].send("")
	for to, want := range map[string]string{"rejected": "rejected x:no", "modified": "modified failed", "brief": "released", "once": "released", "watched": "rejected amqp:not-found"} {
		s.mustSend(text(to, to), want)
	}
	if tap.message(0); released.arrived() != 2 {
		t.Errorf("with one retry the receiver got the message %d times", released.arrived())
	}

	dead := c[1].accepting("dead")
	c.awaitAgreement()
	s.mustSend(text("rejected", "x"), "accepted")
	s.mustSend(text("brief", "x"), "accepted")
	if got := dead.arrived(); got != 2 {
		t.Errorf("got %d dead letters, want 2", got)
	}
}

func TestAMessageWaitsForTheNextReceiverAtAnyMember(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, patient)
	first := c[1].recv("q")
	c.awaitAgreement()
	s := c[0].send("q")
	x := s.put(body("", 1), false)
	c[1].until("it waits", func() bool { return c[1].waiting() == 1 })
	first.close()
	next := c[2].accepting("q")
	if got := s.outcome(x); got != "accepted" || next.arrived() != 1 {
		t.Errorf("got %s, and %d deliveries", got, next.arrived())
	}
}

func TestAStuckReceiverAtAMemberHoldsUpNoOtherAddress(t *testing.T) {
	if rerunSimulated(t, TestAStuckReceiverAtAMemberHoldsUpNoOtherAddress) {
		return
	}
	c := startCluster(t, 2, dataplane.Options{DeliveryTimeout: time.Minute, LinkCredit: 20})
	c[1].recv("stuck")
	c[1].accepting("free")
	c.awaitAgreement()
	mixed := c[0].send("")
	mixed.mustSend(body("free", 1), "accepted")
	for range 40 {
		mixed.put(body("stuck", 1), false)
	}
	mixed.mustSend(body("free", 1), "accepted")

	for range 3 { // Links with one target share a link between the members.
		s := c[0].sendAsRouter("shared")
		for s.put(body("stuck", 1), false); len(s.sent) < 20; {
			s.put(body("stuck", 1), false)
		}
	}
	c[0].sendAsRouter("shared").mustSend(body("free", 1), "accepted")

	other := 0 // This target has the hash of the next sender's.
	for crc32.ChecksumIEEE(fmt.Append(nil, other))%255 != crc32.ChecksumIEEE([]byte("stuck"))%255 {
		other++
	}
	for s := c[0].send("stuck"); len(s.sent) < 40; {
		s.put(body("", 1), true)
	}
	c[0].sendAsRouter(fmt.Sprint(other)).mustSend(body("free", 1), "accepted")
}

func TestLargeAndOpaqueMessagesCrossMembers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, patient)
	for _, r := range c {
		r.node.StreamEarly()
	}
	one, two, whole := c[1].accepting("big"), c[1].accepting("big"), c[1].wholeOnly().accepting("whole")
	opaque := c[1].accepting("opaque")
	opaque.conn.Do(func() { opaque.lax = true })
	c[1].accepting("small")
	c.awaitAgreement()
	s, m := c[0].send(""), large("big", 3*mib)
	x := s.begin(m, false, 2*mib)
	one.awaitBytes(mib)
	c[0].send("").mustSend(body("small", 1), "accepted")
	x.rest()
	if got := s.outcome(x.dispatch); got != "accepted" || sum(&one.message(0).message) != sum(m) || sum(&two.message(0).message) != sum(m) {
		t.Errorf("got %s, or another body", got)
	}
	m.Properties.To = "whole"
	if s.mustSend(m, "accepted"); sum(&whole.message(0).message) != sum(m) {
		t.Error("a listener for whole messages got another body")
	}

	s = c[0].send("opaque")
	for i, payload := range []string{"no sections", string(encoded(t, withTTL("x", 1)))} {
		if got := s.outcome(s.putBytes([]byte(payload), 7)); got != "accepted" || opaque.message(i).raw != payload || opaque.message(i).format != 7 {
			t.Errorf("got %s, and %q", got, opaque.message(i).raw)
		}
	}
}

func TestRepliesCrossMembers(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"", "target"} {
		c := startCluster(t, 3, patient)
		service(c[1], how)
		c.awaitAgreement()
		edge := start(t, patient, "NAME --> "+c[2].url)
		for i, r := range []*router{c[0], c[1], c[2], edge} {
			newRequester(r).ask(fmt.Sprint(i))
		}
	}
}

func TestTheSharedTableRoutesAReplyOnce(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, patient, "$reply/* --> route:audit")
	audit := c[0].accepting("audit")
	replies := c[0].recv("", asDynamic).accepts()
	c.awaitAgreement()
	c[1].send("").mustSend(body(replies.source.Address, 1), "accepted")
	replies.message(0) // A reply is accepted before its requester has it.
	if replies.arrived() != 1 || audit.arrived() != 1 {
		t.Errorf("the requester got %d copies, and the route's receiver %d", replies.arrived(), audit.arrived())
	}
}

func TestReceiversAreForgottenWithTheirMember(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, patient)
	held := c[1].recv("q")
	c[2].recv("r")
	c.awaitAgreement()
	held.credit(1)
	s := c[0].send("")
	x := s.put(body("q", 1), false)
	held.message(0)
	c[0].node.CutPeers()
	if got := s.outcome(x); got != "modified failed" {
		t.Errorf("a message in flight: got %s", got)
	}
	c[0].until("the member is dialled again", func() bool { return len(c[0].routesOf("member:")) == 2 })

	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	c[1].node.Stop(ctx)
	c[0].until("the member that stopped is forgotten", func() bool { return len(c[0].routesOf("member:b/")) == 0 })
	s.mustSend(body("q", 1), "rejected amqp:not-found")

	c[0].recv("own")
	c[2].until("the receiver is known", func() bool { return len(c[2].routesOf("member:a/")) == 1 })
	if err := c[0].node.SetMembers("a", keyOf("a"), nil); err != nil {
		t.Fatal(err)
	}
	c[0].until("a removed member has no part", func() bool { return len(c[0].routesOf("member:"))+len(c[2].routesOf("member:a/")) == 0 })
}

func TestANewMemberKnowsTheReceiversBeforeItTakesMessages(t *testing.T) {
	t.Parallel()
	c := cluster{start(t, patient), start(t, patient)}
	dialRaw(t, c[1]).attachMany(3000, func(i int) string { return fmt.Sprint(strings.Repeat("long", 50), i) })
	last := c[1].accepting("last")
	began := time.Now()
	c[0].node.AwaitMembers()
	s := c[0].send("")
	for _, i := range []int{1, 0} {
		if err := c[i].node.SetMembers(memberName(i), keyOf(memberName(i)), c.list()); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.outcome(s.put(body("last", 1), false)); (got != "accepted" || last.arrived() != 1) && time.Since(began) < time.Second { // The wait has a bound.
		t.Errorf("got %s", got)
	}
	c.awaitAgreement()
}

func TestSendersAreAuthorisedWhereTheyEnter(t *testing.T) {
	t.Parallel()
	access := accessOf(t, users.User{Name: "alice", Send: []string{"open"}}, users.User{Name: "bob"})
	c := cluster{start(t, dataplane.Options{Access: access}), start(t, dataplane.Options{Access: access})}
	for _, r := range c {
		addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", SASL: []string{"SCRAM-SHA-256"}})
		if err != nil {
			t.Fatal(err)
		}
		defer func(url string) { r.url = url }(r.url)
		r.url = "amqp://" + addr.String()
	}
	c.introduce()
	c[1].accepting("open")
	c[1].accepting("closed")
	c.awaitAgreement()
	c[1].node.SetAccess(accessOf(t, users.User{Name: "bob"})) // Members need no user.
	c[0].url = "amqp://" + c[0].hop
	s := mustSender(t, sessionOf(t, c[0].loginAs("alice")), "")
	for to, want := range map[string]string{"open": "", "closed": forbidden} {
		if got := condition(s.Send(within(t), message(to, "x"), nil)); got != want {
			t.Errorf("to %s: got %q, want %q", to, got, want)
		}
	}
}

func TestOnlyAMemberIsTreatedAsOne(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, patient)
	private := c[0].accepting("private")
	c.awaitAgreement()

	m := body("nowhere", 1)
	m.DeliveryAnnotations = wire.Map{{Key: wire.Symbol("x-opt-fingerpost-receivers"), Value: []byte{0, 1, 0, 1, 0}}}
	c[0].sendAsRouter("").mustSend(m, "rejected amqp:not-found")
	if _, err := c[0].dialAs(c[1].node.ID(), "b").NewReceiver(within(t), "$receivers", nil); conditionOf(err) != "amqp:not-allowed" {
		t.Errorf("a client asks for announcements: %v", err)
	}

	for name, key := range map[string]ed25519.PrivateKey{"b": keyOf("a"), "unlisted": keyOf("b")} {
		stranger := start(t, patient)
		if err := stranger.node.SetMembers(name, key, c.list()[:1]); err != nil {
			t.Fatal(err)
		}
		stranger.send("").mustSend(body("private", 1), "rejected amqp:not-found")
	}
	if private.arrived() != 0 {
		t.Error("a message has reached the receiver")
	}
}

func TestAReplacedMemberLosesBothConnections(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, patient)
	c[0].recv("at-a")
	c[1].recv("at-b")
	c.awaitAgreement()
	list := c.list()
	list[1].Key = publicKeyOf("its replacement")
	if err := c[0].node.SetMembers("a", keyOf("a"), list); err != nil {
		t.Fatal(err)
	}
	c[0].until("neither has routes to the other", func() bool { return len(c[0].routesOf("member:"))+len(c[1].routesOf("member:")) == 0 })
}

func TestAMemberTakesItsRepliesFromWhoeverClaimedThem(t *testing.T) {
	t.Parallel()
	c := cluster{start(t, patient), start(t, patient)}
	id := c[0].node.ID()
	if _, err := attachAs(t, c[1].dialAs(id, "a"), "$reply/"+id+"/*", "a guess"); err != nil {
		t.Fatal(err)
	}
	service(c[1], "")
	for i, r := range c {
		if err := r.node.SetMembers(memberName(i), keyOf(memberName(i)), c.list()); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitAgreement()
	newRequester(c[0]).ask("1")
}

func BenchmarkAcrossMembers(b *testing.B) {
	run := prepareAcross(b, startCluster(b, 2, patient), false, 100, 1, b.N)
	b.ReportAllocs()
	b.ResetTimer()
	run()
}

func TestSetMembersRefusesWhatCannotWork(t *testing.T) {
	t.Parallel()
	n := start(t, patient).node
	if err := n.SetMembers("a", []byte("short"), nil); err == nil {
		t.Error("a short key was taken")
	}
	for _, b := range []dataplane.Member{{Name: "b", URL: "topic:b", Key: publicKeyOf("b")}, {Name: "b", URL: "amqp://127.0.0.1:1"}} {
		if err := n.SetMembers("a", keyOf("a"), []dataplane.Member{b}); err == nil || !strings.Contains(err.Error(), `member "b"`) {
			t.Errorf("%+v: got %v", b, err)
		}
	}
}
