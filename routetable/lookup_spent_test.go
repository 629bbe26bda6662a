package routetable

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
)

// loadedWithChange returns a table with the routes of a file, and the change that has added the last.
func loadedWithChange(t *testing.T, text string) (*Snapshot, Change) {
	t.Helper()
	file, err := ParseFile("test.routes", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	table := New()
	if strings.HasPrefix(text, "match: first") {
		table.SetMatch(MatchFirst)
	}
	var change Change
	for _, r := range file.Routes {
		if change, err = table.Apply(Op{Verb: VerbAdd, Route: r}); err != nil {
			t.Fatal(err)
		}
	}
	return table.Snapshot(), change
}

func TestARouteDoesNotMatchItsOwnResultForEver(t *testing.T) {
	const audited = "o.* --> route:o.audit\no.* --> route:o.v2.$1\no.audit --> h/audit\n"
	for _, x := range []struct{ name, routes, address, want string }{
		{"a rename", "o.* --> route:o.v2.$1\no.v2.* --> h/$1", "o.uk", "h/uk"},
		{"before the match mode", "match: first\no.* --> route:o.v2.$1\no.v2.* --> h/$1", "o.uk", "h/uk"},
		{"before the fallbacks", "o.* --> route:o.v2.$1\n* --> h/$1 ; fallback", "o.uk", "h/o.v2.uk"},
		{"two renames", "o.* --> route:o.a.$1\no.* --> route:o.b.$1\no.a.* --> a/$1\no.b.* --> b/$1", "o.uk", "a/uk b/uk"},
		{"other routes still apply", "o.* --> route:o.v2.$1\no.* --> h/$1", "o.uk", "h/v2.uk h/uk"},
		{"a literal name", "match: first\n* --> route:all\nall --> h", "all", "h"},
		{"a glob", "glob:{a,b}[0-9].* --> route:$0.v2\n*.v2 --> h/$1", "b7.x", "h/b7.x"},
		{"a topic", "topic:a/** --> topic:a/v2/$1\ntopic:a/v2/** --> h/$1", "topic:a/x", "h/x"},
		{"the new name", "o.* --> route:o.v2.$1\no.v2.* --> h/$1", "o.v2.uk", "h/uk"},
		{"the new name of one of two", "o.* --> route:o.a.$1\no.* --> route:o.b.$1\no.a.* --> a/$1\no.b.* --> b/$1", "o.b.uk", "b/uk"},
		{"the new name of another predicate", "o.* --> route:o.a.$1 ; when=\"Property(`k`, `1`)\"\no.* --> route:o.b.$1\no.a.* --> a/$1\no.b.* --> b/$1", "o.a.uk", "a/uk"},
		{"the new name behind another name", "x --> route:o.v2.uk\no.* --> route:o.v2.$1\no.v2.* --> h/$1", "x", "h/uk"},
		{"the new name before the match mode", "match: first\no.* --> route:o.v2.$1\no.v2.* --> h/$1", "o.v2.uk", "h/uk"},
		{"the new name of a glob", "glob:{a,b}[0-9].* --> route:$0.v2\n*.v2 --> h/$1", "b7.x.v2", "h/b7.x"},
		{"only the glob's own form", "glob:{a,b}.* --> route:a.$0\na.a.* --> h/$1", "a.x", "h/x"},
		{"the new name of a topic", "topic:a/** --> topic:a/v2/$1\ntopic:a/v2/** --> h/$1", "topic:a/v2/x/y", "h/x/y"},
		{"the new name of any topic", "topic:* --> TOPIC:$1.v2\ntopic:* --> h/$1", "topic:a.v2", "h/a.v2"},
		{"the new name of a method", "rpc:* --> rpc:v2.$1\nrpc:v2.* --> h/$1", "rpc:v2.add", "h/add"},
		{"a form with a segment", "o/%/* --> route:o/$1/v2/$2\n* --> h/$1 ; fallback", "o/a/b/v2/c", "h/o/a/v2/b/v2/c"},
		{"a literal star", "o.* --> route:o.*.$1\n* --> h/$1 ; fallback", "o.a.b", "h/o.*.a.b"},
		{"a name that only looks new", "pay.* --> route:pay.v$1\npay.v* --> h/$1", "pay.visa", "h/isa"},
		{"another pattern still renames", "o.* --> route:o.v2.$1\n*.uk --> route:$1.uk.gb\n*.gb --> h/$1", "o.v2.uk", "h/o.v2.uk"},
		{"a name behind the new name", "* --> route:all\nall --> route:sink\nsink --> h", "x", "h"},
		{"a form that covers its pattern", "*/* --> route:$2/$1\nb/a --> h", "a/b", "h"},
		{"a copy of the old name", audited + "o.v2.* --> h/$1", "o.uk", "h/audit h/uk"},
		{"a copy of the new name", audited + "o.v2.* --> h/$1", "o.v2.uk", "h/audit h/uk"},
		{"the name of the copy", audited + "o.v2.* --> h/$1", "o.audit", "h/audit"},
		{"a copy beside a fallback", audited + "* --> h/$1 ; fallback", "o.v2.uk", "h/audit h/o.v2.uk"},
		{"no copy alone", audited, "o.v2.uk", ""},
		{"no copy beside a link route", audited + "o.v2.* --> amqp://h/$1 ; mode=link", "o.v2.uk", "h/uk"},
		{"no copy in place of a later pattern", "match: first\n" + audited + "o.v2.* --> h/$1", "o.v2.uk", "h/uk"},
		{"a rename's standby is no copy", "o.* --> route:o.v2.$1 ; pick=first\no.* --> route:o.rest ; pick=first\no.rest --> h/rest\no.v2.* --> h/$1", "o.v2.uk", "h/uk"},
		{"recursion that ends", "a/* --> route:$1\nb --> h", "a/a/a/b", "h"},
		{"recursion that keeps its prefix", "a/%/* --> route:a/$2\na/z --> h", "a/1/2/3/z", "h"},
	} {
		s, _ := loadedWithChange(t, x.routes)
		if got := strings.ReplaceAll(strings.Join(s.Explain(x.address, "", nil).Hops, " "), "amqp://", ""); got != x.want {
			t.Errorf("%s: got %q, want %q", x.name, got, x.want)
		}
		for _, w := range s.Lint() {
			if strings.Contains(w.What, "loop") || strings.Contains(w.What, "never used") {
				t.Errorf("%s: %s", x.name, w)
			}
		}
	}
}

func TestARenamedAddressIsKnownAmongManyRoutes(t *testing.T) {
	var text strings.Builder
	for i := range 200 {
		fmt.Fprintf(&text, "o.* --> route:o.t%d.$1 ; when=\"Property(`k`, `%d`)\"\n", i, i)
	}
	s, _ := loadedWithChange(t, text.String())
	var m Matcher
	keys := map[string]bool{}
	for name, want := range map[string]int{"o.t200.x": 1, "o.t7.x": 0, "o.t150.x": 0} {
		if got := s.LookupInto(nil, name, propertyIs("7")); len(got) != want {
			t.Errorf("%s has %d groups, want %d", name, len(got), want)
		}
		keys[fmt.Sprint(m.Match(s, name, propertyIs("7")).Keys)] = true
		if n := testing.AllocsPerRun(10_000, func() { m.Match(s, "o.x", nil); m.Match(s, name, nil) }); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
	if len(keys) != 3 {
		t.Errorf("the names share keys: %v", keys)
	}
}

func TestARenamedAddressGoesToTheHome(t *testing.T) {
	for _, when := range []string{"", " ; when=\"Property(`k`, `1`)\""} {
		s, _ := loadedWithChange(t, "o.* --> route:o.v2.$1"+when)
		for name, want := range map[string]Claim{"o.uk": ClaimMessages, "o.v2.uk": ClaimNone} {
			if _, got := s.LookupLink(name, true); got != want {
				t.Errorf("%s%s: got the claim %v, want %v", name, when, got, want)
			}
		}
	}
}

func TestTheEditNamesTheFormAndLintOneThatJoinsWords(t *testing.T) {
	for routes, form := range map[string]string{
		"pay.* --> route:pay.v$1":                        "pay.v*",
		"pay.* --> route:pay.${1}x":                      "pay.*x",
		"topic:a/*/** --> topic:a/$1/v2/$2":              "topic:a/*/v2/**",
		"glob:{a,b}.* --> route:$0.v2":                   "glob:{a,b}.*.v2",
		"a --> h\nb --> h\n* --> route:a\n* --> route:b": "b",
		"a --> h\n* --> route:a":                         "",
		"*/* --> route:$2/$1":                            "",
		"a.* --> route:b.$1":                             "",
	} {
		s, change := loadedWithChange(t, routes)
		names := func(w Warning) bool { return strings.Contains(w.What, "the form "+form+" counts as renamed") }
		for who, warnings := range map[string][]Warning{"lint": s.Lint(), "the edit": change.Warnings} {
			isWanted := form != "" && (who == "the edit" || strings.HasPrefix(form, "pay."))
			if !isWanted && len(warnings) > 0 {
				t.Errorf("%q: %s says %v, want no warning", routes, who, warnings)
			}
			if isWanted && !slices.ContainsFunc(warnings, names) {
				t.Errorf("%q: %s says %v, want the form %q", routes, who, warnings, form)
			}
		}
	}
}

func TestExplainSaysThatAnAddressIsRenamed(t *testing.T) {
	s, _ := loadedWithChange(t, "o.* --> route:o.v2.$1\no.v2.* --> h/$1")
	if m := s.Explain("o.v2.uk", "", nil).Matches[0]; m.Used || !strings.Contains(m.Why, "the form o.v2.*") {
		t.Errorf("got %+v", m)
	}
}

// naiveSpent returns a test for the routes that addr skips as a renamed address. It tries each part of
// addr as the captured text, so it knows only routes with at most one capture.
func naiveSpent(all iter.Seq[*Route], addr string) func(*Route) bool {
	renamed := map[string]bool{}
	for r := range all {
		p := r.compiled.pattern
		if !p.Match(addr) || !r.alwaysLeadsBack() {
			continue
		}
		name := strings.TrimPrefix(r.Address, "route:")
		before, after, hasCapture := strings.Cut(name, "$")
		if !hasCapture {
			renamed[r.Pattern] = renamed[r.Pattern] || name == addr
			continue
		}
		rest, hasPrefix := strings.CutPrefix(addr, before)
		captured, hasSuffix := strings.CutSuffix(rest, after[1:])
		isPossible := p.Match(captured)
		if after[0] != '0' {
			isPossible = !strings.Contains(r.Pattern, "%") || !strings.Contains(captured, "/")
		}
		renamed[r.Pattern] = renamed[r.Pattern] || (hasPrefix && hasSuffix && isPossible)
	}
	return func(r *Route) bool { return renamed[r.Pattern] && r.alwaysLeadsBack() }
}

// naiveSideCopies returns the groups of spent routes to literal names that still get a copy.
func naiveSideCopies(all iter.Seq[*Route], addr string, property func(string) (string, bool), first, found bool) (groups [][]*Route) {
	isSpent := naiveSpent(all, addr)
	isLiteral := func(r *Route) bool { return isSpent(r) && !strings.Contains(r.Address, "$") }
	var applying []*Route
	isAName := map[string]bool{}
	for r := range all {
		isAName[r.Pattern] = isAName[r.Pattern] || r.Address == "route:"+addr
		if r.compiled.pattern.Match(addr) && (r.compiled.when == nil || property != nil && r.compiled.when.Match(property)) {
			applying = append(applying, r)
		}
	}
	for _, r := range applying {
		hasCompetitor := r.Pick != PickAll && slices.ContainsFunc(applying, func(o *Route) bool { return groupOf(o) == groupOf(r) && !isLiteral(o) })
		if !isLiteral(r) || isAName[r.Pattern] || hasCompetitor || !(found || r.Optional) || (r.Fallback && first) {
			continue
		}
		if i := slices.IndexFunc(groups, func(g []*Route) bool { return groupOf(g[0]) == groupOf(r) }); i >= 0 {
			groups[i] = append(groups[i], r)
		} else {
			groups = append(groups, []*Route{r})
		}
	}
	return groups
}
