package routetable

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// drawPattern makes patterns of every dialect that share much with each other and with the addresses of drawAddress.
func drawPattern(t *rapid.T) string {
	segment := rapid.SampledFrom([]string{"a", "b", "ab", "sensor", "sensors", "temperature-17", "temperature-18", "", "a@b", "*", "%", "*", "%", "a*", "%b", "se*or", "temp%17"})
	glob := rapid.SampledFrom([]string{"a", "sensor", "temperature-1[0-9]", "*", "**", "?", "{a,b}", "sen*", "{sensor,}s", "[!a]b", "temperature-*"})
	topic := rapid.SampledFrom([]string{"a", "b", "sensors", "temperature-17", "*", "**", "a*", "x@y"})
	join := func(g *rapid.Generator[string]) string {
		return strings.Join(rapid.SliceOfN(g, 1, 5).Draw(t, "segments"), "/")
	}
	switch rapid.IntRange(0, 5).Draw(t, "dialect") {
	case 0:
		return pattern.GlobPrefix + join(glob)
	case 1:
		return pattern.TopicPrefix + join(topic)
	case 2:
		return rapid.SampledFrom([]string{"event:req/", "web:", "rpc:", "$", "long.common.prefix.of.everything/"}).Draw(t, "prefix") + join(segment)
	}
	return join(segment)
}

func drawAddress(t *rapid.T) string {
	segment := rapid.SampledFrom([]string{"a", "b", "ab", "sensor", "sensors", "temperature-17", "temperature-18", "", "a@b", "x"})
	prefix := rapid.SampledFrom([]string{"", "", "", "topic:", "event:req/", "web:", "rpc:", "$", "long.common.prefix.of.everything/"}).Draw(t, "prefix")
	return prefix + strings.Join(rapid.SliceOfN(segment, 1, 6).Draw(t, "segments"), "/")
}

// TestIndexAgainstScan holds lookups, with and without the cache, to a scan of all routes, while routes come and go.
func TestIndexAgainstScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := New()
		if rapid.Bool().Draw(t, "first") {
			table.SetMatch(MatchFirst)
		}
		var addrs []string
		for range rapid.IntRange(2, 8).Draw(t, "addresses") {
			addrs = append(addrs, drawAddress(t))
		}
		var patterns []string
		for range rapid.IntRange(1, 6).Draw(t, "batches") {
			var ops []Op
			for range rapid.IntRange(1, 12).Draw(t, "ops") {
				if len(patterns) > 0 && rapid.IntRange(0, 2).Draw(t, "delete") == 0 {
					ops = append(ops, Op{Verb: VerbDeletePattern, Route: NewRoute(rapid.SampledFrom(patterns).Draw(t, "pattern"), "")})
					continue
				}
				p := drawPattern(t)
				patterns = append(patterns, p)
				r := NewRoute(p, rapid.SampledFrom([]string{"h1", "h2", "amqp://h/$1", "null", "route:zz"}).Draw(t, "address"))
				r.Order = rapid.IntRange(-1, 1).Draw(t, "order")
				ops = append(ops, Op{Verb: VerbReplace, Route: r})
			}
			if _, err := table.Apply(ops...); err != nil {
				t.Fatal(err)
			}
			s := table.Snapshot()
			checkTable(t, s)
			for _, addr := range addrs {
				want := naiveMatches(s, addr, nil)
				for range 3 { // the third one comes from the cache
					if got := idsOf(s.LookupInto(nil, addr, nil)); !sameRoutes(got, want) {
						t.Fatalf("%q: got %s, want %s in\n%s", addr, texts(got), texts(want), strings.Join(routeTexts(s), "\n"))
					}
				}
				for way := range waysOf(s) {
					if got := idsOf(s.LookupUncached(nil, addr, nil)); !sameRoutes(got, want) {
						t.Fatalf("%q %s: got %s, want %s in\n%s", addr, way, texts(got), texts(want), strings.Join(routeTexts(s), "\n"))
					}
				}
			}
		}
	})
}

