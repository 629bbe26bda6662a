package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// node is a real router and its operator. Its table and its sources survive a restart.
type node struct {
	*settings
	world   *world
	name    string
	home    string // the home of its listener
	options dataplane.Options
	table   *routetable.Table
	sources []dataplane.Source

	known map[string]dataplane.Source // every source that it has ever had, keyed by BROKER/QUEUE

	listenerWait time.Duration // ListenOptions.RouteWait

	joinNames []string // what a site lists

	publisher publisher

	stateDir    string // set for a cluster member and for a hub
	isRemoved   bool   // the node is not in the cluster's member list
	isJammed    bool   // the state directory refuses the record of gaps
	beforeStart func() // if not nil, runs before the next start

	router   *dataplane.Node // nil from a stop to the next start
	host     host
	powerOff context.CancelFunc
}

// fanOutTimeout is how long a node waits for the answer of one of several receivers.
const fanOutTimeout = 20 * time.Second

// hardQueuePerSoft is the ratio of a send queue's two limits.
const hardQueuePerSoft = 6

// addNode starts a node. "credit" is the link credit, "queue" the soft limit of a send queue,
// "memory" the memory limit in MiB, and "frame" the maximum frame size. "lenient" is "fanOut: lenient".
// "delay" is how long bytes take from and to other nodes. The other options are as in the configuration.
func (w *world) addNode(s Step) {
	if n := w.newNode(s); n != nil {
		n.startFirst()
	}
}

