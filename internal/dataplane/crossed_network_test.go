package dataplane_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A network of routers must behave like one router with the same receivers. Each case of TestANetworkIsLikeOneRouter
// sends a stream of jobs while the receiver at west restarts, and is named shape/sender@router/delay/absence.

// networkShape is some routers and their tables. "@hub" in a route stands for that router's URL.
type networkShape struct {
	name      string
	tables    map[string][]string
	receivers []string // the routers at which the address has a receiver
	entries   []string // the routers at which senders attach
	isCluster bool     // the hub has two members: the sites dial one, and senders attach at the other
	isCutOff  bool     // west cannot dial the hub

	pulls *dataplane.Source // nobody dials west, which has this source at the hub
}

const (
	upToHub     = "* --> @hub ; fallback"
	toWest      = jobAddress + " --> @west"
	toEast      = jobAddress + " --> @east"
	toHubByName = jobAddress + " --> @hub"
	toAudit     = jobAddress + " --> route:audit"
)

func hubWith(hub []string, site ...string) map[string][]string {
	return map[string][]string{"hub": hub, "east": site, "west": site}
}

var (
	onlyWest  = []string{"west"}
	bothSites = []string{"east", "west"}
	anywhere  = []string{"east", "hub", "west"}

	toEitherHub = []string{toHubByName + inOrder, jobAddress + " --> @standby" + inOrder}

	networkShapes = []networkShape{
		{name: "service", tables: hubWith([]string{toWest}, upToHub), receivers: onlyWest, entries: anywhere},
		{name: "service-plain-default", tables: hubWith([]string{toWest}, "* --> @hub"), receivers: onlyWest, entries: anywhere},
		{name: "service-cluster", tables: hubWith([]string{toWest}, upToHub), receivers: onlyWest, entries: anywhere, isCluster: true},
		{name: "service-cut-off", tables: hubWith([]string{toWest}, upToHub), receivers: onlyWest, entries: anywhere, isCutOff: true},
		{name: "service-pulled", tables: hubWith(nil, upToHub), receivers: onlyWest, entries: []string{"east", "hub"}, pulls: &dataplane.Source{}},
		{
			name: "service-pulled-while-needed", tables: hubWith(nil, upToHub), receivers: onlyWest, entries: []string{"east", "hub"},
			pulls: &dataplane.Source{DetachWhenIdle: true, Capabilities: []string{"queue"}},
		},
		{name: "service-named", tables: hubWith([]string{toWest + "/" + jobAddress}, upToHub), receivers: onlyWest, entries: anywhere},
		{name: "fan-out", tables: hubWith([]string{toEast, toWest}, upToHub), receivers: bothSites, entries: []string{"hub"}},
		{name: "fan-out-by-name", tables: hubWith([]string{toEast, toWest}, toHubByName), receivers: bothSites, entries: []string{"east", "hub"}},
		{name: "fan-out-by-wildcard", tables: hubWith([]string{"* --> @east", "* --> @west"}, "* --> @hub"), receivers: bothSites, entries: []string{"east"}},
		{
			name: "fan-out-cluster", tables: hubWith([]string{toEast, toWest}, toHubByName), receivers: bothSites,
			entries: []string{"east", "hub"}, isCluster: true,
		},
		{
			name: "fan-out-with-standby-hub", receivers: bothSites, entries: []string{"hub"},
			tables: map[string][]string{"hub": {toEast, toWest}, "standby": {toEast, toWest}, "east": toEitherHub, "west": toEitherHub},
		},
		{
			name: "chain", tables: map[string][]string{"east": {toHubByName}, "hub": {toWest}, "west": nil},
			receivers: onlyWest, entries: []string{"east"},
		},
		{
			name: "ring", tables: map[string][]string{"east": {toHubByName}, "hub": {toWest}, "west": {toEast}},
			receivers: anywhere, entries: []string{"east"},
		},
	}
)

// sameToSender sets "to" to its link's target, as JMS does.
var sameToSender = &senderKind{name: "target-as-to", hasTarget: true, attach: func(s *scene, target string) *jobSender {
	return s.sendBy(s.near.send(target), func(address string) string { return address })
}}

// namedSource is a source with a To, which makes it a sender with a target.
var namedSource = &senderKind{name: "source", hasTarget: true, attach: attachSource}

func TestANetworkIsLikeOneRouter(t *testing.T) {
	position := 0
	for _, shape := range networkShapes {
		for _, sender := range []*senderKind{targetedSender, sameToSender, staleToSender, storeSender, messengerSender, namedSource} {
			for _, entry := range shape.entries {
				for _, delay := range []time.Duration{0, 40 * time.Millisecond, 300 * time.Millisecond} {
					for _, absence := range []time.Duration{60 * time.Millisecond, 3 * time.Second} {
						position++
						name := fmt.Sprintf("%s/%s@%s/%v/%v", shape.name, sender.name, entry, delay, absence)
						runCrossed(t, name, position, func(t *testing.T) {
							startNetwork(t, shape, delay, dataplane.Options{}).restartWest(sender, entry, absence)
						})
					}
				}
			}
		}
	}
}

// network is the routers of a shape.
type network struct {
	*scene
	shape   networkShape
	delay   time.Duration
	routers map[string]*router
	lines   map[string]*distantNetwork // by the router that dials
	urls    *strings.Replacer
}

