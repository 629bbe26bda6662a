//go:build heavy && linux

package interop

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
)

func TestSilentRembusPeers(t *testing.T) {
	const afterPowerLoss, afterFreeze = 10 * time.Second, 25 * time.Second
	powerLoss, freeze := (*lanHost).losePower, (*lanHost).freeze
	onLANs(t, lanCases{
		"an exposer loses power":      rembusExposerFails(powerLoss, afterPowerLoss),
		"an exposer freezes":          rembusExposerFails(freeze, afterFreeze),
		"a ws router loses power":     rembusRouterFails("ws", powerLoss, afterPowerLoss),
		"a tls router loses power":    rembusRouterFails("tls", powerLoss, afterPowerLoss),
		"a wss router freezes":        rembusRouterFails("wss", freeze, afterFreeze),
		"a tcp router freezes":        rembusRouterFails("tcp", freeze, afterFreeze),
		"a ws partition":              rembusPartition("ws", "publish"),
		"a tcp partition":             rembusPartition("tcp", "publish-acknowledged"),
		"a handler blocks":            rembusHandlerBlocks,
		"a blip":                      rembusBlip,
		"all return at a new address": rembusPeersReturn,
	})
}

// meshHost is a host with a router, which takes its own components on the loopback.
type meshHost struct {
	*lanHost
	router   *router
	localURL string
	url      string // for other hosts
}

// addMeshHost starts a router with a listener of a scheme. tls has further keys of that listener.
func (n *lan) addMeshHost(name, scheme, tls, config string) *meshHost {
	h := &meshHost{lanHost: n.addHost()}
	h.url = scheme + "://" + h.addr(8000)
	h.do(func() {
		var urls []string
		h.router, urls = startRembus(n.t, name, config,
			listener("rembus+ws", ""), listener("amqp", ""), "{url: 'rembus+"+h.url+"'"+tls+"}")
		h.localURL = urls[0]
	})
	h.adopt(h.router.process)
	return h
}

func meshPeerConfig(url, more string) string {
	return "mesh: {peers: [{url: '" + url + "'" + more + "}]}"
}

// await waits until a command of routectl prints a text.
func (h *meshHost) await(command, text string) {
	h.network.t.Helper()
	eventually(h.network.t, command+" shows "+text, func() bool { return strings.Contains(h.print(command), text) })
}

func (h *meshHost) print(command string) (out string) {
	h.do(func() { out, _, _ = h.router.tryCtl(h.network.t, command) })
	return out
}

// playRembus starts a component that plays a part of silent.py.
func (h *lanHost) playRembus(part, url, name string) *process {
	t := h.network.t
	p := h.start(name, "env", "REMBUS_DIR="+t.TempDir(), rembusPython(t), "rembus/silent.py", part, url+"/"+name)
	if got := p.line(); got != "ready" {
		t.Fatalf("%s printed %q", name, got)
	}
	return p
}

// wantPublishes expects the numbers from first up to end, once each and in order. It skips calls.
func wantPublishes(t *testing.T, subscriber *process, first, end int) {
	t.Helper()
	for want := first; want < end; {
		switch got := subscriber.line(); got {
		case "-1":
		case fmt.Sprint(want):
			want++
		default:
			t.Fatalf("got the publish %s, want %d", got, want)
		}
	}
}

func wantCallWithin(t *testing.T, standby *process, limit time.Duration) {
	t.Helper()
	if len(standby.lines) > 0 {
		t.Fatal("the standby had work before the failure")
	}
	began := time.Now()
	standby.line()
	took := time.Since(began)
	t.Logf("the standby has work after %v", took)
	if took > limit {
		t.Errorf("that is more than %v", limit)
	}
}

func rembusExposerFails(fail func(*lanHost), limit time.Duration) func(*testing.T, *lan) {
	return func(t *testing.T, network *lan) {
		hub := network.addMeshHost("hub", "ws", "", "")
		host := network.addHost()
		active := host.playRembus("expose", hub.url, "active")
		standby := hub.playRembus("expose", hub.localURL, "standby")
		hub.playRembus("call", hub.localURL, "caller")
		active.line()
		fail(host)
		wantCallWithin(t, standby, limit)
		hub.await("status", "peer active (silent)")
	}
}

