package routetable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func mustScope(t testing.TB, names, addresses []string) *Scope {
	t.Helper()
	sc, err := NewScope(names, addresses)
	if err != nil {
		t.Fatal(err)
	}
	return sc
}

func editWithin(table *Table, sc *Scope, ops ...Op) (Change, error) {
	return table.applyPlan(Author{}, func(s *Snapshot) ([]Op, error) { return sc.Confine(table, s, ops) })
}

func isScopeError(err error) bool {
	_, ok := errors.AsType[*ScopeError](err)
	return ok
}

func TestScopeEntries(t *testing.T) {
	for _, entry := range []string{"", "a*b", "*a", "a**", "a%", "a/%/*", "glob:a*", "a\nb"} {
		if CheckScopeName(entry) == nil {
			t.Errorf("the name %q is accepted", entry)
		}
	}
	for _, entry := range []string{"", "amqp://*/a", "amqp://b/$1", "route:a**", "team-*", "amqp://u:p@*", "amqp://b:x/a", "http://b/*"} {
		if CheckScopeAddress(entry) == nil {
			t.Errorf("the address %q is accepted", entry)
		}
	}
}

func TestScopeCoversPatterns(t *testing.T) {
	sc := mustScope(t, []string{"a/*", "one", "two", "topic:a.*", "t*", `star\*`}, nil)
	for _, p := range []string{"a/", "a/x", "a/*", "a/%/y", "one", "glob:{one,two}", "glob:a/**", "glob:{a/*,one}", "topic:a.**", "t*", "to%", `star\*`} {
		if !sc.Covers(p) {
			t.Errorf("%s is not covered", p)
		}
	}
	for _, p := range []string{
		"a", "a*", "*", "%/x", "*a/x", "A/x", "one*", "one%", "star*", "glob:{one,b}", "glob:?/x", "glob:[ab]/x", "glob:{a/,}*", "glob:a/[",
		"topic:*", "topic:b", "topic:a*", "$management", "amqp://h/a/x",
	} {
		if sc.Covers(p) {
			t.Errorf("%s is covered", p)
		}
	}
}

func TestScopeHoldsAddresses(t *testing.T) {
	broker := []string{"amqp://b/a/*", "amqp://b/q", "amqp://u:p@c/*", "amqp://d/*", "route:dlq", "topic:a.*"}
	for _, c := range []struct {
		to               []string
		allowed, refused []string
	}{
		{
			nil,
			[]string{"a/x --> null", "a/x --> route:a/y", "a/%/x --> route:a/$1", "a/x --> null ; dead-letter=a/dlq", "a/*/x --> route:$0/y"},
			[]string{"a/x --> route:b/y", "a/* --> route:$1", "a/* --> route:a$1", "a/x --> amqp://b", "a/x --> link:7", "a/x --> null ; dead-letter=dlq", "b --> null"},
		},
		{
			broker,
			[]string{
				"a/* --> amqp://b/a/$1", "a/* --> amqp://b/$0", "a/x --> AMQP://B:5672/a/x", "a/x --> b/q", "a/x --> amqp://b/q$1", "a/x --> amqp://u:p@c/x",
				"a/* --> amqp://d/$1", "a/x --> amqp://b/q ; dead-letter=dlq", "a/x --> topic:a.x", "a/x --> route:topic:a.x", "a/* --> amqp://b/$0 ; mode=link",
			},
			[]string{
				"a/x --> null", "a/* --> amqp://b/$1", "a/* --> amqp://b/q$1", "a/x --> amqp://b", "a/x --> amqps://b/a/x", "a/x --> amqp://b:1/a/x",
				"a/x --> amqp://b@evil/a/x", "a/x --> amqp://c/x", "a/* --> amqp://b$1/a/x", "a/* --> amqp://b:$1/a/x", "a/* --> amqp://$1/a/x ; dynamic-host=true",
				"a/x --> amqp://b/q ; dynamic-host=true", "a/* --> amqp://b/$0 ; encode=percent", "a/x --> amqp://b/q ; dead-letter=a/dlq",
				"a/x --> amqp://d/$$management", "a/* --> amqp://d/$1$$management", "a/* --> amqp://b/$1 ; mode=link", "a/x --> topic:b",
			},
		},
	} {
		sc := mustScope(t, []string{"a/*"}, c.to)
		for _, line := range slices.Concat(c.allowed, c.refused) {
			f, err := ParseFile("", []byte(line+"\n"))
			if err != nil {
				t.Fatal(err)
			}
			for _, op := range []Op{{Verb: VerbAdd, Route: f.Routes[0]}, f.Op(LoadReplace)} {
				_, err = editWithin(New(), sc, op)
				switch allowed := slices.Contains(c.allowed, line); {
				case allowed && err != nil:
					t.Errorf("%v: %s %s: got %v, want it allowed", c.to, op.Verb, line, err)
				case !allowed && !isScopeError(err):
					t.Errorf("%v: %s %s: got %v, want a scope error", c.to, op.Verb, line, err)
				}
			}
		}
	}
}

