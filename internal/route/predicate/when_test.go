package predicate

import (
	"strconv"
	"strings"
	"testing"
)

func TestWhen(t *testing.T) {
	properties := map[string]string{"kind": "order", "size": "12", "subject": "x", "empty": ""}
	property := func(k string) (string, bool) { v, ok := properties[k]; return v, ok }
	for _, c := range []struct {
		text string
		want bool
	}{
		{"Property(`kind`, `order`)", true},
		{`Property("kind", "Order")`, false},
		{"Property(`size`, `{[0-9]+}`)", true},
		{"Property(`size`, `{1}`)", false},
		{"Property(`size`, `{1|12}`)", true},
		{"Property(`none`, `{}`)", false},
		{"Property(`empty`, `{}`) && Property(`empty`, ``)", true},
		{"!Property(`none`, `x`)", true},
		{"!!Property(`none`, `x`)", false},
		{"Property(`kind`,`a`) || Property(`kind`,`b`) && Property(`size`,`12`) || Property(`subject`,`x`)", true},
		{"(Property(`kind`,`order`) || Property(`kind`,`b`)) && Property(`size`,`13`)", false},
		{"Property(`kind`,`order`) || (Property(`kind`,`b`) && Property(`size`,`13`))", true},
		{"!(Property(`kind`,`order`) && Property(`size`,`13`))", true},
		{"!(Property(`kind`,`order`) || Property(`size`,`13`)) || !Property(`size`,`13`)", true},
	} {
		w, err := Compile(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		if got := w.Match(property); got != c.want {
			t.Errorf("%s: got %v", c.text, got)
		}
	}
	for _, c := range []struct{ text, want string }{
		{"", "column 1"}, {"Property(`a`)", "takes 2 arguments, not 1"}, {"Property(`a`,`b`", "column 17"}, {"Property(``,`b`)", "no name"},
		{"Property(`a`,`{[}`)", "column 14"}, {"Property(a,`b`)", "column 10"}, {"Property(`a`,`b`) &", "column 19"},
		{"Property(`a`,`b`) && ", "column 22"}, {"(Property(`a`,`b`)", "expected )"}, {"Hedder(`a`,`b`)", "unknown predicate"},
		{"Property(`a`,'b')", "column 14"}, {"Property(`a`,`b`,`c`)", "takes 2 arguments, not 3"}, {strings.Repeat("(", 100), "too deep: the limit is 64 levels"},
		{"Property(`a`,`{a)|(b}`)", "column 14"},
	} {
		if _, err := Compile(c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.text, err, c.want)
		}
	}
}

// The predicates of HTTP requests read properties too; their vectors are tests of internal/adapter/components.
func TestWhenOfRequests(t *testing.T) {
	properties := map[string]string{
		"type": "io.kubefox.http", "method": "GET", "host": "a.example:80", "path": "/shop/jobs/a17/", "header:X-A": JoinValues([]string{"1\n2", `b\n`}), "query:q": "",
	}
	property := func(k string) (string, bool) { v, ok := properties[k]; return v, ok }
	for _, c := range []struct{ text, want string }{
		{"All()", "true"}, {"Type(`HTTP`)", "true"}, {"Type(`xhttp`)", "false"}, {"Method(`put`, `get`,)", "true"}, {"Method()", "false"},
		{"Host(`{x}.example:80`)", "true x=a"}, {"Path(`/shop/{}/{id}`)", "true id=a17"}, {"PathPrefix(`shop/{x}`)", "true x=jobs suffix a17"},
		{"Header(`x-a`, `b\\n`)", "true"}, {"Header(`x-a`, \"1\\n2\")", "true"}, {"Header(`x-a`, `1`)", "false"}, {"Query(`q`, `{}`)", "true"}, {"Query(`Q`, `{}`)", "false"},
		{"!Path(`/{x}`) && (Path(`/{x}/{y}/z`) || Path(`/{z}/{y}/{x}`))", "true z=shop y=jobs x=a17"},
	} {
		w, err := Compile(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		got := strconv.FormatBool(w.Match(property))
		if got == "true" {
			captures, suffix, has := w.Capture(nil, property)
			for _, x := range captures {
				got += " " + x.Name + "=" + x.Value
			}
			if has {
				got += " suffix " + suffix
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.text, got, c.want)
		}
	}
}

func FuzzWhen(f *testing.F) {
	for _, s := range []string{"Property(`a`,`b`)", "!(Property(`a`, `{x+}`) || Property(\"b\",\"\")) && Property(`c`,`{}`)", "((("} {
		f.Add(s, "b", true)
	}
	f.Fuzz(func(t *testing.T, text, value string, has bool) {
		w, err := Compile(text)
		if err != nil {
			return
		}
		property := func(string) (string, bool) { return value, has }
		n, err := Compile("!(" + text + ")")
		if err != nil {
			if len(text) < maxWhenBytes-3 && !strings.Contains(err.Error(), "too deep") {
				t.Fatalf("%q compiles, but its negation does not: %v", text, err)
			}
			return
		}
		if w.Match(property) == n.Match(property) {
			t.Fatalf("%q is its own negation", text)
		}
	})
}
