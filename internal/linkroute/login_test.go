package linkroute_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/verifiers"
	"github.com/fingerpost/fingerpost/routetable"
)

const unauthorized = wire.Symbol(wire.CondUnauthorizedAccess)

// clientLoginAtOld gives the old broker login: client beside a user of its own, and lets its clients send to "audit".
func clientLoginAtOld(w *world, o *dataplane.Options, home *dataplane.ListenOptions) {
	o.Hops.By = map[string]*dataplane.Hop{w.old.url: {ClientLogin: true, User: "router", Password: "own", HasPassword: true}}
	home.Send = []string{"audit"}
}

func directory(list ...users.User) *users.Directory {
	for i := range list {
		list[i].Verifiers = must(verifiers.Of(list[i].Name, "s3cret"))
	}
	return must((&users.File{Users: list}).Directory())
}

func withUsers(_ *world, o *dataplane.Options, _ *dataplane.ListenOptions) {
	o.Access.Users = directory(users.User{Name: "alice", Send: []string{"orders"}}, users.User{Name: "root", Role: access.RoleAdmin})
}

// logIn sends a login by PLAIN, and returns the mechanisms that were offered.
func (w *world) logIn(address, user, password string) (*peer, []wire.Symbol) {
	w.Helper()
	return w.logInBy(address, "PLAIN", []byte("\x00"+user+"\x00"+password))
}

func (w *world) logInBy(address string, mechanism wire.Symbol, response []byte) (*peer, []wire.Symbol) {
	w.Helper()
	p := w.peer(must(w.net.Dial(context.Background(), address)))
	io.WriteString(p.nc, wire.ProtoSASL)
	expect[string](p)
	offered := expect[*wire.SASLMechanisms](p).Mechanisms
	p.write(wire.FrameSASL, &wire.SASLInit{Mechanism: mechanism, InitialResponse: response, HasInitialResponse: response != nil}, nil)
	return p, offered
}

func (p *peer) loggedIn(ours ...*wire.Open) *peer {
	p.world.Helper()
	p.world.wantEqual("the SASL outcome", expect[*wire.SASLOutcome](p).Code, uint8(wire.SASLOK))
	p.sendOpen(ours...)
	return p
}

// judge takes a connection with SASL, and answers its login with a code.
func (b *broker) judge(code uint8) (*peer, *wire.SASLInit) {
	b.world.Helper()
	p := b.socket()
	b.world.wantEqual("the header", expect[string](p), wire.ProtoSASL)
	io.WriteString(p.nc, wire.ProtoSASL)
	p.write(wire.FrameSASL, &wire.SASLMechanisms{Mechanisms: []wire.Symbol{"EXTERNAL", "PLAIN", "ANONYMOUS", "XOAUTH2", "MSSBCBS"}}, nil)
	init := expect[*wire.SASLInit](p)
	p.write(wire.FrameSASL, &wire.SASLOutcome{Code: code}, nil)
	return p, init
}

func TestTheHomeAnswersTheOpen(t *testing.T) {
	scene(t, func(w *world) {
		refusal := w.dial(w.home).begin().closed()
		w.wantEqual("the condition", refusal.Condition, wire.Symbol(wire.CondNotFound))
		w.wantContains("the text", refusal.Description, `"MAIN"`)

		w.add("MAIN", w.old.url, asLink)
		client := w.dial(w.home)
		product := wire.KV{Key: wire.Symbol("product"), Value: "Broker"}
		w.old.accept(&wire.Open{
			ContainerID: "b", OfferedCapabilities: []wire.Symbol{"DELAYED_DELIVERY"},
			Properties: wire.Map{{Key: wire.Symbol("failover-server-list"), Value: wire.List{"b2"}}, product},
		})
		client.begin()
		w.wantEqual("the open", []any{client.theirs.OfferedCapabilities, client.theirs.Properties}, []any{[]wire.Symbol{"DELAYED_DELIVERY"}, wire.Map{product}})

		client = w.dial(w.home)
		why := &wire.Error{Condition: wire.CondInvalidField, Description: "the id is in use", Info: wire.Map{{Key: wire.Symbol("invalid-field"), Value: wire.Symbol("container-id")}}}
		w.old.accept().send(&wire.Close{Error: why})
		w.wantEqual("the refusal", client.begin().closed(), why)

		w.old.port.Close()
		w.dial(w.home).getsNoOpen()
	})
}