// meshTLS returns the keys of a listener and of a peer, with a certificate for the first two hosts.
func meshTLS(t *testing.T, network *lan) (listenerKeys, peerKeys string) {
	ca, dir := certs.New(t), t.TempDir()
	ca.IPs = []net.IP{net.ParseIP(lanIP(2)), net.ParseIP(lanIP(3))}
	cert, key := ca.Issue(t, "hub")
	for name, text := range map[string][]byte{"cert": cert, "key": key, "ca": ca.PEM} {
		network.must(os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	return fmt.Sprintf(", tls: {cert: '%s/cert', key: '%[1]s/key'}", dir), ", ca: '" + dir + "/ca'"
}

func rembusRouterFails(scheme string, fail func(*lanHost), limit time.Duration) func(*testing.T, *lan) {
	return func(t *testing.T, network *lan) {
		var tls, ca string
		if scheme == "tls" || scheme == "wss" {
			tls, ca = meshTLS(t, network)
		}
		first := network.addMeshHost("first", scheme, tls, "")
		second := network.addMeshHost("second", scheme, tls, "")
		absent := scheme + "://" + lanIP(lanSize) + ":8000"
		leaf := network.addMeshHost("leaf", "ws", "", meshPeerConfig(first.url, ca+", failovers: ['"+absent+"', '"+second.url+"']"))
		active := first.playRembus("expose", first.localURL, "active")
		standby := second.playRembus("expose", second.localURL, "standby")
		leaf.playRembus("call", leaf.localURL, "caller")
		active.line()
		fail(first.lanHost)
		wantCallWithin(t, standby, limit)
	}
}

// publishAcross has one router's publishes reach a subscriber at another, which has had ten.
func publishAcross(t *testing.T, part string, from, to *meshHost) (subscriber *process) {
	subscriber = to.playRembus("subscribe", to.localURL, "subscriber")
	from.await("list", "topic:news")
	from.playRembus(part, from.localURL, "publisher")
	wantPublishes(t, subscriber, 0, 10)
	return subscriber
}

func rembusPartition(scheme, part string) func(*testing.T, *lan) {
	return func(t *testing.T, network *lan) {
		hub := network.addMeshHost("hub", scheme, "", "")
		leaf := network.addMeshHost("leaf", scheme, "", meshPeerConfig(hub.url, ""))
		subscriber := publishAcross(t, part, hub, leaf)
		leaf.cut()
		closed, healed := time.After(90*time.Second), time.After(150*time.Second)
		hub.await("status", "peer leaf (silent)")
		leaf.await("status", "peer leaf (silent)")
		<-closed
		if scheme == "tcp" && strings.Contains(hub.print("connections")+leaf.print("connections"), "peer:leaf") {
			t.Error("a dead connection outlasts 90 s")
		}
		leaf.await("status", "peer leaf (unreachable)")
		<-healed
		leaf.restore()
		wantPublishes(t, subscriber, 10, 800)
	}
}

func rembusHandlerBlocks(t *testing.T, network *lan) {
	hub := network.addMeshHost("hub", "ws", "", "")
	busy := network.addHost().playRembus("block", hub.url, "busy")
	standby := hub.playRembus("expose", hub.localURL, "standby")
	hub.playRembus("call", hub.localURL, "caller")
	hub.playRembus("publish", hub.localURL, "publisher")
	standby.line()
	claimant := network.addMeshHost("busy", "ws", "", meshPeerConfig(hub.url, ""))
	claimant.await("status", "already connected")
	wantPublishes(t, busy, 0, 280)
	if strings.Contains(hub.router.log.String(), "component disconnected") {
		t.Error("the busy component was closed")
	}
}

// After a blip the old connection looks dead until TCP's next try, while the failover answers.
func rembusBlip(t *testing.T, network *lan) {
	first := network.addMeshHost("first", "tcp", "", "")
	second := network.addMeshHost("second", "tcp", "", "")
	leaf := network.addMeshHost("leaf", "tcp", "", meshPeerConfig(first.url, ", failovers: ['"+second.url+"']"))
	subscriber := publishAcross(t, "publish", leaf, first)
	leaf.cut()
	time.Sleep(15 * time.Second)
	leaf.restore()
	wantPublishes(t, subscriber, 10, 170)
	if strings.Contains(leaf.router.log.String(), "peer router unreachable") {
		t.Error("the link was closed")
	}
}

// A component, a router that dials and a router that is dialled lose power, one after the other.
func rembusPeersReturn(t *testing.T, network *lan) {
	hub := network.addMeshHost("hub", "tcp", "", "")
	network.setNames(map[string]*lanHost{"hub.test": hub.lanHost})
	config := meshPeerConfig("tcp://hub.test:8000", "")
	leaf := network.addMeshHost("leaf", "ws", "", config)
	// Python may need half a minute to start, and by then TCP's pauses are longer than a login may wait.
	returned := network.addHost().playRembus("expose-on-cue", leaf.url, "worker")
	host := network.addHost()
	host.playRembus("expose", leaf.url, "worker")
	host.losePower()
	time.Sleep(time.Second) // No host returns sooner.
	fmt.Fprintln(returned.stdin)
	if got := returned.line(); got != "ready" {
		t.Fatalf("the worker that returned printed %q", got)
	}

	wantRejoined := func() {
		began := time.Now()
		link := regexp.MustCompile("rembus-router.* " + leaf.ip + ":")
		eventually(t, "the routers are linked", func() bool { return link.MatchString(hub.print("peers")) })
		took := time.Since(began)
		t.Logf("the routers are linked again after %v", took)
		if took > 15*time.Second {
			t.Error("that is too late")
		}
	}
	leaf.losePower()
	leaf = network.addMeshHost("leaf", "ws", "", config)
	wantRejoined()

	hub.losePower()
	hub = network.addMeshHost("hub", "tcp", "", "")
	network.setNames(map[string]*lanHost{"hub.test": hub.lanHost})
	wantRejoined()
}
