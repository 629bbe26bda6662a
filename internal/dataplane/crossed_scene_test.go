package dataplane_test

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// place says where the receivers are attached, as seen from the sender's router.
type place string

const (
	sameRouter    place = "same"
	anotherMember place = "member"
	secondRouter  place = "second"

	// In these places the table is at a hub.
	toSite       place = "to-site"
	fromSite     place = "from-site"
	withinSite   place = "within-site"
	betweenSites place = "between-sites"
)

var places = []place{sameRouter, anotherMember, secondRouter, toSite, fromSite, withinSite, betweenSites}

// scene is the routers, the sender and the workers of one crossed case.
type scene struct {
	t         *testing.T
	place     place
	near, far *router // the sender's router and the workers'; they may be the same
	table     *router // has the routes: near, or the hub
	network   *switchboard
	kind      *senderKind
	timeout   time.Duration         // the delivery timeout; 0 is the default
	senders   map[string]*jobSender // by the address for which each was attached
	sent      []*jobSender          // the sender of each job
	padding   map[int]int           // the bytes that a client adds to some jobs

	names map[string]string // the address to which a pool attaches, if that is not the pool's name
	ways  map[string]string // the address in a pool's routes, if that is not the usual one

	brokers     map[string]*broker // the pools that are brokers
	isUntouched atomic.Bool        // a worker is to cause trouble, and has not got a job yet

	mu   sync.Mutex // guards done
	done map[string][]int
}

// newScene starts the routers. o is for the sender's router; the other shares only its timeout.
func newScene(t *testing.T, p place, kind *senderKind, o dataplane.Options) *scene {
	s := &scene{
		t: t, place: p, kind: kind, network: &switchboard{Network: networkOf(t)},
		timeout: o.DeliveryTimeout, senders: map[string]*jobSender{},
		names: map[string]string{}, ways: map[string]string{}, brokers: map[string]*broker{}, done: map[string][]int{},
	}
	o.Network = s.network
	plain := dataplane.Options{DeliveryTimeout: s.timeout, Network: s.network}
	s.near = start(t, o)
	s.far = s.near
	s.table = s.near
	if p != sameRouter && p != withinSite {
		s.far = start(t, plain)
	}
	switch p {
	case anotherMember:
		cluster{s.near, s.far}.introduce()
	case fromSite:
		s.table = s.far
	case withinSite, betweenSites:
		s.table = start(t, plain)
	}
	if p == toSite || p == betweenSites {
		s.far.join(s.table, "*")
	}
	if s.table != s.near {
		s.near.join(s.table, "*")
	}
	return s
}

// setUp loads a table, and starts a worker that accepts for each pool but the troubled one.
func (s *scene) setUp(table *crossedTable, troubled string) {
	if table.isDirect {
		s.names["a"] = jobAddress
	}
	if table.broker != "" {
		s.startBroker(table.broker, brokerScript{})
	}
	s.load(table.routes...)
	for _, pool := range slices.Sorted(maps.Keys(table.jobs)) {
		if pool != troubled && pool != table.broker {
			s.startWorker(pool)
		}
	}
}

func (s *scene) nameOf(pool string) string {
	if name, ok := s.names[pool]; ok {
		return name
	}
	return pool
}

// wayTo returns the address of a route that leads to a pool.
func (s *scene) wayTo(pool string) string {
	if way, ok := s.ways[pool]; ok {
		return way
	}
	if b := s.brokers[pool]; b != nil {
		return b.url + "/" + pool
	}
	if s.place == secondRouter {
		return s.far.url + "/" + s.nameOf(pool)
	}
	return "route:" + s.nameOf(pool)
}

// load replaces the table of the sender's router, of its cluster or of its hub, in one edit.
func (s *scene) load(routes ...string) {
	ways := strings.NewReplacer("@audit", s.wayTo("audit"), "@a", s.wayTo("a"), "@b", s.wayTo("b"))
	lines := []string{staleAddress + " --> null"}
	for _, route := range routes {
		// Workers that attach to a name need no route from it.
		if line := ways.Replace(route); line != jobAddress+" --> route:"+jobAddress {
			lines = append(lines, line)
		}
	}
	if s.place == anotherMember {
		s.far.load(lines...)
	}
	s.table.load(lines...)
}

// send sends some jobs to jobAddress.
func (s *scene) send(jobs ...int) {
	for _, job := range jobs {
		s.sendTo(jobAddress, job)
	}
}

// sendTo sends a job once the routers know what has happened so far, and does not wait for credit.
// Jobs must be sent in the order of their numbers.
func (s *scene) sendTo(address string, job int) {
	pass(0)
	target := ""
	if s.kind.hasTarget {
		target = address
	}
	if s.senders[target] == nil {
		s.senders[target] = s.kind.attach(s, target)
	}
	s.sent = append(s.sent, s.senders[target])
	s.senders[target].put(address, job)
}

// ampleCredit exceeds the jobs of any case.
const ampleCredit = 1000

// startWorker attaches a worker that accepts each job at once.
func (s *scene) startWorker(pool string) *manualClient {
	return s.attachWorker(pool, ampleCredit, func(_ *manualClient, a *arrival) { s.finish(pool, a, isAccepted) })
}

