package dataplane_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestUsersNameWhatTheirListsAllow(t *testing.T) {
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t,
		users.User{Name: "alice", Send: []string{"orders", "eu/*", "topic:prices"}, Receive: []string{"news"}},
		users.User{Name: "bob", Send: []string{}},
		users.User{Name: "carol", Role: access.RoleViewer},
		users.User{Name: "dave", Role: access.RoleOperator, Receive: []string{}},
	)}}, "orders --> null", "eu/1 --> null", "us/1 --> null", "* --> null")
	pattern := &amqp.ReceiverOptions{SourceCapabilities: []string{"fingerpost:pattern"}}
	for user, want := range map[string]string{"alice": forbidden, "carol": forbidden, "dave": ""} {
		if _, err := sessionOf(t, r.loginAs(user)).NewReceiver(within(t), "news/*", pattern); conditionOf(err) != want {
			t.Errorf("%s receives on a pattern: %v, want %q", user, err, want)
		}
	}
	for _, c := range []struct{ user, address, send, receive string }{
		{"alice", "orders", "", forbidden}, {"alice", "eu/1", "", forbidden}, {"alice", "us/1", forbidden, forbidden}, {"alice", "news", forbidden, ""},
		{"alice", "topic:prices", "", forbidden}, {"alice", "topic:orders", forbidden, forbidden}, {"alice", "link:1", forbidden, forbidden},
		{"alice", "$management", forbidden, "amqp:not-allowed"},
		{"bob", "orders", forbidden, ""}, {"bob", "topic:a", forbidden, forbidden},
		{"carol", "orders", "", ""}, {"carol", "topic:a", forbidden, forbidden}, {"carol", "$management", "", "amqp:not-allowed"},
		{"", "orders", "", ""}, {"", "topic:a", "", ""}, {"", "event:req/E", "", ""}, {"", "link:1", forbidden, forbidden}, {"", "$management", "", "amqp:not-allowed"},
	} {
		var s *amqp.Session
		if c.user == "" {
			s = r.session()
		} else {
			s = sessionOf(t, r.loginAs(c.user))
		}
		_, err := s.NewSender(within(t), c.address, nil)
		if got := conditionOf(err); got != c.send {
			t.Errorf("%s sends to %s: %q, want %q", c.user, c.address, got, c.send)
		}
		_, err = s.NewReceiver(within(t), c.address, nil)
		if got := conditionOf(err); got != c.receive {
			t.Errorf("%s receives from %s: %q, want %q", c.user, c.address, got, c.receive)
		}
	}
	if got := r.node.Counters()["unauthorized"]; got == 0 {
		t.Error("nothing was counted")
	}
}

// On a link without a target the address of each message counts, and the one that it is found by: the name in an amqp URL is a name.
func TestEachMessageOfAnAnonymousLinkIsLookedAt(t *testing.T) {
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "alice", Send: []string{"orders", "new"}})}},
		"orders --> null", "other --> null")
	s, err := sessionOf(t, r.loginAs("alice")).NewSender(within(t), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time from memory
		for _, c := range []struct{ to, want string }{
			{"orders", "Accepted"}, {"other", "Rejected " + forbidden}, {"nowhere", "Rejected " + forbidden}, {"new", "Rejected amqp:not-found"},
			{"amqp://somewhere/orders", "Accepted"}, {"amqp://somewhere/other", "Rejected " + forbidden}, {"topic:x", "Rejected " + forbidden},
			{"$reply/1/2", "Rejected amqp:not-found"},
		} {
			if got := r.verdict(s, message(c.to, "x")); !strings.HasPrefix(got, c.want) {
				t.Errorf("to %s: %s, want %s", c.to, got, c.want)
			}
		}
	}
}

