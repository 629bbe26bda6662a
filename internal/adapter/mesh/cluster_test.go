package mesh

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/routetable"
)

// clusterOf starts n routers that are the members of a cluster, and have no mesh links.
func clusterOf(t *testing.T, n int) (routers []*router) {
	t.Helper()
	var members []dataplane.Member
	var keys []ed25519.PrivateKey
	for i := range n {
		name := fmt.Sprint("r", i)
		r := startRouter(t, Options{Name: name, RetentionDir: t.TempDir()})
		address, err := r.node.Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		public, private, _ := ed25519.GenerateKey(nil)
		routers, keys = append(routers, r), append(keys, private)
		members = append(members, dataplane.Member{Name: name, URL: "amqp://" + address.String(), Key: public, NodeID: r.node.ID()})
	}
	for i, r := range routers {
		if err := r.node.SetMembers(members[i].Name, keys[i], members); err != nil {
			t.Fatal(err)
		}
	}
	return routers
}

// awaitRoutesFrom waits until n routes have a pattern and an origin with a prefix.
func (r *router) awaitRoutesFrom(n int, pattern, origin string) {
	r.t.Helper()
	r.until(fmt.Sprintf("%s has %d routes of %s", pattern, n, origin), func() bool {
		routes := slices.Collect(r.table.Snapshot().Routes())
		return n == len(slices.DeleteFunc(routes, func(x *routetable.Route) bool {
			return x.Pattern != pattern || !strings.HasPrefix(x.Origin, origin)
		}))
	})
}

// reached returns the node names of the routers that the mesh leads to.
func (r *router) reached() []string {
	if nodes := r.mesh.native.reached.Load(); nodes != nil {
		return *nodes
	}
	return nil
}

// acceptAll has a receiver show each message to see and then accept it, until the test ends.
func acceptAll(t *testing.T, rcv *amqp.Receiver, see func(*amqp.Message)) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for m, err := rcv.Receive(t.Context(), nil); err == nil; m, err = rcv.Receive(t.Context(), nil) {
			see(m)
			rcv.AcceptMessage(t.Context(), m)
		}
	})
}

// audience is AMQP receivers on topic:news, and the clients that send to it at each router.
type audience struct {
	t          *testing.T
	receivers  []*amqp.Receiver
	senders    map[*router]*amqp.Sender
	publishers map[*router]*client
	sent       byte
}

// newAudience attaches a receiver at each member, and waits until the others know it.
func newAudience(t *testing.T, members []*router) *audience {
	a := &audience{t: t, senders: map[*router]*amqp.Sender{}, publishers: map[*router]*client{}}
	for _, r := range members {
		a.receivers = append(a.receivers, receiver(t, r.session(), "topic:news"))
	}
	for _, r := range members {
		r.awaitRoutesFrom(len(members)-1, "topic:news", "member:")
	}
	return a
}

// expect holds that the latest message is the next one at each receiver. A repeat of an earlier one fails it.
func (a *audience) expect(how string) {
	a.t.Helper()
	for i, rcv := range a.receivers {
		m := next(a.t, rcv)
		if got := m.GetData(); !slices.Equal(got, []byte{a.sent}) || len(m.Annotations) > 0 {
			a.t.Fatalf("%s: receiver %d gets message %d with %v, and message %d is due", how, i, got, m.Annotations, a.sent)
		}
		rcv.AcceptMessage(within(a.t), m)
	}
}

func (a *audience) publish(r *router, qos byte) {
	if a.publishers[r] == nil {
		a.publishers[r] = r.component("publisher")
	}
	a.sent++
	f := &wire.Frame{Type: wire.Publish, Flags: qos, ID: number(uint64(a.sent)), HasID: qos != 0, Name: []byte("news"), Data: []byte{0x81, 0x41, a.sent}}
	a.publishers[r].send(f)
}

