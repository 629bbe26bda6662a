package web

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/refpage"
)

const metricsIntro = `# Metrics

Point Prometheus at ~/metrics~ on the HTTP listener.

~~~sh
curl -s http://127.0.0.1:8080/metrics | grep fingerpost_outcomes_total
~~~

The page needs no login unless ~http.metrics~ is ~login~. The cost of a scrape does not depend on the
size of the table. The Go runtime's ~go_…~ and ~process_…~ metrics are included. The metrics of table
files, of a cluster and of components appear only if the router has those. A ~row~ is a route, and a *home* is a listener's default broker.

To see the counters of every route, use [~routectl list -o wide~](commands.md#routectl-list) or
~-o json~. The management entities of type ~route~ have the same values: ~matched~, ~copied~,
~delivered~, ~released~, ~dropped~ and ~lastUsed~.

Routes and hops also have ~outcomes~, ~rate~, ~failureRate~, ~failing~, ~lastError~ and ~lastErrorAt~, in
~routectl~ and in the HTTP API. Rates are per second, over the last 5 to 10 s. The glossary explains [~failing~](glossary.md#states).
[Roles](roles.md) describes the further values of a route, such as ~failedShare~.
`

// metricSections are the sections of the page. A metric is in the last one whose pattern matches.
var metricSections = []struct{ title, pattern string }{
	{"Messages", ``},
	{"Routes and hops", `^(table|route|receiver|hop|row)_`},
	{"Passed links", `^passed_`},
	{"Sources", `^source_`},
	{"Connections and access", `^(connections|open_|links?_|logins|handshakes|unauthorized|too_large|users|certificate|hops_)`},
	{"Cluster", `^cluster_`},
	{"Process", `^(build_|memory_|spool_|problems$)`},
	{"Events", `^(events?_|receivers_behind|messages_replayed)`},
	{"Relay", `^relay_`},
	{"Rembus mesh", `^mesh_`},
	{"Components", `^(component|nats)_`},
}

// TestMetricsReferencePage generates docs/reference/metrics.md from the metric literals of metrics.go.
func TestMetricsReferencePage(t *testing.T) {
	t.Parallel()
	file, err := parser.ParseFile(token.NewFileSet(), "metrics.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	rows := make([][]string, len(metricSections))
	for n := range ast.Preorder(file) {
		if name, row := metricRow(n); name != "" {
			for i, s := range slices.Backward(metricSections) {
				if regexp.MustCompile(s.pattern).MatchString(name) {
					rows[i] = append(rows[i], row)
					break
				}
			}
		}
	}
	page := strings.ReplaceAll(metricsIntro, "~", "`")
	for i, s := range metricSections {
		if len(rows[i]) == 0 {
			t.Errorf("no metric was found for the section %q", s.title)
		}
		slices.Sort(rows[i])
		page += "\n## " + s.title + "\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n" + strings.Join(rows[i], "")
	}
	refpage.Check(t, "../../docs/reference/metrics.md", page)
}

// metricRow returns the name and the table row of a literal {"name", "help", kind, labels}, and
// empty strings for any other node.
func metricRow(n ast.Node) (name, row string) {
	literal, ok := n.(*ast.CompositeLit)
	if !ok || len(literal.Elts) != 4 {
		return "", ""
	}
	name = stringLiteral(literal.Elts[0])
	kind, ok := literal.Elts[2].(*ast.Ident)
	if qualified, is := literal.Elts[2].(*ast.SelectorExpr); is {
		kind, ok = qualified.Sel, true
	}
	if !ok || name == "" {
		return "", ""
	}
	var labels []string
	if list, ok := literal.Elts[3].(*ast.CompositeLit); ok {
		for _, label := range list.Elts {
			labels = append(labels, "`"+stringLiteral(label)+"`")
		}
	}
	help := strings.ReplaceAll(stringLiteral(literal.Elts[1]), "$management", "`$management`")
	return name, fmt.Sprintf("| `fingerpost_%s` | %s | %s | %s |\n",
		name, strings.ToLower(strings.TrimSuffix(kind.Name, "Value")), strings.Join(labels, ", "), help)
}

func stringLiteral(e ast.Expr) (text string) {
	if literal, ok := e.(*ast.BasicLit); ok {
		text, _ = strconv.Unquote(literal.Value)
	}
	return text
}
