package mesh

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/race"
	"github.com/fingerpost/fingerpost/routetable"
)

// meshOf starts routers r0… linked as edges say: the first of a pair connects to the second.
func meshOf(t *testing.T, n int, edges ...[2]int) []*router {
	t.Helper()
	var routers []*router
	for i := range n {
		routers = append(routers, startRouter(t, Options{Name: fmt.Sprintf("r%d", i)}))
	}
	for _, e := range edges {
		routers[e[0]].join(routers[e[1]], fmt.Sprintf("r%d", e[0]))
	}
	awaitConnected(routers, edges)
	return routers
}

// join connects to another router.
func (r *router) join(o *router, as string) {
	r.t.Helper()
	if err := r.mesh.Connect(PeerOptions{URL: "ws://" + o.ws, As: as, Period: 20 * time.Millisecond}); err != nil {
		r.t.Fatal(err)
	}
}

// awaitConnected waits until every router has its links, and a way to every other.
func awaitConnected(routers []*router, edges [][2]int) {
	for i, r := range routers {
		conns := 0
		for _, e := range edges {
			if e[0] == i || e[1] == i {
				conns++
			}
		}
		r.until(fmt.Sprintf("router %d has its links and a way to all", i), func() bool {
			r.mesh.native.mu.Lock()
			n := len(r.mesh.native.adjacent)
			r.mesh.native.mu.Unlock()
			return n == conns && r.ways() == len(routers)-1
		})
	}
}

func (r *router) ways() int {
	r.mesh.native.mu.Lock()
	defer r.mesh.native.mu.Unlock()
	return len(r.mesh.native.database.Paths())
}

// awaitRoutes waits until n routes have a pattern.
func (r *router) awaitRoutes(pattern string, n int) {
	r.t.Helper()
	r.until(fmt.Sprintf("%s has %d rows", pattern, n), func() bool {
		r.mesh.patterns.lockCounts()
		defer r.mesh.patterns.mu.Unlock()
		return r.mesh.patterns.routes[pattern] == n
	})
}

var graphs = map[string][][2]int{
	"line": {{0, 1}, {1, 2}, {2, 3}},
	"ring": {{0, 1}, {1, 2}, {2, 3}, {3, 0}},
	"full": {{0, 1}, {0, 2}, {0, 3}, {1, 2}, {1, 3}, {2, 3}},
	"star": {{1, 0}, {2, 0}, {3, 0}},
}

// On every graph a publish anywhere comes to each subscriber once, plain or not, and a request to who exposes the method.
func TestMeshOfRouters(t *testing.T) {
	for name, edges := range graphs {
		t.Run(name, func(t *testing.T) {
			routers := meshOf(t, 4, edges...)
			var subs []*client
			for i, r := range routers {
				subs = append(subs, r.component(fmt.Sprintf("sub%d", i), "news"))
			}
			spacer := routers[3].component("spacer", "n*/x", "no/*")
			routers[3].component("exposer").admin("add", "expose")
			for _, r := range routers {
				r.awaitRoutes("topic:news", 4)
				r.awaitRoutes("rpc:add", 1)
				r.awaitRoutes("topic:no/*", 1)
				r.awaitRoutes("topic:n*/x", 1)
			}
			for i, r := range routers {
				pub := r.component(fmt.Sprintf("pub%d", i))
				for _, qos := range []byte{0, wire.FlagQoS1, wire.FlagQoS2} {
					id := number(uint64(100*i) + uint64(qos))
					pub.send(&wire.Frame{Type: wire.Publish, Flags: qos, ID: id, HasID: qos != 0, Name: []byte("news"), Data: []byte{0x81, byte(i)}})
					for j, s := range subs {
						f := s.awaitPublish()
						if string(f.Name) != "news" || f.Data[1] != byte(i) || f.Flags != qos {
							t.Errorf("from %d to %d: got %+v", i, j, f)
						}
						if qos != 0 {
							s.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
						}
					}
				}
				pub.send(&wire.Frame{Type: wire.Publish, Name: []byte("no/x"), Data: []byte{0x80}})
				got := []string{string(spacer.awaitPublish().Name), string(spacer.awaitPublish().Name)}
				if slices.Sort(got); !slices.Equal(got, []string{"n*/x", "no/*"}) {
					t.Errorf("from %d: the patterns get %q", i, got)
				}
			}
			for _, s := range append(subs, spacer) {
				s.wantNoPublish()
			}
		})
	}
}

// awaitPublish gives the next publish.
func (c *client) awaitPublish() wire.Frame {
	c.t.Helper()
	for {
		if f := c.next(); f.Type == wire.Publish {
			return f
		}
	}
}

// wantNoPublish holds that no publish has come.
func (c *client) wantNoPublish() {
	c.t.Helper()
	frames, _ := c.barrier()
	for _, b := range frames {
		var f wire.Frame
		if parseEither(b, &f) == nil && f.Type == wire.Publish {
			c.t.Errorf("%s: %s comes too", c.name, show(b))
		}
	}
}