func TestTheBrokersVerdictIsTheLogin(t *testing.T) {
	token := strings.Repeat("t", 10_000)
	admitted := func(w *world) (client, old *peer) {
		client, _ = w.logIn(w.home, "root", token)
		old, init := w.old.judge(wire.SASLOK)
		w.wantEqual("the login", string(init.InitialResponse), "\x00root\x00"+token)
		client.loggedIn(&wire.Open{ContainerID: "app", Hostname: "vhost:red", ChannelMax: 9})
		old.answerOpen(&wire.Open{ContainerID: "b", ChannelMax: 9})
		return client.begin(), old
	}
	for name, play := range map[string]func(w *world){
		"the router's own users count for nothing": func(w *world) {
			client, offered := w.logIn(w.home, "root", "s3cret")
			w.wantEqual("the mechanisms", offered, []wire.Symbol{"PLAIN", "ANONYMOUS"})
			w.old.judge(wire.SASLAuth)
			w.wantEqual("the SASL outcome", expect[*wire.SASLOutcome](client).Code, uint8(wire.SASLAuth))
		},
		"the broker's user is at the broker, and has no role at the router": func(w *world) {
			client, old := admitted(w)
			w.wantEqual("the open", []string{old.theirs.ContainerID, old.theirs.Hostname}, []string{"app", "vhost:red"})
			passed(client, old, 0, sender("m", "$management"))
			w.wantEqual("the role", w.node.Connections()[0].Role, "none")
		},
		"it cannot use a hop with its own login": func(w *world) {
			client, _ := admitted(w)
			w.add("orders", w.new.url, asLink)
			w.wantEqual("the condition", client.attach(1, sender("a", "orders")).awaitRefusal().Condition, unauthorized)
			w.new.isNotDialled()
		},
		"it can use only the listed message routes": func(w *world) {
			client, _ := admitted(w)
			w.add("orders", w.new.url, asLink)
			w.add("secret", routetable.NullAddress)
			w.wantEqual("a message route", client.attach(1, sender("b", "secret")).awaitRefusal().Condition, unauthorized)
			w.add("audit", routetable.NullAddress)
			audit := client.attach(1, sender("c", "audit")).attached()
			expect[*wire.Flow](client)
			w.wantEqual("a listed message route", client.outcome(audit.say("x")).Kind, wire.Accepted)
			w.wantEqual("a message that the link's target decides", client.outcome(audit.transfer(wire.Transfer{}, message("orders", "x"))).Kind, wire.Accepted)
			w.add("audit", w.new.url+"/audit")
			w.wantEqual("another address that a hop could read", client.outcome(audit.transfer(wire.Transfer{}, message("orders", "x"))).Error.Condition, unauthorized)
		},
		"there is no verdict without a broker": func(w *world) {
			admitted(w)
			w.old.port.Close()
			client, _ := w.logIn(w.home, "root", token)
			w.wantEqual("the answer", expect[error](client), io.EOF) // Any SASL outcome would stop its reconnecting.
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("MAIN", w.old.url, asLink)
				play(w)
			}, clientLoginAtOld, withUsers)
		})
	}
}

func TestAnAnonymousClientWaitsOnceForASilentHome(t *testing.T) {
	for addresses, want := range map[int]time.Duration{1: 10 * time.Second, 3: 12 * time.Second, 4: 16 * time.Second} {
		scene(t, func(w *world) {
			hop := dataplane.Hop{ClientLogin: true}
			for range addresses - 1 {
				hop.Failover = append(hop.Failover, must(routetable.ParseHop(w.broker().url)))
			}
			w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: &hop}})
			w.add("MAIN", w.old.url, asLink)
			began := time.Now()
			client, _ := w.logInBy(w.home, "ANONYMOUS", nil)
			w.wantEqual("the answer", expect[error](client), io.EOF)
			w.wantEqual("the wait", time.Since(began), want)
		})
	}
}

func TestAnAnonymousClientReachesAHomeThatHangsUpOnSASL(t *testing.T) {
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		client, _ := w.logInBy(w.home, "ANONYMOUS", nil)
		old := w.old.socket()
		w.wantEqual("the header", expect[string](old), wire.ProtoSASL)
		old.nc.Close()
		client.loggedIn()
		old = w.old.accept()
		passed(client.begin(), old, 0, sender("s", "q"))
	}, clientLoginAtOld)
}

