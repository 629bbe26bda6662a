package predicate

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// Capture is what a placeholder matched.
type Capture struct{ Name, Value string }

// Capture appends what the placeholders matched in the tests that make the predicate hold. The
// predicate must hold. suffix is the rest of the path after a PathPrefix, without outer slashes.
func (w *When) Capture(dst []Capture, property func(string) (string, bool)) (captures []Capture, suffix string, hasSuffix bool) {
	c := capturer{property: property, captures: dst}
	switch {
	case !w.captures:
	case w.isConjunction:
		for i := range w.code {
			c.record(&w.code[i].test)
		}
	default:
		c.node(w.root)
	}
	return c.captures, c.suffix, c.hasSuffix
}

// isConjunction reports whether n is a test, or tests that all have to hold.
func (n *expr) isConjunction() bool {
	for _, operand := range n.operands {
		if operand.kind != 'p' {
			return false
		}
	}
	return n.kind == 'p' || n.kind == '&'
}

// capturer evaluates a predicate and collects its captures. maxWhenDepth limits its recursion.
type capturer struct {
	property  func(string) (string, bool)
	captures  []Capture
	suffix    string
	hasSuffix bool
}

// node evaluates n, and keeps the captures below n only if n holds.
func (c *capturer) node(n *expr) bool {
	before := *c
	switch n.kind {
	case 'p':
		return c.test(&n.test)
	case '!':
		holds := !c.node(n.operands[0])
		*c = before
		return holds
	}
	for _, operand := range n.operands {
		if c.node(operand) != (n.kind == '&') {
			if n.kind == '&' {
				*c = before
			}
			return n.kind == '|'
		}
	}
	return n.kind == '&'
}

func (c *capturer) test(t *test) bool {
	if !t.eval(c.property) {
		return false
	}
	c.record(t)
	return true
}

// record keeps the captures of a test that holds.
func (c *capturer) record(t *test) {
	if !t.captures() {
		return
	}
	text, _ := c.property(t.key)
	var suffix string
	c.captures, suffix = t.path.capture(c.captures, text)
	if t.path.prefix {
		c.suffix = suffix
		c.hasSuffix = true
	}
}

// maxCover limits the patterns that Cover returns.
const maxCover = 16

// Cover returns patterns that together match prefix followed by each path, without outer slashes,
// for which the predicate can hold. Routes with these patterns let the index rule out most
// predicates. The prefix is literal.
func (w *When) Cover(prefix string) []string {
	p, _ := pattern.Quote(prefix)
	paths := w.root.cover()
	out := make([]string, len(paths))
	for i, path := range paths {
		out[i] = p + path.pattern
	}
	return out
}

// covering is a pattern of paths, and how many of its bytes are literal.
type covering struct {
	pattern string
	literal int
}

var coverAll = []covering{{"*", 0}}

// cover returns patterns of the paths for which n can hold.
func (n *expr) cover() []covering {
	switch n.kind {
	case 'p':
		if n.test.kind == testPath && n.test.path.separator == '/' {
			return n.test.path.cover()
		}
	case '&':
		best := coverAll
		for _, operand := range n.operands {
			if c := operand.cover(); least(c) > least(best) || (least(c) == least(best) && len(c) < len(best)) {
				best = c
			}
		}
		return best
	case '|':
		var all []covering
		for _, operand := range n.operands {
			all = append(all, operand.cover()...)
		}
		all = dedup.By(all, func(c covering) string { return c.pattern })
		if len(all) <= maxCover && !slices.ContainsFunc(all, func(c covering) bool { return c.pattern == "*" }) {
			return all
		}
	}
	return coverAll
}

func least(list []covering) int {
	n := 1 << 30
	for _, c := range list {
		n = min(n, c.literal)
	}
	return n
}

func (p *pathPattern) cover() []covering {
	var b []byte
	literal := 0
	for i := range p.parts {
		if i > 0 {
			b = append(b, '/')
			literal++
		}
		if one := &p.parts[i]; one.wild {
			b = append(b, '%')
		} else {
			q, _ := pattern.Quote(one.lit)
			b = append(b, q...)
			literal += len(one.lit)
		}
	}
	if p.prefix {
		b = append(b, '*')
	}
	return []covering{{string(b), literal}}
}