// hearsOnce sends in every way at each router. The AMQP message is last, and is accepted when all its copies are.
func (a *audience) hearsOnce(routers []*router) {
	a.t.Helper()
	for i, r := range routers {
		for _, qos := range []byte{0, wire.FlagQoS1} {
			a.publish(r, qos)
			a.expect(fmt.Sprintf("a publish with the flags %#x at router %d", qos, i))
		}
		if a.senders[r] == nil {
			a.senders[r] = sender(a.t, r.session(), "topic:news")
		}
		a.sent++
		told := sent(a.t, a.senders[r], amqp.NewMessage([]byte{a.sent}))
		a.expect(fmt.Sprint("an AMQP message at router ", i))
		if err := <-told; err != nil {
			a.t.Fatalf("an AMQP message at router %d: %v", i, err)
		}
	}
}

// link makes mesh links, and waits until the linked routers know each other's interest in topic:news.
func link(routers []*router, edges [][2]int) {
	linked := map[*router]bool{}
	for _, e := range edges {
		routers[e[0]].join(routers[e[1]], fmt.Sprintf("r%d-r%d", e[0], e[1]))
		linked[routers[e[0]]], linked[routers[e[1]]] = true, true
	}
	for r := range linked {
		r.awaitRoutesFrom(len(linked)-1, "topic:news", "peer:")
	}
}

// The routers 0 to 2 are members, and 3 is outside the cluster.
var clusterLayouts = map[string][][2]int{
	"an outside peer of one member":           {{3, 0}},
	"an outside peer of two members":          {{3, 0}, {1, 3}},
	"an outside peer of all members":          {{3, 0}, {3, 1}, {3, 2}},
	"an outside peer of two linked members":   {{3, 0}, {3, 1}, {0, 1}},
	"an outside peer at the end of a line":    {{3, 0}, {0, 1}, {1, 2}},
	"an outside peer of fully linked members": {{3, 0}, {0, 1}, {1, 2}, {2, 0}},
}

func TestAClustersReceiversGetATopicOnceInEveryLayout(t *testing.T) {
	t.Parallel()
	for name, edges := range clusterLayouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			members, outside := clusterOf(t, 3), startRouter(t, Options{Name: "outside"})
			a := newAudience(t, members)
			a.hearsOnce(members)

			// A subscriber outside makes the mesh carry messages from one member to another.
			acceptAll(t, receiver(t, outside.session(), "topic:news"), func(*amqp.Message) {})
			all := append(members[:3:3], outside)
			link(all, edges)
			a.hearsOnce(all)

			outside.once.Do(outside.stop)
			for _, r := range members {
				r.until("the peer has left", func() bool { return !slices.Contains(r.reached(), "outside") })
			}
			a.hearsOnce(members)
		})
	}
}

// consumer attaches a competing consumer to topic:news.
func consumer(t *testing.T, r *router) *amqp.Receiver {
	t.Helper()
	rcv, err := r.session().NewReceiver(within(t), "topic:news", &amqp.ReceiverOptions{Credit: 10, SourceCapabilities: []string{"queue"}})
	if err != nil {
		t.Fatal(err)
	}
	return rcv
}

func TestOneConsumerOfAClusterGetsATopicThatTheMeshCarriesToo(t *testing.T) {
	t.Parallel()
	members := clusterOf(t, 2)
	taken := make(chan byte, 100)
	for _, r := range members {
		acceptAll(t, consumer(t, r), func(m *amqp.Message) { taken <- m.GetData()[0] })
	}
	members[0].awaitRoutesFrom(1, "topic:news", "member:")
	link(members, [][2]int{{0, 1}})
	snd := sender(t, members[0].session(), "topic:news")
	for i := range byte(5) {
		if err := snd.Send(within(t), amqp.NewMessage([]byte{i}), nil); err != nil {
			t.Fatal(err)
		}
		if n := len(taken); n != 1 || <-taken != i {
			t.Fatalf("message %d was taken %d times", i, n)
		}
	}
}

func TestAMessageFromOutsideMayBeSentAgainAfterItsRelease(t *testing.T) {
	t.Parallel()
	members, outside := clusterOf(t, 2), startRouter(t, Options{Name: "outside"})
	rcv := consumer(t, members[1]) // What it releases goes back to the other member, and comes again.
	members[0].awaitRoutesFrom(1, "topic:news", "member:")
	outside.join(members[0], "outside")
	outside.awaitRoutesFrom(1, "topic:news", "peer:")
	told := sent(t, sender(t, outside.session(), "topic:news"), amqp.NewMessage([]byte{1}))
	rcv.ReleaseMessage(within(t), next(t, rcv))
	rcv.AcceptMessage(within(t), next(t, rcv))
	if err := <-told; err != nil {
		t.Error(err)
	}
}

