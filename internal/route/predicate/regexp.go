package predicate

import (
	"regexp"
	"regexp/syntax"
	"sync"
)

// A match may visit every symbol of a regular expression for each byte of the text. A counted repeat
// is compiled by writing it out, so the 9 bytes a{1,1000} cost as much as a thousand. A few kilobytes
// of them take seconds to compile, and minutes to match. Stored tables may hold such a predicate, so
// it is not an error here. It is only measured, and compiled at its first use, which is outside the
// lock that edits need.

// MaxSymbols is the limit of Symbols for a new predicate. It leaves space for the longest counted
// repeat, which is 1,000, or for a choice among some hundred names.
const MaxSymbols = 2000

// wholeRegexp is a regular expression that a whole text has to match.
type wholeRegexp struct {
	compiled func() *regexp.Regexp
	symbols  int // see Symbols
}

func parseRegexp(body string) (*wholeRegexp, error) {
	tree, err := syntax.Parse(body, syntax.Perl) // A stray ")" must not close the group below.
	if err != nil {
		return nil, err
	}
	whole := `\A(?:` + body + `)\z`
	if _, err := syntax.Parse(whole, syntax.Perl); err != nil {
		return nil, err
	}
	compile := func() *regexp.Regexp { return regexp.MustCompile(whole) } // Only parsing can fail.
	return &wholeRegexp{compiled: sync.OnceValue(compile), symbols: countSymbols(tree, 1)}, nil
}

// MatchString reports whether the whole text matches.
func (re *wholeRegexp) MatchString(text string) bool { return re.compiled().MatchString(text) }

// countSymbols returns how many symbols a tree stands for. times is how often the counted repeats
// around the tree write it out.
func countSymbols(tree *syntax.Regexp, times int) (symbols int) {
	if tree.Op == syntax.OpRepeat {
		times *= max(tree.Min, tree.Max, 1)
	}
	for _, sub := range tree.Sub {
		symbols += countSymbols(sub, times)
	}
	switch tree.Op {
	case syntax.OpRepeat, syntax.OpConcat:
		return symbols
	case syntax.OpLiteral:
		return times * len(tree.Rune)
	}
	return symbols + times
}

// Symbols returns how many characters, classes, groups and operators the regular expressions of a
// predicate stand for. For example, .* counts 2, [a-z]{1,64} counts 64, and (ab){3} counts 9.
func Symbols(w *When) (symbols int) {
	for i := range w.code {
		t := &w.code[i].test
		if t.re != nil {
			symbols += t.re.symbols
		}
		for _, part := range t.path.parts {
			if part.re != nil {
				symbols += part.re.symbols
			}
		}
	}
	return symbols
}
