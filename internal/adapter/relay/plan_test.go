package relay

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestServersOfAnAnyGroupAreActiveAndKeepTheirRequests(t *testing.T) {
	h := newHarness(t, Options{})
	a, b, spare, c := h.dial("server"), h.dial("server"), h.dial("server"), h.dial("client")
	for _, p := range []*testPeer{a, b, spare, c} {
		p.wantSilence()
	}
	for i, p := range []*testPeer{a, b, spare} {
		r := routetable.NewRoute("relay:acme/t", h.address(i))
		r.Pick, r.Balance, r.Order = routetable.PickAny, routetable.RoundRobin, i/2
		h.do(admin.Add{Route: r})
		p.expect(roleIs("t", []string{"active", "standby"}[i/2]))
	}
	c.send(`[{"op":"head","topic":"t","id":"1"},{"op":"head","topic":"t","id":"2"}]`)
	a.expect(`[{"op":"head","topic":"t","id":"1","from":"$"}]`)
	b.expect(`[{"op":"head","topic":"t","id":"2","from":"$"}]`)
	c.send(`[{"op":"body","topic":"t","id":"2","done":true},{"op":"cancel","topic":"t","id":"\u0032"},{"op":"head","topic":"t","id":"3"}]`)
	b.expect(`[{"op":"body","topic":"t","id":"2","from":"$","done":true}]`, `[{"op":"cancel","topic":"t","id":"2","from":"$"}]`)
	a.expect(`[{"op":"head","topic":"t","id":"3","from":"$"}]`)
	for _, p := range []*testPeer{a, b, spare} {
		p.wantSilence()
	}
}
