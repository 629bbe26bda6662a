package ctl

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
)

func writeTemporary(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const failoverTable = "p --> a ; pick=first\np --> b ; pick=first\n"

func TestEditsWarnOfWhatTheyDoToAGroup(t *testing.T) {
	t.Parallel()
	const canary = "p --> a ; pick=any ; balance=weighted ; weight=95\np --> b ; pick=any ; balance=weighted ; weight=5\n"
	for _, c := range []struct{ name, table, line, warnings string }{
		{"a swap without the pick", failoverTable, "replace-all p b a", "the failover is now a fan-out"},
		{"an alias of a bare host", "new --> a", "add p route:new", `p --> route:new: its copy arrives at amqp://a as "p"`},
		{"a route becomes an alias", "new --> a\np --> b", "replace p route:new", `arrives at amqp://a as "p"`},
		{"a rename before a wildcard", "* --> a ; fallback", "add old.* route:new.$1", `arrives at amqp://a as "new.*"`},
		{"a call leads to a bare host", "new --> a", "add rpc:m route:new", `arrives at amqp://a as "new"`},
		{"an alias of a named hop", "new --> a/q", "add p route:new", ""},
		{"a swap with it", failoverTable, "replace-all p b a --pick first", ""},
		{"a failover of three", failoverTable + "p --> c ; pick=first", "replace p amqp://u:secret@d", "p --> amqp://***@d: the failover is now a fan-out"},
		{"a failover of two is told once", failoverTable, "replace p c", "the only route with pick first"},
		{"a third route", failoverTable, "add p c", "goes to 2 routes: for a failover, give each route --pick first"},
		{"a third route of the group", failoverTable, "add p c --pick first", ""},
		{"a mirror", failoverTable, "add p c --optional", ""},
		{"a fallback", failoverTable, "add p c --fallback", "never used"},
		{"one route is left", failoverTable, "replace-all p b", ""},
		{"a fan-out grows", "p --> a\np --> b", "add p c", ""},
		{"a route beside a split", canary, "insert p c --before p", "the split is now a fan-out"},
		{"the canary's share", canary, "replace p c --pick any", "p --> b: its share of the messages rises from 5% to 83.33%"},
		{"the weight is repeated", canary, "replace p c --pick any --weight 95", ""},
		{"equal shares", canary, "replace-all p a b --pick any", "from 5% to 50%"},
		{"both at once", canary, "replace-all p a b", "is now a fan-out | from 5% to 100%"},
		{"a split raises a share on purpose", canary, "split p a=50 b=50", ""},
		{"no route stays", "p --> a ; timeout=5s ; retry=1 ; note=n", "split p b=9 c=1", "the split drops its timeout=5s, retry=1:"},
		{"a canary inherits", "p --> a ; timeout=5s", "split p a=9 b=1", ""},
		{"a canary is taken back", canary, "split p a=100", ""},
		{"a failover is split", failoverTable, "split p a=1 b=1", "p --> a: the split drops its pick=first | p --> b: the split drops"},
	} {
		router := newCoreCaller(t, access.RoleOperator)
		runOn(router, c.table, "load", "-")
		for where, said := range map[string]string{
			"a dry run": runWords(router, c.line+" --dry-run"),
			"a router":  runWords(router, c.line),
			"a file":    runOn(nil, "", append(strings.Fields(c.line), "--file", writeTemporary(t, "t", c.table))...),
		} {
			want := 0
			if c.warnings != "" {
				want = 1 + strings.Count(c.warnings, " | ")
			}
			wantParts(t, c.name+", "+where, said, c.warnings)
			if strings.Count(said, "warning: ") != want || strings.Contains(said, "routectl: ") {
				t.Errorf("%s, %s: want %d warnings in\n%s", c.name, where, want, said)
			}
		}
	}
}

func TestLintAdvisesOfARouteBesideAGroup(t *testing.T) {
	t.Parallel()
	const table, want = failoverTable + "p --> c\n", "p --> c: it is outside the pattern's failover"
	out, _, status := routectl(t, "lint", writeTemporary(t, "t", table))
	if status != 0 || !strings.Contains(out, want) {
		t.Errorf("status %d: %s", status, out)
	}
	router := newCoreCaller(t, access.RoleOperator)
	runOn(router, table, "load", "-")
	wantParts(t, "a router", runWords(router, "lint"), want)
}

func TestListNamesThePatternsThatMatchAnAddress(t *testing.T) {
	t.Parallel()
	file := writeTemporary(t, "t", "old.* --> a\nold.* --> b\n*.news --> a\nnew --> a\n")
	out, errs, status := routectl(t, "--file", file, "list", "old.news", "-o", "json")
	if status != 0 || out != "[]\n" {
		t.Errorf("list old.news: status %d and %q, want 0 and an empty list", status, out)
	}
	if strings.Count(errs, "old.*") != 1 || !strings.Contains(errs, "*.news") {
		t.Errorf("list old.news says %q, want old.* once, and *.news", errs)
	}
	for _, address := range []string{"other", "new", "old.*"} {
		if _, errs, _ := routectl(t, "--file", file, "list", address, "--origin", "link"); errs != "" {
			t.Errorf("%s: %s", address, errs)
		}
	}
}

func TestStoreWritesWhatTheNameSays(t *testing.T) {
	t.Parallel()
	const routes = "match: first\np --> a ; pick=any ; balance=weighted ; weight=95 ; note=\"<é>\"\nq --> null\n"
	from := writeTemporary(t, "t", routes)
	marked := writeTemporary(t, "t", routes+"topic:n --> peer:hr  # from peer:hr/c\n")
	empty := writeTemporary(t, "t", "routes: []")
	in := func(name string) string { return filepath.Join(filepath.Dir(from), name) }
	for _, c := range []struct{ from, to, warning string }{
		{from, in("a.json"), ""},
		{marked, in("a.json"), "the mark of a component is lost for 1 route"},
		{empty, in("a.json"), ""},
		{from, in("a.json"), ""},
		{marked, in("b.JSON"), "the mark of a component is lost for 1 route"},
		{empty, in("c.json"), ""},
		{from, in("c.json"), ""},
		{from, in("d.csv"), "the file is not CSV"},
	} {
		_, errs, status := routectl(t, "--file", c.from, "store", c.to)
		text, _ := os.ReadFile(c.to)
		if status != 0 || !strings.Contains(errs, c.warning) || (errs == "") != (c.warning == "") {
			t.Errorf("store %s: status %d and %q, want 0 and %q", c.to, status, errs, c.warning)
		}
		if json.Valid(text) != isJSON(c.to) {
			t.Errorf("store %s: JSON is %v, want %v:\n%s", c.to, json.Valid(text), isJSON(c.to), text)
		}
		if c.from != marked {
			wantParts(t, c.to, runOn(nil, "", "--file", c.from, "diff", c.to), "no difference")
		}
	}
	routectl(t, "--file", empty, "store", in("empty.routes"))
	wantParts(t, "the load of an empty table", runOn(nil, "", "--file", from, "load", "--dry-run", in("empty.routes")), "2 removed")
	kept := writeTemporary(t, "kept.routes", "# ours\n\nq --> null\nexpect: x -->\n")
	routectl(t, "--file", empty, "store", kept)
	wantParts(t, "the load of an emptied file", runOn(nil, "", "--file", from, "load", "--dry-run", kept), "2 removed")
	routectl(t, "--file", from, "store", kept)
	text, _ := os.ReadFile(kept)
	wantParts(t, "the file with routes again", string(text), "# ours | q --> null | expect: x -->")
	arrows := writeTemporary(t, "arrows.json", "q --> null\n")
	routectl(t, "--file", from, "store", arrows)
	if text, _ := os.ReadFile(arrows); !strings.Contains(string(text), "p --> a") {
		t.Errorf("a file that exists has lost its form: %s", text)
	}
	wantParts(t, "bytes", runOn(nil, "", "--file", writeTemporary(t, "t", `"b\xfcro" --> a`), "store", in("e.json")), "JSON cannot hold")
}

func TestAWholeNumberMayHaveAZeroFraction(t *testing.T) {
	t.Parallel()
	for weight, want := range map[string]string{"95.0": "weight=95", "95.5": `"95.5" is not a number`} {
		file := writeTemporary(t, "t.json", `[{"pattern":"p","address":"a","pick":"any","balance":"weighted","weight":`+weight+`}]`)
		wantParts(t, weight, runOn(nil, "", "--file", file, "list", "-o", "wide"), want)
	}
}

func TestExplainSaysUnderWhichNameACopyArrives(t *testing.T) {
	t.Parallel()
	const table = "old --> route:new\nold --> route:site.west\nold --> route:other\nnew --> a\nsite.* --> amqp://$1 ; dynamic-host=true\n* --> b ; fallback\n"
	const want = "arrives: at amqp://a as \"old\"\narrives: at amqp://west as \"old\"\narrives: at amqp://b as \"other\"\n"
	router := newCoreCaller(t, access.RoleOperator)
	runOn(router, table, "load", "-")
	for _, flags := range [][]string{nil, {"--file", writeTemporary(t, "t.routes", table)}} {
		if got := runOn(router, "", append(flags, "explain", "old")...); !strings.Contains(got, want) {
			t.Errorf("with the flags %q: got\n%s\nwant\n%s", flags, got, want)
		}
	}
}