// routeLines returns the routes whose pattern has a prefix, in table order.
func routeLines(s *Snapshot, prefix string) (lines []string) {
	for r := range s.Routes() {
		if strings.HasPrefix(r.Pattern, prefix) {
			lines = append(lines, arrowText(r, 0))
		}
	}
	return lines
}

func scanText(t testing.TB, text string) *File {
	t.Helper()
	f, err := ScanTable("", strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestScopedEditsOfOtherThings(t *testing.T) {
	table, sc := New(), mustScope(t, []string{"a/*"}, nil)
	table.Apply(scanText(t, "b/1 --> null\na/1 --> amqp://h\nb/2 --> null\n").Op(LoadReplace))
	table.Add("b/3", "link:1", WithOrigin("link:1"))
	table.SetMatch(MatchFirst)
	table.Apply(Op{Verb: VerbObject, Object: "drain/h", Text: "drained"})
	revision := table.Revision()
	for want, ops := range map[string][]Op{
		"drain/h":    {{Verb: VerbRollback, To: revision - 1}},
		"match mode": {{Verb: VerbMatch, Match: MatchAll}},
		"b/3":        {{Verb: VerbWithdraw, Origin: "link:1"}},
		"b/1":        {{Verb: VerbWithdraw, Origin: OriginOperator}},
		"edit-to":    {{Verb: VerbSet, Route: Route{Pattern: "a/1", Address: "amqp://h"}, Columns: ColRetry}},
		"amqp://i":   {{Verb: VerbReplaceAll, Route: NewRoute("a/1", ""), Addresses: []string{"null", "amqp://i"}}},
		"op 2":       {{Route: NewRoute("a/2", "null")}, {Route: NewRoute("c", "null")}, {Verb: VerbDelete, Route: NewRoute("b/1", "null")}},
		"moves it":   {scanText(t, "b/2 --> null\nb/1 --> null\n").Op(LoadReplace)},
	} {
		if _, err := editWithin(table, sc, ops...); !isScopeError(err) || !strings.Contains(err.Error(), want) || table.Revision() != revision {
			t.Errorf("want a refusal with %q, got %v", want, err)
		}
	}
	for _, op := range []Op{{Verb: VerbClear}, {Verb: VerbClear}, {Verb: VerbClear, Origin: "link:1"}, {Route: NewRoute("a/2", "null")}, {Verb: VerbRollback, To: revision + 1}} {
		if _, err := editWithin(table, sc, op); err != nil {
			t.Fatalf("%s: %v", op.Verb, err)
		}
	}
	if s := table.Snapshot(); s.Len() != 3 || len(routeLines(s, "b/")) != 3 || s.Match() != MatchFirst {
		t.Errorf("the table has %q", routeLines(s, ""))
	}
}

// The scope's routes must end up as after an unscoped load into an empty table, and all others untouched.
func TestScopedLoadReplacesOnlyItsRoutes(t *testing.T) {
	random, sc := rand.New(rand.NewPCG(1, 2)), mustScope(t, []string{"a/*"}, nil)
	someRoutes := func(prefixes ...string) (text string) {
		for _, i := range random.Perm(12)[:1+random.IntN(11)] {
			text += fmt.Sprintf("%s/%d --> null ; order=%d ; note=n%d\n", prefixes[random.IntN(len(prefixes))], i, random.IntN(4)/3, random.IntN(2))
		}
		return text
	}
	for range scopedLoads {
		table, model, text := New(), New(), someRoutes("a")
		table.Apply(scanText(t, someRoutes("a", "b")).Op(LoadReplace), Op{Verb: VerbMatch, Match: MatchFirst})
		model.Apply(scanText(t, text).Op(LoadReplace))
		others := routeLines(table.Snapshot(), "b/")
		if random.IntN(2) == 0 {
			text += strings.Join(others, "\n")
		}
		for _, isFirst := range []bool{true, false} {
			if c, err := editWithin(table, sc, scanText(t, text).Op(LoadReplace)); err != nil || !isFirst && c.Changed() {
				t.Fatalf("load of\n%s\nchanged: %v, %v", text, c.Changed(), err)
			}
		}
		s := table.Snapshot()
		if !slices.Equal(routeLines(s, "a/"), routeLines(model.Snapshot(), "")) || !slices.Equal(routeLines(s, "b/"), others) || s.Match() != MatchFirst {
			t.Fatalf("the load of\n%s\ngave %q", text, routeLines(s, ""))
		}
	}
}

func TestScopedLoadKeepsPlacesAmongOtherRoutes(t *testing.T) {
	for name, c := range map[string]struct{ table, file, want string }{
		"a changed address":             {"a/x:1 b/1:1", "a/x:2", "a/x:2 b/1:1"},
		"beside a route that stays":     {"b/0:1 a/x:1 b/1:1 a/y:1", "a/x:2 a/y:1", "b/0:1 a/x:2 b/1:1 a/y:1"},
		"all are changed":               {"a/x:1 b/1:1 a/y:1 b/2:1", "a/x:2 a/y:2", "a/x:2 b/1:1 a/y:2 b/2:1"},
		"all patterns are new":          {"b/0:1 a/x:1 b/1:1", "a/p:1 a/q:1", "b/0:1 a/p:1 a/q:1 b/1:1"},
		"new routes beside a neighbour": {"b/0:1 a/x:1 b/1:1", "a/p:1 a/x:2 a/q:1", "b/0:1 a/p:1 a/x:2 a/q:1 b/1:1"},
		"the scope's first routes":      {"b/0:1", "a/x:1 a/y:1", "b/0:1 a/x:1 a/y:1"},
		"the file says where they go":   {"b/0:1 b/1:1", "b/0:1 a/x:1 b/1:1", "b/0:1 a/x:1 b/1:1"},
		"the file moves one ahead":      {"b/0:1 a/x:1", "a/x:1 b/0:1", "a/x:1 b/0:1"},
		"the file moves one back":       {"a/x:1 a/y:1 b/0:1 b/1:1", "a/y:1 b/0:1 a/x:1", "a/y:1 b/0:1 a/x:1 b/1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			file := func(routes string) Op {
				return scanText(t, strings.NewReplacer(":", " --> route:a/", " ", "\n").Replace(routes)).Op(LoadReplace)
			}
			table, model := New(), New()
			table.Apply(file(c.table))
			model.Apply(file(c.want))
			if _, err := editWithin(table, mustScope(t, []string{"a/*"}, nil), file(c.file)); err != nil {
				t.Fatal(err)
			}
			if got, want := routeLines(table.Snapshot(), ""), routeLines(model.Snapshot(), ""); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// A stored table whose routes in the scope are edited and moved must load as it would without a scope.
func TestScopedLoadOfAWholeTableIsThatTable(t *testing.T) {
	random, sc := rand.New(rand.NewPCG(3, 4)), mustScope(t, []string{"a/*"}, nil)
	someTable := func() Op {
		lines := []string{"b/0 --> null", "b/1 --> null ; order=1", "b/2 --> null", "* --> null"}
		for _, i := range random.Perm(12)[:random.IntN(8)] {
			lines = slices.Insert(lines, random.IntN(len(lines)+1), fmt.Sprintf("a/%d --> route:a/to%d ; order=%d", i/2, i%2, random.IntN(4)/3))
		}
		return scanText(t, strings.Join(lines, "\n")).Op(LoadReplace)
	}
	for range scopedLoads {
		table, model, load := New(), New(), someTable()
		table.Apply(someTable())
		if _, err := editWithin(table, sc, load); err != nil {
			t.Fatal(err)
		}
		model.Apply(load)
		if got, want := routeLines(table.Snapshot(), ""), routeLines(model.Snapshot(), ""); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestScopedEditsShareABatch(t *testing.T) {
	table, sc := New(), mustScope(t, []string{"a/*"}, nil)
	var requests []*Request
	for _, op := range []Op{
		{Route: NewRoute("a/*/1", "null")}, {Route: NewRoute("b", "null")}, {Verb: VerbClear}, {Route: NewRoute("a/2", "null")}, {Verb: VerbRollback, To: 0},
		{Route: NewRoute("a/3", "null")},
	} {
		requests = append(requests, &Request{Plan: func(s *Snapshot) ([]Op, error) { return sc.Confine(table, s, []Op{op}) }})
	}
	table.PlanAll(requests)
	for i, x := range requests {
		if (x.Err != nil) != (i == 1) {
			t.Errorf("request %d: %v", i, x.Err)
		}
	}
	if got := routeLines(table.Snapshot(), ""); len(got) != 1 || !strings.HasPrefix(got[0], "a/3") {
		t.Errorf("the table has %q", got)
	}
}

// Whatever a route within a scope matches and leads to is on the scope's lists.
func FuzzScopeIsSound(f *testing.F) {
	f.Add("a/*", "amqp://b/a/$1", "a/x")
	f.Add("glob:{a/*,a/b/?}", "amqp://b/$0", "a/b/c")
	f.Add("a/%/*", "b/a/$2$1", "a/@evil/y")
	sc := mustScope(f, []string{"a/*"}, []string{"amqp://b/a/*"})
	f.Fuzz(func(t *testing.T, pattern, address, name string) {
		table := New()
		if _, err := editWithin(table, sc, Op{Route: NewRoute(pattern, address)}); err != nil {
			return
		}
		for _, g := range table.Lookup(name) {
			for _, m := range g.Matches {
				if !strings.HasPrefix(name, "a/") || m.Hop != nil && !strings.HasPrefix(m.Hop.Key, "amqp://b/a/") {
					t.Errorf("%q leads to %q", name, m.Result)
				}
			}
		}
	})
}

func TestScopeHoldsEachNameThatABrokerReads(t *testing.T) {
	sc := mustScope(t, []string{"a.*"}, []string{"amqp://b/a.*", "amqp://b/x::y", "amqp://b/topic://t.*", "amqp://own/*", "route:a.*", "null"})
	allowed := []string{
		"a.x --> amqp://b/a.x,a.y", "a.x --> amqp://b/a.x::a.q", "a.* --> amqp://b/a.$1,a.audit", "a.* --> amqp://b/$0::$0", "a.x --> amqp://b/x::y",
		"a.x --> amqp://b/a.x.> ; mode=link", "a.x --> amqp://b/topic://t.x,t.y", "a.x --> amqp://own/>,q", "a.x,y --> amqp://b/$0 ; encode=percent",
	}
	refused := []string{
		"a.x --> amqp://b/a.x,b.q", "a.x --> amqp://b/a.x::b.q ; mode=link", "a.* --> amqp://b/a.$1,b.q", "a.* --> amqp://b/a.x,$1",
		"a.* --> amqp://b/a.x::a$1", "a.x,b.q --> amqp://b/$0", "a.x --> amqp://b/a.x,>", "a.x --> amqp://b/a.> ; mode=link",
		"a.x --> route:a.x,b.q", "a.x --> null ; dead-letter=a.x,b.q",
	}
	for _, line := range slices.Concat(allowed, refused) {
		_, err := editWithin(New(), sc, scanText(t, line+"\n").Op(LoadReplace))
		switch isAllowed := slices.Contains(allowed, line); {
		case isAllowed && err != nil:
			t.Errorf("%s: got %v, want it allowed", line, err)
		case !isAllowed && !isScopeError(err):
			t.Errorf("%s: got %v, want a scope error", line, err)
		}
	}
}