// A message that waits for a row is not let through by a row that the client may not use.
func TestAWaitingMessageIsLookedAtAgain(t *testing.T) {
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "alice", Send: []string{"later", "b"}})}})
	s, err := sessionOf(t, r.routingBy("to").loginAs("alice")).NewSender(within(t), "later", nil)
	if err != nil {
		t.Fatal(err)
	}
	sent := make(chan string, 1)
	go func() { sent <- r.verdict(s, message("b", "x")) }()
	r.until("it waits", func() bool { return r.node.Counters()["unrouted"] == 1 })
	r.node.SetAccess(dataplane.Access{Users: people(t, users.User{Name: "alice", Send: []string{"later"}})})
	r.rows(row{"b", "null", nil})
	if got := <-sent; !strings.HasPrefix(got, "Rejected "+forbidden) {
		t.Errorf("got %s", got)
	}
}

func TestAChangeOfUsersReachesThoseWhoAreThere(t *testing.T) {
	may := func(list ...users.User) dataplane.Access { return dataplane.Access{Users: people(t, list...)} }
	alice := users.User{Name: "alice", Send: []string{"a", "b"}, Receive: []string{"a", "b"}}
	r := start(t, dataplane.Options{Access: may(alice, users.User{Name: "bob"})}, "b --> null")
	conn := r.loginAs("alice")
	s := sessionOf(t, conn)
	keeps, err := s.NewReceiver(within(t), "a", nil)
	if err != nil {
		t.Fatal(err)
	}
	loses, err := s.NewReceiver(within(t), "b", nil)
	if err != nil {
		t.Fatal(err)
	}
	to, err := s.NewSender(within(t), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	bob := r.loginAs("bob")

	alice.Send, alice.Receive = []string{"a"}, []string{"a"}
	r.node.SetAccess(may(alice))
	if _, err := loses.Receive(within(t), nil); conditionOf(err) != forbidden {
		t.Errorf("the receiver that may not: %v", err)
	}
	if got := r.verdict(to, message("b", "x")); !strings.HasPrefix(got, "Rejected "+forbidden) {
		t.Errorf("the sender that may not: %s", got)
	}
	go to.Send(within(t), message("a", "x"), nil)
	if _, err := keeps.Receive(within(t), nil); err != nil {
		t.Errorf("the receiver that may: %v", err)
	}
	select {
	case <-bob.Done():
		if got := conditionOf(bob.Err()); got != forbidden {
			t.Errorf("bob is told %q", got)
		}
	case <-within(t).Done():
		t.Error("bob is gone from the file and still here")
	}
}

func TestAConnectionTooManyIsToldSo(t *testing.T) {
	var log journal.Journal
	r := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Connections: 2}}, Log: slog.New(slog.NewTextHandler(&log, nil))}, "a --> null")
	mustSender(t, r.session(), "a")
	second, err := r.dial(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	third, err := r.dial(within(t), nil)
	if err == nil {
		select {
		case <-third.Done():
			err = third.Err()
		case <-within(t).Done():
			t.Fatal("the third connection lives")
		}
	}
	if got := conditionOf(err); got != "amqp:resource-limit-exceeded" {
		t.Errorf("the third connection: %q", got)
	}
	if got := r.verdict(mustSender(t, sessionOf(t, second), "a"), message("", "x")); got != "Accepted" {
		t.Errorf("the others: %s", got)
	}
	second.Close()
	r.until("there is room again", func() bool {
		c, err := r.dial(within(t), nil)
		if err != nil {
			return false
		}
		defer c.Close()
		_, err = c.NewSession(within(t), nil)
		return err == nil
	})
	// A refusal is counted when its connection has ended, which may be after the client has read it.
	r.until("the refusal is counted and logged", func() bool {
		return r.counter("connectionsRefused") > 0 && log.Has("connection refused: too many connections")
	})
}

// Who is there when the end begins is served on; nobody new comes in.
func TestAtTheEndNobodyNewIsTaken(t *testing.T) {
	r := start(t, dataplane.Options{}, "a --> null")
	snd := mustSender(t, r.session(), "a")
	r.node.StopListening()
	if got := r.verdict(snd, message("", "x")); got != "Accepted" {
		t.Errorf("who is there: %s", got)
	}
	if c, err := r.dial(within(t), nil); err == nil {
		c.Close()
		t.Error("somebody new was taken")
	}
}

