package mesh

import (
	"bytes"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/routetable"
)

// mortalConn is the router's end of a connection in memory, whose peer's host can lose power.
type mortalConn struct {
	net.Conn
	diedAt atomic.Pointer[time.Time]
}

func (c *mortalConn) losePower() { c.diedAt.Store(new(time.Now())) }

func (c *mortalConn) TCPState() socket.TCPState {
	at := c.diedAt.Load()
	if at == nil {
		return socket.TCPState{}
	}
	return socket.TCPState{Quiet: time.Since(*at), Repeats: int(time.Since(*at) / time.Second)}
}

// simulate runs a router without listeners on a simulated clock.
func simulate(t *testing.T, play func(t *testing.T, r *router)) {
	synctest.Test(t, func(t *testing.T) {
		core := admin.New(routetable.New(), admin.Options{})
		r := &router{t: t, table: core.Table(), node: dataplane.New(core, dataplane.Options{Name: "router"})}
		r.mesh = New(r.node, core, Options{})
		defer r.stop()
		play(t, r)
	})
}

// plugIn connects a client through memory, which logs in unless name is empty.
func (r *router) plugIn(name string) (*client, *mortalConn) {
	near, far := net.Pipe()
	host := &mortalConn{Conn: near}
	r.mesh.start(host, func() { r.mesh.serve(newTCPTransport(host, &r.mesh.opts), nil) })
	c := &client{t: r.t, name: name, tr: newTCPTransport(far, &Options{MaxMessage: wire.MaxMessage}), got: make(chan []byte, 1<<10)}
	go func() {
		defer c.tr.end()
		for {
			data, _, _, err := c.tr.next()
			if err != nil {
				return
			}
			c.got <- bytes.Clone(data)
		}
	}()
	if name != "" {
		if f := c.identify(name); f.Status != wire.StatusOK {
			r.t.Fatalf("%s is refused: %s", name, f.Data)
		}
	}
	return c, host
}

func (r *router) wantProblems(want string) {
	r.t.Helper()
	var all []string
	for _, p := range r.mesh.Problems() {
		all = append(all, p.Name+" is "+p.State)
	}
	if got := strings.Join(all, ", "); got != want {
		r.t.Fatalf("the problems are %q, want %q", got, want)
	}
}

func TestCallsAvoidAMuteExposerWhichKeepsItsConnectionAndName(t *testing.T) {
	simulate(t, func(t *testing.T, r *router) {
		busy, _ := r.plugIn("pool@1")
		standby, _ := r.plugIn("pool@2")
		caller, _ := r.plugIn("caller")
		busy.admin("m", "expose")
		standby.admin("m", "expose")
		caller.send(&wire.Frame{Type: wire.Request, ID: caller.id(), Name: []byte("m"), Data: []byte{0x80}})
		busy.request()
		for _, wait := range []time.Duration{22 * time.Second, 3 * time.Minute} {
			time.Sleep(wait)
			r.wantProblems("pool@1 is silent")
			caller.call(standby, "m", "")
			caller.call(standby, "m", "pool")
		}
		claimant, _ := r.plugIn("")
		wantRefusal(t, claimant.identify("pool@1"), "already connected")
		standby.call(busy, "m", "") // This caller has no other exposer.
		time.Sleep(time.Second)
		r.wantProblems("")
		caller.call(busy, "m", "")
		time.Sleep(2 * watchFor)
		for range r.mesh.watched.Range {
			t.Error("an idle component is still judged")
		}
	})
}

func TestAClaimantGetsTheNameOfADeadHolderAtItsFirstTry(t *testing.T) {
	simulate(t, func(t *testing.T, r *router) {
		_, host := r.plugIn("worker")
		host.losePower()
		time.Sleep(2 * time.Second)
		r.plugIn("worker")
		r.wantProblems("")
	})
}

func TestADeadSubscriberIsClosedAndLaterGetsWhatItMissed(t *testing.T) {
	for _, qos := range []byte{0, wire.FlagQoS1} {
		simulate(t, func(t *testing.T, r *router) {
			publisher, _ := r.plugIn("publisher")
			subscriber, host := r.plugIn("subscriber")
			subscriber.admin("T", "subscribe", "msg_from", "1e18")
			subscriber.react()
			time.Sleep(time.Second)
			host.losePower()
			time.Sleep(time.Second)
			publisher.send(&wire.Frame{Type: wire.Publish, Flags: qos, HasID: qos != 0, ID: number(1), Name: []byte("T"), Data: []byte{0x81, 7}})
			time.Sleep(time.Minute)
			r.wantProblems("subscriber is silent")
			time.Sleep(29 * time.Second)
			if r.mesh.findSession("subscriber").connected.Load() {
				t.Fatal("a dead connection outlasts 90 s")
			}
			subscriber, _ = r.plugIn("subscriber")
			subscriber.react()
			if f := subscriber.awaitPublish(); f.Data[1] != 7 {
				t.Errorf("got %x", f.Data)
			}
		})
	}
}

func TestAnOutageCoversAllTheTimeThatARouterWasMute(t *testing.T) {
	simulate(t, func(t *testing.T, r *router) {
		far, _ := r.plugIn("")
		far.ask(&wire.Frame{Type: wire.Identity, Name: []byte("far"), Data: r.mesh.ports()})
		np := r.mesh.native
		np.addNeighbour(r.mesh.findSession("far"), newRouterID())
		frozenAt := time.Now()
		time.Sleep(5 * time.Minute)
		r.wantProblems("far is silent")
		np.mu.Lock()
		np.outages.begin("node", "far")
		since := time.Unix(0, np.outages.since["node"])
		np.mu.Unlock()
		if since.After(frozenAt) {
			t.Errorf("the outage begins %v after the freeze", since.Sub(frozenAt))
		}
		r.plugIn("far") // A mute router gives way to a claimant.
	})
}

func TestOnlyAnEndpointThatSpeaksIsAReplacement(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{GreetingWait: time.Millisecond})
	other := startRouter(t, Options{})
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	for scheme, address := range map[string]string{"ws://": other.ws, "tcp://": other.tcp} {
		p := &peer{mesh: r.mesh, opts: PeerOptions{URL: scheme + frozen.Addr().String(), Failovers: []string{scheme + address}}}
		if got, _ := p.findReplacement(""); got != (endpoint{scheme + address, address}) {
			t.Errorf("the replacement is %v, want %s", got, address)
		}
		p.opts.URL = "ws://" + r.ws
		if got, ok := p.findReplacement(address); ok {
			t.Errorf("%v is the silent router, or this one", got)
		}
	}
}

func TestAConfiguredPeerThatIsDownIsAProblem(t *testing.T) {
	t.Parallel()
	near, far, line := startRouter(t, Options{}), startRouter(t, Options{}), tube.Lay(t)
	awaitReason := func(text string) {
		near.until("the problem says "+text, func() bool {
			all := near.mesh.Problems()
			return len(all) == 1 && all[0].Name == "link" && strings.Contains(all[0].Error, text)
		})
	}
	squatter := far.component("link")
	line.Lead(far.ws)
	if err := near.mesh.Connect(PeerOptions{URL: "ws://" + line.Address(), As: "link", Period: 20 * time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	awaitReason("already connected")
	squatter.close()
	near.until("the link is up", func() bool { return len(near.mesh.Problems()) == 0 })
	line.Shut(true)
	awaitReason(line.Address())
}
