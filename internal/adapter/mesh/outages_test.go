package mesh

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/routetable"
)

// apart is a mesh of routers, each with a publisher and a subscriber.
type apart struct {
	t       *testing.T
	edges   [][2]int
	tubes   []*tube.Tube
	dirs    []string
	tables  []*routetable.Table
	routers []*router
	subs    []*client
	pubs    []*client
	sent    []int            // by publisher
	got     []map[string]int // by subscriber: how many of each publisher and topic
	inOrder bool             // they come by one way
}

func newApart(t *testing.T, n int, edges ...[2]int) *apart {
	a := &apart{t: t, edges: edges, routers: make([]*router, n), subs: make([]*client, n), pubs: make([]*client, n), sent: make([]int, n)}
	for range edges {
		a.tubes = append(a.tubes, tube.Lay(t))
	}
	for i := range n {
		a.dirs, a.tables, a.got = append(a.dirs, t.TempDir()), append(a.tables, routetable.New()), append(a.got, map[string]int{})
		a.begin(i)
	}
	for i := range n {
		a.join(i)
	}
	awaitConnected(a.routers, edges)
	for i := range n {
		a.attach(i)
	}
	for _, r := range a.routers {
		r.awaitRoutes("topic:a", n)
		r.awaitRoutes("topic:b/c", n)
	}
	return a
}

// begin starts a router, anew where it was there.
func (a *apart) begin(i int) {
	o := retentionOptions(a.dirs[i])
	o.Name = fmt.Sprintf("r%d", i)
	a.routers[i] = startRouterAs(a.t, a.tables[i], o, fmt.Sprintf("%016x", i+1))
	for k, e := range a.edges {
		if e[1] == i {
			a.tubes[k].Lead(a.routers[i].ws)
		}
	}
}

func (a *apart) join(i int) {
	a.t.Helper()
	for k, e := range a.edges {
		if e[0] != i {
			continue
		}
		if err := a.routers[i].mesh.Connect(PeerOptions{URL: "ws://" + a.tubes[k].Address(), As: fmt.Sprintf("r%d-%d", i, e[1]), Period: 20 * time.Millisecond}); err != nil {
			a.t.Fatal(err)
		}
	}
}

func (a *apart) attach(i int) {
	a.t.Helper()
	r := a.routers[i]
	sub := r.dial(fmt.Sprintf("sub%d", i), "ws")
	sub.identify(sub.name)
	if len(r.table.Snapshot().OfOrigin(originOf(sub.name))) < 3 { // else it is known what it has
		for _, topic := range []string{"a", "b/c"} {
			sub.admin(topic, "subscribe", "msg_from", "1e18")
		}
	}
	sub.react()
	a.subs[i], a.pubs[i] = sub, r.component(fmt.Sprintf("pub%d", i))
}

// publish has every router's publisher say something on both topics, by each QoS.
func (a *apart) publish() {
	a.t.Helper()
	for n := range 8 {
		for i, c := range a.pubs {
			f := &wire.Frame{Type: wire.Publish, Name: []byte([]string{"a", "b/c"}[n%2]), Data: wire.AppendHead(wire.AppendHead([]byte{0x82}, wire.MajorUint, uint64(i)), wire.MajorUint, uint64(a.sent[i]))}
			if f.Flags = []byte{0, 0, wire.FlagQoS1, 0, 0, wire.FlagQoS2, wire.FlagQoS2, wire.FlagQoS1}[n]; f.Flags != 0 {
				f.ID, f.HasID = wire.NewID(), true
			}
			c.send(f)
			c.barrier()
			a.sent[i]++
		}
	}
}

// expect has every subscriber get all that was published, of each publisher and topic in order.
func (a *apart) expect() {
	a.t.Helper()
	all := 0
	for _, n := range a.sent {
		all += n
	}
	for i, c := range a.subs {
		for a.count(i) < all {
			a.take(i, c.awaitPublish())
		}
	}
}

