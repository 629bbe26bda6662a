package mesh

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/routetable"
)

var shapeSeeds = flag.Uint64("shape-seeds", 4, "the number of seeds of TestAMeshOfAnyShape")

// A route may rename all topics below o/. Nothing must reach twiceName, which is renamed twice.
const (
	midName   = "o/uk"
	newName   = "o/v2/uk"
	twiceName = "o/v2/v2/uk"
)

// shapeNames are the topics and, after "do-", the methods. Only the last has exposers.
var shapeNames = []string{"old", midName, newName}

func edgesOf(shape string, n int) (edges [][2]int) {
	for i := range n {
		for j := range i {
			isLinked := map[string]bool{"chain": j == i-1, "star": j == 0, "ring": j == i-1 || i-j == n-1, "full": true}
			if isLinked[shape] {
				edges = append(edges, [2]int{i, j})
			}
		}
	}
	return edges
}

// shapedMesh is a mesh, and a model of what its clients must get.
type shapedMesh struct {
	*apart
	random     *rand.Rand
	exposers   []*client // nil where the exposer has stopped
	translated map[[2]string]bool
	serial     int
	want       map[string]int

	// A replay is routed by the present table, so a restart may apply a new translation to an old publish.
	unled     map[string][2]string // the translation that each copy has lacked
	mayArrive map[string]bool

	mu      sync.Mutex
	arrived map[string]int
}

func TestAMeshOfAnyShape(t *testing.T) {
	for seed := range *shapeSeeds {
		shape := []string{"chain", "star", "ring", "full"}[seed%4]
		t.Run(fmt.Sprint(seed, "-", shape), func(t *testing.T) {
			t.Parallel()
			x := newShapedMesh(t, shape, rand.New(rand.NewPCG(seed, 2)))
			for range shapeChanges {
				x.change(x.random.IntN(len(x.routers)))
				x.awaitQuiet()
				for i := range x.routers {
					x.publishAt(i, x.anyName(), []byte{0, wire.FlagQoS1, wire.FlagQoS2}[x.random.IntN(3)])
					x.callAt(i, x.anyName())
				}
				x.sendAt(x.random.IntN(len(x.routers)), x.anyName())
				x.check()
			}
		})
	}
}

func newShapedMesh(t *testing.T, shape string, random *rand.Rand) *shapedMesh {
	n := 2 + random.IntN(4)
	x := &shapedMesh{
		apart:  &apart{t: t, edges: edgesOf(shape, n), routers: make([]*router, n), subs: make([]*client, n), pubs: make([]*client, n)},
		random: random, exposers: make([]*client, n), translated: map[[2]string]bool{}, want: map[string]int{}, arrived: map[string]int{},
		unled: map[string][2]string{}, mayArrive: map[string]bool{},
	}
	for range x.edges {
		x.tubes = append(x.tubes, tube.Lay(t))
	}
	for i := range n {
		x.dirs = append(x.dirs, t.TempDir())
		x.tables = append(x.tables, routetable.New())
		x.begin(i)
		x.join(i)
	}
	awaitConnected(x.routers, x.edges)
	x.awaitQuiet()
	for i, r := range x.routers {
		x.connect(i)
		x.pubs[i].publishText(newName, "too early", wire.FlagQoS1)
		x.pubs[i].barrier()
		r.component("exposer").admin("do-"+newName, "expose")
		r.mesh.CloseConnection("peer:exposer")
	}
	x.awaitQuiet()
	for i, r := range x.routers {
		x.subs[i] = r.component(fmt.Sprint("sub", i), midName, newName, twiceName)
		x.serve(x.subs[i])
		x.receiveAt(i)
	}
	x.awaitQuiet()
	return x
}

func (x *shapedMesh) anyName() string { return shapeNames[x.random.IntN(len(shapeNames))] }

func (x *shapedMesh) connect(i int) { x.pubs[i] = x.routers[i].component(fmt.Sprint("pub", i)) }

func (x *shapedMesh) note(who, topic string, text []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.arrived[fmt.Sprintf("%s %s %s", who, topic, text)]++
}

