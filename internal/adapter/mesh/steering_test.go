package mesh

import (
	"testing"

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
		if _, err := r.mesh.core.Do(admin.Caller{Role: admin.RoleAdmin}, split); err != nil {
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
