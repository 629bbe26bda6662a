package routetable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// scenario generates edits and messages from few texts, so that many routes share a pattern or a key.
type scenario struct{ *rand.Rand }

func (g scenario) oneOf(list ...string) string { return list[g.IntN(len(list))] }

func (g scenario) pattern() string {
	if g.IntN(2) == 0 {
		return g.oneOf("a", "dev/%/t", "*perat*")
	}
	return g.oneOf("b", `a\*`, "*", "%", "%/%/%", "dev/*", "dev/x%/t", "dev/%y/t", "%/%/%/%/%/%", "topic:a/*", "topic:**",
		"glob:{a,b}", "glob:{dev,d}*/**", "glob:dev/*/t", "glob:dev/?/t", "web:x/*", "rpc:a", "rpc:*")
}

func (g scenario) name() string {
	return g.oneOf("a", "a", "b", "a*", "dev/1/t", "dev/xy/t", "dev//t", "temperature", "1/2/3/4/5/6", "topic:a/b", "web:x/y", "rpc:a", "",
		"dev/1/t.v1", "dev/v2/t", "topic:a/b.v1", "rpc:a.v2", "a.v1")
}

func (g scenario) route(pattern string) Route {
	n := g.IntN(1000)
	r := NewRoute(pattern, fmt.Sprintf(g.oneOf("route:q%d", "route:q%d", "amqp://h/%d", "route:q%d/$1", "amqp://$0/%d"), n))
	if g.IntN(6) == 0 {
		r.Address = fmt.Sprintf(g.oneOf("route:$0.v%d", "route:dev/v%d/$1"), n%3)
	}
	r.Pick, r.Order = Pick(g.IntN(3)), g.IntN(2)
	r.Fallback, r.Optional = g.IntN(8) == 0, g.IntN(8) == 0
	if g.IntN(4) > 0 {
		r.When = fmt.Sprintf(g.oneOf("Property(`k`, `%d`)", "Property(`k`, `%d`)", "!Property(`j`, `%d`)"), g.IntN(8))
	}
	if g.IntN(3) == 0 {
		r.Origin = fmt.Sprint("link:", g.IntN(20))
	}
	return r
}

func (g scenario) property() func(string) (string, bool) {
	if g.IntN(10) == 0 {
		return nil
	}
	values := map[string]string{"k": fmt.Sprint(g.IntN(8)), "j": fmt.Sprint(g.IntN(8))}
	return func(name string) (string, bool) { v, ok := values[name]; return v, ok }
}

// edit makes one change. The table may refuse it.
func (g scenario) edit(table *Table) {
	routes := slices.Collect(table.Snapshot().Routes())
	add := func(pattern string) Op {
		r := g.route(pattern)
		return Op{Verb: VerbAdd, Route: r, Origin: r.Origin}
	}
	ops := []Op{add(g.pattern())}
	switch kind := g.IntN(20); {
	case len(routes) == 0 || kind < 2:
		for range g.IntN(20) {
			ops = append(ops, add(ops[0].Route.Pattern))
		}
	case kind < 4:
		ops = []Op{{Verb: VerbWithdraw, Origin: fmt.Sprint("link:", g.IntN(20))}}
	case kind < 8: // The next route takes the slot of this one.
		r := routes[g.IntN(len(routes))]
		table.Apply(Op{Verb: VerbDelete, Route: NewRoute(r.Pattern, r.Address), Origin: r.Origin})
	case kind < 12:
		r := routes[g.IntN(len(routes))]
		ops = []Op{{Verb: VerbReplace, Route: g.route(r.Pattern)}}
		ops[0].Route.Address, ops[0].Route.Origin = r.Address, ""
	case kind < 13: // The same routes get other positions, and two change places.
		load := Op{Verb: VerbLoad}
		for _, r := range routes {
			if Configured(r.Origin) {
				load.Routes = append(load.Routes, *r)
			}
		}
		if n := len(load.Routes); n > 0 {
			i, j := g.IntN(n), g.IntN(n)
			load.Routes[i], load.Routes[j] = load.Routes[j], load.Routes[i]
		}
		ops = []Op{load}
	case kind < 14:
		table.SetMatch([]MatchMode{MatchAll, MatchFirst}[g.IntN(2)])
	}
	table.Apply(ops...)
}