// newNode returns nil if the name is taken.
func (w *world) newNode(s Step) *node {
	timeout := s.duration("timeout", 5*time.Second)
	n := &node{
		world: w, name: s[1], table: routetable.New(), known: map[string]dataplane.Source{},
		settings: &settings{
			deadLetter: s.text("deadLetter"), routeBy: s.text("routeBy"), timeout: timeout, routeWait: s.duration("routeWait", timeout),
			credit: s.number("credit", 0), isStrict: !s.has("lenient"), delay: s.duration("delay", 0),
		},
	}
	if !w.enrol(n.name, n) {
		return nil
	}
	n.deletions = map[string][]time.Duration{}
	queue := s.number("queue", dataplane.DefaultSoftQueue)
	n.options = dataplane.Options{
		Name: n.name, ID: fmt.Sprintf("%016x", len(w.nodes)+1), LinkCredit: n.credit, SoftQueue: queue, HardQueue: hardQueuePerSoft * queue,
		Memory: int64(s.number("memory", 1024)) << 20, MaxFrame: uint32(s.number("frame", 0)), DeadLetter: n.deadLetter,
		DeliveryTimeout: timeout, RouteWait: cmp.Or(n.routeWait, -1), FanOutTimeout: fanOutTimeout, LenientFanOut: !n.isStrict,
		Log: slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	if len(w.nodes)%2 == 1 { // Every second node has the wait on its listener, where it must win over the node's.
		n.listenerWait = n.options.RouteWait
		n.boundsStores = true
		n.options.RouteWait = time.Hour
	}
	if w.workload != nil {
		w.workload.configure(n)
	}
	w.net.setNode(n.name, n.delay)
	w.nodes = append(w.nodes, n)
	w.settings[n.name] = n.settings
	return n
}

// startFirst starts the node, and counts its goroutines.
func (n *node) startFirst() {
	synctest.Wait()
	before := countGoroutines()
	n.start()
	synctest.Wait()
	n.world.goroutines += countGoroutines() - before
}

// Write adds a line of the node's log to the events.
func (n *node) Write(line []byte) (int, error) {
	_, text, _ := bytes.Cut(line, []byte(" msg="))
	n.world.log("%s logs %s", n.name, bytes.TrimSpace(text))
	return len(line), nil
}

func (n *node) start() {
	if n.beforeStart != nil {
		n.beforeStart()
		n.beforeStart = nil
	}
	n.host.listener = n.world.net.listen(n.name)
	n.host.isMember = n.isMember
	n.host.power, n.powerOff = context.WithCancel(context.Background())
	n.options.Network = n.host
	if l := n.world.workload; l != nil {
		n.router = l.startRouter(n)
	} else {
		n.router = must(dataplane.NewNode(n.table, n.options))
	}
	n.router.Handle(closedScheme, closedHop{})
	n.attachPublisher()
	if n.isMember {
		n.router.AwaitMembers()
	}
	n.join()
	must(n.router.ListenWith(dataplane.ListenOptions{Address: n.name + ":5672", Home: n.home, RouteWait: n.listenerWait, RouteBy: n.routeBy}))
	n.applyMembers()
	n.applySources()
}

// stop shuts the node down in order, within "grace". It starts again when both the fault and the
// shutdown are over.
func (n *node) stop(s Step) {
	if n.router == nil {
		return
	}
	w := n.world
	stopped := n.shutDown(s.duration("grace", 10*time.Second))
	var restart func()
	restart = func() {
		select {
		case <-stopped:
			w.log("%s starts", n.name)
			n.stops[len(n.stops)-1].to = w.now()
			n.start()
		default:
			w.after(50*time.Millisecond, restart)
		}
	}
	w.undoLater(s, restart)
}

// shutDown begins to stop the router, and returns a channel that is closed when it has stopped.
func (n *node) shutDown(grace time.Duration) <-chan struct{} {
	router := n.router
	stopped := make(chan struct{})
	ctx, cancel := context.WithTimeout(n.host.power, grace)
	n.router = nil
	n.stops = append(n.stops, span{n.world.now(), never})
	go func() {
		defer close(stopped)
		defer cancel()
		router.Stop(ctx)
	}()
	return stopped
}

// kill is a crash: no further byte leaves the node, for the network or for its state directory.
func (n *node) kill(s Step) {
	n.crashes = append(n.crashes, n.world.now())
	n.powerOff()
	n.host.Close()
	n.world.net.cut(between{first: n.name}, 0)
	if n.beforeStart == nil { // A replacement gets a new directory.
		n.beforeStart = n.saveFiles()
	}
	n.stop(s)
}

// saveFiles returns a function that restores the node's files to their current contents. A killed
// node keeps running until it has shut down, and what it writes meanwhile must not survive. A write
// in progress may be saved in part, as in a real crash.
func (n *node) saveFiles() (restore func()) {
	saved := map[string][]byte{}
	for _, file := range n.ownFiles() {
		data, err := os.ReadFile(file)
		if err == nil {
			saved[file] = data
		}
	}
	return func() {
		for _, file := range n.ownFiles() {
			must(n, os.Remove(file))
		}
		for file, data := range saved {
			must(n, os.WriteFile(file, data, 0o600))
		}
	}
}

// ownFiles lists what the router writes by itself: its outbox, and the values of its state directory.
func (n *node) ownFiles() (files []string) {
	if n.stateDir != "" {
		files = must(filepath.Glob(filepath.Join(n.stateDir, "value.*")))
	}
	if dir := n.publisher.outboxDir; dir != "" {
		files = append(files, must(filepath.Glob(filepath.Join(dir, "*")))...)
	}
	return slices.DeleteFunc(files, func(file string) bool { return file == n.jamFile() })
}

// addRoute adds a route, in place of one with the same pattern and address. Its options are the route's
// columns, except that "selector" and "when" name a colour. A captured host implies dynamic-host.
func (n *node) addRoute(s Step) {
	n.deleteRoute(s)
	now := n.world.now()
	r := &route{
		node: n.name, pattern: s[2], address: s[3], pick: cmp.Or(s.text("pick"), "all"), fallback: s.has("fallback"), optional: s.has("optional"),
		order: s.number("order", 0), encodes: s.has("encode"), deadLetter: s.text("dead-letter"), timeout: s.duration("timeout", 0), added: span{now, now}, removed: span{never, never},
	}
	columns := []routetable.Column{routetable.WithDynamicHost(strings.HasPrefix(r.address, "amqp://$"))}
	for _, option := range s.options() {
		key, _, _ := strings.Cut(option, "=")
		value := s.text(key)
		switch key {
		case "selector":
			r.colours = append(r.colours, value)
			value = selectorFor(value)
		case "when":
			r.colours = append(r.colours, value)
			value = fmt.Sprintf(`Property("colour", %q)`, value)
		}
		columns = append(columns, func(op *routetable.Op) { must(op, routetable.SetColumn(op, key, value)) })
	}
	if _, err := n.table.Add(r.pattern, r.address, columns...); err != nil {
		n.world.log("%s refuses the route: %v", n.name, err)
		return
	}
	r.columns = columns
	if r.pick == "any" { // The route keeps its group's balance, even if the route that has set it is deleted.
		added := n.table.Snapshot().Find(r.pattern, r.address, "")
		r.columns = append(columns, routetable.WithBalance(added.Balance))
		if added.HashKey != "" {
			r.columns = append(r.columns, routetable.WithHashKey(added.HashKey))
		}
	}
	n.world.routes = append(n.world.routes, r)
}

func (n *node) deleteRoute(s Step) {
	for _, r := range n.world.routes {
		if r.node == n.name && r.pattern == s[2] && r.address == s[3] && r.removed.to == never {
			must(n.table.Delete(r.pattern, r.address))
			r.removed = span{n.world.now(), n.world.now()}
		}
	}
}

func (n *node) noteEdit() { n.world.edits = append(n.world.edits, n.world.now()) }

func (n *node) setMatch(s Step) {
	must(n.table.SetMatch(must(routetable.ParseMatchMode(s[2]))))
	n.noteEdit()
	for i := range n.matchFirst {
		n.matchFirst[i].to = min(n.matchFirst[i].to, n.world.now())
	}
	if s[2] == "first" {
		n.matchFirst = append(n.matchFirst, span{n.world.now(), never})
	}
}

// drain drains a hop, by the object that the command stores in the table.
func (n *node) drain(s Step) {
	set := func(text string) {
		must(n.table.Apply(routetable.Op{Verb: routetable.VerbObject, Object: "drain/" + s[2], Text: text}))
		n.noteEdit()
	}
	set("drained")
	i := len(n.drains)
	n.drains = append(n.drains, span{n.world.now(), never})
	n.world.undoLater(s, func() {
		n.drains[i].to = n.world.now()
		set("")
	})
}

// addSource pulls from a queue. Its options are the source's keys, and "declared" gives it a capability. A source that
// is added again keeps its first options, so that its broker knows by which name each delivery is routed.
func (n *node) addSource(s Step) {
	queue := s[2] + "/" + s[3]
	if _, ok := n.known[queue]; !ok {
		source := dataplane.Source{
			Name: s[2] + "." + s[3], URL: "amqp://" + queue, To: s.text("to"),
			Prefetch: s.number("prefetch", 0), DetachWhenIdle: s.has("detachWhenIdle") && s.has("to"),
			Carry: s.has("carry") && s.text("to") == carriedName,
		}
		if s.has("declared") {
			source.Capabilities = []string{string(declaredSource(s[3]).Capabilities[0])}
		}
		n.known[queue] = source
	}
	n.sources = append(n.sourcesWithout(s), n.known[queue])
	n.applySources()
}

func (n *node) deleteSource(s Step) {
	name := s[2] + "." + s[3]
	n.deletions[name] = append(n.deletions[name], n.world.now())
	n.sources = n.sourcesWithout(s)
	n.applySources()
}

func (n *node) sourcesWithout(s Step) []dataplane.Source {
	return slices.DeleteFunc(slices.Clone(n.sources), func(x dataplane.Source) bool { return x.Name == s[2]+"."+s[3] })
}

func (n *node) applySources() {
	n.noteEdit()
	if n.router != nil {
		must(n, n.router.SetSources(n.sources))
	}
}
