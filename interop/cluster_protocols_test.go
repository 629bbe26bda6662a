//go:build heavy

package interop

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// linkedCluster is three members with one configuration, behind a round-robin HAProxy.
type linkedCluster struct {
	t           *testing.T
	members     [3]*linkedMember
	rembus, web string // HAProxy's addresses
}

type linkedMember struct {
	*router
	config, amqp, rembus, web string
}

func startLinkedCluster(t *testing.T) *linkedCluster {
	x := &linkedCluster{t: t, rembus: ports.Reserve(t), web: ports.Reserve(t)}
	nats, token := []string{ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)}, scratchFile(t, "token", "s3cret")
	for i := range x.members {
		x.members[i] = &linkedMember{amqp: ports.Reserve(t), rembus: ports.Reserve(t), web: ports.Reserve(t)}
	}
	var rembusServers, webServers string
	for i, m := range x.members {
		m.config = scratchFile(t, "router.yaml", fmt.Sprintf(`
name: m%d
state: state
listeners: [{url: 'amqp://%s'}, {url: 'rembus+ws://%s'}]
http: {listen: '%s'}
events: {window: 2m}
cluster: {name: east}
nats: {cluster: %q, routes: ['nats://%s'], tokenFile: %q}
`, i, m.amqp, m.rembus, m.web, nats[i], strings.Join(nats, "', 'nats://"), token))
		rembusServers += fmt.Sprintf("    server m%d %s port %s\n", i, m.rembus, portOf(m.web))
		webServers += fmt.Sprintf("    server m%d %s\n", i, m.web)
		x.start(i)
	}
	x.awaitHealth()
	haproxy, err := exec.LookPath("haproxy")
	if err != nil {
		haproxy = "/usr/sbin/haproxy"
	}
	start(t, "haproxy", haproxy, "-db", "-f", scratchFile(t, "haproxy.cfg", fmt.Sprintf(`global
    maxconn 100
defaults
    mode tcp
    balance roundrobin
    timeout connect 5s
    timeout client 3m
    timeout server 3m
    option redispatch
    option httpchk GET /readyz
    default-server check inter 200ms rise 1 fall 1
listen rembus
    bind %s
%slisten web
    bind %s
%s`, x.rembus, rembusServers, x.web, webServers)))
	eventually(t, "HAProxy passes a request", func() bool { return isReadyAt(x.web) })
	return x
}

func isReadyAt(address string) bool {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	page, err := client.Get("http://" + address + "/readyz")
	if err != nil {
		return false
	}
	page.Body.Close()
	return page.StatusCode == http.StatusOK
}

func (x *linkedCluster) start(i int) {
	m := x.members[i]
	m.router = &router{process: start(x.t, fmt.Sprint("member ", i), routerProgram, "--config", m.config), addr: m.amqp}
	m.line()
}

func (x *linkedCluster) status(i int) string {
	out, _, _ := x.members[i].tryCtl(x.t, "cluster", "status")
	return out
}

// awaitHealth waits until all members are ready and connected to each other.
func (x *linkedCluster) awaitHealth() {
	x.t.Helper()
	for i, m := range x.members {
		eventually(x.t, "a member is ready, and all are connected", func() bool {
			status := x.status(i)
			return isReadyAt(m.web) && strings.Count(status, " ok ") == 3 && !strings.Contains(status, "no AMQP connection")
		})
	}
}

// tallied is a stream of numbered messages, of which each acknowledged one must reach each receiver.
type tallied struct {
	name string
	mu   sync.Mutex
	sent map[int]bool
	got  map[string]map[int]int // by receiver
}

func newTallied(name string, receivers ...string) *tallied {
	s := &tallied{name: name, sent: map[int]bool{}, got: map[string]map[int]int{}}
	for _, r := range receivers {
		s.got[r] = map[int]int{}
	}
	return s
}

// note records a number as received, or without a receiver as acknowledged.
func (s *tallied) note(receiver string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if receiver == "" {
		s.sent[n] = true
	} else {
		s.got[receiver][n]++
	}
}

// tally returns how many numbers were acknowledged, and how many of the receivers' copies are missing or repeats.
func (s *tallied) tally() (sent, missing, repeats int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, got := range s.got {
		for n := range s.sent {
			missing += max(1-got[n], 0)
			repeats += max(got[n]-1, 0)
		}
	}
	return len(s.sent), missing, repeats
}