// observer checks lookups against a scan of the table. It remembers what each result of Match has
// stood for, in any snapshot.
type observer struct {
	t       *testing.T
	matcher Matcher
	meaning map[string]string
}

func (o *observer) check(s *Snapshot, routes []*Route, name string, property func(string) (string, bool)) {
	var want Matched
	var applying strings.Builder
	isSpent := naiveSpent(slices.Values(routes), name)
	for _, r := range routes {
		if !r.compiled.pattern.Match(name) {
			continue
		}
		if when := r.Predicate(); when != nil {
			want.Tested = true
			want.Selective |= r.selective()
			if property == nil || !when.Match(property) {
				continue
			}
		}
		want.Plain = want.Plain || r.compiled.pattern.IsLiteral()
		fmt.Fprintln(&applying, r.ID, r.Pattern, r.Address, r.When, r.Pick, r.Order, r.Fallback, r.Optional, isSpent(r))
	}
	if len(o.meaning)%2 == 0 { // The matcher may remember the name from a message without properties.
		o.matcher.Match(s, name, nil)
	}
	without := slices.Clone(new(Matcher).Match(s, name, nil).Keys)
	got := o.matcher.Match(s, name, property)
	defer func(with []uint64) {
		tested := o.matcher.Match(s, name, property).Tested
		if o.matcher.Repeats(s, name, nil) != (tested && slices.Equal(with, without)) || o.matcher.Repeats(s, name, property) != tested {
			o.t.Errorf("generation %d, %q: Repeats is wrong for %v, and %v without properties", s.generation, name, with, without)
		}
	}(slices.Clone(got.Keys))
	hasRoutes := len(got.Keys) > len(o.matcher.fitting.renamings)
	if got.Tested != want.Tested || got.Plain != want.Plain || got.Selective != want.Selective {
		o.t.Errorf("generation %d, %q: got %+v, want Tested, Plain and Selective of %+v with\n%s", s.generation, name, *got, want, &applying)
	}
	if hasRoutes != (applying.Len() > 0) {
		o.t.Errorf("generation %d, %q: the keys are %v, want those of the routes\n%s", s.generation, name, got.Keys, &applying)
	}
	key, meaning := fmt.Sprint(got.Mode, got.Keys), fmt.Sprintln(s.mode(name))+applying.String()
	if before, ok := o.meaning[key]; ok && before != meaning {
		o.t.Errorf("generation %d, %q: %s stands for\n%s\nand before for\n%s", s.generation, name, key, meaning, before)
	}
	o.meaning[key] = meaning

	groups := naiveAmong(s, slices.Values(routes), name, property)
	shared := s.LookupInto(nil, name, property)
	for way, got := range map[string][]Group{"LookupInto": shared, "LookupUncached": s.LookupUncached(nil, name, property)} {
		if !sameRoutes(idsOf(got), groups) {
			o.t.Errorf("generation %d, %s(%q): got %s, want %s", s.generation, way, name, texts(idsOf(got)), texts(groups))
		}
	}
	for _, g := range shared {
		for _, m := range g.Matches {
			checkAppendName(o.t, m, name)
		}
	}
}

func checkAppendName(t *testing.T, m Match, name string) {
	want, wantOK := "kept", m.Route.HasCaptures() && m.Hop != nil && strings.HasPrefix(m.Route.Address, "route:")
	if wantOK {
		want += m.Hop.LookupName()
	}
	if got, ok := m.Route.AppendName([]byte("kept"), name); ok != wantOK || string(got) != want {
		t.Errorf("%s for %.40q: got %.40q, %v, want %.40q, %v", m.Route.Address, name, got, ok, want, wantOK)
	}
}