// waysOf gives the ways to find routes that the snapshot has, while lookups go each of them.
func waysOf(s *Snapshot) iter.Seq[string] {
	return func(yield func(string) bool) {
		none, c := &compact{generation: s.generation}, &compact{generation: s.generation}
		c.build(s)
		for _, one := range []*compact{none, c} {
			one.built.Store(true)
			s.caches.compact.Store(one)
			if !yield(map[bool]string{false: "by the index", true: "by the compact index"}[one.exact != nil]) {
				return
			}
		}
	}
}

// TestMayFitIsNecessary holds the quick look at a pattern's text to its matcher.
func TestMayFitIsNecessary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := drawPattern(t)
		if rapid.Bool().Draw(t, "odd") {
			text = rapid.SampledFrom([]string{"", pattern.GlobPrefix}).Draw(t, "kind") + rapid.StringMatching(`[ab/*%?\\{},\[\]!-]{0,12}`).Draw(t, "text")
		}
		p, err := pattern.Compile(text)
		if err != nil {
			t.Skip()
		}
		addr := drawAddress(t)
		if rapid.Bool().Draw(t, "short") {
			addr = rapid.StringMatching(`[ab/*%?\\{}!-]{0,8}`).Draw(t, "addr")
		}
		if p.Match(addr) && !p.IsPlain() && !pattern.MayMatch(text, addr) {
			t.Fatalf("%q fits %q", addr, text)
		}
	})
}

// TestRepeatedGramsCostLittle looks up an address that holds the literal of many routes thousands of times: each route is matched once.
func TestRepeatedGramsCostLittle(t *testing.T) {
	do, table := must(t), New()
	for i := range 40 {
		do(table.Add(fmt.Sprintf("*temperature*xyz%d*", i), "h"))
	}
	s, addr := table.Snapshot(), strings.Repeat("temperature", 5900)
	var p index.Probes
	s.index.Find(&p, addr, index.Hash(addr))
	found := p.Expand(&s.index)
	if n := len(found); n > 40*len("temperature") {
		t.Errorf("%d are found", n)
	}
	if n := len(slices.Compact(slices.Sorted(slices.Values(found)))); n > 40 {
		t.Errorf("%d are matched, of 40", n)
	}
	if got := s.LookupUncached(nil, addr+"xyz7", nil); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}

func idsOf(groups []Group) (routes [][]*Route) {
	for _, g := range groups {
		var list []*Route
		for _, m := range g.Matches {
			list = append(list, m.Route)
		}
		routes = append(routes, list)
	}
	return routes
}

func texts(groups [][]*Route) string {
	var b strings.Builder
	for _, g := range groups {
		for _, r := range g {
			fmt.Fprintf(&b, "%s --> %s, ", r.Pattern, r.Address)
		}
		b.WriteString("; ")
	}
	return b.String()
}

// TestReadersSeeOneGeneration lets readers look up names whose routes one change always moves together: whatever a reader sees must be of
// one generation, be it from the cache or not, with a snapshot that it kept or the one now.
func TestReadersSeeOneGeneration(t *testing.T) {
	table := New()
	names := []string{"north", "south", "east/1", "topic:west/2"}
	patterns := []string{"north", "so*", "east/%", "topic:west/*"}
	var n atomic.Uint64
	set := func(i uint64) {
		ops := make([]Op, 0, 8)
		for _, p := range patterns {
			ops = append(ops, Op{Verb: VerbReplaceAll, Route: NewRoute(p, ""), Addresses: []string{fmt.Sprintf("host-%d", i)}})
		}
		ops = append(ops, Op{Verb: VerbReplaceAll, Route: NewRoute(fmt.Sprintf("other-%d", i%50), ""), Addresses: []string{fmt.Sprintf("h%d", i)}})
		if _, err := table.Apply(ops...); err != nil {
			t.Error(err)
		}
	}
	set(0)
	var wg sync.WaitGroup
	stop := make(chan struct{})
	for r := range 4 {
		wg.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(r), 1))
			var kept *Snapshot
			for {
				select {
				case <-stop:
					return
				default:
				}
				s := table.Snapshot()
				if kept != nil && rnd.IntN(3) == 0 {
					s = kept
				} else if rnd.IntN(10) == 0 {
					kept = s
				}
				var seen string
				for _, name := range names {
					groups := s.LookupInto(nil, name, nil)
					if len(groups) != 1 || len(groups[0].Matches) != 1 {
						t.Errorf("%s: got %d groups", name, len(groups))
						return
					}
					host := groups[0].Matches[0].Result
					if seen == "" {
						seen = host
					} else if host != seen {
						t.Errorf("generation %d: %s leads to %s, others to %s", s.Generation(), name, host, seen)
						return
					}
				}
				n.Add(1)
			}
		})
	}
	for i := uint64(1); i < readerEdits; i++ {
		set(i)
	}
	close(stop)
	wg.Wait()
	checkTable(t, table.Snapshot())
}

