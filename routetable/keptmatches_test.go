package routetable

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// largeTable has more routes than the route cache. Address i finds a group of two routes, a template,
// a predicate or a single route, and "wide" finds more routes than a keptBlock holds.
func largeTable(t *testing.T) *Snapshot {
	t.Helper()
	var b strings.Builder
	for i := range maxRowCache {
		fmt.Fprintf(&b, "p/%d --> amqp://h/%[1]d\n", i)
		if more := []string{"p/%d --> route:other/%[1]d ; note=n", "*p/%d --> route:x$1", "p/%d --> null ; selector=\"k = 'v'\""}; i%100 < len(more) {
			fmt.Fprintf(&b, more[i%100]+"\n", i)
		}
	}
	for i := range 2 * keptBlockSize {
		fmt.Fprintf(&b, "wide --> amqp://h/%d\n", i)
	}
	f, err := parseFile("t", b.String(), true)
	table := New()
	if err == nil {
		_, err = table.LoadFile(f, LoadReplace)
	}
	if err != nil {
		t.Fatal(err)
	}
	return table.Snapshot()
}

// visible returns all that a caller can see of a result.
func visible(s *Snapshot, groups []Group) (parts []any) {
	for _, g := range groups {
		for _, m := range g.Matches {
			parts = append(parts, arrowText(m.Route, 0), m.Route.ID, m.Route.Origin, s.Position(m.Route), m.Route.Predicate() != nil, m.Result, m.Problem, *m.Hop)
		}
		g.Matches = nil
		parts = append(parts, g)
	}
	return parts
}

func TestUncachedLookupsInALargeTable(t *testing.T) {
	s, names := largeTable(t), []string{"wide"}
	for i := range maxRowCache {
		names = append(names, fmt.Sprint("p/", i))
	}
	t.Run("results stay valid after other lookups", func(t *testing.T) {
		var results [][]Group
		for _, name := range names[:500] {
			results = append(results, s.LookupUncached(nil, name, propertyIs("v")))
		}
		for i, got := range results {
			if got, want := visible(s, got), visible(s, s.LookupInto(nil, names[i], propertyIs("v"))); len(got) == 0 || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s: got %v, want %v", names[i], got, want)
			}
		}
	})
	t.Run("a route that is looked up often enters the route cache", func(t *testing.T) {
		for range 200 {
			s.LookupUncached(nil, "p/9999", nil)
		}
		if s.LookupUncached(nil, "p/9999", nil)[0].Matches[0].Route.isBorrowed() {
			t.Error("the route is still copied")
		}
	})
	t.Run("new routes share an allocation", func(t *testing.T) {
		m, i := newMatcher(), 9000 // A Matcher of its own, because the race detector empties pools.
		var dst []Group
		perBlock := testing.AllocsPerRun(5, func() {
			for range keptBlockSize {
				if i++; i%100 < 3 {
					i += 3
				}
				dst = m.lookupKept(dst[:0], s, names[i+1], nil)
			}
		})
		if perBlock > 2 {
			t.Errorf("%d lookups allocate %v times", keptBlockSize, perBlock)
		}
	})
}
