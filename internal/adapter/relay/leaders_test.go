package relay

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestARememberedServerIsTheOneThatALookupFinds(t *testing.T) {
	const topic, servers, steps = "relay:acme/echo", 3 * manyServers, 3000
	h := newHarness(t, Options{})
	var conns []*Conn
	for range servers {
		conns = append(conns, h.bare("full"))
	}
	random := rand.New(rand.NewPCG(1, 2))
	remembered := 0
	var scratch []routetable.Group
	for step := range steps {
		c := conns[random.IntN(servers)]
		route := routetable.NewRoute(topic, c.address)
		route.Order = random.IntN(3) - 1
		serves := h.broker.table.Snapshot().Find(topic, c.address, c.origin) != nil
		switch n := random.IntN(300); {
		case n == 0:
			route.Pattern = "relay:acme/*"
			h.do(admin.DeletePattern{Pattern: route.Pattern})
			h.do(admin.Add{Route: route, Columns: routetable.ColOrder})
		case n < 13:
			h.do(admin.DeletePattern{Pattern: "relay:acme/*"})
		case n < 15 && serves:
			h.do(admin.Set{Route: route, Columns: routetable.ColOrder, Origin: c.origin})
		case serves:
			h.do(admin.Withdraw{Origin: c.origin})
		default:
			h.do(admin.Subscribe{Origin: c.origin, Pattern: topic, Address: c.address, Pick: routetable.PickFirst})
		}
		s := h.broker.table.Snapshot()
		if h.broker.leaders.find(s, topic) != nil {
			remembered++
		}
		r := h.broker.resolver(s, "acme")
		r.WholeTier = true
		want, _ := h.broker.servers(r, topic, &scratch)
		if got := h.broker.active(s, topic, "acme", &scratch); !slices.Equal(got, want) {
			t.Fatalf("step %d: the active servers are %v, want %v", step, got, want)
		}
	}
	if remembered < steps/2 {
		t.Errorf("only %d of %d changes needed no lookup", remembered, steps)
	}
}