func TestMatcherAgreesWithAScan(t *testing.T) {
	t.Parallel()
	for seed := range uint64(matcherSeeds) {
		g, table := scenario{rand.New(rand.NewPCG(seed, 0))}, New()
		o := observer{t: t, meaning: map[string]string{}}
		var snapshots []*Snapshot
		for range 50 {
			g.edit(table)
			snapshots = append(snapshots, table.Snapshot())
			s := table.Snapshot()
			if g.IntN(5) == 0 {
				s = snapshots[g.IntN(len(snapshots))]
			}
			routes := slices.Collect(s.Routes())
			for range 8 {
				if o.check(s, routes, g.name(), g.property()); t.Failed() {
					t.Fatalf("seed %d", seed)
				}
			}
		}
		if table.Snapshot().caches.crowds.count.Load() == 0 {
			t.Errorf("seed %d: no lookup met a crowd", seed)
		}
	}
}

func TestMatcherAgreesWithAScanDuringEdits(t *testing.T) {
	t.Parallel()
	table := New()
	tick := make(chan struct{})
	var readers sync.WaitGroup
	for i := range uint64(3) {
		readers.Go(func() {
			g, o := scenario{rand.New(rand.NewPCG(i, 1))}, observer{t: t, meaning: map[string]string{}}
			for range tick {
				s := table.Snapshot()
				routes := slices.Collect(s.Routes())
				for range 4 {
					o.check(s, routes, g.name(), g.property())
				}
			}
		})
	}
	g := scenario{rand.New(rand.NewPCG(7, 2))}
	for range 80 {
		g.edit(table)
		tick <- struct{}{}
	}
	close(tick)
	readers.Wait()
}

// subscribe returns the op that adds the route of receiver i, which takes messages whose k is i%50.
func subscribe(pattern string, i int) Op {
	r := NewRoute(pattern, fmt.Sprint("link:", i))
	r.Origin, r.When = r.Address, fmt.Sprintf("Property(`k`, `%d`)", i%50)
	return Op{Verb: VerbAdd, Route: r}
}

func subscribed(t *testing.T, pattern string, n int) *Table {
	table, ops := New(), make([]Op, n)
	for i := range ops {
		ops[i] = subscribe(pattern, i)
	}
	must(t)(table.Apply(ops...))
	return table
}

func propertyIs(value string) func(string) (string, bool) {
	return func(string) (string, bool) { return value, true }
}

// onlyFamily returns the one family that a lookup of name meets, with no route beside it.
func onlyFamily(t *testing.T, s *Snapshot, name string) *family {
	t.Helper()
	var p index.Probes
	if s.index.Find(&p, name, index.Hash(name)); len(p.Slots) != 0 || len(p.Crowded) != 1 {
		t.Fatalf("%s meets %d routes and %d crowds, want one crowd", name, len(p.Slots), len(p.Crowded))
	}
	return s.crowd(p.Crowded[0]).families[0]
}

func TestManyPredicatesOfAPatternCostOneLookup(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"plant/dev/temperature", "plant/%/temperature", "plant/*", "*temperature*", "*"} {
		s, reads := subscribed(t, pattern, 100).Snapshot(), 0
		property := func(string) (string, bool) { reads++; return "7", true }
		onlyFamily(t, s, "plant/dev/temperature")
		keys := new(Matcher).Match(s, "plant/dev/temperature", property).Keys
		groups := s.LookupInto(nil, "plant/dev/temperature", property)
		if len(keys) != 2 || len(groups[0].Matches) != 2 || reads != 2 {
			t.Errorf("%s: got %d keys and %d matches from %d reads, want 2 of each", pattern, len(keys), len(groups[0].Matches), reads)
		}
	}
}

