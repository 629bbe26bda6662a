package pick_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// world is a generated table: a tree of names, whose leaves are hops in a known state.
type world struct {
	table  *routetable.Table
	routes map[string][]route // by name
}

type route struct {
	address        string
	pick           routetable.Pick
	status         pick.Status
	when, fallback bool // A route with when takes messages whose key is "yes".
}

func (w *world) grow(t *testing.T, rng *rand.Rand, name string, depth int) {
	p := []routetable.Pick{routetable.PickAll, routetable.PickFirst, routetable.PickAny}[rng.IntN(3)]
	for i := range rng.IntN(4) {
		child := fmt.Sprint(name, i)
		r := route{"amqp://" + child, p, pick.Status(rng.IntN(3)), rng.IntN(4) == 0, rng.IntN(5) == 0}
		if depth > 0 && rng.IntN(2) == 0 {
			r.address, r.status = "route:"+child, pick.Name
			w.grow(t, rng, child, depth-1)
		}
		columns := []routetable.Column{routetable.WithPick(p), routetable.WithFallback(r.fallback)}
		if r.when {
			columns = append(columns, routetable.WithWhen("Property(`key`, `yes`)"))
		}
		if _, err := w.table.Add(name, r.address, columns...); err != nil {
			t.Fatal(err)
		}
		w.routes[name] = append(w.routes[name], r)
	}
}

// hops is the naive model. All hops are idle, and an any group prefers the first of equals.
func (w *world) hops(name string, yes bool) (all []string) {
	var matching [2][]route
	for _, r := range w.routes[name] {
		if i := map[bool]int{true: 1}[r.fallback]; yes || !r.when {
			matching[i] = append(matching[i], r)
		}
	}
	if len(matching[0]) == 0 {
		matching[0] = matching[1]
	}
	var waiting []string
	for _, r := range matching[0] {
		hops := []string{r.address}
		if r.status == pick.Name {
			hops = w.hops(r.address[len("route:"):], yes)
		}
		switch {
		case r.status == pick.Missing || len(hops) == 0:
		case r.pick == routetable.PickAll:
			all = append(all, hops...)
		case slices.ContainsFunc(hops, w.isUp):
			return hops
		case waiting == nil:
			waiting = hops
		}
	}
	return append(all, waiting...)
}

func (w *world) isUp(address string) bool {
	name := address[len("amqp://") : len(address)-1]
	return slices.ContainsFunc(w.routes[name], func(r route) bool { return r.address == address && r.status == pick.Up })
}

func (w *world) describe(m *routetable.Match) pick.Hop {
	routes := w.routes[m.Route.Pattern]
	i := slices.IndexFunc(routes, func(r route) bool { return r.address == m.Route.Address })
	return pick.Hop{Status: routes[i].status, PreferFirst: true}
}

func addressesOf(ends []routetable.Candidate) (all []string) {
	for _, end := range ends {
		if end.End == routetable.EndHop {
			all = append(all, end.Route.Address)
		}
	}
	return all
}

func newCursor(*routetable.Route) *pick.Cursor { return new(pick.Cursor) }

func TestResolverAgreesWithANaiveModel(t *testing.T) {
	t.Parallel()
	reached := 0
	for seed := range uint64(500) {
		w := world{routetable.New(), map[string][]route{}}
		w.grow(t, rand.New(rand.NewPCG(seed, 2)), "n", 3)
		s := w.table.Snapshot()
		var static pick.Static
		always := addressesOf(s.Resolve(nil, s.LookupInto(nil, "n", static.Property), static.Choose, static.Property))
		for _, value := range []string{"yes", "no"} {
			r := pick.Resolver{Table: s, Property: keyed(value), Hop: w.describe, Cursor: newCursor}
			groups := s.LookupInto(nil, "n", r.Property)
			got, want := addressesOf(r.Resolve(nil, groups)), w.hops("n", value == "yes")
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, key %s: got %v, want %v of %+v", seed, value, got, want, w.routes)
			}
			reached += len(got)
			certain := addressesOf(s.Resolve(nil, groups, pick.Certain, r.Property))
			for _, address := range always {
				if !slices.Contains(certain, address) {
					t.Fatalf("seed %d, key %s: %s is static, but gets no copy: %+v", seed, value, address, w.routes)
				}
			}
		}
	}
	if reached < 300 {
		t.Errorf("the generated tables led to only %d hops", reached)
	}
}

func TestResolverRules(t *testing.T) {
	all, first, anyOne := routetable.WithPick(routetable.PickAll), routetable.WithPick(routetable.PickFirst), routetable.WithPick(routetable.PickAny)
	type add struct {
		pattern, address string
		column           routetable.Column
	}
	for name, c := range map[string]struct {
		routes   []add
		resolver pick.Resolver
		want     []string
	}{
		"an any group adds no copy if a member has one": {
			routes: []add{{"n", "amqp://a", anyOne}, {"n", "amqp://b", anyOne}, {"n*", "amqp://b", all}},
			want:   []string{"amqp://b"},
		},
		"a name with only optional routes stands back": {
			routes: []add{{"n", "route:x", first}, {"n", "amqp://b", first}, {"x", "amqp://a", routetable.WithOptional(true)}},
			want:   []string{"amqp://b"},
		},
		"Single takes the first of an all group": {
			routes:   []add{{"n", "amqp://a", all}, {"n", "amqp://b", all}},
			resolver: pick.Resolver{Single: true},
			want:     []string{"amqp://a"},
		},
		"Single passes over an optional route": {
			routes:   []add{{"n", "amqp://a", routetable.WithOptional(true)}, {"n", "amqp://b", all}},
			resolver: pick.Resolver{Single: true},
			want:     []string{"amqp://b"},
		},
		"WholeTier takes every member of an any group": {
			routes:   []add{{"n", "amqp://a", anyOne}, {"n", "amqp://b", anyOne}},
			resolver: pick.Resolver{WholeTier: true},
			want:     []string{"amqp://a", "amqp://b"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := routetable.New()
			for _, r := range c.routes {
				if _, err := table.Add(r.pattern, r.address, r.column); err != nil {
					t.Fatal(err)
				}
			}
			r := c.resolver
			r.Table, r.Cursor = table.Snapshot(), newCursor
			r.Hop = func(m *routetable.Match) pick.Hop {
				if m.Hop.IsName() {
					return pick.Hop{Status: pick.Name}
				}
				return pick.Hop{Status: pick.Up, PreferFirst: true}
			}
			got := map[string]bool{}
			for _, address := range addressesOf(r.Resolve(nil, table.Lookup("n"))) {
				got[address] = true
			}
			if got := slices.Sorted(maps.Keys(got)); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestOnlyARequiredRouteChoosesForAnAnyGroup(t *testing.T) {
	for isOptional, want := range map[bool]string{true: "amqp://main", false: "amqp://standby"} {
		table, competes := routetable.New(), routetable.WithPick(routetable.PickAny)
		_, err1 := table.Add("n", "amqp://main", competes)
		_, err2 := table.Add("n", "amqp://standby", competes, routetable.WithOrder(1))
		_, err3 := table.Add("*", "amqp://standby", routetable.WithOptional(isOptional))
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		s := table.Snapshot()
		r := pick.Resolver{Table: s, Hop: func(*routetable.Match) pick.Hop { return pick.Hop{Status: pick.Up} }, Cursor: newCursor}
		if r.Resolve(nil, s.LookupInto(nil, "n", nil)); len(r.Picked) != 1 || r.Picked[0].Address != want {
			t.Errorf("optional %v: the group has picked %v, want %s", isOptional, r.Picked, want)
		}
	}
}
