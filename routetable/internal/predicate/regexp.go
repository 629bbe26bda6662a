package predicate

import (
	"regexp"
	"regexp/syntax"
	"sync"
)

// A counted repeat is compiled by writing it out, so the 11 bytes (a{1,1000}) cost as much as a
// thousand. A few kilobytes of them take seconds to compile, and minutes to match. Stored tables may
// hold such a predicate, so it is not an error here. It is only measured, and compiled at its first
// use, which is outside the lock that edits need.

// MaxRepeated is the limit of Repeated for a new predicate.
const MaxRepeated = 10_000

// wholeRegexp is a regular expression that a whole text has to match.
type wholeRegexp struct {
	compiled func() *regexp.Regexp
	repeated int // see Repeated
}

func parseRegexp(body string) (*wholeRegexp, error) {
	if _, err := syntax.Parse(body, syntax.Perl); err != nil { // A stray ")" must not close the group below.
		return nil, err
	}
	whole := `\A(?:` + body + `)\z`
	tree, err := syntax.Parse(whole, syntax.Perl)
	if err != nil {
		return nil, err
	}
	compile := func() *regexp.Regexp { return regexp.MustCompile(whole) } // Only parsing can fail.
	return &wholeRegexp{compiled: sync.OnceValue(compile), repeated: countRepeated(tree, 1)}, nil
}

// MatchString reports whether the whole text matches.
func (re *wholeRegexp) MatchString(text string) bool { return re.compiled().MatchString(text) }

// countRepeated returns how many symbols the counted repeats of a tree stand for. times is how often the
// repeats around the tree write it out.
func countRepeated(tree *syntax.Regexp, times int) (symbols int) {
	if tree.Op == syntax.OpRepeat {
		times *= max(tree.Min, tree.Max, 1)
	}
	for _, sub := range tree.Sub {
		symbols += countRepeated(sub, times)
	}
	switch {
	case times == 1, tree.Op == syntax.OpRepeat, tree.Op == syntax.OpConcat:
		return symbols
	case tree.Op == syntax.OpLiteral:
		return times * len(tree.Rune)
	}
	return symbols + times
}

// Repeated returns how many characters, classes, groups and operators the counted repeats of a
// predicate stand for. For example, [a-z]{1,64} counts 64, and (ab){3} counts 9.
func Repeated(w *When) (symbols int) {
	for i := range w.code {
		t := &w.code[i].test
		if t.re != nil {
			symbols += t.re.repeated
		}
		for _, part := range t.path.parts {
			if part.re != nil {
				symbols += part.re.repeated
			}
		}
	}
	return symbols
}
