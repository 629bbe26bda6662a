package predicate

import (
	"encoding/hex"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Limits of a selector.
const (
	maxSelectorBytes = 64 << 10
	maxSelectorDepth = 100
)

// selectorParser parses the language of JMS 2.0, 3.8.1.1; the package comment has the grammar. A
// parenthesis may open a condition or arithmetic, so every rule returns an operand, and the rule that
// uses the operand checks its type.
type selectorParser struct {
	scanner
	depth int
}

// parseSelector returns the tree of a selector that is not blank.
func parseSelector(text string) (*expr, error) {
	p := &selectorParser{source: text}
	if len(text) > maxSelectorBytes {
		p.failAt(maxSelectorBytes, "the selector is longer than 64 KiB", "")
		return nil, p.err
	}
	for at, c := range text {
		if c == utf8.RuneError && !strings.HasPrefix(text[at:], string(utf8.RuneError)) {
			p.failAt(at, "the selector is not UTF-8", "")
			return nil, p.err
		}
	}
	p.advance()
	tree := p.asCondition(p.or())
	if p.kind != tokenEnd {
		p.expected("an operator or the end")
	}
	return tree, p.err
}

func (p *selectorParser) or() *operand  { return p.junction('|', "OR", p.and) }
func (p *selectorParser) and() *operand { return p.junction('&', "AND", p.not) }

func (p *selectorParser) junction(kind byte, keyword string, next func() *operand) *operand {
	first := next()
	if !p.is(keyword) {
		return first
	}
	n := &expr{kind: kind, operands: []*expr{p.asCondition(first)}}
	for p.accept(keyword) {
		n.operands = append(n.operands, p.asCondition(next()))
	}
	return logicOperand(n)
}

func (p *selectorParser) not() *operand {
	if !p.is("NOT") {
		return p.comparison()
	}
	return logicOperand(negation(p.asCondition(p.nested(p.not))))
}

// nested skips the current token, and parses what it opens one level deeper.
func (p *selectorParser) nested(rule func() *operand) *operand {
	if p.depth == maxSelectorDepth {
		p.failAt(p.at, "the selector is nested too deep", "the limit is "+strconv.Itoa(maxSelectorDepth)+" levels")
		return &operand{}
	}
	p.advance()
	p.depth++
	o := rule()
	p.depth--
	return o
}

// asCondition returns the operand that has just been parsed as a condition.
func (p *selectorParser) asCondition(o *operand) *expr {
	switch {
	case o.kind == operandLogic:
		return o.logic
	case o.kind != operandProperty && o.literal.Kind != wire.ScalarBool:
		p.expected("a comparison operator")
	}
	return comparisonTest(o, equals, &operand{literal: boolValue(true)})
}

var relations = map[string]relation{
	"=": equals, "<>": differs, "<": less, "<=": less | equal, ">": greater, ">=": greater | equal,
}

func (p *selectorParser) comparison() *operand {
	start := p.at
	left := p.sum()
	if r, ok := relations[p.text]; ok && p.kind == tokenSymbol {
		p.advance()
		if r == equals || r == differs {
			return logicOperand(comparisonTest(left, r, p.sum()))
		}
		p.requireNumber(left, start)
		return logicOperand(comparisonTest(left, r, p.numeric(p.sum)))
	}
	var n *expr
	negated := p.accept("NOT")
	switch {
	case p.accept("BETWEEN"):
		p.requireNumber(left, start)
		return logicOperand(p.between(left, negated))
	case p.accept("IN"):
		n = p.in(p.requireProperty(left, start, "IN"))
	case p.accept("LIKE"):
		n = p.like(p.requireProperty(left, start, "LIKE"))
	case negated:
		p.expected("BETWEEN, IN or LIKE")
		return left
	case p.accept("IS"):
		n = leaf(testNull, p.requireProperty(left, start, "IS"), &condition{})
		negated = p.accept("NOT")
		p.require("NULL")
	default:
		return left
	}
	if negated {
		n = negation(n)
	}
	return logicOperand(n)
}

// between parses the bounds. JMS defines NOT BETWEEN by < and >, so it is false for a string too.
func (p *selectorParser) between(o *operand, negated bool) *expr {
	low := p.numeric(p.sum)
	p.require("AND")
	high := p.numeric(p.sum)
	if negated {
		return &expr{kind: '|', operands: []*expr{comparisonTest(o, less, low), comparisonTest(o, greater, high)}}
	}
	return &expr{kind: '&', operands: []*expr{comparisonTest(o, greater|equal, low), comparisonTest(o, less|equal, high)}}
}

func (p *selectorParser) in(key string) *expr {
	p.require("(")
	var literals []value
	for more := true; more; more = p.accept(",") {
		if p.kind != tokenLiteral && !p.is("-") && !p.is("+") {
			p.expected("a string or a number")
		}
		start := p.at
		o := p.signed()
		if o.kind != operandLiteral || o.literal.Kind == wire.ScalarBool {
			p.failAt(start, "expected a string or a number", "")
		}
		literals = append(literals, o.literal)
	}
	if !p.accept(")") {
		p.expected(", or )")
	}
	return inTest(key, literals)
}

func (p *selectorParser) like(key string) *expr {
	start := p.at
	escape := noEscape
	text := p.stringLiteral("a pattern in single quotes")
	if p.accept("ESCAPE") {
		at := p.at
		s := p.stringLiteral("an escape character in single quotes")
		escape, _ = utf8.DecodeRuneInString(s)
		if s != string(escape) {
			p.failAt(at, "expected one escape character, found "+excerpt(s), "")
		}
	}
	pattern, err := compileLike(text, escape)
	if err != nil {
		p.failAt(start, err.Error(), "")
	}
	return leaf(testLike, key, &condition{like: pattern})
}

func (p *selectorParser) stringLiteral(what string) string {
	if p.literal.Kind != wire.ScalarText {
		p.expected(what)
	}
	text := p.literal.Text
	p.advance()
	return text
}

func (p *selectorParser) sum() *operand     { return p.arithmetic("+", "-", p.product) }
func (p *selectorParser) product() *operand { return p.arithmetic("*", "/", p.signed) }

func (p *selectorParser) arithmetic(one, other string, next func() *operand) *operand {
	start := p.at
	first := next()
	if !p.is(one) && !p.is(other) {
		return first
	}
	p.requireNumber(first, start)
	o := &operand{kind: operandArithmetic, terms: []term{{operand: first}}}
	for p.is(one) || p.is(other) {
		operator := p.text[0]
		p.advance()
		o.terms = append(o.terms, term{operator, p.numeric(next)})
	}
	return o
}

// signed parses a primary with any number of signs. A sign is a multiplication by 1 or -1.
func (p *selectorParser) signed() *operand {
	if !p.is("+") && !p.is("-") {
		return p.primary()
	}
	factor := integerValue(p.is("-"), 1)
	o := p.nested(func() *operand { return p.numeric(p.signed) })
	if o.kind == operandLiteral {
		return &operand{literal: calculate(o.literal, '*', factor)}
	}
	return &operand{kind: operandArithmetic, terms: []term{{operand: o}, {'*', &operand{literal: factor}}}}
}

func (p *selectorParser) primary() *operand {
	if p.is("(") {
		o := p.nested(p.or)
		p.require(")")
		return o
	}
	o := &operand{literal: p.literal}
	if p.kind == tokenIdentifier {
		o.kind = operandProperty
		o.key = TypedProperty(p.text)
	} else if p.kind != tokenLiteral {
		p.expected("a property name, a literal or (")
	}
	p.advance()
	return o
}

// numeric parses an operand that must be able to be a number.
func (p *selectorParser) numeric(rule func() *operand) *operand {
	start := p.at
	o := rule()
	p.requireNumber(o, start)
	return o
}

func (p *selectorParser) requireNumber(o *operand, at int) {
	const hint = "strings and booleans can only be compared with = and <>"
	switch {
	case o.literal.Kind == wire.ScalarText:
		p.failAt(at, "expected a number, found a string", hint)
	case o.literal.Kind == wire.ScalarBool || o.kind == operandLogic:
		p.failAt(at, "expected a number, found a boolean", hint)
	}
}

// requireProperty returns the key of the operand before a keyword.
func (p *selectorParser) requireProperty(o *operand, at int, keyword string) string {
	if o.kind != operandProperty {
		p.failAt(at, "expected a property name before "+keyword, "")
	}
	return o.key
}

func logicOperand(n *expr) *operand { return &operand{kind: operandLogic, logic: n} }

func negation(n *expr) *expr { return &expr{kind: '!', operands: []*expr{n}} }

func leaf(kind testKind, key string, c *condition) *expr {
	return &expr{kind: 'p', test: test{kind: kind, key: key, condition: c}}
}

// comparisonTest returns a comparison. A test that a property equals a literal becomes an IN, which
// Index can use.
func comparisonTest(left *operand, r relation, right *operand) *expr {
	if (r == equals || r == differs) && left.kind == operandLiteral {
		left, right = right, left
	}
	if left.kind == operandProperty && right.kind == operandLiteral {
		if r == equals {
			return inTest(left.key, []value{right.literal})
		}
		right = &operand{literal: literalFor(left.key, right.literal)}
	}
	return leaf(testCompare, "", &condition{left: left, relation: r, right: right})
}

func inTest(key string, literals []value) *expr {
	c := &condition{literals: literals}
	if len(literals) > maxListed {
		c.set = &valueMap[bool]{}
	}
	for i := range literals {
		literals[i] = canonical(literalFor(key, literals[i]))
		if c.set != nil {
			c.set.put(literals[i], true)
		}
	}
	return leaf(testIn, key, c)
}

// literalFor returns what a literal means when it is compared with the property key. A JMS client
// writes the type of an AMQP id as a prefix, while other clients see the id as it is. Removing the
// prefix from the literal serves both.
func literalFor(key string, literal value) value {
	rest, prefixed := strings.CutPrefix(literal.Text, "ID:AMQP_")
	if !prefixed || (key != TypedProperty("JMSMessageID") && key != TypedProperty("JMSCorrelationID")) {
		return literal
	}
	switch kind, id, _ := strings.Cut(rest, ":"); kind {
	case "NO_PREFIX", "STRING":
		return textValue(id)
	case "UUID":
		return textValue(strings.ToLower(id))
	case "ULONG":
		if n, err := strconv.ParseUint(id, 10, 64); err == nil {
			return integerValue(false, n)
		}
	case "BINARY":
		if b, err := hex.DecodeString(id); err == nil {
			return textValue(string(b))
		}
	}
	return literal
}
