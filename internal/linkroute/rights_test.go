package linkroute_test

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func withTeams(_ *world, o *dataplane.Options, _ *dataplane.ListenOptions) {
	own, all := []string{"a.*", "a/*", "/queues/a*"}, []string{"*"}
	o.Access.Users = directory(
		users.User{Name: "a", Send: own, Receive: own},
		users.User{Name: "all", Send: all, Receive: all},
		users.User{Name: "unlisted"},
		users.User{Name: "scoped", Role: access.RoleOperator, Edit: []string{"a.*"}},
	)
}

func (w *world) session(address, user string) *peer {
	w.Helper()
	client, _ := w.logIn(address, user, "s3cret")
	return client.loggedIn().begin()
}

// userAtHome is atHomeWith for a user.
func (w *world) userAtHome(user string, open *wire.Open) (client, old *peer) {
	w.Helper()
	w.set("MAIN", w.old.url, asLink)
	client, _ = w.logIn(w.home, user, "s3cret")
	client.loggedIn()
	old = w.old.accept(open)
	return client.begin(), old
}

func (w *world) wantMissingEntry(e *wire.Error, entry string) {
	w.Helper()
	if e == nil {
		w.Fatalf("got no error, want that %q is missing", entry)
	}
	w.wantEqual("the condition", e.Condition, unauthorized)
	w.wantContains("the remedy", e.Description, `an entry for "`+entry+`"`)
}

func subscriber(name, address string, capabilities ...wire.Symbol) *wire.Attach {
	a := receiver(name, address)
	a.Source.Durable, a.Source.Capabilities = 2, capabilities
	return a
}

func unsubscriber(name string, capabilities ...wire.Symbol) *wire.Attach {
	return &wire.Attach{Name: name, Role: wire.RoleReceiver, Target: &wire.Target{}, DesiredCapabilities: capabilities}
}

func sendingVia(address, destination string) *wire.Attach {
	a := sender("via "+destination, address)
	a.Properties = wire.Map{{Key: wire.Symbol("com.microsoft:transfer-destination-address"), Value: destination}}
	return a
}

func copiedTo(to, key string) []byte {
	return must((&wire.Message{
		MessageAnnotations: wire.Map{{Key: wire.Symbol("x-cc"), Value: wire.List{key}}},
		Properties:         &wire.Properties{To: to}, Data: [][]byte{[]byte(key)},
	}).Append(nil))
}

// sendInFrames sends a message in frames of a few bytes.
func (e *end) sendInFrames(payload []byte) uint32 {
	id := e.transfer(wire.Transfer{More: true}, payload[:2])
	for payload = payload[2:]; len(payload) > 9; payload = payload[9:] {
		e.goOn(wire.Transfer{More: true}, payload[:9])
	}
	e.goOn(wire.Transfer{}, payload)
	return id
}

// acceptOne takes one message at a broker.
func (e *end) acceptOne() {
	e.world.Helper()
	e.grant(1)
	transfer, _ := e.receive()
	e.settle(transfer.DeliveryID, accepted)
}

func TestEachNameInAnAttachNeedsAnEntry(t *testing.T) {
	foreign := map[*wire.Attach]string{
		subscriber("audit|global", "a.news", "shared", "global"): "audit",
		subscriber("b.q", "a.news", "global"):                    "b.q",
		unsubscriber("billing|global", "shared", "global"):       "billing",
		unsubscriber("x::b.q"):                                   "b.q",
		receiver("r1", "a.x,b.q"):                                "b.q",
		receiver("r2", "queue://a.x,queue://b.q"):                "b.q",
		receiver("r3", "a.x::b.q"):                               "b.q",
		sender("s1", "topic://a.>"):                              "a",
		sendingVia("a.x", "b.q"):                                 "b.q",
	}
	scene(t, func(w *world) {
		client, old := w.userAtHome("a", classic)
		for a, entry := range foreign {
			w.wantMissingEntry(client.attach(0, a).awaitRefusal(), entry)
		}
		old.wantSilence()
		for i, a := range []*wire.Attach{
			subscriber("audit|2", "a.news", "shared"), subscriber("a.audit|global", "a.news", "shared", "global"), unsubscriber("billing"),
			receiver("jms:a.x::a.q:1", "a.x::a.q"), receiver("r", "queue://a.x,a.y.>"), sendingVia("a.x", "a.y"),
		} {
			_, far := passed(client, old, uint32(i), a)
			w.wantEqual("the name at the broker", far.asked.Name, a.Name)
		}

		client, _ = w.userAtHome("unlisted", classic)
		w.wantMissingEntry(client.attach(0, unsubscriber("billing|global", "global")).awaitRefusal(), "billing")

		client, old = w.userAtHome("all", classic)
		handle := uint32(0)
		for a := range foreign {
			passed(client, old, handle, a)
			handle++
		}
	}, withTeams)
}