func TestALinkTooManyIsRefusedAlone(t *testing.T) {
	r := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Links: 2}}}, "a --> null")
	conn, err := r.dial(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	one, two := sessionOf(t, conn), sessionOf(t, conn)
	keeps := mustSender(t, one, "a")
	goes := mustSender(t, two, "a")
	if _, err := two.NewSender(within(t), "a", nil); conditionOf(err) != "amqp:resource-limit-exceeded" {
		t.Errorf("a link too many: got %v, want amqp:resource-limit-exceeded", err)
	}
	if err := goes.Close(within(t)); err != nil {
		t.Fatal(err)
	}
	mustSender(t, two, "a")
	if got := r.verdict(keeps, message("", "x")); got != "Accepted" {
		t.Errorf("got %v, want Accepted", got)
	}
	if got := r.node.Counters()["linksRefused"]; got != 1 {
		t.Errorf("counted %d", got)
	}
}

// Many connections at once, more than the limit and more than there would be descriptors for by far: the router goes on.
func TestAStormOfConnections(t *testing.T) {
	const limit, storm = 50, 400
	r := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Connections: limit}}}, "a --> null")
	witness := r.sender("a")
	var wait sync.WaitGroup
	conns := make(chan net.Conn, storm)
	for range storm {
		wait.Go(func() {
			if c, err := net.Dial("tcp", r.hop); err == nil {
				c.Write([]byte("AMQP\x00\x01\x00\x00"))
				conns <- c
			}
		})
	}
	wait.Wait()
	close(conns)
	for range 10 {
		if got := r.verdict(witness, message("", "x")); got != "Accepted" {
			t.Fatalf("got %v, want Accepted", got)
		}
	}
	// A local socket just beyond the limit is refused only at its open, which may be an admin's.
	r.until("all are taken or refused", func() bool { return int(r.counter("connectionsRefused"))+int(r.node.Sockets())-1 >= len(conns) })
	if n := r.node.Sockets(); n > 2*limit {
		t.Errorf("%d sockets are open", n)
	}
	for c := range conns {
		c.Close()
	}
	r.until("they are gone", func() bool { return r.counter("connections") == 1 && r.node.Sockets() == 1 })
	mustSender(t, r.session(), "a")
}

// On a listener that says so receivers share a plain name, but for those that ask for copies.
func TestReceiversShareByTheListener(t *testing.T) {
	r := start(t, dataplane.Options{})
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Shared: true})
	if err != nil {
		t.Fatal(err)
	}
	by := &router{t: t, node: r.node, table: r.table, url: "amqp://" + addr.String()}
	for _, c := range []struct {
		what, address string
		options       *amqp.ReceiverOptions
		want          routetable.Pick
	}{
		{"nothing", "A", nil, routetable.PickAny}, {"a queue", "B", &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}}, routetable.PickAny},
		{"a topic", "C", &amqp.ReceiverOptions{SourceCapabilities: []string{"topic"}}, routetable.PickAll}, {"a name of a scheme", "topic:D", nil, routetable.PickAll},
	} {
		by.receiver(c.address, c.options)
		groups := r.table.Lookup(c.address)
		if len(groups) != 1 || groups[0].Pick != c.want {
			t.Errorf("a receiver that asks for %s: got %v, want %v", c.what, groups, c.want)
		}
	}
	r.receiver("E", nil)
	if groups := r.table.Lookup("E"); len(groups) != 1 || groups[0].Pick != routetable.PickAll {
		t.Errorf("by another listener: got %v", groups)
	}
}