// take has a subscriber take a publish, which is to be the next of its publisher and topic.
func (a *apart) take(i int, f wire.Frame) {
	a.t.Helper()
	c := a.subs[i]
	if f.QoS() != 0 {
		c.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
	}
	from, err := wire.ReadHead(f.Data[1:])
	number, err2 := wire.ReadHead(f.Data[1+from.Size:])
	if err != nil || err2 != nil {
		a.t.Fatalf("%s gets the data %x: read the sender: %v, read the number: %v", c.name, f.Data, err, err2)
	}
	if f.Flags&wire.FlagReplayed != 0 || f.Flags == wire.FlagSlot {
		a.t.Fatalf("%s gets %+v, want flags that are neither replayed nor just the slot", c.name, f)
	}
	key := fmt.Sprintf("%d %s", from.Arg, f.Name)
	odd := map[string]int{"a": 0, "b/c": 1}[string(f.Name)]
	if want := 2*a.got[i][key] + odd; a.inOrder && int(number.Arg) != want {
		a.t.Fatalf("%s gets %d of %s, want %d", c.name, number.Arg, key, want)
	}
	if !a.inOrder {
		key += fmt.Sprint(number.Arg)
		if a.got[i][key] > 0 {
			a.t.Fatalf("%s gets %s again", c.name, key)
		}
	}
	a.got[i][key]++
}

func (a *apart) count(i int) (n int) {
	for _, k := range a.got[i] {
		n += k
	}
	return n
}

func (a *apart) restart(i int) {
	a.t.Helper()
	for over := false; !over; { // what it has not acknowledged it gets again
		frames, _ := a.subs[i].barrier()
		over = true
		for _, b := range frames {
			var f wire.Frame
			if parseEither(b, &f) == nil && f.Type == wire.Publish {
				a.take(i, f)
				over = false
			}
		}
	}
	a.routers[i].stopOnce()
	for b := range a.subs[i].got { // a neighbour's publishes may have come since; those of QoS 0 come only once
		var f wire.Frame
		if parseEither(b, &f) == nil && f.Type == wire.Publish && f.QoS() == 0 {
			a.take(i, f)
		}
	}
	a.begin(i)
	a.join(i)
	a.attach(i)
}

// A publish that a route has led to another topic is kept for that one too.
func TestMissedOfATopicThatARouteLeadsTo(t *testing.T) {
	dir := t.TempDir()
	r := startRouter(t, retentionOptions(dir))
	r.table.Add("topic:a", "topic:b")
	bob, alice, carol := r.component("bob"), r.dial("alice", "ws"), r.component("carol", "a", "b")
	alice.identify("alice")
	alice.admin("b", "subscribe", "msg_from", "1e18")
	for i, flags := range []byte{0, wire.FlagQoS2} {
		bob.send(&wire.Frame{Type: wire.Publish, Flags: flags, ID: number(7), HasID: flags != 0, Name: []byte("a"), Data: []byte{0x81, byte(i)}})
	}
	bob.barrier()
	alice.react()
	for i := range 2 {
		f := alice.awaitPublish()
		if string(f.Name) != "b" || int(f.Data[1]) != i || f.QoS() != []byte{0, wire.FlagQoS2}[i] {
			t.Errorf("got %+v", f)
		}
		if f.QoS() != 0 {
			alice.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
		}
	}
	alice.react()
	alice.wantNoPublish()
	for range 2 { // she has it of both, and has let go of none
		carol.awaitPublish()
	}
}

func FuzzOutages(f *testing.F) {
	f.Add([]byte("0 00000000000000aa\n1700000000000000000 b\n-1 c\nrubbish\n5 d"))
	f.Fuzz(func(t *testing.T, text []byte) {
		all := parseOutages(text)
		if again := parseOutages(appendOutages(nil, all)); !maps.Equal(all, again) {
			t.Fatalf("%v, then %v", all, again)
		}
	})
}