// linkByTube links one router to another, and returns the tube that the link passes through.
func linkByTube(from, to *router) *tube.Tube {
	x := tube.Lay(from.t)
	x.Lead(to.ws)
	if err := from.mesh.Connect(PeerOptions{URL: "ws://" + x.Address(), As: "link", Period: 20 * time.Millisecond}); err != nil {
		from.t.Fatal(err)
	}
	from.awaitRoutesFrom(1, "topic:news", "peer:link/")
	return x
}

func TestAReceiverGetsEachMessageOnceWhileALinkComesAndGoes(t *testing.T) {
	t.Parallel()
	members := clusterOf(t, 2)
	a := newAudience(t, members[1:])
	members[0].awaitRoutesFrom(1, "topic:news", "member:")
	x := linkByTube(members[0], members[1])
	snd := sender(t, members[0].session(), "topic:news")
	for i := range 80 {
		if i%40 == 0 {
			x.Cut()
		}
		a.publish(members[0], 0)
		a.expect("a publish")
		a.sent++
		if _, err := snd.SendWithReceipt(within(t), amqp.NewMessage([]byte{a.sent}), nil); err != nil {
			t.Fatal(err)
		}
		a.expect("an AMQP message")
	}
}

func TestAReplayBetweenMembersRepeatsNothing(t *testing.T) {
	t.Parallel()
	members := clusterOf(t, 2)
	a := newAudience(t, members[1:])
	subscriber := members[1].component("subscriber", "news")
	members[0].awaitRoutesFrom(1, "topic:news", "member:")
	x := linkByTube(members[0], members[1])
	x.Shut(true)
	members[0].awaitRoutesFrom(0, "topic:news", "peer:")
	a.publish(members[0], 0)
	a.expect("while the mesh is cut")

	// The first member has not served this receiver, so it would not know the replay if it came back.
	a.receivers = append(a.receivers, receiver(t, members[0].session(), "topic:news"))
	members[1].awaitRoutesFrom(1, "topic:news", "member:")
	x.Shut(false)
	subscriber.awaitPublish()
	a.publish(members[1], 0)
	a.expect("after the replay")
	a.publish(members[0], 0)
	a.expect("after the replay")
}

func TestAReplayFromOutsideReachesEveryMember(t *testing.T) {
	t.Parallel()
	members, outside := clusterOf(t, 2), startRouter(t, Options{Name: "outside"})
	a := newAudience(t, members)
	x := linkByTube(outside, members[0])
	x.Shut(true)
	outside.awaitRoutesFrom(0, "topic:news", "peer:")
	a.publish(outside, wire.FlagQoS1)
	a.publishers[outside].barrier()
	x.Shut(false)
	a.expect("in the replay")
}

func TestRembusCallsAnAMQPServiceAtAnotherMember(t *testing.T) {
	t.Parallel()
	members := clusterOf(t, 2)
	for _, r := range members {
		if _, err := r.table.Add("rpc:price", "route:prices"); err != nil {
			t.Fatal(err)
		}
	}
	s := members[1].session()
	requests := receiver(t, s, "prices")
	members[0].awaitRoutesFrom(1, "prices", "member:")
	caller := members[0].component("caller")
	caller.send(&wire.Frame{Type: wire.Request, ID: number(7), Name: []byte("price"), Data: []byte{0x80}})
	m := next(t, requests)
	requests.AcceptMessage(within(t), m)
	if err := sender(t, s, *m.Properties.ReplyTo).Send(within(t), amqp.NewMessage([]byte{42}), nil); err != nil {
		t.Fatal(err)
	}
	if f := caller.response(); f.ID != number(7) || f.Status != wire.StatusOK || !slices.Equal(f.Data, []byte{0x41, 42}) {
		t.Errorf("got %+v", f)
	}
}
