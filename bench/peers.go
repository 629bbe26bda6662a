package main

import (
	"fmt"
	"runtime/debug"
	"strings"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/nats-io/nats-server/v2/server/gsl"

	"github.com/fingerpost/fingerpost/internal/testutil/mix"
	"github.com/fingerpost/fingerpost/routetable"
)

// matcher is an index of the generated routes that have no glob.
type matcher struct {
	separator string                // separates the segments of an address
	lookup    func(addr string) int // is the lookup that is timed
	routes    func(addr string) int // returns the number of routes that match
}

// tableMatchers are two lookups in one routing table, both without its match cache. The first is
// Matcher.Lookup, whose result is valid until the next call. The second is Snapshot.LookupUncached,
// whose routes the caller may keep.
func tableMatchers(n int) []matcher {
	snapshot := newTable(n, mix.ExactAndTopic).Snapshot()
	count := func(groups []routetable.Group) (routes int) {
		for _, g := range groups {
			routes += len(g.Matches)
		}
		return routes
	}
	var m routetable.Matcher
	borrowed := func(addr string) int { return count(m.Lookup(snapshot, addr, nil)) }
	shared := func(addr string) int { return count(snapshot.LookupUncached(nil, addr, nil)) }
	return []matcher{{"/", borrowed, borrowed}, {"/", uncached(snapshot), shared}}
}

// natsMatcher is the subject list that NATS uses for the consumers of a stream.
func natsMatcher(n int) matcher {
	list := gsl.NewSublist[string]()
	eachRoute(n, func(r mix.Row) { check(list.Insert(subject(r.Pattern, ".", "*", ">"), r.Address)) })
	found := 0
	count := func(string) { found++ }
	lookup := func(addr string) int {
		found = 0
		list.Match(addr, count)
		return found
	}
	return matcher{".", lookup, lookup}
}

// mqttMatcher is the topic index of an MQTT broker. The route's address serves as the client id.
func mqttMatcher(n int) matcher {
	index := mqtt.NewTopicsIndex()
	eachRoute(n, func(r mix.Row) {
		index.Subscribe(r.Address, packets.Subscription{Filter: subject(r.Pattern, "/", "+", "#")})
	})
	lookup := func(addr string) int { return len(index.Subscribers(addr).Subscriptions) }
	return matcher{"/", lookup, lookup}
}

func eachRoute(n int, f func(mix.Row)) {
	for i := range n {
		if r := (mix.Mix{Rows: n}).Row(i); mix.ExactAndTopic(r.Kind) {
			f(r)
		}
	}
}

// subject translates a pattern, given the other syntax's wildcards for one and for many segments.
func subject(pattern, separator, one, many string) string {
	topic := strings.HasPrefix(pattern, "topic:")
	segments := strings.Split(pattern, "/")
	for i, segment := range segments {
		switch {
		case segment == "%" || segment == "*" && topic:
			segments[i] = one
		case segment == "*" || segment == "**":
			segments[i] = many
		}
	}
	return strings.Join(segments, separator)
}

// measurePeers compares the table with two other matchers on the routes that all three can hold.
func measurePeers(s settings) (figures []figure) {
	for _, n := range tableSizes(s.rows) {
		figures = append(figures, comparePeers(s, n)...)
	}
	return figures
}

func comparePeers(s settings, n int) []figure {
	routes := 0
	eachRoute(n, func(mix.Row) { routes++ })
	addrs := manyAddresses(n, mix.ExactAndTopic)
	var matchers []matcher
	var perRoute, perLookup [][]float64
	var turns []func() float64
	measureSize := func(build func() []matcher) {
		before := heap()
		matchers = append(matchers, build()...)
		perRoute = append(perRoute, []float64{(heap() - before) / float64(routes)})
	}
	measureSize(func() []matcher { return tableMatchers(n) })
	measureSize(func() []matcher { return []matcher{natsMatcher(n)} })
	measureSize(func() []matcher { return []matcher{mqttMatcher(n)} })
	for _, m := range matchers {
		w := &walk{lookup: m.lookup}
		for _, addr := range addrs { // Join copies, so every matcher reads addresses of its own.
			w.addrs = append(w.addrs, strings.Join(strings.Split(addr, "/"), m.separator))
		}
		for i, addr := range addrs[:2000] {
			if got, want := m.routes(w.addrs[i]), matchers[0].routes(addr); got != want {
				check(fmt.Errorf("%s matches %d routes in the table, and %d in another matcher", addr, want, got))
			}
		}
		perLookup, turns = append(perLookup, w.allocs()), append(turns, w.turn(s.turn))
	}

	// A collection would be charged to whichever matcher is running, so the collector is off.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	report := func(what string, u unit, own []float64, others [][]float64) figure {
		return compare(thousands(routes)+" routes: "+what, u, own, "NATS gsl", others[0])
	}
	took := interleave(s.count, turns...)
	figures := []figure{
		report("CPU per `Matcher.Lookup`", ns, took[0], took[2:]).against("mochi-mqtt", took[3]),
		report("allocations per `Matcher.Lookup`", allocs, perLookup[0], perLookup[2:]).against("mochi-mqtt", perLookup[3]),
		report("CPU per `LookupUncached`", ns, took[1], took[2:]),
		report("allocations per `LookupUncached`", allocs, perLookup[1], perLookup[2:]),
	}
	if n >= 10_000 { // fixed costs dominate a smaller table
		figures = append(figures, report("memory per route", memory, perRoute[0], perRoute[1:]).against("mochi-mqtt", perRoute[2]))
	}
	return figures
}
