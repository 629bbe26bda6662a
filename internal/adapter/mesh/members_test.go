package mesh

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/adapter/memberlinks"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/members"
	"github.com/fingerpost/fingerpost/routetable"
)

// linkedCluster is the members a, b and c, which link their meshes by themselves.
type linkedCluster struct {
	t       *testing.T
	options Options
	list    members.Cluster
	all     []*router
	sent    byte
}

func startLinked(t *testing.T, o Options) (x *linkedCluster, a, b, c *router) {
	t.Parallel()
	x = &linkedCluster{t: t, options: o}
	return x, x.add("a"), x.add("b"), x.add("c")
}

func (x *linkedCluster) add(name string) *router {
	o := x.options
	o.Name, o.LastingName, o.InCluster, o.RetentionDir = name, "cluster/test", true, x.t.TempDir()
	o.AckTimeout = time.Minute
	r := startRouterWith(x.t, routetable.New(), o, dataplane.Options{Name: name})
	x.list.Add(x.t, r.node, memberlinks.Options{Self: name, SetNodes: r.mesh.SetMembers, Protocols: []memberlinks.Protocol{
		{Name: "mesh", IsWanted: true, Serve: r.mesh.ServeMember, IsLinked: r.mesh.IsLinked},
	}})
	r.until("the members are linked", x.list.IsLinked)
	r.mesh.NoteMembersLinked()
	x.all = append(x.all, r)
	return r
}

// publish sends the next number, and returns it.
func (x *linkedCluster) publish(c *client, topic string, qos byte) byte {
	x.sent++
	c.send(&wire.Frame{Type: wire.Publish, Flags: qos, ID: number(uint64(x.sent)), HasID: qos != 0, Name: []byte(topic), Data: []byte{0x81, 0x41, x.sent}})
	return x.sent
}

// wantPublishes holds that the next publishes have these numbers.
func (c *client) wantPublishes(numbers ...byte) {
	c.t.Helper()
	for _, want := range numbers {
		f := c.awaitPublish()
		if f.QoS() != 0 {
			c.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
		}
		if got := f.Data[len(f.Data)-1]; got != want {
			c.t.Fatalf("%s gets %d, and %d is due", c.name, got, want)
		}
	}
}

func takeNumber(t *testing.T, rcv *amqp.Receiver, want byte) {
	t.Helper()
	m := next(t, rcv)
	rcv.AcceptMessage(within(t), m)
	if got := m.GetData(); !slices.Equal(got, []byte{want}) {
		t.Fatalf("%s gets %d, and %d is due", rcv.Address(), got, want)
	}
}

// shareBroker gives all members one route from topic:T to a broker.
func (x *linkedCluster) shareBroker() *amqp.Receiver {
	queue := x.all[0].routeToBroker()
	for route := range x.all[0].table.Snapshot().Routes() {
		for _, r := range x.all[1:] {
			if route.Pattern == "topic:T" && route.Address[:4] == "amqp" {
				r.addRoute(route.Pattern, route.Address)
			}
		}
	}
	return queue
}

func (x *linkedCluster) subscribeAll(topic string) (subscribers []*client) {
	for i, r := range x.all {
		subscribers = append(subscribers, r.component(fmt.Sprint("sub", i), topic))
	}
	for _, r := range x.all {
		r.awaitRoutesFrom(len(x.all)-1, "topic:"+topic, "peer:member:")
	}
	return subscribers
}

func TestAMessageAtAnyMemberReachesEachSubscriberAndTheBrokerOnce(t *testing.T) {
	x, a, b, _ := startLinked(t, Options{})
	a.join(b, "by-hand")
	defer x.all[2].awaitRoutesFrom(1, "$reply/"+a.node.ID()+"/*", "link:") // Replies have one way, which keeps their order.
	queue, subscribers, rcv := x.shareBroker(), x.subscribeAll("T"), receiver(t, b.session(), "topic:T")
	a.awaitRoutesFrom(1, "topic:T", "member:")
	x.all[2].awaitRoutesFrom(1, "topic:T", "member:")
	expect := func(n byte) {
		t.Helper()
		for _, s := range subscribers {
			s.wantPublishes(n)
		}
		takeNumber(t, queue, n)
		takeNumber(t, rcv, n)
	}
	for i, r := range slices.Concat(x.all, x.all[:1]) {
		pub := r.component(fmt.Sprint("pub", i))
		for _, qos := range []byte{0, wire.FlagQoS1, wire.FlagQoS2} {
			expect(x.publish(pub, "T", qos))
		}
		x.sent++
		told := sent(t, sender(t, r.session(), "topic:T"), amqp.NewMessage([]byte{x.sent}))
		expect(x.sent)
		if err := <-told; err != nil {
			t.Fatal(err)
		}
	}
}

