package dataplane_test

import (
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// A row for a whole URL comes before the rows for the name in it.
func TestAURLIsReceivedFromAsTheNameInIt(t *testing.T) {
	r := start(t, dataplane.Options{Access: accessOf(t, users.User{Name: "eve", Receive: []string{"mine"}}, users.User{Name: "bob"})}, "q --> null")
	if _, err := sessionOf(t, r.loginAs("bob")).NewReceiver(within(t), "amqp://router/topic:t", nil); conditionOf(err) != forbidden {
		t.Errorf("a topic in a URL: got %v", err)
	}
	h := &manualClient{t: t, changed: make(chan struct{}), options: engine.AttachOptions{Name: "hand", Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{}}}
	o := transport.DialOptions{Address: r.hop, User: "eve", Password: "s3cret", PLAIN: true, Engine: engine.Config{ContainerID: "router"}}
	if _, err := transport.Dial(within(t), o, func(c *transport.Conn) transport.Owner { h.conn = c; return h }); err != nil {
		t.Fatal(err)
	}
	defer h.close()
	for address, want := range map[string]int{"amqp://router/secret": 0, "amqp://router": 0, "amqp://router/mine": 1} {
		m := body("q", 1)
		m.Properties.ReplyTo, m.Properties.HasReplyTo = address, true
		h.outcome(h.put(m, false))
		if got := len(r.table.Lookup(address)); got != want {
			t.Errorf("reply-to %s: got %d rows, want %d", address, got, want)
		}
	}
	r.node.SetAccess(accessOf(t, users.User{Name: "eve", Receive: []string{}}))
	if rows := rowsOf(r, "amqp:"); rows != nil {
		t.Errorf("with an empty list: got %q", rows)
	}
}

func TestTheRepliesOfANodeAreHeldToTheList(t *testing.T) {
	r := start(t, dataplane.Options{Access: accessOf(t,
		users.User{Name: "eve", Receive: []string{"*"}}, users.User{Name: "edge", Receive: []string{"$reply/*"}}, users.User{Name: "bob"})})
	for user, want := range map[string]string{"eve": forbidden, "edge": "", "bob": ""} {
		s := r.sessionBy(&amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, "s3cret"), Properties: map[string]any{"fingerpost-node-id": aNode}})
		if _, err := attachAs(t, s, "$reply/"+aNode+"/*", "key"); conditionOf(err) != want {
			t.Errorf("%s: got %v, want %q", user, err, want)
		}
	}
	r.node.SetAccess(accessOf(t, users.User{Name: "edge", Receive: []string{}}, users.User{Name: "bob"}))
	if rows := rowsOf(r, "$reply/"); len(rows) != 1 {
		t.Errorf("got %q, want bob's row alone", rows)
	}
}

func TestAWatchEndsWithItsRoleOrItsConnection(t *testing.T) {
	for what, end := range map[string]func(*router, *amqp.Conn){
		"role": func(r *router, _ *amqp.Conn) {
			r.node.SetAccess(accessOf(t, users.User{Name: "eve", Role: access.RoleViewer}))
		},
		"connection": func(_ *router, c *amqp.Conn) { c.Close() },
	} {
		r := start(t, dataplane.Options{Access: accessOf(t, users.User{Name: "eve", Role: access.RoleOperator})})
		c := r.loginAs("eve")
		a := &asker{t, mustSender(t, sessionOf(t, c), "$management"), r.receiver("elsewhere", nil)}
		a.send("w", "WATCH", "", nil)
		a.next()
		end(r, c)
		poll.Eventually(t, "the watch ends with its "+what, func() bool { return r.node.Kept()["watches"] == 0 })
	}
}

// Else a client has the node dial a server of its own, and reads there what it may not read here.
func TestAHopThatAClientChoseHasNoGrants(t *testing.T) {
	if rerunSimulated(t, TestAHopThatAClientChoseHasNoGrants) {
		return
	}
	for how, want := range map[string]bool{"named/": true, "chosen/": false, "amqp://": false} {
		ln, err := networkOf(t).Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		r := start(t, dataplane.Options{Access: accessOf(t, users.User{Name: "eve", Receive: []string{}})}, "named/* --> amqp://"+ln.Addr().String())
		r.rows(row{"chosen/*", "amqp://$1", []routetable.Column{routetable.WithDynamicHost(true)}})
		addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Direct: true})
		if err != nil {
			t.Fatal(err)
		}
		r.url = "amqp://" + addr.String()
		if err := mustSender(t, sessionOf(t, r.loginAs("eve")), "").Send(within(t), message(how+ln.Addr().String(), "x"), &amqp.SendOptions{Settled: true}); err != nil {
			t.Fatal(err)
		}
		nc, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		h := &manualClient{t: t, changed: make(chan struct{}), options: engine.AttachOptions{
			Name: "hand", Role: engine.RoleReceiver, Source: &wire.Source{Address: "secret", HasAddress: true}, Target: &wire.Target{},
		}}
		h.conn = transport.NewConn(nc, engine.Config{ContainerID: "hand"}, nil, func(*transport.Conn) transport.Owner { return h })
		go h.conn.Serve()
		h.until("an answer", func() bool { return h.detached != nil || h.source != nil && h.source.Address == "secret" })
		if got := rowsOf(r, "secret") != nil; got != want {
			t.Errorf("%s: it receives: %v, want %v", how, got, want)
		}
		h.close()
	}
}

func TestAClientReachesNoSchemeOfTheNextNodeByADetour(t *testing.T) {
	next := start(t, dataplane.Options{})
	r := start(t, dataplane.Options{Access: accessOf(t, users.User{Name: "bob", Send: []string{"*", "topic:mine"}})},
		"at/* --> "+next.url+"/$1", "news/* --> "+next.url+"/topic:$1")
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	r.url = "amqp://" + addr.String()
	for target, want := range map[string]string{"at/topic:t": forbidden, next.url + "/topic:t": forbidden, "at/topic:mine": "", "news/t": ""} {
		s := mustSender(t, sessionOf(t, r.loginAs("bob")), target)
		if got := conditionOf(s.Send(within(t), message("", "x"), nil)); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

// meddled are users with something that happens when one is looked up.
type meddled struct {
	dataplane.Users
	meanwhile func(name string)
}

func (m meddled) Account(name string) *access.Account {
	m.meanwhile(name)
	return m.Users.Account(name)
}

func TestAReceiverThatComesDuringAChangeOfUsersIsLookedAt(t *testing.T) {
	r := start(t, dataplane.Options{Access: accessOf(t, users.User{Name: "eve"}, users.User{Name: "bob"})})
	other := map[string]*amqp.Session{"bob": sessionOf(t, r.loginAs("eve")), "eve": sessionOf(t, r.loginAs("bob"))}
	strict := people(t, users.User{Name: "eve", Receive: []string{}}, users.User{Name: "bob", Receive: []string{}})
	r.node.SetAccess(dataplane.Access{Users: meddled{strict, func(name string) { other[name].NewReceiver(within(t), "secret", nil) }}})
	if rows := rowsOf(r, "secret"); rows != nil {
		t.Errorf("got %q", rows)
	}
}