// TestInsertsAtOnePlace puts routes at one place until positions run out, many times over.
func TestInsertsAtOnePlace(t *testing.T) {
	table, do := New(), must(t)
	for i := range 300 {
		do(table.Add(fmt.Sprintf("row-%03d", i), "h1"))
	}
	want := routeTexts(table.Snapshot())
	at := slices.Index(want, "row-150 --> h1")
	for i := range 500 {
		p := fmt.Sprintf("new-%03d", i)
		if i%2 == 0 {
			do(table.InsertBefore("row-150", p, "h2"))
			want = slices.Insert(want, at, p+" --> h2")
			at++
		} else {
			do(table.InsertAfter("row-150", p, "h2"))
			want = slices.Insert(want, at+1, p+" --> h2")
		}
	}
	if got := routeTexts(table.Snapshot()); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	checkTable(t, table.Snapshot())
}

// TestLongPaths looks up addresses of many segments among patterns that leave some of them open, from the start, to the end and between.
func TestLongPaths(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	words := []string{"a", "b", "", "device-0001", "a-segment-of-more-than-16-bytes"}
	path := func(most int) []string {
		parts := make([]string, 1+rnd.IntN(most))
		for i := range parts {
			parts[i] = words[rnd.IntN(len(words))]
		}
		return parts
	}
	found := 0
	for range longPathTables {
		table, have := New(), map[string]*pattern.Pattern{}
		do := must(t)
		addr := path(40)
		for range 20 {
			// A pattern that is the address with some of it open, or nearly so.
			parts := slices.Clone(addr)
			for range rnd.IntN(4) {
				parts[rnd.IntN(len(parts))] = []string{"*", "?", "a*", "*1"}[rnd.IntN(4)]
			}
			for range rnd.IntN(3) {
				from := rnd.IntN(len(parts))
				to := from + 1 + rnd.IntN(len(parts)-from)
				parts = slices.Concat(parts[:from], []string{[]string{"**", "**", "a**", "**1", "**b**"}[rnd.IntN(5)]}, parts[to:])
			}
			if rnd.IntN(4) == 0 {
				parts = append(parts, words[rnd.IntN(len(words))])
			}
			text := pattern.GlobPrefix + strings.Join(parts, "/")
			if have[text] == nil {
				have[text] = must2(pattern.Compile(text))
				do(table.Add(text, "h"))
			}
		}
		s := table.Snapshot()
		checkTable(t, s)
		for _, a := range []string{strings.Join(addr, "/"), strings.Join(path(40), "/"), strings.Join(addr[1:], "/")} {
			want := 0
			for _, p := range have {
				if p.Match(a) {
					want++
				}
			}
			for way := range waysOf(s) {
				if got := len(s.LookupUncached(nil, a, nil)); got != want {
					t.Fatalf("%s: %q finds %d rows, want %d among\n%s", way, a, got, want, strings.Join(routeTexts(s), "\n"))
				}
			}
			found += want
		}
	}
	if found < longPathTables {
		t.Errorf("%d rows were found: too few to tell", found)
	}
}

func must2[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}