func TestAnAddressOfItsOwnIsDialledByDirectListenersOnly(t *testing.T) {
	if rerunSimulated(t, TestAnAddressOfItsOwnIsDialledByDirectListenersOnly) {
		return
	}
	last := start(t, dataplane.Options{DeliveryTimeout: 100 * time.Millisecond}, "inbox --> null")
	r := start(t, dataplane.Options{DeliveryTimeout: time.Second}, "known --> null")
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	direct := &router{t: t, node: r.node, table: r.table, url: "amqp://" + addr.String()}
	url := "amqp://" + last.hop + "/inbox"
	for _, c := range []struct {
		by           *router
		target, want string
	}{
		{r, url, "Rejected amqp:not-found"}, {direct, url, "Accepted"}, {r, url, "Rejected amqp:not-found"},
		{direct, "amqp://" + last.hop + "/outbox", "R"}, {r, "amqp://" + last.hop + "/outbox", "Rejected amqp:not-found"},
		{direct, "nowhere", "Rejected amqp:not-found"}, {direct, "amqp://x:y", "Rejected amqp:not-found"},
	} {
		if got := r.verdict(c.by.sender(""), message(c.target, "x")); !strings.HasPrefix(got, c.want) {
			t.Errorf("anonymous link, to %s: %s, want %s", c.target, got, c.want)
		}
		if got := r.verdict(c.by.sender(c.target), message("", "x")); !strings.HasPrefix(got, c.want) {
			t.Errorf("link on %s: %s, want %s", c.target, got, c.want)
		}
	}
}

func hopOf(t testing.TB, address string) *routetable.Hop {
	t.Helper()
	h, err := routetable.ParseHop(address)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestHopsLogInByTheConfigurationOnly(t *testing.T) {
	if rerunSimulated(t, TestHopsLogInByTheConfigurationOnly) {
		return
	}
	last := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "alice", Send: []string{"A", "B"}})}}, "* --> null")
	addr, err := last.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", SASL: []string{"SCRAM-SHA-512", "PLAIN"}})
	if err != nil {
		t.Fatal(err)
	}
	hop := "amqp://" + addr.String()
	r := start(t, dataplane.Options{Hops: dataplane.Hops{By: map[string]*dataplane.Hop{
		dataplane.HopKey(hopOf(t, hop)): {User: "alice", Password: "s3cret", HasPassword: true},
	}}}, "A --> "+hop+"/A")
	r.rows(row{"B", "amqp://alice:s3cret@" + last.hop + "/A", []routetable.Column{routetable.WithTimeout(300 * time.Millisecond)}})
	s := r.sender("")
	if got := r.verdict(s, message("A", "x")); got != "Accepted" {
		t.Errorf("by the configuration: %s", got)
	}
	if got := r.verdict(s, message("B", "x")); got != "Released" {
		t.Errorf("by the table: %s", got)
	}
	r.node.SetHops(dataplane.Hops{TableCredentials: true})
	r.until("the table's are used", func() bool { return r.verdict(s, message("B", "x")) == "Accepted" })
}

// The hop's own place is away: another stands in, the next in the list where that is away too, until the first is back.
func TestAnotherPlaceStandsIn(t *testing.T) {
	second := start(t, dataplane.Options{}, "A --> null")
	address := ports.Reserve(t) // it is away
	r := start(t, dataplane.Options{ReturnEvery: 20 * time.Millisecond, Hops: dataplane.Hops{By: map[string]*dataplane.Hop{
		dataplane.HopKey(hopOf(t, address)): {Failover: []*routetable.Hop{hopOf(t, "amqp://127.0.0.1:2"), hopOf(t, second.url)}},
	}}}, "A --> "+address)
	s := r.sender("")
	if got := r.verdict(s, message("A", "x")); got != "Accepted" {
		t.Errorf("got %v, want Accepted", got)
	}
	if got := second.node.Counters()["received"]; got != 1 {
		t.Errorf("the one that stands in got %d", got)
	}
	first := start(t, dataplane.Options{}, "A --> null")
	if _, err := first.node.ListenWith(dataplane.ListenOptions{Address: address}); err != nil {
		t.Fatal(err)
	}
	r.until("the first is used again", func() bool {
		return r.verdict(s, message("A", "x")) == "Accepted" && first.node.Counters()["received"] > 0
	})
}

func TestAGuesserIsToldNothingAndSlowedDown(t *testing.T) {
	if rerunSimulated(t, TestAGuesserIsToldNothingAndSlowedDown) {
		return
	}
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "alice"})}})
	told := map[string]bool{}
	for i := range 12 {
		user := "alice"
		if i%2 == 0 {
			user = fmt.Sprintf("nobody-%d", i)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		_, err := r.dial(ctx, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, "guess")})
		cancel()
		if err == nil {
			t.Fatal("a guess was right")
		}
		told[err.Error()] = true
	}
	if len(told) != 1 {
		t.Errorf("a guesser tells users from others by: %v", told)
	}
	if got := r.node.Counters()["loginsFailed"]; got < 10 {
		t.Errorf("%d failures counted", got)
	}
	mustSender(t, r.session(), "$management")
	r.loginAs("alice") // the right password comes through, in a while
}