func TestALinkRoutesCaptureAddsNoName(t *testing.T) {
	scene(t, func(w *world) {
		w.add("a/dot/*", w.new.url+"/b.$1", asLink)
		w.add("a/queue/*", w.new.url+"/orders::$1", asLink)
		client := w.session(w.plain, "a")
		w.wantMissingEntry(client.attach(0, receiver("r", "a/dot/>")).awaitRefusal(), "b.*")
		client.attach(0, receiver("r", "a/queue/q"))
		w.wantEqual("what the route has written", w.new.accept().accept(0).asked.Source.Address, "orders::q")
	}, withTeams)
}

func TestAPassedMessageIsCheckedForEachName(t *testing.T) {
	for name, address := range map[string]string{"a named sender": "/queues/a", "an anonymous sender": ""} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				client, old := w.userAtHome("a", artemis)
				near, far := passed(client, old, 0, sender("s", address))
				passCredit(far, near, 100)
				w.wantMissingEntry(client.outcome(near.transfer(wire.Transfer{}, copiedTo("/queues/a", "b"))).Error, "/queues/b")
				w.wantMissingEntry(client.outcome(near.sendInFrames(copiedTo("/queues/a", "b"))).Error, "/queues/b")
				if address == "" {
					w.wantMissingEntry(client.outcome(near.sendInFrames(message("a.x,b.q", "x"))).Error, "b.q")
				}
				near.sendInFrames(copiedTo("/queues/a", "a2"))
				far.awaitMessage("a2")
			}, withTeams)
		})
	}
}

func TestXCCIsReadAtTheLinksTargetWhateverTheMessagesOwnAddress(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.userAtHome("a", artemis)
		a := sender("s", "")
		a.Target.Dynamic = true
		near := client.attach(0, a)
		far := old.accept(0, func(a *wire.Attach) { a.Target = &wire.Target{Address: "/queues/temporary", Dynamic: true} })
		passCredit(far, near.attached(), 100)
		w.wantMissingEntry(client.outcome(near.transfer(wire.Transfer{}, copiedTo("/queues/b", "b"))).Error, "/queues/b")
	}, withTeams)
}

func TestARejectionWaitsForTheLastFrame(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.userAtHome("a", artemis)
		near, far := passed(client, old, 0, sender("s", "/queues/a"))
		passCredit(far, near, 100)
		payload := copiedTo("", "b")
		id := near.transfer(wire.Transfer{More: true}, payload[:len(payload)-1])
		for f, ok := client.next(0); ok; f, ok = client.next(0) {
			if _, isFlow := f.body.(*wire.Flow); !isFlow {
				w.Fatalf("got %s before the last frame", f)
			}
		}
		near.goOn(wire.Transfer{}, payload[len(payload)-1:])
		w.wantMissingEntry(client.outcome(id).Error, "/queues/b")
		old.wantSilence()
	}, withTeams)
}

func TestANewListAppliesToThePassedMessagesOfAnOpenLink(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.userAtHome("all", artemis)
		near, far := passed(client, old, 0, sender("s", "/queues/a"))
		passCredit(far, near, 100)
		near.transfer(wire.Transfer{}, copiedTo("", "b"))
		far.awaitMessage("b")
		w.node.SetAccess(dataplane.Access{Users: directory(users.User{Name: "all", Send: []string{"/queues/a"}})})
		w.wantMissingEntry(client.outcome(near.transfer(wire.Transfer{}, copiedTo("", "b"))).Error, "/queues/b")
	}, withTeams)
}