func TestALoginReachesBrokersAsTheClientSentIt(t *testing.T) {
	listed := func(w *world, o *dataplane.Options, home *dataplane.ListenOptions) {
		o.Hops.By = map[string]*dataplane.Hop{w.old.url: {ClientLogin: true}, w.new.url: {ClientLogin: true}}
		home.SASL = []string{"SCRAM-SHA-256", "PLAIN", "XOAUTH2", "MSSBCBS"}
	}
	for _, tc := range []struct {
		mechanism wire.Symbol
		response  []byte
		user      string
	}{
		{"PLAIN", []byte("\x00\x00token"), ""},
		{"XOAUTH2", []byte("user=alice\x01auth=Bearer token\x01\x01"), "alice (at the broker)"},
		{"MSSBCBS", nil, ""},
		{"MSSBCBS", []byte{}, ""},
	} {
		scene(t, func(w *world) {
			w.add("MAIN", w.old.url, asLink)
			w.add("moved", w.new.url, asLink)
			client, offered := w.logInBy(w.home, tc.mechanism, tc.response)
			w.wantEqual("the mechanisms", offered, []wire.Symbol{"PLAIN", "XOAUTH2", "MSSBCBS"})
			w.old.judge(wire.SASLAuth)
			w.wantEqual("the SASL outcome", expect[*wire.SASLOutcome](client).Code, uint8(wire.SASLAuth))

			client, _ = w.logInBy(w.home, tc.mechanism, tc.response)
			old, atHome := w.old.judge(wire.SASLOK)
			client.loggedIn()
			old.answerOpen(&wire.Open{ContainerID: "b", ChannelMax: 9})
			client.begin().attach(0, sender("s", "moved"))
			_, elsewhere := w.new.judge(wire.SASLOK)
			for _, init := range []*wire.SASLInit{atHome, elsewhere} {
				w.wantEqual("the login", []any{init.Mechanism, init.InitialResponse}, []any{tc.mechanism, tc.response})
			}
			w.wantEqual("the user", w.node.Connections()[0].User, tc.user)
		}, listed, withUsers)
	}
}

func TestTheRouterItselfTakesNoEmptyNameAndNoMechanismOfBrokers(t *testing.T) {
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		client, offered := w.logIn(w.home, "", "s3cret")
		w.wantEqual("the mechanisms", offered, []wire.Symbol{"PLAIN"})
		w.wantEqual("the SASL outcome", expect[*wire.SASLOutcome](client).Code, uint8(wire.SASLAuth))
	}, withUsers, func(_ *world, _ *dataplane.Options, home *dataplane.ListenOptions) {
		home.SASL = []string{"PLAIN", "XOAUTH2", "MSSBCBS"}
	})
}

func TestATokenDoesNotGoToARemoteBrokerWithoutTLS(t *testing.T) {
	scene(t, func(w *world) {
		remote := strings.Replace(w.old.url, "127.0.0.1", "192.0.2.1", 1) // The network in memory goes by the port.
		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{remote: {ClientLogin: true}}})
		w.add("MAIN", remote, asLink)
		w.logInBy(w.home, "XOAUTH2", []byte("user=alice\x01auth=Bearer token\x01\x01"))
		old := w.old.socket()
		io.WriteString(old.nc, expect[string](old))
		old.write(wire.FrameSASL, &wire.SASLMechanisms{Mechanisms: []wire.Symbol{"XOAUTH2"}}, nil)
		w.wantEqual("what the broker gets", expect[error](old), io.EOF)
	}, func(_ *world, _ *dataplane.Options, home *dataplane.ListenOptions) { home.SASL = []string{"XOAUTH2"} })
}

func TestALoopOfHomesWithClientLoginsEnds(t *testing.T) {
	scene(t, func(w *world) {
		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{"amqp://" + w.home: {ClientLogin: true}}})
		w.add("MAIN", "amqp://"+w.home, asLink)
		client, _ := w.logIn(w.home, "alice", "x")
		w.wantEqual("the condition", client.loggedIn().begin().closed().Condition, wire.Symbol("fingerpost:loop"))
	})
}

func TestAPasswordDoesNotGoToARemoteBrokerWithoutTLS(t *testing.T) {
	scene(t, func(w *world) {
		remote := strings.Replace(w.old.url, "127.0.0.1", "192.0.2.1", 1) // The network in memory goes by the port.
		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{remote: {ClientLogin: true}}})
		w.add("MAIN", remote, asLink)
		client, _ := w.logIn(w.home, "alice", "x")
		client.sendOpen()
		for range 2 {
			old := w.old.socket()
			io.WriteString(old.nc, expect[string](old))
			old.write(wire.FrameSASL, &wire.SASLMechanisms{Mechanisms: []wire.Symbol{"PLAIN", "ANONYMOUS"}}, nil)
			w.wantEqual("what the broker gets", expect[error](old), io.EOF)
		}
		expect[*wire.SASLOutcome](client)
		w.wantEqual("the condition", client.begin().closed().Condition, unauthorized)
	})
}

