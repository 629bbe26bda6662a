package routetable_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/mix"
	"github.com/fingerpost/fingerpost/routetable"
)

// tableWith returns a table of n generated routes, and of one more with a literal pattern.
func tableWith(t testing.TB, n int, route func(i int) routetable.Route) *routetable.Table {
	op := routetable.Op{Verb: routetable.VerbLoad, Routes: []routetable.Route{routetable.NewRoute("out", "null")}}
	for i := range n {
		op.Routes = append(op.Routes, route(i))
	}
	table := routetable.New()
	if _, err := table.Apply(op); err != nil {
		t.Fatal(err)
	}
	return table
}

// wildcardTable has the route dev/%/t among other wildcard routes of several shapes.
func wildcardTable(t testing.TB, others int) *routetable.Table {
	shapes := []string{"site%d/%%/t", "dev/%%/m%d", "plant/%d/*", "%%/line%d/%%/x"}
	return tableWith(t, others+1, func(i int) routetable.Route {
		if i == others {
			return routetable.NewRoute("dev/%/t", "route:out/$1")
		}
		return routetable.NewRoute(fmt.Sprintf(shapes[i%len(shapes)], i), "route:out")
	})
}

// predicateTable has n routes of one pattern. Route i takes the messages whose property k is i.
func predicateTable(t testing.TB, pattern string, n int) *routetable.Table {
	return tableWith(t, n, func(i int) routetable.Route {
		r := routetable.NewRoute(pattern, fmt.Sprintf("route:q%d", i))
		r.When = fmt.Sprintf("Property(`k`, `%d`)", i)
		return r
	})
}

func numbered(format string, n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(format, i)
	}
	return list
}

func BenchmarkMatchWildcard(b *testing.B) {
	addrs := numbered("dev/%d/t", 1<<20)
	for _, others := range []int{0, 100, 100_000} {
		b.Run(fmt.Sprintf("others=%d", others), func(b *testing.B) {
			s := wildcardTable(b, others).Snapshot()
			var m routetable.Matcher
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if len(m.Match(s, addrs[i%(1<<20)], nil).Keys) != 1 {
					b.Fatal("no match")
				}
			}
		})
	}
}

func BenchmarkMatchPredicates(b *testing.B) {
	for _, pattern := range []string{"orders", "ord%"} {
		for _, n := range []int{1, 100, 10_000, 100_000} {
			b.Run(fmt.Sprintf("%s/routes=%d", pattern, n), func(b *testing.B) {
				s, values, i := predicateTable(b, pattern, n).Snapshot(), numbered("%d", n), 0
				property := func(string) (string, bool) { return values[i], true }
				var m routetable.Matcher
				m.Match(s, "orders", property)
				b.ReportAllocs()
				for b.Loop() {
					if len(m.Match(s, "orders", property).Keys) != 1 {
						b.Fatal("no match")
					}
					if i++; i == n {
						i = 0
					}
				}
			})
		}
	}
}

// BenchmarkMatchAfterEdit adds or deletes one of many predicates of a pattern before each Match.
func BenchmarkMatchAfterEdit(b *testing.B) {
	table := predicateTable(b, "orders", 10_000)
	property := func(string) (string, bool) { return "7", true }
	var m routetable.Matcher
	for i := 0; b.Loop(); i++ {
		op := routetable.Op{Verb: routetable.VerbAdd, Route: routetable.NewRoute("orders", fmt.Sprint("link:", i))}
		op.Route.When, op.Route.Origin = fmt.Sprintf("Property(`k`, `x%d`)", i), op.Route.Address
		gone := routetable.Op{Verb: routetable.VerbWithdraw, Origin: fmt.Sprint("link:", i-1000)}
		if _, err := table.Apply(op, gone); err != nil {
			b.Fatal(err)
		}
		m.Match(table.Snapshot(), "orders", property)
	}
}

// BenchmarkMatchUniform matches any address of a table of generated routes.
func BenchmarkMatchUniform(b *testing.B) {
	eachSize(b, func(b *testing.B, n int) {
		s, addrs := mixTables[n]().Snapshot(), mix.Mix{Rows: n}.Addresses(max(4096, n/2), 1, mix.All)
		var m routetable.Matcher
		b.ReportAllocs()
		for i := 0; b.Loop(); i++ {
			m.Match(s, addrs[i%len(addrs)], nil)
		}
	})
}

func TestMatchAllocatesNothing(t *testing.T) {
	values, i := numbered("%d", 200), 0
	property := func(string) (string, bool) { return values[i], true }
	addrs := numbered("dev/%d/t", len(values))
	for name, table := range map[string]*routetable.Table{
		"a wildcard":      wildcardTable(t, 100),
		"one predicate":   predicateTable(t, "dev/%/t", 1),
		"many predicates": predicateTable(t, "dev/%/t", len(values)),
	} {
		var m routetable.Matcher
		if n := testing.AllocsPerRun(1, func() {
			for i = range addrs {
				m.Match(table.Snapshot(), addrs[i], property)
			}
		}); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
	route, name := wildcardTable(t, 0).Lookup(addrs[0])[0].Matches[0].Route, make([]byte, 0, 16)
	if n := testing.AllocsPerRun(10, func() { name, _ = route.AppendName(name[:0], "dev/7/t") }); n != 0 || string(name) != "out/7" {
		t.Errorf("AppendName: got %q with %v allocations", name, n)
	}
}

// The table has more routes than the route cache, so that the Matcher has to read their records.
func TestMatchInALargeTableAllocatesNothing(t *testing.T) {
	routes := mix.Mix{Rows: 17_000}
	s := tableWith(t, routes.Rows, func(i int) routetable.Route {
		if mix.KindOf(i) == mix.Glob {
			return routetable.NewRoute(routes.Row(i-4).Pattern, routes.Row(i).Address)
		}
		return routetable.NewRoute(routes.Row(i).Pattern, routes.Row(i).Address)
	}).Snapshot()
	addrs := routes.Addresses(500, 1, mix.ExactAndTopic)
	var m routetable.Matcher
	if n := testing.AllocsPerRun(1, func() {
		for _, addr := range addrs {
			m.Match(s, addr, nil)
		}
	}); n != 0 {
		t.Errorf("%d lookups allocate %v times", len(addrs), n)
	}
	describe := func(groups []routetable.Group) (text string) {
		for _, g := range groups {
			for _, m := range g.Matches {
				text += fmt.Sprintln(g.Number, g.Pattern, m.Route.ID, m.Route.Address, m.Result, m.Hop.Key)
			}
		}
		return text
	}
	var results [][]routetable.Group // They must stay valid after further lookups.
	for _, addr := range addrs {
		results = append(results, s.LookupUncached(nil, addr, nil))
	}
	for i, addr := range addrs {
		want := describe(s.LookupInto(nil, addr, nil))
		for _, got := range []string{describe(results[i]), describe(s.LookupUncached(nil, addr, nil))} {
			if got != want {
				t.Errorf("%s: got\n%swant\n%s", addr, got, want)
			}
		}
	}
}
