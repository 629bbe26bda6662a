package routetable

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestLintFindsWhatCoversARoute holds the tables of the linter to a scan of all routes.
func TestLintFindsWhatCoversARoute(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tb := New()
		if rapid.Bool().Draw(t, "first") {
			tb.SetMatch(MatchFirst)
		}
		star := rapid.SampledFrom([]string{"*", "a*", "ab*", "web:*", "web:a*", "rpc:*", "%", "a/*"})
		for range rapid.IntRange(1, 20).Draw(t, "rows") {
			pattern := drawPattern(t)
			if rapid.Bool().Draw(t, "star") {
				pattern = star.Draw(t, "pattern")
			}
			r := NewRoute(pattern, rapid.SampledFrom([]string{"h", "i", "j/$1"}).Draw(t, "address"))
			r.Fallback, r.Optional = rapid.Bool().Draw(t, "fallback"), rapid.IntRange(0, 3).Draw(t, "optional") == 0
			r.Order = rapid.IntRange(0, 2).Draw(t, "order")
			if rapid.IntRange(0, 3).Draw(t, "when") == 0 {
				r.When = "x = 1"
			}
			_, _ = tb.Apply(Op{Verb: VerbAdd, Route: r})
		}
		s := tb.Snapshot()
		l := newLinter(s)
		for r := range s.Routes() {
			l.routesOf(r.Pattern)
			for what, is := range map[string]func(*Route) bool{
				"a row":      func(o *Route) bool { return !o.Fallback },
				"one before": func(o *Route) bool { return o.Fallback == r.Fallback && o.before(r) && o.Pattern != r.Pattern },
			} {
				if got, want := l.covering(r, is), scanCovering(s, r, is); (got == nil) != (want == nil) || got != nil && got.ID != want.ID {
					t.Fatalf("%s %s is covered by %v, want %v", what, r.Pattern, got, want)
				}
			}
		}
	})
}

func TestLintFindsExactlyTheChainsThatAreTooDeep(t *testing.T) {
	for _, form := range []struct{ pattern, address string }{{"n%d/x", "route:n%d/x"}, {"n%d/*", "route:n%d/$1"}} {
		for names := MaxDepth - 1; names <= MaxDepth+2; names++ {
			tb := New()
			for i := range names + 1 {
				address := fmt.Sprintf(form.address, i+1)
				if i == names {
					address = "amqp://h/q"
				}
				if _, err := tb.Apply(Op{Verb: VerbAdd, Route: NewRoute(fmt.Sprintf(form.pattern, i), address)}); err != nil {
					t.Fatal(err)
				}
			}
			got := tb.Snapshot().Lint()
			if len(got) != max(0, names-MaxDepth) || len(got) > 0 && !strings.Contains(got[0].What, "too deeply") {
				t.Errorf("%d names like %s: got %v", names, form.address, got)
			}
		}
	}
}

func TestAnEditAndLintWarnOfSpaces(t *testing.T) {
	for _, r := range []Route{NewRoute(" a", "h"), NewRoute("a*\u00a0", "h"), NewRoute("a*", "amqp://h/$1 ")} {
		tb := New()
		change, err := tb.Apply(Op{Verb: VerbAdd, Route: r})
		if err != nil {
			t.Fatal(err)
		}
		for _, got := range [][]Warning{change.Warnings, tb.Snapshot().Lint()} {
			if len(got) != 1 || !strings.Contains(got[0].What, "ends with a space") {
				t.Errorf("%q --> %q: got %v", r.Pattern, r.Address, got)
			}
		}
	}
}

func TestAYAMLTableNamesStarsAndTabs(t *testing.T) {
	for text, want := range map[string]string{
		"routes:\n- pattern: *\n  address: h\n":   "line 2, column 12: YAML takes an unquoted *",
		"routes:\n\t- {pattern: a, address: h}\n": "line 2, column 1: YAML does not allow a tab",
	} {
		if _, err := ParseFile("", []byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func scanCovering(s *Snapshot, r *Route, is func(*Route) bool) *Route {
	p := r.compiled.pattern
	routes := slices.Collect(s.Routes())
	if p.IsLiteral() {
		routes = s.RoutesFor(p.Literals[0])
	}
	for _, o := range routes {
		if !o.alwaysCounts() || !is(o) {
			continue
		}
		_, star := o.compiled.pattern.StarPrefix()
		if p.IsLiteral() || o.Pattern == r.Pattern || star && o.compiled.pattern.Covers(p) {
			return o
		}
	}
	return nil
}

// BenchmarkLint is the cost of a route, in tables on which a look at pairs of routes would not end.
func BenchmarkLint(b *testing.B) {
	const n = 20_000
	for _, c := range []struct {
		name  string
		route func(i string) Route
	}{
		{"one pattern", func(i string) Route { return NewRoute("a", "h/"+i) }},
		{"patterns", func(i string) Route { return NewRoute("web:a/"+i+"/*", "h") }},
		{"stars", func(i string) Route { return NewRoute("web:"+i+"*", "h") }},
	} {
		b.Run(c.name, func(b *testing.B) {
			op := Op{Verb: VerbLoad}
			for i := range n {
				op.Routes = append(op.Routes, c.route(strconv.Itoa(i)))
			}
			tb := New()
			if _, err := tb.Apply(op); err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				tb.Snapshot().Lint()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
		})
	}
}

func TestLintNamesEventsThatCannotBe(t *testing.T) {
	for address, want := range map[string]bool{"event:req/A": false, "event:res/A": false, "event:bad": true, "event:req/": true, "event:resp/A": true, "topic:bad": false} {
		tb := New()
		if _, err := tb.Add("x", address); err != nil {
			t.Fatal(err)
		}
		got := slices.ContainsFunc(tb.Snapshot().Lint(), func(w Warning) bool {
			return w.What == "there is no such event: write event:req/TYPE, or event:res/TYPE"
		})
		if got != want {
			t.Errorf("%s: warned %v, want %v", address, got, want)
		}
	}
}