func TestAnotherRouterGetsNoFurtherNameInAMessagesOwnAddress(t *testing.T) {
	scene(t, func(w *world) {
		w.add("a.*", w.new.url+"/fixed", asLink)
		client := w.session(w.plain, "a")
		near := client.attach(0, sender("s", "a.x,b.q"))
		far := w.new.accept(&wire.Open{ContainerID: "r", ChannelMax: 9, Properties: wire.Map{{Key: wire.Symbol("fingerpost-node-id"), Value: "0123456789abcdef"}}}).accept(0)
		passCredit(far, near.attached(), 1)
		w.wantMissingEntry(client.outcome(near.transfer(wire.Transfer{}, message("a.x,b.q", "x"))).Error, "b.q")
	}, withTeams)
}

func TestAMessageRouteIsCheckedForEachName(t *testing.T) {
	for name, c := range map[string]struct {
		user, route, target string
		payload             []byte
		missing             string // empty if the message goes to the broker
	}{
		"a capture":                   {"a", "/a.$1", "a.x,b.q", message("", "x"), "b.q"},
		"a capture of own names":      {"a", "/a.$1", "a.x,a.y", message("", "x"), ""},
		"a capture makes a separator": {"a", "/a.x:$1", "a.:b.q", message("", "x"), "b.q"},
		"the route's own names":       {"a", "/$1,audit", "a.x", message("", "x"), ""},
		"a route without a name":      {"a", "", "a.x::b.q", message("", "x"), "b.q"},
		"the message's own address":   {"a", "", "a.x", message("a/x,b.q", "x"), "b.q"},
		"an anonymous sender":         {"a", "", "", message("a.x,b.q", "x"), "b.q"},
		"a reply address":             {"a", "", "a.x", message("$reply/x,b.q", "x"), "$reply/x"},
		"x-cc":                        {"a", "//queues/a", "a.x", copiedTo("", "b"), "/queues/b"},
		"x-cc of an own queue":        {"a", "//queues/a", "a.x", copiedTo("", "a2"), ""},
		"a scoped operator":           {"scoped", "/a.$1", "a.x,b.q", message("", "x"), "b.q"},
		"a user without a list":       {"unlisted", "/a.$1", "a.x,b.q", copiedTo("", "b"), ""},
		"a list of every name":        {"all", "/a.$1", "a.x,b.q", copiedTo("", "b"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("a.*", w.new.url+c.route)
				client := w.session(w.plain, c.user)
				near := client.attach(0, sender("s", c.target)).attached()
				expect[*wire.Flow](client)
				id := near.sendInFrames(c.payload)
				if c.missing == "" {
					w.new.accept().accept(0).acceptOne()
					w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
					return
				}
				w.wantMissingEntry(client.outcome(id).Error, c.missing)
			}, withTeams)
		})
	}
}

func TestXCCIsCheckedInEachMessageOfAPlan(t *testing.T) {
	scene(t, func(w *world) {
		w.add("a.x", w.new.url+"//queues/a")
		client := w.session(w.plain, "a")
		near := client.attach(0, sender("s", "a.x")).attached()
		expect[*wire.Flow](client)
		near.say("first")
		w.new.accept().accept(0).acceptOne()
		client.outcome(0)
		w.wantMissingEntry(client.outcome(near.transfer(wire.Transfer{}, copiedTo("", "b"))).Error, "/queues/b")
	}, withTeams)
}

func TestXCCDoesNotReachABrokerInADeadLetter(t *testing.T) {
	scene(t, func(w *world) {
		w.add("dead", w.new.url+"//queues/dead")
		w.add("a.x", "route:a.inner", routetable.WithDeadLetter("dead"))
		client := w.session(w.plain, "a")
		consumer := w.session(w.plain, "a").attach(0, receiver("r", "a.inner")).attached()
		consumer.grant(1)
		near := client.attach(0, sender("s", "a.x")).attached()
		expect[*wire.Flow](client)
		id := near.transfer(wire.Transfer{}, copiedTo("", "b"))
		transfer, _ := consumer.receive()
		consumer.settle(transfer.DeliveryID, (&wire.State{Kind: wire.Rejected}).Append(nil))
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Rejected)
		w.new.isNotDialled()
	}, withTeams)
}