func TestAUserNeedsAnEntryToUseTheHopsLogin(t *testing.T) {
	for name, play := range map[string]func(w *world, client, fresh *peer){
		"an address without an entry is refused": func(w *world, client, fresh *peer) {
			passed(client, fresh, 0, sender("s", "orders"))
			for _, a := range []*wire.Attach{sender("a", "other"), receiver("b", "orders"), sender("c", "$management"), sender("d", "$reply/x"), sender("e", "delegated")} {
				w.wantEqual(a.Name, client.attach(1, a).awaitRefusal().Condition, unauthorized)
			}
			w.old.isNotDialled()
		},
		"its own temporary queue needs none": func(w *world, client, fresh *peer) {
			a := receiver("temporary", "")
			a.Source.Dynamic = true
			near := client.attach(0, a)
			fresh.accept(0, func(a *wire.Attach) { a.Source = &wire.Source{Address: "tmp-1", Dynamic: true} })
			w.wantEqual("the address", near.attached().asked.Source.Address, "tmp-1")
			passed(client, fresh, 1, receiver("consumer", "tmp-1"))
		},
		"each message of an anonymous sender needs one": func(w *world, client, fresh *peer) {
			near, far := passed(client, fresh, 0, sender("anonymous", ""))
			passCredit(far, near, 5)
			for _, to := range []string{"other", ""} {
				w.wantEqual("a message to "+to, client.outcome(near.transfer(wire.Transfer{}, message(to, "x"))).Error.Condition, unauthorized)
			}
			near.transfer(wire.Transfer{}, message("orders", "allowed"))
			far.awaitMessage("allowed")
			expect[*wire.Flow](client)
		},
		"a link ends with its entry": func(w *world, client, fresh *peer) {
			orders, _ := passed(client, fresh, 0, sender("s", "orders"))
			w.node.SetAccess(dataplane.Access{Users: directory(users.User{Name: "alice"})})
			w.wantEqual("the condition", orders.detached().Error.Condition, unauthorized)
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("MAIN", w.new.url, asLink)
				w.add("delegated", w.old.url, asLink)
				client, _ := w.logIn(w.home, "alice", "s3cret")
				client.loggedIn(&wire.Open{ContainerID: "app", Hostname: "vhost:red", ChannelMax: 9})
				fresh := w.new.accept()
				w.wantEqual("the open", []string{fresh.theirs.ContainerID, fresh.theirs.Hostname}, []string{"alice/app", "127.0.0.1"})
				play(w, client.begin(), fresh)
			}, clientLoginAtOld, withUsers)
		})
	}
}

// Another router would route the message by its own address, with the rights of the hop's login.
func TestAMessageForAnotherRouterNeedsAnEntryForItsOwnAddress(t *testing.T) {
	scene(t, func(w *world) {
		w.add("orders", w.new.url, asLink)
		client, _ := w.logIn(w.plain, "alice", "s3cret")
		near := client.loggedIn().begin().attach(0, sender("s", "orders"))
		far := w.new.accept(&wire.Open{ContainerID: "r", ChannelMax: 9, Properties: wire.Map{{Key: wire.Symbol("fingerpost-node-id"), Value: "0123456789abcdef"}}}).accept(0)
		passCredit(far, near.attached(), 1)
		w.wantEqual("the condition", client.outcome(near.transfer(wire.Transfer{}, message("payroll", "x"))).Error.Condition, unauthorized)
		near.hasCredit(1)
		carry(near, far, "without an address")
	}, withUsers)
}

func TestAnAnonymousClientNeverGetsTheRoutersLoginAtAHopWithClientLogins(t *testing.T) {
	scene(t, func(w *world) {
		w.add("q", w.old.url, asLink)
		near := w.dial(w.plain).begin().attach(0, sender("s", "q"))
		bare := w.old.socket()
		expect[string](bare)
		io.WriteString(bare.nc, wire.ProtoSASL)
		old, init := w.old.judge(wire.SASLAuth)
		w.wantEqual("the mechanism", init.Mechanism, wire.Symbol("ANONYMOUS"))
		old.nc.Close()
		w.wantEqual("the condition", near.awaitRefusal().Condition, unauthorized)
	}, clientLoginAtOld)
}