// applications is real Rembus and EDRI programs that reach a cluster through its balancer.
type applications struct {
	t                 *testing.T
	publishes, events *tallied
	calls             atomic.Int64 // that were answered
	callsByName       atomic.Int64
	probes            atomic.Int64 // that have reached both subscribers
	cluster           *linkedCluster
	shop              edriScene
	ordering          sync.Mutex // guards ordered, and is held during an order
	ordered           int
	rembus            *process
}

// follow has the lines of a program handled until it ends.
func follow(p *process, handle func(event)) {
	go func() {
		for line := range p.lines {
			if e := (event{}); decodeEvent(line, &e) {
				handle(e)
			}
		}
	}()
}

func (x *linkedCluster) startApplications() *applications {
	t, e := x.t, findEDRI(x.t)
	a := &applications{t: t, cluster: x, publishes: newTallied("publishes", "now", "last"), events: newTallied("events", "stock")}
	python := filepath.Join(cmp.Or(os.Getenv("REMBUS_VENV"), filepath.Join(clients, "..", "..", ".tools", "rembus")), "bin", "python")
	a.rembus = start(t, "rembus.python", "env", "REMBUS_DIR="+t.TempDir(), python, "rembus/balanced.py", "ws://"+x.rembus)
	follow(a.rembus, func(e event) {
		switch e.text("event") {
		case "called":
			a.calls.Add(1)
		case "called by name":
			a.callsByName.Add(1)
		case "probed":
			a.probes.Add(1)
		default:
			a.publishes.note(e.text("receiver"), e.number("number"))
		}
	})

	a.shop.api = ports.Reserve(t)
	host, port, _ := net.SplitHostPort(a.shop.api)
	env := []string{"PYTHONPATH=" + filepath.Join(e.source, "src"), "FINGERPOST_URL=ws://" + x.web, "EDRI_HOST=" + host, "EDRI_PORT=" + port}
	follow(e.launch(t, env, "shop.py"), func(event) {})
	var isOpen atomic.Bool
	follow(e.launch(t, env[:2], "stock.py", "fork"), func(e event) {
		isOpen.Store(true)
		if e.text("event") == "ordered" {
			a.events.note("stock", e.number("number"))
		}
	})
	eventually(t, "the shop's API listens", func() bool { return strings.HasPrefix(a.shop.get("/order?first=1&last=0"), "200 ") })
	eventually(t, "the stock has the shop's first event", isOpen.Load)
	return a
}

// during runs f while the applications send, and then waits until every message has arrived.
func (a *applications) during(what string, f func()) (repeats int) {
	a.t.Helper()
	var isOver atomic.Bool
	var ordering sync.WaitGroup
	defer ordering.Wait()
	defer isOver.Store(true)
	fmt.Fprintln(a.rembus.stdin, "go")
	ordering.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); !isOver.Load(); <-tick {
			a.order()
		}
	})
	a.awaitProgress()
	f()
	a.awaitProgress()
	isOver.Store(true)
	fmt.Fprintln(a.rembus.stdin, "pause")
	for _, s := range []*tallied{a.publishes, a.events} {
		a.awaitArrival(s)
		sent, _, n := s.tally()
		a.t.Logf("%s: %d %s so far, none lost, %d repeats", what, sent, s.name, n)
		repeats += n
	}
	wantParts(a.t, a.shop.get("/quote?article=tea"), "200 ", `"cents":300`)
	return repeats
}

func (a *applications) order() {
	a.ordering.Lock()
	defer a.ordering.Unlock()
	a.ordered++
	if strings.HasPrefix(a.shop.get(fmt.Sprintf("/order?first=%d&last=%[1]d", a.ordered)), "200 ") {
		a.events.note("", a.ordered)
	}
}

func (a *applications) awaitArrival(s *tallied) {
	a.t.Helper()
	eventually(a.t, "all acknowledged "+s.name+" arrive", func() bool { _, missing, _ := s.tally(); return missing == 0 })
}

// awaitProgress waits until publishes, events and calls have all gone on.
func (a *applications) awaitProgress() {
	a.t.Helper()
	for _, s := range []*tallied{a.publishes, a.events} {
		before, _, _ := s.tally()
		eventually(a.t, s.name+" are acknowledged", func() bool { sent, _, _ := s.tally(); return sent >= before+20 })
	}
	calls, byName := a.calls.Load(), a.callsByName.Load()
	eventually(a.t, "calls are answered", func() bool { return a.calls.Load() >= calls+5 })
	eventually(a.t, "calls by name are answered", func() bool { return a.callsByName.Load() >= byName+5 })
}