// glutton sends a message that is larger than the peer takes, and notes how its link ends.
type glutton struct {
	engine.NoHandler
	c     *transport.Conn
	link  *engine.Link
	size  int
	ended chan error
}

func (g *glutton) Opened() {
	s, err := g.c.Engine.Begin()
	if err != nil {
		panic(err)
	}
	g.link, _ = s.Attach(engine.AttachOptions{
		Name: "glutton", Role: engine.RoleSender, SenderMode: engine.SenderMixed,
		Source: &wire.Source{}, Target: &wire.Target{Address: "a", HasAddress: true},
	})
}
func (g *glutton) Attached(*engine.Link)              {}
func (g *glutton) Detached(_ *engine.Link, err error) { g.ended <- err }
func (g *glutton) Flow(l *engine.Link) {
	if g.size > 0 {
		l.Send(&engine.OutDelivery{}, false, 0, nil, make([]byte, g.size))
		g.size = 0
	}
}
func (g *glutton) AfterInput(bool)          {}
func (g *glutton) BeforeFlush()             {}
func (g *glutton) TakeWork() transport.Work { return nil }

func TestAMessageThatIsTooLargeEndsItsLink(t *testing.T) {
	r := start(t, dataplane.Options{MaxMessage: 10_000}, "a --> null")
	witness := r.sender("a")
	g := &glutton{size: 200_000, ended: make(chan error, 1)}
	c, err := transport.Dial(within(t), transport.DialOptions{Address: r.hop}, func(c *transport.Conn) transport.Owner {
		g.c = c
		return g
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { c.Close(nil); <-c.Done() }()
	select {
	case err := <-g.ended:
		var le *engine.LinkError
		if !errors.As(err, &le) || le.Condition != wire.CondMessageSizeExceeded {
			t.Errorf("the link ended with %v, want %s", err, wire.CondMessageSizeExceeded)
		}
	case <-within(t).Done():
		t.Fatal("the link lives")
	}
	if got := r.node.Counters()["tooLarge"]; got != 1 {
		t.Errorf("counted %d", got)
	}
	if got := r.verdict(witness, message("", "x")); got != "Accepted" {
		t.Errorf("the others: %s", got)
	}
}

// A look-up in a list of a thousand patterns allocates nothing.
func TestListsCostAMessageNothing(t *testing.T) {
	patterns := []string{"a"}
	for i := range 999 {
		patterns = append(patterns, fmt.Sprintf("*x%d*", i))
	}
	g, err := access.NewGrants(patterns)
	if err != nil {
		t.Fatal(err)
	}
	if got := testing.AllocsPerRun(100, func() { g.Allow("a"); g.Allow("$reply/1/2"); g.Allow("other") }); got > 0 {
		t.Errorf("%v allocations in a look-up", got)
	}
	var nobody *access.Grants
	if got := testing.AllocsPerRun(100, func() { nobody.Allow("a"); nobody.Allow("topic:a") }); got > 0 {
		t.Errorf("%v allocations where there is no list", got)
	}
}

// A peer that is slow to open is waited for as long as any hop.
func TestADirectHopIsWaitedFor(t *testing.T) {
	if rerunSimulated(t, TestADirectHopIsWaitedFor) {
		return
	}
	ln, err := networkOf(t).Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan net.Conn, 1)
	go func() {
		if c, err := ln.Accept(); err == nil {
			accepted <- c
		}
	}()
	r := start(t, dataplane.Options{DeliveryTimeout: 700 * time.Millisecond})
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Direct: true, PassFailures: true})
	if err != nil {
		t.Fatal(err)
	}
	direct := &router{t: t, node: r.node, table: r.table, url: "amqp://" + addr.String()}
	began := time.Now()
	got := r.verdict(direct.sender(""), message("amqp://"+ln.Addr().String()+"/x", ""))
	if took := time.Since(began); got != "Released" || took < 700*time.Millisecond {
		t.Errorf("got %s after %v, want Released after the delivery timeout", got, took)
	}
	(<-accepted).Close()
	ln.Close()
}