func TestARouterThatIsLinkedToAllMembersEntersTheClusterOnce(t *testing.T) {
	x, _, _, _ := startLinked(t, Options{})
	queue, subscribers, hub := x.shareBroker(), x.subscribeAll("T"), startRouter(t, Options{Name: "hub"})
	for _, r := range x.all {
		r.join(hub, r.mesh.opts.Name)
		for _, member := range x.all {
			member.until("the member reaches the hub", func() bool { return slices.Contains(member.reached(), "hub") })
		}
	}
	hub.until("one member uses its link", func() bool {
		hub.mesh.native.mu.Lock()
		defer hub.mesh.native.mu.Unlock()
		near := 0
		for _, p := range hub.mesh.native.nextHops {
			near += map[int]int{1: 1}[p.hops]
		}
		return len(hub.mesh.native.adjacent) == 3 && len(hub.mesh.native.nextHops) == 3 && near == 1
	})
	hub.awaitRoutesFrom(3, "topic:T", "peer:")
	pub := hub.component("pub")
	for _, qos := range []byte{0, wire.FlagQoS1, 0, wire.FlagQoS2, 0} {
		n := x.publish(pub, "T", qos)
		for _, s := range subscribers {
			s.wantPublishes(n)
		}
		takeNumber(t, queue, n)
	}
}

func TestOneMemberAtATimeDialsAnotherKindOfBroker(t *testing.T) {
	x, a, b, _ := startLinked(t, Options{})
	url, conns := upstream(t)
	greet := func() {
		c := <-conns
		c.answer(c.next(), wire.StatusOK, nil)
		c.answer(c.next(), wire.StatusOK, nil)
	}
	options := PeerOptions{URL: url, As: "cluster", Period: 20 * time.Millisecond}
	a.mesh.Connect(options)
	greet()
	b.until("b knows of the link", func() bool {
		b.mesh.native.mu.Lock()
		defer b.mesh.native.mu.Unlock()
		return !b.mesh.native.mayUseLink((&peer{opts: options}).brokerID())
	})
	b.mesh.Connect(options)
	x.subscribeAll("T")
	if len(conns) > 0 {
		t.Fatal("two members have dialled")
	}
	a.stopOnce()
	for c := range conns { // b may have dialled, and given way again, while a was stopping.
		if _, hasIdentified := <-c.got; hasIdentified {
			break
		}
	}
}

