package linkroute_test

import (
	"cmp"
	"io"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// getsNoOpen fails unless the router hangs up after its protocol header.
func (p *peer) getsNoOpen() {
	p.world.Helper()
	expect[string](p)
	p.world.wantEqual("what follows the header", expect[error](p), io.EOF)
}

func TestTheOpenIsTheHomesWithinTheRoutersLimits(t *testing.T) {
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		for _, tc := range []struct{ home, want wire.Open }{
			{wire.Open{ContainerID: "a", MaxFrameSize: 4321, ChannelMax: 63}, wire.Open{ContainerID: "a", MaxFrameSize: 4321, ChannelMax: 63}},
			{wire.Open{ContainerID: "b", MaxFrameSize: 512}, wire.Open{ContainerID: "b", MaxFrameSize: 512}},
			{wire.Open{ContainerID: "c", ChannelMax: 65535}, wire.Open{ContainerID: "c", MaxFrameSize: 65536, ChannelMax: 1023}},
		} {
			client := w.dial(w.home)
			old := w.old.accept(&tc.home)
			w.wantEqual("the open", *client.begin().theirs, tc.want)
			passed(client, old, 0, sender("s", "q"))
		}
	})
}

func TestAClientMayBeSilentAsLongAsAtItsHome(t *testing.T) {
	rabbit := wire.Map{{Key: wire.Symbol("product"), Value: "RabbitMQ"}}
	for name, tc := range map[string]struct {
		home  wire.Open
		limit time.Duration
	}{
		"a broker announces half of its limit": {wire.Open{IdleTimeout: 4000}, 8 * time.Second},
		"RabbitMQ waits longer":                {wire.Open{IdleTimeout: 4000, Properties: rabbit}, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("MAIN", w.old.url, asLink)
				client := w.dial(w.home)
				old := w.old.accept(&tc.home)
				w.wantEqual("the idle time-out", client.begin().theirs.IdleTimeout, tc.home.IdleTimeout)
				pass(tc.limit - time.Millisecond)
				client.wantSilence()
				pass(time.Second + 2*time.Millisecond)
				f, _ := client.next(0)
				w.wantContains("the last frame", f.String(), "no frame for "+tc.limit.String())
				w.wantEqual("what the broker gets", expect[error](old), io.EOF) // After a close it would not count a failed delivery.
			})
		})
	}
}

func TestAHomeWithoutAnIdleTimeoutLetsAClientBeSilent(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.wantEqual("the idle time-out", client.theirs.IdleTimeout, uint32(0))
		w.peers = []*peer{old}
		w.stall(5 * time.Minute)
		passed(client, old, 0, sender("s", "q"))
	})
}

func TestAListenerWithoutAHomeHasItsOwnIdleTimeout(t *testing.T) {
	scene(t, func(w *world) {
		address := must(w.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", IdleTimeout: 2 * time.Second}))
		client := w.dial(address.String()).begin()
		w.wantEqual("the idle time-out", client.theirs.IdleTimeout, uint32(2000))
		w.wantContains("the reason", client.closed().Description, "no frame for 4s")
		w.wantEqual("the default", w.dial(w.plain).begin().theirs.IdleTimeout, uint32(60_000))
	})
}

func TestAHomeThatHangsUpAfterTheLoginGetsNoOpenInItsPlace(t *testing.T) {
	hangUp := func(old *peer) {
		expect[string](old)
		io.WriteString(old.nc, wire.ProtoAMQP)
		expect[*wire.Open](old)
		old.nc.Close()
	}
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		client, _ := w.logIn(w.home, "alice", "x")
		old, _ := w.old.judge(wire.SASLOK)
		client.loggedIn()
		hangUp(old)
		client.getsNoOpen()

		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: {User: "router", HasPassword: true}}})
		client = w.dial(w.home)
		old, _ = w.old.judge(wire.SASLOK)
		hangUp(old)
		client.getsNoOpen()
	}, clientLoginAtOld)
}

func TestAHomeThatRefusesAtItsOpenIsSkipped(t *testing.T) {
	busy := &wire.Error{Condition: wire.CondResourceLimitExceeded, Description: "busy"}
	for name, refuse := range map[string]func(*broker){
		"a refusing open": func(b *broker) {
			b.accept(&wire.Open{Properties: wire.Map{{Key: wire.EstablishmentFailed, Value: true}}}).send(&wire.Close{Error: busy})
		},
		"a close a moment after the open": func(b *broker) {
			p := b.accept()
			pass(10 * time.Millisecond)
			p.send(&wire.Close{Error: busy})
		},
		"a redirect": func(b *broker) {
			b.accept().send(&wire.Close{Error: &wire.Error{Condition: wire.CondConnectionRedirect}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("MAIN", w.old.url, asLink, first)
				w.add("MAIN", w.new.url, asLink, first)
				client := w.dial(w.home)
				refuse(w.old)
				fresh := w.new.accept(&wire.Open{ContainerID: "new"})
				w.wantEqual("the container", client.begin().theirs.ContainerID, "new")
				passed(client, fresh, 0, sender("s", "q"))
				pass(10 * time.Second)
				client.wantSilence()

				client = w.dial(w.home)
				refuse(w.old)
				why := &wire.Error{Condition: wire.CondNotAllowed, Description: "not here either"}
				w.new.accept().send(&wire.Close{Error: why})
				w.wantEqual("the last refusal", client.begin().closed(), why)

				client = w.dial(w.home)
				why.Info = wire.Map{{Key: wire.Symbol("invalid-field"), Value: wire.Symbol("container-id")}}
				w.old.accept().send(&wire.Close{Error: why})
				w.wantEqual("the refusal of an id that is in use", client.begin().closed(), why)

				w.new.port.Close()
				client = w.dial(w.home)
				refuse(w.old)
				client.getsNoOpen() // The broker that is down may take it later.
			})
		})
	}
}

func TestAClientsVirtualHostWinsUnlessTheHopForcesItsOwn(t *testing.T) {
	for _, tc := range []struct {
		hostname string
		hop      dataplane.Hop
		want     string
	}{
		{"vhost:red", dataplane.Hop{VirtualHost: "vhost:green"}, "vhost:red"},
		{"vhost:red", dataplane.Hop{VirtualHost: "vhost:green", ForceVirtualHost: true}, "vhost:green"},
		{"router.example", dataplane.Hop{VirtualHost: "green"}, "green"},
		{"router.example", dataplane.Hop{}, ""},
	} {
		scene(t, func(w *world) {
			tc.hop.ClientLogin = true
			w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: &tc.hop}})
			w.add("MAIN", w.old.url, asLink)
			client := w.dial(w.home, &wire.Open{ContainerID: "app", Hostname: tc.hostname})
			old := w.old.accept()
			passed(client.begin(), old, 0, sender("s", "q"))
			w.wantEqual("the hostname", old.theirs.Hostname, cmp.Or(tc.want, "127.0.0.1"))
			w.wantEqual("the link's virtual host", w.link("s").VirtualHost, tc.want)
		})
	}
}
