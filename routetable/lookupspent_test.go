package routetable

import (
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
	for _, x := range []struct{ name, routes, address, want string }{
		{"a rename", "o.* --> route:o.v2.$1\no.v2.* --> h/$1", "o.uk", "h/uk"},
		{"before the match mode", "match: first\no.* --> route:o.v2.$1\no.v2.* --> h/$1", "o.uk", "h/uk"},
		{"before the fallbacks", "o.* --> route:o.v2.$1\n* --> h/$1 ; fallback", "o.uk", "h/o.v2.uk"},
		{"two renames", "o.* --> route:o.a.$1\no.* --> route:o.b.$1\no.a.* --> a/$1\no.b.* --> b/$1", "o.uk", "a/uk b/uk"},
		{"other routes still apply", "o.* --> route:o.v2.$1\no.* --> h/$1", "o.uk", "h/v2.uk h/uk"},
		{"a literal name", "match: first\n* --> route:all\nall --> h", "all", "h"},
		{"a glob", "glob:{a,b}[0-9].* --> route:$0.v2\n*.v2 --> h/$1", "b7.x", "h/b7.x"},
		{"a topic", "topic:a/** --> topic:a/v2/$1\ntopic:a/v2/** --> h/$1", "topic:a/x", "h/x"},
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