// dialledHop has the router dial the new broker for a message route, and returns that connection.
func (w *world) dialledHop() *peer {
	w.add("out", w.new.url+"/in")
	client := w.dial(w.plain).begin()
	near := client.attach(0, sender("s", "out")).attached()
	expect[*wire.Flow](client)
	near.say("x")
	hop := w.new.accept()
	hop.accept(0).acceptOne()
	return hop
}

// mayAttach reports whether the router grants a link of a hop, and detaches it again.
func (p *peer) mayAttach(a *wire.Attach) bool {
	e := p.attach(1, a).attached()
	f, _ := p.next(0)
	d, isRefused := f.body.(*wire.Detach)
	p.send(&wire.Detach{Handle: e.handle, Closed: true})
	if isRefused {
		p.world.wantEqual("the condition", d.Error.Condition, unauthorized)
	} else {
		expect[*wire.Detach](p)
	}
	return !isRefused
}

func TestWhatAHopMayAttach(t *testing.T) {
	for name, c := range map[string]struct {
		setUp func(*world, *dataplane.Options, *dataplane.ListenOptions)
		entry *dataplane.Hop
		want  string
	}{
		"no teams":                {withUsers, nil, "a.x b.x $reply/x from:a.x from:b.x"},
		"no entry":                {withTeams, nil, "$reply/x"},
		"an entry without lists":  {withTeams, &dataplane.Hop{}, "a.x b.x $reply/x from:a.x from:b.x"},
		"an entry with lists":     {withTeams, &dataplane.Hop{Send: []string{"a.*"}, Receive: []string{}}, "a.x $reply/x"},
		"one list, without teams": {withUsers, &dataplane.Hop{Receive: []string{"a.*"}}, "a.x b.x $reply/x from:a.x"},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				if c.entry != nil {
					w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.new.url: c.entry}})
				}
				hop := w.dialledHop()
				var allowed []string
				for _, a := range []*wire.Attach{
					sender("a.x", "a.x"), sender("b.x", "b.x"), sender("$reply/x", "$reply/x"), receiver("from:a.x", "a.x"), receiver("from:b.x", "b.x"),
				} {
					if hop.mayAttach(a) {
						allowed = append(allowed, a.Name)
					}
				}
				w.wantEqual("the links", strings.Join(allowed, " "), c.want)
			}, c.setUp)
		})
	}
}

func TestAHopLosesItsLinksWhenItsRightsChange(t *testing.T) {
	for name, change := range map[string]func(*world){
		"the first scoped operator": func(w *world) {
			var o dataplane.Options
			withTeams(w, &o, nil)
			w.node.SetAccess(o.Access)
		},
		"new lists": func(w *world) {
			w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.new.url: {Send: []string{}, Receive: []string{}}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("b.pay", routetable.NullAddress)
				hop := w.dialledHop()
				reading := hop.attach(1, receiver("r", "b.orders")).attached()
				sending := hop.attach(2, sender("s", "b.pay")).attached()
				expect[*wire.Flow](hop)
				change(w)
				w.wantEqual("the receiver", reading.detached().Error.Condition, unauthorized)
				w.wantEqual("a message", hop.outcome(sending.say("x")).Error.Condition, unauthorized)
			}, withUsers)
		})
	}
}

func TestAHopWithAListBorrowsNoRightsAtTheNextHop(t *testing.T) {
	scene(t, func(w *world) {
		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.new.url: {Send: []string{"a.*"}}}})
		w.add("a.*", w.old.url)
		hop := w.dialledHop()
		sending := hop.attach(1, sender("s", "a.x")).attached()
		expect[*wire.Flow](hop)
		for _, to := range []string{"b.q", "a.x,b.q"} {
			w.wantEqual(to, hop.outcome(sending.transfer(wire.Transfer{}, message(to, "x"))).Error.Condition, unauthorized)
		}
	}, withTeams)
}
