package predicate

import (
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

// Limits of a when predicate.
const (
	maxWhenBytes = 16 << 10
	maxWhenDepth = 64
)

// When is a compiled predicate. The first step is stored inline, so that evaluating a simple
// predicate follows few pointers.
type When struct {
	code          []step
	captures      bool // a test captures something
	isConjunction bool // the steps are tests that all have to hold
	first         [1]step

	text string
	root *expr
}

// step is a test and the steps that follow it. Steps only lead forward, so evaluation ends.
type step struct {
	yes int32 // the next step if the test holds; stepTrue and stepFalse end the evaluation
	no  int32
	test
}

const (
	stepTrue  = -1
	stepFalse = -2
)

// Compile parses a predicate:
//
//	rule   = and { "||" and }
//	and    = not { "&&" not }
//	not    = "!" not | "(" rule ")" | call
//	call   = NAME "(" [ STRING { "," STRING } [ "," ] ] ")"
//	STRING = `raw` | "Go-quoted"
//
// Spaces and Go comments may stand between words. The names are case-sensitive:
//
//	All()            always holds
//	Property(k, v)   the property k has the text v; a v of the form {regex} must match the whole
//	                 text, and {} only requires that the property is present
//	Type(t)          the property type ends with t, in any letter case
//	Method(m, ...)   the property method is one of the arguments, in any letter case
//	Header(k, v)     one of the values (JoinValues) of HeaderProperty(k) matches v, as in Property
//	Query(k, v)      the same for QueryProperty(k)
//	Host(p)          the property host matches p, split at "."
//	Path(p)          the property path matches p, split at "/"
//	PathPrefix(p)    the first parts of the path match p
//
// Each part of p is a literal or a placeholder: {}, {name} or {name:regex}. The error is a
// *refusal.Error.
func Compile(text string) (*When, error) {
	tree, captures, err := parseWhen(text)
	if err != nil {
		return nil, err
	}
	return newWhen(text, tree, captures), nil
}

// CompileSelector parses a JMS message selector, such as "region = 'eu' AND amount > 1000". The
// language is defined by JMS 2.0, section 3.8.1; docs/reference/selectors.md describes it. A blank
// selector always holds. The error is a *refusal.Error that gives the column.
//
// A selector asks its property function for TypedProperty(name). If the function answers false, the
// selector asks for the plain name and takes the text as a string.
func CompileSelector(text string) (*When, error) { return CompileBoth("", text) }

// CompileBoth compiles a predicate that holds when both when and selector do. An empty when and a
// blank selector always hold. The error is a *refusal.Error.
func CompileBoth(when, selector string) (*When, error) {
	tree := &expr{kind: 'p'}
	captures := false
	err := error(nil)
	if when != "" {
		if tree, captures, err = parseWhen(when); err != nil {
			return nil, err
		}
	}
	if strings.TrimSpace(selector) == "" {
		return newWhen(when, tree, captures), nil
	}
	selected, err := parseSelector(selector)
	if err != nil {
		return nil, err
	}
	if when == "" {
		return newWhen(selector, selected, false), nil
	}
	both := &expr{kind: '&', operands: []*expr{tree, selected}}
	return newWhen("("+when+") AND ("+selector+")", both, captures), nil
}

// newWhen flattens a tree into steps.
func newWhen(text string, tree *expr, captures bool) *When {
	w := &When{text: text, root: tree, captures: captures, isConjunction: tree.isConjunction()}
	w.code = w.first[:0]
	tree.emit(w, false, stepTrue, stepFalse)
	w.reverse()
	return w
}

// Match evaluates the predicate. property returns the text of a property by name.
func (w *When) Match(property func(string) (string, bool)) bool {
	at := int32(0)
	for at >= 0 {
		op := &w.code[at]
		if op.eval(property) {
			at = op.yes
		} else {
			at = op.no
		}
	}
	return at == stepTrue
}

// expr is a node of the parsed predicate.
type expr struct {
	kind     byte // '&', '|', '!' or 'p'
	group    bool // the expression was in parentheses
	operands []*expr
	test     test
}

// emit appends the steps of n in reverse order, and returns the index of its first step.
// When.reverse later puts the steps and their indexes in order.
func (n *expr) emit(w *When, negated bool, yes, no int32) int32 {
	switch n.kind {
	case 'p':
		n.test.negated = negated
		w.code = append(w.code, step{yes, no, n.test})
		return int32(len(w.code) - 1)
	case '!':
		return n.operands[0].emit(w, !negated, no, yes)
	}
	next := int32(0)
	for i := len(n.operands) - 1; i >= 0; i-- {
		if n.kind == '&' {
			next = n.operands[i].emit(w, negated, yes, no)
			yes = next
		} else {
			next = n.operands[i].emit(w, negated, yes, no)
			no = next
		}
	}
	return next
}

// reverse puts the first step first.
func (w *When) reverse() {
	n := len(w.code)
	flip := func(i int32) int32 {
		if i < 0 {
			return i
		}
		return int32(n) - 1 - i
	}
	for i := range w.code {
		w.code[i].yes = flip(w.code[i].yes)
		w.code[i].no = flip(w.code[i].no)
	}
	for i := 0; i < n/2; i++ {
		w.code[i], w.code[n-1-i] = w.code[n-1-i], w.code[i]
	}
}

type parser struct {
	text     string
	at       int
	err      error
	captures bool // a test captures something
}

// parseWhen returns the tree of a when predicate, and whether a test of it captures something.
func parseWhen(text string) (tree *expr, captures bool, err error) {
	if len(text) > maxWhenBytes {
		return nil, false, &refusal.Error{What: "the predicate is longer than 16 KiB", Where: "when"}
	}
	p := &parser{text: text}
	tree = p.or(0)
	if p.err == nil && p.skipSpace() < len(text) {
		p.fail("expected && or || or the end")
	}
	return tree, p.captures, p.err
}

func (p *parser) fail(what string) {
	if p.err == nil {
		p.err = &refusal.Error{What: what, Where: "when, column " + strconv.Itoa(p.at+1)}
	}
}

// skipSpace skips blanks and comments, and returns the offset.
func (p *parser) skipSpace() int {
	for p.at < len(p.text) {
		rest := p.text[p.at:]
		size := 1
		switch {
		case strings.IndexByte(" \t\r\n", rest[0]) >= 0:
		case strings.HasPrefix(rest, "//"):
			size = strings.IndexByte(rest, '\n')
			if size < 0 {
				size = len(rest)
			}
		case strings.HasPrefix(rest, "/*"):
			end := strings.Index(rest[2:], "*/")
			if end < 0 {
				return p.at
			}
			size = end + 4
		default:
			return p.at
		}
		p.at += size
	}
	return p.at
}

func (p *parser) accept(token string) bool {
	if !strings.HasPrefix(p.text[p.skipSpace():], token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) or(depth int) *expr  { return p.chain(depth, '|', "||", p.and) }
func (p *parser) and(depth int) *expr { return p.chain(depth, '&', "&&", p.not) }

func (p *parser) chain(depth int, kind byte, token string, one func(int) *expr) *expr {
	n := one(depth)
	for p.err == nil && p.accept(token) {
		if n.kind != kind || len(n.operands) == 0 || n.group {
			n = &expr{kind: kind, operands: []*expr{n}}
		}
		n.operands = append(n.operands, one(depth))
	}
	return n
}

func (p *parser) not(depth int) *expr {
	if depth > maxWhenDepth {
		p.fail("the predicate is nested too deep: the limit is " + strconv.Itoa(maxWhenDepth) + " levels")
		return &expr{}
	}
	switch {
	case p.accept("!"):
		return &expr{kind: '!', operands: []*expr{p.not(depth + 1)}}
	case p.accept("("):
		n := p.or(depth + 1)
		if !p.accept(")") {
			p.fail("expected )")
		}
		// A group stays one operand.
		return &expr{kind: '&', operands: []*expr{n}, group: true}
	}
	return p.call()
}

func (p *parser) call() *expr {
	start := p.skipSpace()
	for p.at < len(p.text) && (p.text[p.at] == '_' || (p.text[p.at]|0x20 >= 'a' && p.text[p.at]|0x20 <= 'z')) {
		p.at++
	}
	name := p.text[start:p.at]
	kind, known := testsByName[name]
	if !known {
		p.at = start
		if name == "" {
			p.fail("expected a predicate such as Property(key, value), ! or (")
		} else {
			p.fail("unknown predicate " + strconv.Quote(name) + ", expected one of " + testNames)
		}
		return &expr{}
	}
	args, places := p.arguments()
	n := &expr{kind: 'p'}
	if p.err != nil {
		return n
	}
	if want := kind.arguments; want >= 0 && len(args) != want {
		p.at = start
		p.fail(name + " takes " + strconv.Itoa(want) + " arguments, not " + strconv.Itoa(len(args)))
		return n
	}
	end := p.at
	at, err := kind.make(&n.test, args)
	if err != nil {
		p.at = start
		if at >= 0 {
			p.at = places[at]
		}
		p.fail(err.Error())
		return n
	}
	p.at = end
	p.captures = p.captures || n.test.captures()
	return n
}

// arguments reads the strings in parentheses, and returns the offset of each in places.
func (p *parser) arguments() (args []string, places []int) {
	if !p.accept("(") {
		p.fail("expected (")
	}
	for p.err == nil && !p.accept(")") {
		if len(args) > 0 && !p.accept(",") {
			p.fail("expected , or )")
			break
		}
		if len(args) > 0 && p.accept(")") { // A trailing comma is allowed, as in Go.
			break
		}
		places = append(places, p.skipSpace())
		args = append(args, p.str())
	}
	return args, places
}

// str reads a `raw` or "quoted" string.
func (p *parser) str() string {
	if p.err != nil {
		return ""
	}
	rest := p.text[p.skipSpace():]
	quoted, err := strconv.QuotedPrefix(rest)
	if err != nil || quoted[0] == '\'' {
		p.fail("expected a string in \"\" or ``")
		return ""
	}
	s, err := strconv.Unquote(quoted)
	if err != nil {
		p.fail("not a string")
		return ""
	}
	p.at += len(quoted)
	return s
}

// String returns the source text.
func (w *When) String() string { return w.text }
