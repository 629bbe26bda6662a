package tabletext

import (
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// Storing a table into a YAML file must keep the operator's comments and layout, which an encoder
// would lose. So the text is cut into pieces, and only those of changed routes are written again:
//
//	match: first           text before the routes; findMatch notes where "first" stands
//	routes:
//	  # the old broker     a route, with its comment (yamllist.go) and its fields (yamlroute.go)
//	  - {pattern: a, …}
//	expect: …              text after the routes
//
// Any step may find a layout that it cannot cut. Rewrite then reports that it has failed.

// yamlTree holds the nodes of a table file that the cutting needs. Each is nil if the file lacks it.
type yamlTree struct {
	root, routesKey, routes, expectKey *yaml.Node
}

// yamlSheet splits a YAML document into pieces. needsRoom says whether the result will have routes.
func (d *Document) yamlSheet(needsRoom bool) (*sheet, bool) {
	t, ok := d.yamlTree()
	if !ok || !hasPlainLines(d.Text) {
		return nil, false
	}
	s := newSheet(d.Text)
	y := sourceOf(s.pieces[0].text)
	s.pieces = nil
	switch {
	case len(d.Rows) > 0:
		ok = s.splitRoutes(y, t, d.Rows)
	case !needsRoom:
		s.pieces = []piece{{text: y.text}}
		s.hole = 1
	case t.root != nil && t.root.Style&yaml.FlowStyle != 0:
		ok = s.openBrackets(y, t)
	default:
		y, ok = s.openBlock(y, t)
	}
	if !ok {
		return nil, false
	}
	s.findMatch(y, t.root)
	return s, true
}

// hasPlainLines reports whether the parser counts a text's lines and columns as yamlSource does.
func hasPlainLines(text string) bool {
	hasOtherBreaks := strings.ContainsAny(text, "\x00\u0085\u2028\u2029") || strings.Count(text, "\r") != strings.Count(text, "\r\n")
	return !hasOtherBreaks && utf8.ValidString(text)
}

// yamlTree finds the nodes. ok is false if the document is a scalar that is not simply empty.
func (d *Document) yamlTree() (t yamlTree, ok bool) {
	if d.Tree == nil {
		return t, true
	}
	root := d.Tree.Content[0]
	if root.Kind == yaml.ScalarNode {
		return t, root.Value == "" && root.Style == 0
	}
	t.root = root
	for i := 0; i+1 < len(root.Content); i += 2 {
		switch k, v := root.Content[i], root.Content[i+1]; k.Value {
		case "routes":
			t.routesKey = k
			t.routes = v
		case "expect":
			t.expectKey = k
		}
	}
	return t, true
}

// indent returns the indentation of the document's keys.
func (t yamlTree) indent() string {
	if t.root == nil || len(t.root.Content) == 0 {
		return ""
	}
	return strings.Repeat(" ", t.root.Content[0].Column-1)
}

// splitRoutes cuts a text that has routes.
func (s *sheet) splitRoutes(y *yamlSource, t yamlTree, rows []Row) (ok bool) {
	if len(t.routes.Content) != len(rows) {
		return false
	}
	s.pieces = make([]piece, 0, len(rows)+2)
	routes := make([]placedRoute, len(rows))
	for i, n := range t.routes.Content {
		routes[i], ok = y.route(n)
		if !ok || (i > 0 && routes[i].begin < routes[i-1].end) {
			return false
		}
		routes[i].route = &rows[i]
	}
	if t.routes.Style&yaml.FlowStyle != 0 {
		return s.commaLines(y, routes) || s.beside(y, routes)
	}
	s.routes = y.scalar(y.offset(t.routesKey), t.routesKey, 0) + 1
	return s.dashLines(y, routes, t.routes.Column-1)
}

// openBrackets cuts a document such as {routes: []} between the brackets, where new routes will go.
func (s *sheet) openBrackets(y *yamlSource, t yamlTree) (ok bool) {
	if t.routes == nil || t.routes.Kind != yaml.SequenceNode || !y.has(y.offset(t.routes), '[') {
		return false
	}
	open := y.offset(t.routes) + 1
	s.inline = true
	s.first = -1
	s.holeStyle = &piece{shape: flowRoute}
	s.pieces = []piece{{text: y.text[:open]}, {text: y.text[open:]}}
	return true
}

// openBlock gives a text without routes a bare line "routes:", and cuts it below that line, where new
// routes will go. It returns the changed text.
func (s *sheet) openBlock(y *yamlSource, t yamlTree) (changed *yamlSource, ok bool) {
	var text string
	var at int
	if t.routesKey == nil {
		text, at = y.withRoutesKey(t)
	} else if text, at, ok = y.withoutEmptyList(t); !ok {
		return nil, false
	}
	s.holeStyle = &piece{shape: flowRoute, pre: t.indent() + "  - "}
	s.pieces = []piece{{text: text[:at]}, {text: text[at:]}}
	s.hole = 1
	return sourceOf(text), true
}

// withRoutesKey adds the key "routes", before "expect" and its comment or else at the end. below is
// the offset of the next line.
func (y *yamlSource) withRoutesKey(t yamlTree) (text string, below int) {
	at := len(y.text)
	if t.expectKey != nil {
		n := t.expectKey.Line - 1
		for n > 0 && IsComment(y.lineText(n-1)) {
			n--
		}
		at = y.lines[n]
	}
	line := t.indent() + "routes:" + LineBreak(y.text)
	return y.text[:at] + line + y.text[at:], at + len(line)
}

// withoutEmptyList removes the value of "routes", such as [] or null. below is the offset of the next
// line.
func (y *yamlSource) withoutEmptyList(t yamlTree) (text string, below int, ok bool) {
	colon := y.scalar(y.offset(t.routesKey), t.routesKey, 0)
	if !y.has(colon, ':') {
		return "", 0, false
	}
	from := colon + 1
	to := from
	switch {
	case t.routes.Kind == yaml.SequenceNode:
		to = y.emptyBrackets(y.offset(t.routes))
	case t.routes.Value != "":
		to = y.scalar(y.offset(t.routes), t.routes, 0)
	}
	if to == notFound || strings.ContainsAny(y.text[from:to], "#\n") {
		return "", 0, false
	}
	text = y.text[:from] + y.text[to:]
	below = sourceOf(text).lineEnd(from)
	return text, below, isBlankOrComment(text[from:below])
}

// emptyBrackets returns the end of the [] that begins at an offset, or notFound.
func (y *yamlSource) emptyBrackets(at int) int {
	if !y.has(at, '[') {
		return notFound
	}
	closing := y.space(at + 1)
	if !y.has(closing, ']') {
		return notFound
	}
	return closing + 1
}

// findMatch locates the match mode in the pieces, or the place at which to insert it. If it finds
// neither, the routes can still be edited, but the mode cannot.
func (s *sheet) findMatch(y *yamlSource, root *yaml.Node) {
	if root == nil {
		s.first = 0
		return
	}
	for i := 0; i+1 < len(root.Content); i += 2 {
		if root.Content[i].Value == "match" {
			s.findMatchValue(y, root.Content[i+1])
			return
		}
	}
	if root.Style&yaml.FlowStyle != 0 || s.inline || root.Content[0].Column != 1 {
		return
	}
	firstKey := root.Content[0]
	if n := y.line(max(0, y.offset(firstKey))); !strings.HasPrefix(y.lineText(n), "---") {
		s.splitAt(y.lines[firstKey.Line-1])
	}
}

// findMatchValue checks the word against the node, because openBlock may have moved it.
func (s *sheet) findMatchValue(y *yamlSource, v *yaml.Node) {
	at := y.offset(v)
	end := y.scalar(at, v, 0)
	at = y.properties(at)
	if at == notFound || end < at {
		return
	}
	if end-at > 2 && isQuoted(y.text[at:end]) {
		at++
		end--
	}
	if y.text[at:end] == v.Value {
		s.findWord(at, end)
	}
}
