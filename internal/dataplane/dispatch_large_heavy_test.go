//go:build heavy

package dataplane_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A has 100 names with 99 names each, which makes 10,000 lookups.
func TestTheRouterAndExplainAgreeOnTheLimitOfLookups(t *testing.T) {
	rows := []string{"shop/* --> peer:0", "extra --> peer:1"}
	for i := range 100 {
		rows = append(rows, fmt.Sprint("A --> route:region/", i))
	}
	for i := range 99 {
		rows = append(rows, fmt.Sprint("region/* --> route:shop/", i))
	}
	r := start(t, dataplane.Options{}, rows...)
	var hops sinks
	r.node.Handle("peer", &hops)
	s := r.send("A")
	check := func(want string, wantHops sinks) {
		t.Helper()
		s.mustSend(&wire.Message{}, want)
		if hops != wantHops {
			t.Errorf("the hops have %v copies, want %v", hops, wantHops)
		}
		x := r.table.Snapshot().Explain("A", "", nil)
		r.node.Choose(x)
		isRejected := strings.Contains(x.Matches[0].Nowhere, "10,000 lookups")
		if isRejected != (want != "accepted") || isRejected != (len(x.Hops) == 0) || isRejected == *x.Matches[0].Chosen {
			t.Errorf("the message is %s, but explain has %+v and the hops %v", want, x.Matches[0], x.Hops)
		}
	}
	check("accepted", sinks{1, 0})
	r.rows(row{"A", "route:extra", optional})
	check("accepted", sinks{2, 0})
	r.rows(row{"shop/1", "route:extra", nil})
	check("rejected fingerpost:loop", sinks{2, 0})
	if _, err := r.table.Delete("shop/1", "route:extra"); err != nil {
		t.Fatal(err)
	}
	check("accepted", sinks{3, 0})
}
