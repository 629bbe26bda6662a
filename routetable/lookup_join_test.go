package routetable

import (
	"slices"
	"testing"
)

func TestWhereASiteSendsAListedName(t *testing.T) {
	route := func(pattern, address, origin string, pick Pick) Route {
		r := NewRoute(pattern, address)
		r.Origin, r.Pick = origin, pick
		return r
	}
	const hub = "amqp://hub"
	entry := route("N*", hub, OriginJoinDefault, PickAll)
	entry.Fallback = true
	fallback := route("*", "amqp://rest", "", PickAll)
	fallback.Fallback = true
	subscriber, worker := route("N", "link:1", "link:1", PickAll), route("N", "link:2", "link:2", PickAny)
	viaHub, competes := route("N", hub, OriginJoin, PickAll), route("N", hub, OriginJoin, PickAny)
	for name, c := range map[string]struct {
		routes []Route
		want   []string
	}{
		"no receiver":           {[]Route{fallback}, []string{hub}},
		"a receiver":            {[]Route{subscriber}, []string{"link:1"}},
		"the hub has more":      {[]Route{subscriber, viaHub}, []string{hub}},
		"workers on both sides": {[]Route{worker, competes}, []string{hub, "link:2"}},
		"a new subscriber":      {[]Route{worker, competes, subscriber}, []string{hub}},
		"a required route":      {[]Route{subscriber, viaHub, route("N", "amqp://b", "", PickAll)}, []string{"amqp://b", "link:1"}},
		"a route to the hub":    {[]Route{subscriber, route("N", hub+"/N", "", PickAll)}, []string{hub + "/N"}},
		"a wider receiver":      {[]Route{route("*", "link:3", "link:3", PickAll)}, []string{hub}},
	} {
		t.Run(name, func(t *testing.T) {
			table := New()
			for _, r := range append(c.routes, entry) {
				if _, err := table.Apply(Op{Verb: VerbAdd, Route: r}); err != nil {
					t.Fatal(err)
				}
			}
			var got []string
			for _, g := range table.Lookup("N") {
				for _, m := range g.Matches {
					got = append(got, m.Route.Address)
				}
			}
			if slices.Sort(got); !slices.Equal(got, c.want) {
				t.Errorf("N goes to %v, want %v", got, c.want)
			}
		})
	}
}
