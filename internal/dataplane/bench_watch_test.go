package dataplane_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func numbered(n int, format string) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, format+"\n", i)
	}
	return lines.String()
}

// Each scrape asks for the outliers. The time for a route must not grow with its group.
func BenchmarkOutliersOfAFailedGroup(b *testing.B) {
	for _, n := range []int{500, 2000, 8000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			hop := start(b, dataplane.Options{})
			hop.answering("shop", &wire.State{Kind: wire.Rejected})
			r := start(b, dataplane.Options{}, "shop-* --> "+hop.url+"/shop")
			r.mergeLines(numbered(n, "g --> route:shop-%d ; pick=any ; balance=round-robin"))
			s := r.send("g")
			for range n {
				s.outcome(s.put(body("", 1), false))
			}
			if got := r.standings("g")[0].FailedShare; got != 1 {
				b.Fatalf("the failed share is %v", got)
			}
			b.ReportAllocs()
			for b.Loop() {
				r.observer().Outliers()
			}
		})
	}
}

// The queries are those of routectl list, without and with the counters.
func BenchmarkListOf5000Routes(b *testing.B) {
	plain := []any{"pattern", "address", "pick", "origin", "role"}
	counted := []any{"pattern", "address", "pick", "origin", "matched", "copied", "delivered", "released", "dropped", "lastUsed"}
	for _, name := range append(admin.TrafficAttributes(), admin.StandingAttributes()...) {
		counted = append(counted, name)
	}
	for table, format := range map[string]string{
		"hops":  "q%[1]d --> amqp://127.0.0.1:1/q%[1]d",
		"names": "q%[1]d --> route:shop-%[1]d",
		"group": "g --> route:shop-%d ; pick=any",
	} {
		for query, names := range map[string][]any{"plain": plain, "counted": counted} {
			b.Run(table+"/"+query, func(b *testing.B) {
				r := start(b, dataplane.Options{}, "shop-* --> amqp://127.0.0.1:1/shop-$1")
				r.mergeLines(numbered(5000, format))
				b.ReportAllocs()
				for b.Loop() {
					request := admin.Request{Operation: "QUERY", Arguments: map[string]any{"entityType": "route", "attributeNames": names}}
					if _, err := admin.Call(r.node.TestCore(), admin.Caller{Role: access.RoleViewer}, request); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