// A request is answered over three hops, by the nearest who can.
func TestTopicsAreCountedFromTheFirstPeerOn(t *testing.T) {
	t.Parallel()
	a, b := startRouter(t, Options{Name: "a"}), startRouter(t, Options{Name: "b"})
	for _, topic := range []string{"topic:kept", "topic:gone"} {
		if _, err := a.mesh.table.Add(topic, "null"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.mesh.table.Delete("topic:gone", "null"); err != nil {
		t.Fatal(err)
	}
	a.mesh.patterns.mu.Lock()
	counted := len(a.mesh.patterns.routes)
	a.mesh.patterns.mu.Unlock()
	if counted != 0 {
		t.Errorf("a router without peers counts %d patterns", counted)
	}
	a.join(b, "a")
	b.awaitRoutes("topic:kept", 1)
	b.awaitRoutes("topic:gone", 0)
	if _, err := a.mesh.table.Delete("topic:kept", "null"); err != nil {
		t.Fatal(err)
	}
	b.awaitRoutes("topic:kept", 0)
}

func TestRequestsAcrossRouters(t *testing.T) {
	routers := meshOf(t, 4, graphs["line"]...)
	far, near := routers[3].component("far"), routers[1].component("near")
	far.admin("m", "expose")
	for _, r := range routers {
		r.awaitRoutes("rpc:m", 1)
	}
	caller := routers[0].component("caller")
	ask := func(who *client, n uint64) {
		t.Helper()
		caller.barrier()
		caller.send(&wire.Frame{Type: wire.Request, ID: number(n), Name: []byte("m"), Data: []byte{0x81, 1}})
		f := who.next()
		for f.Type != wire.Request {
			f = who.next()
		}
		who.send(&wire.Frame{Type: wire.Response, ID: f.ID, Data: []byte{2}})
		if f := caller.next(); f.ID != number(n) || f.Status != wire.StatusOK || f.Data[0] != 2 {
			t.Errorf("got %+v", f)
		}
	}
	ask(far, 1000)
	near.admin("m", "expose")
	routers[0].awaitRoutes("rpc:m", 2)
	ask(near, 1001)
	near.admin("m", "unexpose")
	routers[0].awaitRoutes("rpc:m", 1)
	ask(far, 1002)
	far.admin("m", "unexpose")
	routers[0].awaitRoutes("rpc:m", 0)
	if f := caller.ask(&wire.Frame{Type: wire.Request, Name: []byte("m"), Data: []byte{0x80}}); f.Status != wire.StatusNoMethod {
		t.Errorf("status %d", f.Status)
	}
}

// One of two subscribers behind a neighbour that leaves does not cut off the other.
func TestOneOfTwoLeaves(t *testing.T) {
	routers := meshOf(t, 3, graphs["line"][:2]...)
	a, b := routers[0].component("a", "news"), routers[0].component("b", "news")
	far := routers[1].component("c", "news")
	routers[2].awaitRoutes("topic:news", 2) // of two routers
	a.admin("news", "unsubscribe")
	far.admin("news", "unsubscribe")
	routers[2].awaitRoutes("topic:news", 1)
	routers[2].component("pub").send(&wire.Frame{Type: wire.Publish, Name: []byte("news"), Data: []byte{0x80}})
	b.awaitPublish()
	b.admin("news", "unsubscribe")
	routers[2].awaitRoutes("topic:news", 0)
}

// A link of a ring that is cut leaves the other way; a router that is gone takes its routes with it, and what it has anew is known again.
func TestPartitionAndRejoin(t *testing.T) {
	edges := [][2]int{{0, 1}, {1, 2}, {2, 0}}
	routers := meshOf(t, 3, edges...)
	sub := routers[0].component("sub", "news")
	for _, r := range routers[1:] {
		r.awaitRoutes("topic:news", 1)
	}
	pub := routers[2].component("pub")
	// Each publish has a number. One may be lost in a cut, or be overtaken by another way, but none comes twice.
	sent, came := 0, map[string]bool{}
	publish := func() string {
		sent++
		data := wire.AppendText([]byte{0x81}, fmt.Sprint(sent))
		pub.send(&wire.Frame{Type: wire.Publish, Name: []byte("news"), Data: data})
		pub.barrier()
		return string(data)
	}
	hasCome := func(data string) bool {
		frames, _ := sub.barrier()
		for _, b := range frames {
			var f wire.Frame
			if wire.ParseFrame(b, &f) != nil || f.Type != wire.Publish {
				continue
			}
			if came[string(f.Data)] {
				t.Errorf("%s comes twice", show(b))
			}
			came[string(f.Data)] = true
		}
		return came[data]
	}
	for range 3 {
		// The link between 2 and 0, which 2 made, is cut; it comes back by itself.
		s := routers[0].mesh.findSession("r2")
		cut := s.currentConn()
		cut.transport.Abort(errClosed)
		var since []string
		routers[2].until("there is a way", func() bool {
			since = append(since, publish())
			return slices.ContainsFunc(since, hasCome)
		})
		routers[0].until("the link is back", func() bool { c := s.currentConn(); return c != nil && c != cut })
		awaitConnected(routers, edges)
	}
	routers[1].stopOnce()
	routers[0].until("the router that ended is not known any more", func() bool { return routers[0].ways() == 1 })
	routers[2].until("the router that ended is not known any more", func() bool { return routers[2].ways() == 1 })
	last := publish()
	routers[0].until("the last publish arrives", func() bool { return hasCome(last) })
	hasCome(last) // and not twice
}

func (r *router) stopOnce() { r.once.Do(r.stop) }

// Many topics are known at the end of a line of three routers, and to one that comes later. How soon, the test logs (go test -v -run ManyTopics).
func TestManyTopicsAreKnown(t *testing.T) {
	topics := 10_000
	if race.Enabled {
		topics = 1_000
	}
	routers := meshOf(t, 3, graphs["line"][:2]...)
	c := routers[0].component("c")
	list := `["t0"`
	for i := 1; i < topics; i++ {
		list += fmt.Sprintf(`,"t%d"`, i)
	}
	knows := func(r *router) {
		t.Helper()
		r.until("all are known", func() bool {
			r.mesh.patterns.lockCounts()
			defer r.mesh.patterns.mu.Unlock()
			return len(r.mesh.patterns.routes) >= topics
		})
	}
	began := time.Now()
	c.admin("__config__", "setup", "subscribers", list+"]", "exposers", "[]")
	answered := time.Since(began)
	knows(routers[2])
	t.Logf("%d topics: answered in %v, known at the third router in %v", topics, answered, time.Since(began))
	expired := startRouter(t, Options{Name: "late"})
	began = time.Now()
	expired.join(routers[2], "late")
	knows(expired)
	t.Logf("a router that comes later knows them in %v", time.Since(began))
}

// TestCommandsOfANativePeer has a router say by commands what it has, before it is known for a native peer and after: that is gone then, here and where it was
// passed on to.
func TestCommandsOfANativePeer(t *testing.T) {
	r := startRouter(t, Options{})
	foreign := r.dial("foreign", "ws")
	foreign.ask(&wire.Frame{Type: wire.Identity, Name: []byte("foreign"), Data: []byte{0xa1, 0x62, 'w', 's', 1}})
	east := r.dial("east", "ws")
	east.ask(&wire.Frame{Type: wire.Identity, Name: []byte("east"), Data: []byte{0xa1, 0x62, 'w', 's', 1}})
	east.admin("before", "subscribe")
	r.awaitRoutes("topic:before", 1)
	east.admin("__config__", "setup", "exposers", "[]", "subscribers", `["before"]`, "fingerpost", "7")
	east.admin("behind", "subscribe")
	for _, pattern := range []string{"topic:before", "topic:behind"} {
		r.awaitRoutes(pattern, 0)
	}
	var told []string
	for len(told) < 3 {
		f := foreign.next()
		cmd, err := parseCommand(f.Data)
		if f.Type != wire.Admin || err != nil {
			t.Fatalf("foreign got %v: %v", f, err)
		}
		told = append(told, *cmd.Cmd+" "+string(f.Name))
	}
	if want := []string{"reactive __config__", "subscribe before", "unsubscribe before"}; !slices.Equal(told, want) {
		t.Errorf("told %q, want %q", told, want)
	}
}

// Who has a route for a subscriber may send at once: the routers on the way have theirs.
func TestARouteIsWrittenBeforeItsAdvertisementIsForwarded(t *testing.T) {
	routers := meshOf(t, 3, [2]int{0, 1}, [2]int{1, 2})
	defer routers[0].table.OnChange(func(c routetable.Change) {
		between := slices.Collect(routers[1].table.Snapshot().Routes())
		for _, added := range c.Added {
			if strings.HasPrefix(added.Pattern, "topic:") && !slices.ContainsFunc(between, func(r *routetable.Route) bool { return r.Pattern == added.Pattern }) {
				t.Errorf("%s leads to a router that does not know it", added.Pattern)
			}
		}
	})()
	subscriber := routers[2].component("subscriber")
	for i := range 200 {
		subscriber.admin(fmt.Sprint("t", i), "subscribe")
		routers[0].awaitRoutes(fmt.Sprint("topic:t", i), 1)
	}
}

func TestAMethodKeepsARouteWhileItsPathChanges(t *testing.T) {
	routers := meshOf(t, 3, [2]int{0, 1}, [2]int{1, 2})
	routers[2].component("far").admin("m", "expose")
	routers[0].awaitRoutes("rpc:m", 1)
	isMethod := func(r *routetable.Route) bool { return r.Pattern == "rpc:m" }
	defer routers[0].table.OnChange(func(c routetable.Change) {
		if slices.ContainsFunc(c.Removed, isMethod) && !slices.ContainsFunc(c.Added, isMethod) {
			t.Error("the method has lost its route")
		}
	})()
	routers[0].join(routers[2], "r0")
	routers[0].until("the method is one hop away", func() bool {
		return slices.ContainsFunc(slices.Collect(routers[0].table.Snapshot().Routes()), func(r *routetable.Route) bool { return isMethod(r) && r.Order == 1 })
	})
}