// startTroubledWorker attaches a worker that gives the answers of a function. The case fails unless
// the worker has refused a job, or has got one that it could not answer.
func (s *scene) startTroubledWorker(pool string, answer func(job int) *wire.State) {
	s.isUntouched.Store(true)
	s.attachWorker(pool, ampleCredit, func(_ *manualClient, a *arrival) {
		state := isAccepted
		if !a.settled {
			state = answer(jobOf(a.message.Data[0]))
		}
		if a.settled || state != isAccepted {
			s.isUntouched.Store(false)
		}
		s.finish(pool, a, state)
	})
}

// startSlowWorker attaches a worker that answers its jobs together, slowBatch after the first of them.
func (s *scene) startSlowWorker(pool string) {
	var held []*arrival
	s.attachWorker(pool, slowPrefetch, func(h *manualClient, a *arrival) {
		held = append(held, a)
		if len(held) > 1 {
			return
		}
		time.AfterFunc(slowBatch, func() {
			h.conn.Do(func() {
				if h.link.Gone() {
					return
				}
				for _, a := range held {
					s.finish(pool, a, isAccepted)
				}
				held = nil
				h.link.Grant(slowPrefetch)
			})
		})
	})
}

// attachWorker attaches a receiver for a pool. The audit receives copies, and the others compete.
func (s *scene) attachWorker(pool string, credit uint32, handle func(*manualClient, *arrival)) *manualClient {
	var options []attachOption
	if pool != "audit" {
		options = append(options, asQueue)
	}
	h := s.far.recv(s.nameOf(pool), options...)
	h.conn.Do(func() {
		h.auto = func(a *arrival) { handle(h, a) }
		h.link.Grant(credit)
	})
	if s.place == anotherMember {
		cluster{s.near, s.far}.awaitAgreement()
	}
	return h
}

// finish answers a job. The caller holds the lock of the worker's connection.
func (s *scene) finish(pool string, a *arrival, state *wire.State) {
	if state == isAccepted {
		s.mu.Lock()
		s.done[pool] = append(s.done[pool], jobOf(a.message.Data[0]))
		s.mu.Unlock()
	}
	if a.incoming != nil {
		a.incoming.Settle(state)
	}
}

// jobOf returns the number in a job's body, or -1.
func jobOf[Body string | []byte](body Body) int {
	n, err := strconv.Atoi(string(body))
	if err != nil {
		return -1
	}
	return n
}

// closedPort refuses connections until the switchboard leads it somewhere.
const closedPort = "127.0.0.1:2"

// startBehindClosedPort puts a pool behind a dialled hop that is down until comeUp is called. The hop
// is the second router if there is one, and otherwise a broker.
func (s *scene) startBehindClosedPort(pool string) (comeUp func()) {
	address := s.far.hop
	if s.place == secondRouter {
		s.startWorker(pool)
	} else {
		address = strings.TrimPrefix(s.startBroker(pool, brokerScript{}).url, "amqp://")
	}
	s.ways[pool] = "amqp://" + closedPort + "/" + pool
	return func() { s.network.behindClosedPort.Store(&address) }
}

// startFullBroker makes a pool a broker that grants no credit until makeRoom is called.
func (s *scene) startFullBroker(pool string) (makeRoom func()) {
	b := s.startBroker(pool, brokerScript{starves: pool})
	return func() {
		b.do(func() { b.script.starves = "" })
		b.steer(func(l *engine.Link) { l.Grant(ampleCredit) })
	}
}

// startBroker makes a pool a broker's queue.
func (s *scene) startBroker(pool string, script brokerScript) *broker {
	b := startBroker(s.t, script)
	s.brokers[pool] = b
	return b
}

// switchboard is a network in which closedPort can come to stand for an open one.
type switchboard struct {
	dataplane.Network
	behindClosedPort atomic.Pointer[string]
}

func (n *switchboard) Dial(ctx context.Context, address string) (net.Conn, error) {
	if open := n.behindClosedPort.Load(); open != nil && address == closedPort {
		address = *open
	}
	return n.Network.Dial(ctx, address)
}

// fate returns what has become of the jobs so far.
func (s *scene) fate() fate {
	f := fate{done: map[string][]int{}, told: slices.Repeat([]string{nothing}, len(s.sent))}
	for _, sender := range s.senders {
		told := sender.told()
		for job := range s.sent {
			if s.sent[job] == sender && len(told) > 0 {
				f.told[job] = told[0]
				told = told[1:]
			}
		}
		f.told = append(f.told, told...)
	}
	for pool, b := range s.brokers {
		for _, body := range b.bodies() {
			f.done[pool] = append(f.done[pool], jobOf(body))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for pool, jobs := range s.done {
		f.done[pool] = slices.Clone(jobs)
	}
	return f
}

// wantFate checks that the jobs meet a fate within some time, and that nothing follows it.
func (s *scene) wantFate(want fate, within time.Duration) {
	s.t.Helper()
	want.isToldInSum = s.kind.name == sourceSender.name
	check := func(when string) {
		s.t.Helper()
		got := s.fate()
		if lines := want.differences(got); len(lines) > 0 {
			s.t.Fatalf("%s:\n%s\nall jobs done: %v", when, strings.Join(lines, "\n"), got)
		}
	}
	pass(0)
	for end := time.Now().Add(within); len(want.differences(s.fate())) > 0 && time.Now().Before(end); {
		pass(tick)
	}
	check("after " + within.String())
	pass(2 * tick)
	check("the fate was right, but then")
	if s.isUntouched.Load() {
		s.t.Error("the trouble has hit no job")
	}
}