func TestAnEditOfALargeFamilyIndexesOnlyTheChanges(t *testing.T) {
	t.Parallel()
	const n, edits = 2 * smallFamily, 60
	table, do := subscribed(t, "a", n), must(t)
	o := observer{t: t, meaning: map[string]string{}}
	last, rebuilt := onlyFamily(t, table.Snapshot(), "a").base, 0
	for i := range edits {
		do(table.Apply(Op{Verb: VerbWithdraw, Origin: fmt.Sprint("link:", 3*i)}))
		do(table.Apply(subscribe("a", n+i)))
		s := table.Snapshot()
		if base := onlyFamily(t, s, "a").base; base != last {
			last, rebuilt = base, rebuilt+1
		}
		if i%6 == 0 {
			routes := slices.Collect(s.Routes())
			o.check(s, routes, "a", propertyIs(fmt.Sprint(3*i%50)))
			o.check(s, routes, "a", propertyIs(fmt.Sprint((n+i)%50)))
		}
	}
	if rebuilt != 1 {
		t.Errorf("%d edits indexed the family %d times, want once", 2*edits, rebuilt)
	}
}

func TestEditsOfOtherPatternsCompileNothingAgain(t *testing.T) {
	t.Parallel()
	table := subscribed(t, "a/%", 20)
	base := onlyFamily(t, table.Snapshot(), "a/1").base
	for _, n := range []int{1, 2 * maxRecentPatterns} {
		var ops []Op
		for i := range n {
			ops = append(ops, subscribe(fmt.Sprint("b/", i), 100*n+i))
		}
		must(t)(table.Apply(ops...))
		if onlyFamily(t, table.Snapshot(), "a/1").base != base {
			t.Errorf("adding %d other routes indexed the family again", n)
		}
	}
}

func TestCrowdsAreDroppedWithTheirRoutes(t *testing.T) {
	t.Parallel()
	table := subscribed(t, "a", 20)
	onlyFamily(t, table.Snapshot(), "a")
	for i := range 20 {
		must(t)(table.Apply(Op{Verb: VerbWithdraw, Origin: fmt.Sprint("link:", i)}))
	}
	if n := table.Snapshot().caches.crowds.count.Load(); n != 0 {
		t.Errorf("an empty table has %d crowds", n)
	}
}

func TestUnusedCrowdsAreDropped(t *testing.T) {
	t.Parallel()
	names, table := []string{"idle", "busy", "first", "second"}, New()
	for i := range 10 * len(names) {
		must(t)(table.Apply(subscribe(names[i/10], i)))
	}
	s := table.Snapshot()
	idle, busy := onlyFamily(t, s, "idle"), onlyFamily(t, s, "busy")
	for _, name := range names[2:] {
		onlyFamily(t, s, "busy")
		s.caches.crowds.compiled.Store(sweepAfter)
		onlyFamily(t, s, name)
	}
	if onlyFamily(t, s, "idle") == idle || onlyFamily(t, s, "busy") != busy {
		t.Error("two sweeps must drop the idle crowd and keep the busy one")
	}
}

func TestASnapshotThatIsGivenUpLeavesNothingInTheCaches(t *testing.T) {
	t.Parallel()
	table, property := subscribed(t, "a", 20), propertyIs("20")
	table.PlanAll([]*Request{
		{Ops: []Op{subscribe("a", 20), {Verb: VerbAdd, Route: NewRoute("b", "null")}}},
		{Plan: func(s *Snapshot) ([]Op, error) {
			for range 3 {
				if len(s.LookupInto(nil, "a", property)) != 1 || len(s.LookupInto(nil, "b", nil)) != 1 {
					t.Error("a plan does not see the edit before it")
				}
			}
			if s.caches.crowds.count.Load() != 0 || s.cachedResult("b", index.Hash("b")) != nil {
				t.Error("a snapshot that is not published has filled a cache")
			}
			return nil, nil
		}},
	})
}

func TestAppendNameAtItsLimits(t *testing.T) {
	t.Parallel()
	s := tableOf(t, "x* --> route:$1\nx* --> route:$1$1\nx* --> route:$$$2$0\nx* --> topic:$1\nx* --> route:plain").Snapshot()
	for _, n := range []int{0, 1, (MaxTextBytes - len("route:")) / 2, (MaxTextBytes-len("route:"))/2 + 1} {
		name := "x" + strings.Repeat("y", n)
		for _, m := range s.LookupInto(nil, name, nil)[0].Matches {
			checkAppendName(t, m, name)
		}
	}
}