func TestANameForAnswersOfTheManagementEndpointIsHeldToTheList(t *testing.T) {
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "eve", Receive: []string{"mine"}})}})
	another := r.receiver("", &amqp.ReceiverOptions{DynamicAddress: true}).Address()
	for name, want := range map[string]string{"mine": "", "secret": forbidden, "topic:t": forbidden, another: "amqp:not-allowed"} {
		_, err := sessionOf(t, r.loginAs("eve")).NewReceiver(within(t), "$management", &amqp.ReceiverOptions{TargetAddress: name})
		if got := conditionOf(err); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// The next node trusts this one: a client does not get there what it may not name here.
func TestListsHoldForWhatTheNextNodeGoesBy(t *testing.T) {
	next := start(t, dataplane.Options{}, "* --> null")
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t,
		users.User{Name: "eve", Send: []string{"far", "near", "fine"}}, users.User{Name: "bob"},
	)}}, "far --> "+next.url, "near --> null", "at/* --> "+next.url+"/$1", "news --> event:req/E")
	r.node.Handle("event", &pens{map[string]*pen{"req/E": {}}})
	for _, c := range []struct{ user, target, to, want string }{
		{"bob", "news", "topic:t", forbidden},
		{"eve", "far", "", ""}, {"eve", "far", "fine", ""}, {"eve", "far", "amqp://h/fine", ""}, {"eve", "near", "secret", ""},
		{"eve", "far", "secret", forbidden}, {"eve", "far", "amqp://h/secret", forbidden},
		{"bob", "far", "secret", ""}, {"bob", "far", "topic:t", forbidden}, {"bob", "far", "amqp://h/topic:t", forbidden},
		{"bob", "", "at/q", ""}, {"bob", "", "at/$management", forbidden},
	} {
		s := mustSender(t, sessionOf(t, r.loginAs(c.user)), c.target)
		if got := conditionOf(s.Send(within(t), message(c.to, "x"), nil)); got != c.want {
			t.Errorf("%s by %q to %q: got %q, want %q", c.user, c.target, c.to, got, c.want)
		}
	}
}

func TestAnotherPlaceStandsInForOneThatTurnsUsAway(t *testing.T) {
	full := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Connections: 1}}})
	full.session()
	second := start(t, dataplane.Options{}, "A --> null")
	r := start(t, dataplane.Options{Hops: dataplane.Hops{By: map[string]*dataplane.Hop{
		dataplane.HopKey(hopOf(t, full.url)): {Failover: []*routetable.Hop{hopOf(t, second.url)}},
	}}}, "A --> "+full.url)
	if got := r.verdict(r.sender(""), message("A", "x")); got != "Accepted" {
		t.Errorf("got %v, want Accepted", got)
	}
}

func TestAHopThatRefusesTheLinkIsAway(t *testing.T) {
	if rerunSimulated(t, TestAHopThatRefusesTheLinkIsAway) {
		return
	}
	first := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "alice", Send: []string{}})}}, "q --> null")
	second := start(t, dataplane.Options{}, "q --> null")
	r := start(t, dataplane.Options{Hops: dataplane.Hops{TableCredentials: true}})
	standBy := []routetable.Column{routetable.WithPick(routetable.PickFirst)}
	r.rows(row{"A", "amqp://alice:s3cret@" + first.hop + "/q", standBy}, row{"A", second.url + "/q", standBy})
	s := r.sender("A")
	if got := r.verdict(s, message("", "x")); got != "Accepted" {
		t.Fatalf("got %v, want Accepted", got)
	}
	first.node.SetAccess(dataplane.Access{Users: people(t, users.User{Name: "alice"})})
	r.until("the first is used again", func() bool {
		return r.verdict(s, message("", "x")) == "Accepted" && first.counter("received") > 0
	})
}