// serve has a component acknowledge its publishes and answer its calls, until its connection ends.
func (x *shapedMesh) serve(c *client) {
	go func() {
		for b := range c.got {
			var f wire.Frame
			wire.ParseFrame(b, &f)
			text, _ := oneByteString(f.Data)
			switch f.Type {
			case wire.Request:
				x.note("exposer", string(f.Name), text)
				c.send(&wire.Frame{Type: wire.Response, ID: f.ID})
			case wire.Publish:
				x.note(c.name, string(f.Name), text)
				c.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
			}
		}
	}()
}

// receiveAt gives the first router, which never restarts, an AMQP receiver.
func (x *shapedMesh) receiveAt(i int) {
	if i == 0 {
		acceptAll(x.t, receiver(x.t, x.routers[i].session(), "topic:"+newName), func(m *amqp.Message) { x.note("receiver", newName, m.GetData()) })
	}
}

func (x *shapedMesh) change(i int) {
	switch step := x.random.IntN(6); {
	case step < 2:
		x.translate(x.tables[i : i+1])
	case step == 2:
		x.translate(x.tables)
	case step == 3 && i > 0:
		x.restartAt(i)
	case x.exposers[i] == nil:
		x.t.Log("an exposer starts at", i)
		x.exposers[i] = x.routers[i].component("exposer")
		x.exposers[i].admin("do-"+newName, "expose")
		x.serve(x.exposers[i])
	default:
		x.t.Log("the exposer stops at", i)
		x.exposers[i].close()
		x.exposers[i] = nil
	}
}

// translate adds a translation. A method is led to only one name, which leads on to the exposers.
func (x *shapedMesh) translate(tables []*routetable.Table) {
	pair := [][2]string{{"old", midName}, {midName, newName}, {"old", newName}}[x.random.IntN(3)]
	x.t.Log("translate", pair, "at", len(tables), "routers from", slices.Index(x.tables, tables[0]))
	for _, scheme := range []string{"topic:", "rpc:do-"} {
		isLedElsewhere := x.leads(scheme, pair[0], newName) && !x.translated[[2]string{scheme + pair[0], pair[1]}]
		if scheme == "rpc:do-" && (isLedElsewhere || !x.leads(scheme, pair[1], newName)) {
			continue
		}
		x.translated[[2]string{scheme + pair[0], pair[1]}] = true
		pattern := scheme + pair[0]
		address := scheme + pair[1]
		if pattern == "topic:"+midName && x.random.IntN(4) > 0 {
			pattern = "topic:o/**"
			address = "topic:o/v2/$1"
		}
		for _, table := range tables {
			if _, err := table.Add(pattern, address); err != nil {
				x.t.Fatal(err)
			}
		}
	}
}

func (x *shapedMesh) leads(scheme, from, to string) bool {
	return from == to || slices.ContainsFunc(shapeNames, func(next string) bool {
		return x.translated[[2]string{scheme + from, next}] && x.leads(scheme, next, to)
	})
}

// restartAt restarts a router. Its subscriber returns last, and must get what was published meanwhile.
func (x *shapedMesh) restartAt(i int) {
	x.t.Log("restart", i)
	for key, pair := range x.unled {
		x.mayArrive[key] = x.leads("topic:", pair[0], pair[1])
	}
	x.routers[i].stopOnce()
	x.exposers[i] = nil
	x.publishAt(0, x.anyName(), wire.FlagQoS2)
	x.begin(i)
	x.join(i)
	x.connect(i)
	x.awaitQuiet()
	x.publishAt(0, x.anyName(), wire.FlagQoS2)
	x.subs[i] = x.routers[i].dial(x.subs[i].name, "ws")
	x.subs[i].identify(x.subs[i].name)
	x.subs[i].admin(configTopic, "setup", "subscribers", fmt.Sprintf("[%q, %q, %q]", midName, newName, twiceName))
	x.serve(x.subs[i])
}

