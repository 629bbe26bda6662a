package mesh

import (
	"fmt"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

func (r *router) disconnect(c *client, name string) {
	c.close()
	r.until("the component has left", func() bool { return !r.mesh.findSession(name).connected.Load() })
}

func TestAnOperatorsRouteSteersAMethodAndExposersStandIn(t *testing.T) {
	for _, policy := range []string{"first_up", "round_robin"} {
		for _, order := range []int{0, -1} {
			r := startRouter(t, Options{Policy: policy})
			a, b, caller := r.component("a"), r.component("b"), r.component("caller")
			a.admin("m", "expose")
			b.admin("m", "expose")
			r.addRoute("rpc:m", "peer:b", routetable.WithOrder(order))
			caller.call(b, "m", "")
			caller.call(b, "m", "")
			b.call(a, "m", "")
			r.disconnect(b, "b")
			caller.call(a, "m", "")
		}
	}
}

func TestASplitOfAMethodSharesAndHasStandIns(t *testing.T) {
	for _, policy := range []string{"first_up", "round_robin"} {
		r := startRouter(t, Options{Policy: policy})
		a, b, spare, caller := r.component("a"), r.component("b"), r.component("spare"), r.component("caller")
		for _, exposer := range []*client{spare, a, b} {
			exposer.admin("m", "expose")
		}
		split := admin.Split{Pattern: "rpc:m", Shares: []admin.Share{{Address: "peer:a", Weight: 50}, {Address: "peer:b", Weight: 50}}}
		if _, err := r.mesh.core.Do(admin.Caller{Role: access.RoleAdmin}, split); err != nil {
			t.Fatal(err)
		}
		for _, exposer := range []*client{b, a, b, a} {
			caller.call(exposer, "m", "")
		}
		r.disconnect(a, "a")
		r.disconnect(b, "b")
		caller.call(spare, "m", "")
	}
}

func TestAnOptionalRouteBesideAnExposerGetsACopy(t *testing.T) {
	r := startRouter(t, Options{})
	a, mirror, caller := r.component("a"), r.component("mirror"), r.component("caller")
	a.admin("m", "expose")
	mirror.barrier()
	r.addRoute("rpc:m", "peer:mirror", routetable.WithOptional(true))
	caller.call(a, "m", "")
	f := mirror.next()
	for f.Type != wire.Request {
		f = mirror.next()
	}
	if string(f.Name) != "m" {
		t.Errorf("the mirror got %+v", f)
	}
}

func TestExplainSkipsTheStoppedExposerOfATranslatedMethod(t *testing.T) {
	r := startRouter(t, Options{})
	a, z := r.component("a"), r.component("z")
	a.admin("m", "expose")
	z.admin("next", "expose")
	r.addRoute("rpc:m", "rpc:next")
	r.disconnect(z, "z")
	x := r.mesh.table.Snapshot().Explain("rpc:m", "", nil)
	r.mesh.node.Choose(x)
	for _, m := range x.Matches {
		if want := m.Route.Address == "peer:a"; *m.Chosen != want {
			t.Errorf("%s: chosen is %v, want %v", m.Route.Address, *m.Chosen, want)
		}
	}
}

// star returns a hub, and leaves that it knows as r1, r2 and r3.
func star(t *testing.T) (hub *router, leaves []*router) {
	routers := meshOf(t, 4, [2]int{1, 0}, [2]int{2, 0}, [2]int{3, 0})
	return routers[0], routers[1:]
}

func TestAMethodThatIsSteeredToALinkFailsOver(t *testing.T) {
	for _, isPinned := range []bool{false, true} {
		hub, leaves := star(t)
		a, b, spare, caller := leaves[0].component("a"), leaves[1].component("b"), leaves[2].component("spare"), hub.component("caller")
		for _, exposer := range []*client{spare, a, b} {
			exposer.admin("m", "expose")
		}
		first := routetable.WithPick(routetable.PickFirst)
		hub.addRoute("rpc:m", "peer:r1", first)
		hub.addRoute("rpc:m", "peer:r2", first)
		if isPinned {
			hub.addRoute("rpc:m", "null", first)
		}
		hub.awaitExposers(0, 3)
		caller.call(a, "m", "")
		leaves[0].disconnect(a, "a")
		hub.awaitExposers(1, 2)
		caller.call(b, "m", "")
		leaves[1].disconnect(b, "b")
		hub.awaitExposers(2, 1)
		if !isPinned {
			caller.call(spare, "m", "")
		} else if f := caller.ask(&wire.Frame{Type: wire.Request, Name: []byte("m"), Data: []byte{0x80}}); f.Status == wire.StatusOK {
			t.Errorf("a group with null has a stand-in: %+v", f)
		}
	}
}

func TestOneTableFileSteersAMethodInAWholeMesh(t *testing.T) {
	for _, address := range []string{"peer:b", "node:b"} {
		hub, leaves := star(t)
		for _, r := range append(leaves, hub) {
			r.addRoute("rpc:m", address)
		}
		b, caller := leaves[2].component("b"), hub.component("caller")
		b.admin("m", "expose")
		hub.awaitExposers(2, 1)
		caller.call(b, "m", "")
		leaves[2].disconnect(b, "b")
		hub.awaitExposers(3, 0)
		a := leaves[1].component("a")
		a.admin("m", "expose")
		hub.awaitExposers(2, 1)
		caller.call(a, "m", "")
	}
}

func TestANodeRouteSteersAMethodAtEveryMember(t *testing.T) {
	_, x, y, z := startLinked(t, Options{})
	a, b := x.component("a"), y.component("b")
	a.admin("m", "expose")
	b.admin("m", "expose")
	x.awaitExposers(0, 1) // A member may learn of a component before it learns of its methods.
	z.awaitExposers(0, 2)
	members := []*router{x, y, z}
	var callers []*client
	for i, r := range members {
		r.addRoute("rpc:m", "node:b")
		callers = append(callers, r.component(fmt.Sprint("caller", i)))
		r.awaitRoutesFrom(1, "node:b", "peer:")
		callers[i].call(b, "m", "")
	}
	y.disconnect(b, "b")
	x.awaitRoutesFrom(0, "node:b", "peer:")
	z.awaitRoutesFrom(0, "node:b", "peer:")
	y.awaitExposers(1, 1)
	z.awaitExposers(1, 1)
	for _, caller := range callers {
		caller.call(a, "m", "")
	}
}

func TestTheLastMethodOnTheWayToAComponentIsCalled(t *testing.T) {
	_, x, y, _ := startLinked(t, Options{})
	a, b := x.component("a"), y.component("b")
	for _, exposer := range []*client{a, b} {
		exposer.admin("m", "expose")
	}
	x.awaitRoutesFrom(1, "node:b", "peer:")
	x.awaitExposers(0, 1)
	split := admin.Split{Pattern: "rpc:m", Shares: []admin.Share{{Address: "node:a", Weight: 50}, {Address: "node:b", Weight: 50}}}
	if _, err := x.mesh.core.Do(admin.Caller{Role: access.RoleAdmin}, split); err != nil {
		t.Fatal(err)
	}
	x.addRoute("sums", "rpc:m")
	x.addRoute("rpc:old", "rpc:m")
	wantCall := func(exposer *client) {
		t.Helper()
		if f := exposer.request(); string(f.Name) != "m" {
			t.Errorf("got a call of %q, want m", f.Name)
		}
	}

	sums := sender(t, x.session(), "sums")
	for _, properties := range []*amqp.MessageProperties{nil, {Subject: new("other")}} {
		for range 2 {
			if err := sums.Send(within(t), &amqp.Message{Data: [][]byte{{1}}, Properties: properties}, nil); err != nil {
				t.Fatal(err)
			}
		}
		wantCall(a)
		wantCall(b)
	}
	caller := x.component("caller")
	for range 2 {
		caller.send(&wire.Frame{Type: wire.Request, ID: wire.NewID(), Name: []byte("old"), Data: []byte{0x80}})
	}
	wantCall(a)
	wantCall(b)
}

func TestANodeRouteDeclinesAndPinsAsAPeerRouteDoes(t *testing.T) {
	for _, address := range []string{"peer:b", "node:b"} {
		r := startRouter(t, Options{})
		a, b, caller := r.component("a"), r.returnWithout("b"), r.component("caller")
		a.admin("m", "expose")
		first := routetable.WithPick(routetable.PickFirst)
		r.addRoute("rpc:m", address, first)
		caller.call(a, "m", "")
		b.admin("m", "expose")
		caller.call(b, "m", "")

		r.addRoute("rpc:m", "null", first)
		r.disconnect(b, "b")
		if f := caller.ask(&wire.Frame{Type: wire.Request, Name: []byte("m"), Data: []byte{0x80}}); f.Status != wire.StatusMethodUnavailable {
			t.Errorf("%s: the pinned call gets %+v", address, f)
		}
	}
}