func startNetwork(t *testing.T, shape networkShape, delay time.Duration, o dataplane.Options) *network {
	n := &network{shape: shape, delay: delay, routers: map[string]*router{}, lines: map[string]*distantNetwork{}}
	n.scene = &scene{
		t: t, network: &switchboard{Network: networkOf(t)}, senders: map[string]*jobSender{},
		names: map[string]string{}, brokers: map[string]*broker{}, done: map[string][]int{},
	}
	var urls []string
	for _, name := range slices.Sorted(maps.Keys(shape.tables)) {
		o.Name = name
		far := &distantNetwork{Network: networkOf(t), delay: delay, conns: map[net.Conn]string{}}
		if shape.isCutOff && name == "west" {
			far.unreachable = n.routers["hub"].hop
		}
		o.Network = far
		n.lines[name] = far
		n.routers[name] = start(t, o)
		n.names[name] = jobAddress
		urls = append(urls, "@"+name, n.routers[name].url)
	}
	n.urls = strings.NewReplacer(urls...)
	for name, routes := range shape.tables {
		n.loadAt(name, routes...)
	}
	if shape.pulls != nil {
		source := *shape.pulls
		source.URL = n.routers["hub"].url + "/" + jobAddress
		source.To = jobAddress
		n.routers["west"].pull(source)
	}
	if shape.isCluster {
		o.Name = "hub2"
		o.Network = &distantNetwork{Network: networkOf(t), delay: delay, conns: map[net.Conn]string{}}
		dialled := n.routers["hub"]
		n.routers["hub"] = start(t, o)
		n.loadAt("hub", shape.tables["hub"]...)
		cluster{dialled, n.routers["hub"]}.introduce()
	}
	return n
}

func (n *network) loadAt(name string, routes ...string) {
	lines := []string{staleAddress + " --> null"}
	for _, route := range routes {
		lines = append(lines, n.urls.Replace(route))
	}
	n.routers[name].load(lines...)
}

// subscribeAt attaches a receiver of copies, whose jobs count for a pool with the router's name.
func (n *network) subscribeAt(name string) *manualClient {
	h := n.routers[name].recv(jobAddress)
	h.conn.Do(func() {
		h.auto = func(a *arrival) { n.finish(name, a, isAccepted) }
		h.link.Grant(ampleCredit)
	})
	return h
}

func (n *network) enterAt(name string, kind *senderKind) {
	n.near = n.routers[name]
	n.kind = kind
}

// sendFor sends a job every 50 ms.
func (n *network) sendFor(d time.Duration) {
	const pause = 50 * time.Millisecond
	for end := time.Now().Add(d); time.Now().Before(end); {
		n.send(len(n.sent))
		pass(min(pause, time.Until(end)))
	}
}

// wantAllAt checks that each job is accepted, and that the receivers at some routers have each once, in order.
func (n *network) wantAllAt(within time.Duration, receivers ...string) {
	n.t.Helper()
	jobs := map[string][]int{}
	for _, name := range receivers {
		for job := range n.sent {
			jobs[name] = append(jobs[name], job)
		}
	}
	n.wantFate(allAccepted(len(n.sent), jobs), within)
}

func (n *network) restartWest(kind *senderKind, entry string, absence time.Duration) {
	n.enterAt(entry, kind)
	var west *manualClient
	for _, name := range n.shape.receivers {
		west = n.subscribeAt(name) // West is the last.
	}
	n.send(0)
	pass(10 * time.Second)
	n.sendFor(time.Second)
	pass(time.Millisecond) // No job is on its way to the receiver.
	west.close()
	n.sendFor(absence)
	n.subscribeAt("west")
	n.sendFor(2 * time.Second)
	n.wantAllAt(20*time.Second, n.shape.receivers...)
}

// distantNetwork delays the bytes of the connections that a router dials, in both directions.
type distantNetwork struct {
	dataplane.Network
	delay       time.Duration
	unreachable string

	mu    sync.Mutex          // guards conns
	conns map[net.Conn]string // with the addresses that were dialled
}

// reset breaks the connections that the router has dialled to an address.
func (n *distantNetwork) reset(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c, dialled := range n.conns {
		if dialled == address {
			c.Close()
		}
	}
}

func (n *distantNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == n.unreachable {
		address = closedPort
	}
	far, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	n.conns[far] = address
	n.mu.Unlock()
	if n.delay == 0 {
		return far, nil
	}
	near, middle := net.Pipe()
	go n.carry(far, middle)
	go n.carry(middle, far)
	return near, nil
}

func (n *distantNetwork) carry(to, from net.Conn) {
	type packet struct {
		due   time.Time
		bytes []byte
	}
	packets := make(chan packet, 10_000)
	var writer sync.WaitGroup
	writer.Go(func() {
		for p := range packets {
			time.Sleep(time.Until(p.due))
			to.Write(p.bytes)
		}
	})
	buffer := make([]byte, 16<<10)
	for {
		size, err := from.Read(buffer)
		if err != nil {
			break
		}
		packets <- packet{time.Now().Add(n.delay), slices.Clone(buffer[:size])}
	}
	close(packets)
	writer.Wait()
	to.Close()
}