func TestAMemberIgnoresAPeerThatIsItself(t *testing.T) {
	r := startRouter(t, Options{InCluster: true})
	for text, want := range map[string]bool{r.ws: true, r.tcp: true, "127.0.0.1:1": false} {
		if got := r.mesh.listensAt(textAddress(text)); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

type textAddress string

func (textAddress) Network() string  { return "tcp" }
func (a textAddress) String() string { return string(a) }

// call holds that a request reaches an exposer, and its response the caller.
func (c *client) call(exposer *client, method, target string) {
	c.t.Helper()
	f := &wire.Frame{Type: wire.Request, ID: c.id(), Name: []byte(method), Data: []byte{0x80}}
	if target != "" {
		f.Target = []byte(target)
	}
	c.send(f)
	request := exposer.request()
	exposer.answer(request, wire.StatusOK, []byte{7})
	if got := c.response(); string(request.Name) != method || got.Status != wire.StatusOK || got.ID != f.ID {
		c.t.Fatalf("%s of %q: the request is %q, and the response %+v", method, target, request.Name, got)
	}
}

func TestCallsCrossMembersWithinTheirTenant(t *testing.T) {
	_, a, b, c := startLinked(t, Options{})
	plain, acme := b.component("pool@1"), c.component("worker.acme")
	plain.admin("m", "expose")
	acme.admin("m", "expose")
	a.awaitRoutesFrom(2, "rpc:m", "peer:member:")
	a.awaitRoutesFrom(1, "node:pool", "peer:member:")
	a.awaitRoutesFrom(1, "node:worker.acme", "peer:member:")
	caller, acmeCaller := a.component("caller"), a.component("caller.acme")
	for _, target := range []string{"", "pool@1", "pool"} {
		caller.call(plain, "m", target)
	}
	acmeCaller.call(acme, "m", "")
	acmeCaller.call(acme, "m", "worker.acme")

	plain.close()
	a.awaitRoutesFrom(0, "node:pool", "peer:member:")
	if f := caller.ask(&wire.Frame{Type: wire.Request, Name: []byte("m"), Data: []byte{0x80}}); f.Status != wire.StatusMethodUnavailable {
		t.Errorf("without an exposer of its tenant, the caller gets %+v", f)
	}
}

func TestTenantsAndPrivateTopicsHoldAcrossMembers(t *testing.T) {
	x, a, b, _ := startLinked(t, Options{})
	plain, acme := b.component("sub", "T", "secret"), b.component("sub.acme", "T")
	pub, acmePub := a.component("pub"), a.component("pub.acme")
	acme.wantPublishes(x.publish(acmePub, "T", wire.FlagQoS1))
	a.component("boss").admin("secret", "authorize", "cid", `"pub"`)
	x.publish(pub, "secret", wire.FlagQoS1) // It is public at b.
	plain.wantPublishes(x.publish(pub, "T", 0))
	b.component("boss").admin("secret", "authorize", "cid", `"sub"`)
	plain.wantPublishes(x.publish(pub, "secret", 0))
	acme.wantPublishes(x.publish(acmePub, "T", 0))
	if f := a.dial("impostor", "ws").identify("member:z"); f.Status == wire.StatusOK {
		t.Error("a component has the name of a member's link")
	}
}

func TestASubscriberThatComesToAnotherMemberMissesNothing(t *testing.T) {
	returns := map[string]func(*client){
		"with setup": func(c *client) { c.admin(configTopic, "setup", "subscribers", `["T"]`) },
		"with a look-back": func(c *client) {
			c.admin("T", "subscribe", "msg_from", "1e18")
			c.react()
		},
	}
	for name, subscribe := range returns {
		for _, isAlwaysReactive := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", always reactive: ", isAlwaysReactive), func(t *testing.T) {
				x, a, b, c := startLinked(t, Options{AlwaysReactive: isAlwaysReactive})
				sub, pub, witness := b.component("sub", "T"), a.component("pub"), c.component("witness", "T")
				a.awaitRoutesFrom(1, "topic:T", "peer:sub/")
				c.awaitRoutesFrom(1, "topic:T", "peer:sub/")
				a.awaitRoutesFrom(2, "topic:T", "peer:member:")
				witness.wantPublishes(x.publish(sub, "T", 0)) // A component never gets its own.
				first := x.publish(pub, "T", wire.FlagQoS2)
				sub.wantPublishes(first)
				b.stopOnce()
				a.awaitRoutesFrom(1, "topic:T", "peer:member:")
				missed := x.publish(pub, "T", wire.FlagQoS2)
				witness.wantPublishes(first, missed)
				c.until("c has detached the witness", func() bool { witness.close(); return !c.mesh.findSession("witness").connected.Load() })
				x.sent++
				if err := sender(t, a.session(), "topic:T").Send(within(t), amqp.NewMessage([]byte{x.sent}), nil); err != nil {
					t.Fatal(err)
				}
				sub = c.dial("sub", "ws")
				sub.identify("sub")
				subscribe(sub)
				sub.wantPublishes(first, missed, x.sent)
				sub.wantPublishes(x.publish(pub, "T", 0))
			})
		}
	}
}

func TestANewMemberGetsWhatIsRetainedAndARemovedOneLosesItsLink(t *testing.T) {
	x, a, _, _ := startLinked(t, Options{})
	pub := a.component("pub")
	early := x.publish(pub, "T", wire.FlagQoS1)
	pub.barrier()
	d := x.add("d")
	sub := d.dial("sub", "ws")
	sub.identify("sub")
	sub.admin("T", "subscribe", "msg_from", "1e18")
	sub.send(adminFrame(configTopic, "reactive", "status", "true"))
	sub.wantPublishes(early)
	sub.wantPublishes(x.publish(pub, "T", 0))
	x.list.Remove(t, "d")
	a.until("the link has ended", func() bool { return !a.mesh.IsLinked(d.node.ID()) })
}