// expectOn returns a new text, which each subscriber that a topic leads to must get once.
func (x *shapedMesh) expectOn(topic, how string, at int) string {
	x.serial++
	text := fmt.Sprintf("#%d (%s to %s at %d)", x.serial, how, topic, at)
	expect := func(who, name string) {
		if key := who + " " + name + " " + text; x.leads("topic:", topic, name) {
			x.want[key] = 1
		} else {
			x.unled[key] = [2]string{topic, name}
		}
	}
	expect("receiver", newName)
	for _, c := range x.subs {
		expect(c.name, midName)
		expect(c.name, newName)
	}
	return text
}

func (c *client) publishText(topic, text string, qos byte) {
	c.send(&wire.Frame{Type: wire.Publish, Flags: qos, ID: wire.NewID(), HasID: qos != 0, Name: []byte(topic), Data: wire.AppendBytes([]byte{0x81}, []byte(text))})
}

func (x *shapedMesh) publishAt(i int, topic string, qos byte) {
	x.pubs[i].publishText(topic, x.expectOn(topic, fmt.Sprintf("flags %#x", qos), i), qos)
	x.pubs[i].barrier()
}

func (x *shapedMesh) sendAt(i int, topic string) {
	text := x.expectOn(topic, "AMQP", i)
	if err := <-sent(x.t, sender(x.t, x.routers[i].session(), "topic:"+topic), amqp.NewMessage([]byte(text))); err != nil {
		x.t.Fatalf("%s: %v", text, err)
	}
}

func (x *shapedMesh) callAt(i int, method string) {
	want := wire.StatusMethodUnavailable
	text := "a refused call"
	if !x.leads("rpc:do-", method, newName) {
		want = wire.StatusNoMethod
	} else if slices.ContainsFunc(x.exposers, func(c *client) bool { return c != nil }) {
		want = wire.StatusOK
		text = fmt.Sprint("call #", x.serial)
		x.want["exposer do-"+newName+" "+text]++
	}
	f := x.pubs[i].ask(&wire.Frame{Type: wire.Request, Name: []byte("do-" + method), Data: wire.AppendBytes([]byte{0x81}, []byte(text))})
	if f.Status != want {
		x.t.Fatalf("a call of %s at %d gets status %d, want %d", method, i, f.Status, want)
	}
}

// isSettled reports whether no router has work left, and all have the same link state.
func (x *shapedMesh) isSettled() bool {
	entries := map[uint64]string{}
	for i, r := range x.routers {
		for _, s := range r.mesh.allSessions() {
			if s.hasTimers() || (s.name == "exposer" && s.connected.Load() != (x.exposers[i] != nil)) {
				return false
			}
		}
		np := r.mesh.native
		np.mu.Lock()
		r.mesh.patterns.mu.Lock()
		agrees := len(r.mesh.patterns.changed) == 0
		r.mesh.patterns.mu.Unlock()
		for _, other := range x.routers {
			id := other.mesh.routerID
			text := fmt.Sprint(maps.Collect(np.database.Entries(id)))
			agrees = agrees && (i == 0 || entries[id] == text)
			entries[id] = text
		}
		np.mu.Unlock()
		if !agrees || r.node.Counters()["outbox"] > 0 {
			return false
		}
	}
	return true
}

// awaitQuiet waits until no frame moves.
func (x *shapedMesh) awaitQuiet() {
	x.t.Helper()
	awaitConnected(x.routers, x.edges)
	frames := func() (n uint64) {
		for _, r := range x.routers {
			for _, c := range r.mesh.Connections() {
				n += c.Sent + c.Received
			}
		}
		return n
	}
	x.routers[0].until("the mesh is quiet", func() bool {
		before := frames()
		wasSettled := x.isSettled()
		time.Sleep(20 * time.Millisecond)
		return wasSettled && x.isSettled() && frames() == before
	})
}

func (x *shapedMesh) check() {
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		all := maps.Clone(x.want)
		maps.Copy(all, x.arrived)
		for key := range all {
			if x.arrived[key] != x.want[key] && !(x.mayArrive[key] && x.arrived[key] == 1) {
				x.t.Fatalf("%s: got %d, want %d; the links are %v", key, x.arrived[key], x.want[key], x.edges)
			}
		}
	}()
	x.routers[0].until("everything has arrived", func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		for key := range x.want {
			if x.arrived[key] == 0 {
				return false
			}
		}
		return true
	})
	x.awaitQuiet()
}