func TestRembusAndEDRIThroughHAProxyAndThreeMembers(t *testing.T) {
	needsACore(t)
	x := startLinkedCluster(t)
	eventually(t, "no link is missing", func() bool { return !strings.Contains(x.status(0), "link to") })
	a := x.startApplications()
	if repeats := a.during("a quiet time", func() { x.checkBrokerCopies() }); repeats > 0 {
		t.Errorf("%d messages came twice", repeats)
	}
	for i, m := range x.members {
		a.during(fmt.Sprint("the restart of member ", i), func() {
			m.stop()
			a.awaitProgress()
			x.start(i)
			x.awaitHealth()
		})
	}
	// Publishes go on during a kill. Events pause, since one that only the killed member has may be lost.
	for i, m := range x.members {
		a.during(fmt.Sprint("kill -9 of member ", i), func() {
			func() {
				a.ordering.Lock()
				defer a.ordering.Unlock()
				a.awaitArrival(a.events)
				m.kill()
			}()
			a.awaitProgress()
			x.start(i)
			x.awaitHealth()
		})
	}
}

// A subscriber that comes to another member does not get again what it acknowledged long before.
func TestRembusRepeatsNoOldPublishInARollingRestart(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	const (
		first, count = 1_000_000, 3000 // The light traffic has lower numbers.
		burst        = 50
		age          = 10 * time.Second
	)
	x := startLinkedCluster(t)
	eventually(t, "no link is missing", func() bool { return !strings.Contains(x.status(0), "link to") })
	a := x.startApplications()
	a.awaitSubscribers()
	for sent := 0; sent < count; sent += burst {
		fmt.Fprintln(a.rembus.stdin, "burst", first+sent, burst)
		eventually(t, "a burst is acknowledged", func() bool { n, _, _ := a.publishes.tally(); return n == sent+burst })
		a.awaitArrival(a.publishes)
	}
	a.during("a rolling restart", func() {
		time.Sleep(age)
		for i, m := range x.members {
			m.stop()
			x.start(i)
			x.awaitHealth()
		}
	})
	a.publishes.mu.Lock()
	defer a.publishes.mu.Unlock()
	for subscriber, got := range a.publishes.got {
		repeats := 0
		for n := range count {
			repeats += got[first+n] - 1
		}
		if repeats > 0 {
			t.Errorf("the subscriber %q got %d repeats of the %d old publishes", subscriber, repeats, count)
		}
	}
}

// checkBrokerCopies holds that a route of the shared table gives a broker one copy.
func (x *linkedCluster) checkBrokerCopies() {
	t, broker := x.t, startRouter(x.t, "broker", "")
	conn, err := amqp.Dial(within(t), broker.url(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, _ := conn.NewSession(within(t), nil)
	for address, queue := range map[string]string{"topic:count": "publishes", "event:req/Ordered": "events"} {
		r, err := session.NewReceiver(within(t), queue, &amqp.ReceiverOptions{Credit: 100})
		if err != nil {
			t.Fatal(err)
		}
		x.members[0].ctl(t, "add", address, broker.url()+"/"+queue, "--optional")
		seen := map[string]bool{}
		for len(seen) < 30 {
			m, err := r.Receive(within(t), nil)
			if err != nil {
				t.Fatal(err)
			}
			r.AcceptMessage(within(t), m)
			id := fmt.Sprint(m.Properties.MessageID)
			if seen[id] {
				t.Fatalf("the broker gets a message of %s twice", address)
			}
			seen[id] = true
		}
		x.members[0].ctl(t, "delete", address, broker.url()+"/"+queue)
	}
}

// awaitSubscribers waits until the subscribers have reconnected.
func (a *applications) awaitSubscribers() {
	a.t.Helper()
	before := a.probes.Load()
	fmt.Fprintln(a.rembus.stdin, "probe")
	eventually(a.t, "the subscribers are back", func() bool { return a.probes.Load() > before })
	for _, name := range []string{"event-conn:stock", "event-conn:shop"} {
		eventually(a.t, name+" is back", func() bool {
			return slices.ContainsFunc(a.cluster.members[:], func(m *linkedMember) bool { return strings.Contains(m.ctl(a.t, "list"), name) })
		})
	}
}
