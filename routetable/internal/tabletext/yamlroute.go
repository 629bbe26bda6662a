package tabletext

import (
	"gopkg.in/yaml.v3"
)

// An edit of one column replaces only that column's value, so a route is split into its fields. A
// route is a mapping in one of two shapes:
//
//	flowRoute    {pattern: a, address: "amqp://h"}
//	blockRoute   pattern: a
//	             address: "amqp://h"  # a comment
//
// Each step checks that the text has what the parser's nodes say. If not, the route cannot be split.

// placedRoute is a route with the offsets at which it begins and ends in the text. The offsets of its
// fields count from begin.
type placedRoute struct {
	piece
	begin, end int
}

// route splits a route into fields.
func (y *yamlSource) route(n *yaml.Node) (r placedRoute, ok bool) {
	const least = 4 // the keys and values of a pattern and an address
	if y.offset(n) == notFound || len(n.Content) < least || !y.openRoute(&r, n) {
		return r, false
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if !y.addField(&r, n.Content[i], n.Content[i+1]) {
			return r, false
		}
	}
	if r.shape == flowRoute && !y.closeBrace(&r) {
		return r, false
	}
	r.item = y.text[r.begin:r.end]
	return r, true
}

// openRoute sets the shape and the beginning of a route. Its end then advances with each step.
func (y *yamlSource) openRoute(r *placedRoute, n *yaml.Node) (ok bool) {
	if n.Style&yaml.FlowStyle == 0 {
		r.shape = blockRoute
		r.begin = y.offset(n.Content[0])
		r.end = r.begin
		return r.begin != notFound
	}
	r.shape = flowRoute
	r.begin = y.offset(n)
	brace := y.properties(r.begin)
	r.end = brace + 1
	r.open = r.end - r.begin
	return y.has(brace, '{')
}

func (y *yamlSource) addField(r *placedRoute, k, v *yaml.Node) (ok bool) {
	indent := k.Column - 1
	key := y.offset(k)
	keyEnd := y.scalar(key, k, indent)
	if key < r.end || keyEnd <= key {
		return false
	}
	colon := y.space(keyEnd)
	if !y.has(colon, ':') {
		return false
	}
	value, end, ok := y.valueAfter(colon, v, indent)
	if !ok {
		return false
	}
	f := field{
		name: k.Value, from: r.end - r.begin,
		key: key - r.begin, keyEnd: keyEnd - r.begin,
		value: value - r.begin, end: end - r.begin,
	}
	if r.shape == blockRoute {
		lineEnd := y.lineEnd(end - 1)
		if !isBlankOrComment(y.text[end:lineEnd]) {
			return false
		}
		f.lineFrom = max(0, y.lines[y.line(key)]-r.begin)
		f.lineTo = lineEnd - r.begin
	}
	r.fields = append(r.fields, f)
	r.end = end
	return true
}

// valueAfter returns the offsets of the value that follows a colon. They are equal if it is left out.
func (y *yamlSource) valueAfter(colon int, v *yaml.Node, indent int) (begin, end int, ok bool) {
	hasQuotes := v.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) != 0
	if v.Tag == "!!null" && v.Value == "" && !hasQuotes {
		return colon + 1, colon + 1, v.Style&yaml.TaggedStyle == 0
	}
	begin = y.offset(v)
	if begin != y.space(colon+1) {
		return 0, 0, false
	}
	end = y.scalar(begin, v, indent)
	return begin, end, end >= begin
}

// closeBrace finds the end of a flow route, whose last field may be followed by a comma.
func (y *yamlSource) closeBrace(r *placedRoute) (ok bool) {
	at := y.space(r.end)
	if y.has(at, ',') {
		at = y.space(at + 1)
	}
	r.close = at - r.begin
	r.end = at + 1
	return y.has(at, '}')
}