func TestViewsShowNoPasswordOfAClientsAddress(t *testing.T) {
	r := start(t, dataplane.Options{})
	r.sender("amqp://u:s3cret@h/q")
	s := r.sender("")
	r.verdict(s, message("amqp://u:s3cret@h/q", "x"))
	r.verdict(s, message("alice@home", "x"))
	if got := fmt.Sprint(r.node.Links(), r.node.Unrouted()); strings.Contains(got, "s3cret") || !strings.Contains(got, "alice@home") {
		t.Errorf("got %s", got)
	}
}

func TestAnswersOfTheManagementEndpointGoOnlyWhereTheClientMayName(t *testing.T) {
	r := start(t, dataplane.Options{Access: dataplane.Access{Users: people(t, users.User{Name: "eve", Role: access.RoleViewer, Send: []string{"out"}, Receive: []string{"in"}})}})
	s, err := sessionOf(t, r.loginAs("eve")).NewSender(within(t), "$management", nil)
	if err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]string{"": "", "in": "", "out": "", "secret": forbidden, "topic:t": forbidden, "amqp://other/replies": forbidden} {
		err := s.Send(within(t), &amqp.Message{
			Properties:            &amqp.MessageProperties{ReplyTo: &to},
			ApplicationProperties: map[string]any{"operation": "READ", "type": "table", "name": "main"},
			Value:                 map[string]any{},
		}, nil)
		if got := conditionOf(err); got != want {
			t.Errorf("%q: got %q, want %q", to, got, want)
		}
	}
	err = s.Send(within(t), &amqp.Message{Format: 1, Properties: &amqp.MessageProperties{ReplyTo: new("secret")}, Value: "x"}, nil)
	if got := conditionOf(err); got != "amqp:not-implemented" {
		t.Errorf("of another format, whose reply-to is not looked at: got %q", got)
	}
}

func TestAPlaceThatTurnsUsAwayIsNotBack(t *testing.T) {
	full := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Connections: 1}}})
	full.session()
	if free := start(t, dataplane.Options{}); dataplane.Reachable(within(t), full.hop) || !dataplane.Reachable(within(t), free.hop) {
		t.Error("want the one with room reachable, and the full one not")
	}
}

func TestTargetsWithoutNumberShareSomeLinksToABroker(t *testing.T) {
	r := start(t, dataplane.Options{}, "far --> "+startBroker(t, brokerScript{}).url)
	session := r.routingBy("to").session()
	for i := range 400 {
		if err := mustSender(t, session, fmt.Sprint("t", i)).Send(within(t), message("far", "x"), nil); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.node.SendQueues(); got < 150 || got > 255 {
		t.Errorf("got %d links, want most of 255", got)
	}
}

// The plan of a sender that paused has a line whose place that of a later sender has taken.
func TestASenderThatPausedGoesBackToAHopThatRefused(t *testing.T) {
	if rerunSimulated(t, TestASenderThatPausedGoesBackToAHopThatRefused) {
		return
	}
	open := accessOf(t, users.User{Name: "alice"})
	first := start(t, dataplane.Options{Access: open}, "q --> null")
	second := start(t, dataplane.Options{}, "q --> null")
	r := start(t, dataplane.Options{Hops: dataplane.Hops{TableCredentials: true}})
	standBy := pick(routetable.PickFirst)
	r.rows(row{"A", "amqp://alice:s3cret@" + first.hop + "/q", standBy}, row{"A", second.url + "/q", standBy}, row{"B", second.url + "/q", nil})
	r.verdict(r.sender("B"), message("", "x")) // both peers stay connected, and so plans hold
	paused := r.sender("A")
	r.verdict(paused, message("", "x"))
	r.node.RetireQueues()
	first.node.SetAccess(accessOf(t, users.User{Name: "alice", Send: []string{}}))
	r.verdict(r.sender("A"), message("", "x"))
	r.verdict(paused, message("", "x"))
	first.node.SetAccess(open)
	r.until("the first is used again", func() bool {
		return r.verdict(paused, message("", "x")) == "Accepted" && first.counter("received") > 1
	})
	if got := r.node.SendQueues(); got != 2 {
		t.Errorf("%d lines, want one to each hop", got)
	}
}
