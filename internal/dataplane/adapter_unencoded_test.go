package dataplane_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// SendStraight does and counts what Send would, or nothing. The hop a takes all, b is full.
func TestSendStraightAgainstSend(t *testing.T) {
	toA := row{"A", "peer:a", nil}
	tap, first := []routetable.Column{routetable.WithOptional(true)}, []routetable.Column{routetable.WithPick(routetable.PickFirst)}
	for _, c := range []struct {
		name     string
		rows     []row
		straight bool
	}{
		{"one hop", []row{toA}, true},
		{"one that is full, and two rows to another", []row{toA, {"A", "peer:b", nil}, {"*", "peer:a", nil}}, true},
		{"a tap beside a hop", []row{toA, {"A", "peer:b", tap}}, true},
		{"a tap alone", []row{{"A", "peer:a", tap}}, false},
		{"one of two", []row{{"A", "peer:a", first}, {"A", "peer:b", first}}, false},
		{"another name", []row{{"A", "route:B", nil}, {"B", "peer:a", nil}}, false},
		{"a null row", []row{toA, {"A", "null", nil}}, false},
		{"a predicate", []row{toA, {"A", "peer:b", []routetable.Column{routetable.WithWhen(`Property("k", "v")`)}}}, false},
		{"no row", nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			const n = 5
			run := func(straight bool) (got int, rows []admin.RowCounters, counters map[string]uint64) {
				r, a, b := penned(t, dataplane.Options{})
				r.rows(c.rows...)
				a.accepts, b.full = true, dataplane.ErrBusy
				in := r.node.NewInlet(dataplane.InletOptions{Own: "peer"})
				send := func(n int) {
					for range n {
						in.Send(encoded(t, body("A", 1)), nil)
					}
					in.Flush()
				}
				send(1)
				went := straight && in.SendStraight([]byte("A"), n, func(o dataplane.Outlet) (int, error) {
					if o == b {
						return 0, b.full
					}
					a.got += n
					return n, nil
				})
				if straight && went != c.straight {
					t.Errorf("went straight: got %v, want %v", went, c.straight)
				}
				if !went {
					send(n)
				}
				for row := range r.table.Snapshot().Routes() {
					x := r.node.RowCounters(row)
					x.LastUsed = time.Time{}
					rows = append(rows, x)
				}
				return a.got, rows, r.node.Counters()
			}
			got, rows, counters := run(true)
			want, wantRows, wantCounters := run(false)
			if got != want || !slices.Equal(rows, wantRows) || !maps.Equal(counters, wantCounters) {
				t.Errorf("got %d copies, %+v, %v\nwant %d, %+v, %v", got, rows, counters, want, wantRows, wantCounters)
			}
		})
	}
}
