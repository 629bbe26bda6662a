package routetable

import "github.com/fingerpost/fingerpost/internal/route/pattern"

// ValidatePattern checks a pattern as an add does. The prefix selects the dialect:
//
//	glob:…          the syntax of gobwas/glob with "/" as separator; it has no captures but $0
//	topic:… with *  Rembus: "*" is one or more bytes without "/", "**" any run; neither matches "@"
//	anything else   Qpid Messenger: "*" is any run, "%" any run without "/", and "\" escapes
//
// The error is a *RefusedError.
func ValidatePattern(text string) error {
	_, err := pattern.Compile(text)
	return err
}

// CompilePattern returns a function that reports whether an address matches a pattern, as in the table.
// The function is safe for concurrent use, and keeps nothing of the address.
//
// It serves the router itself.
func CompilePattern(text string) (matches func(address string) bool, err error) {
	p, err := pattern.Compile(text)
	if err != nil {
		return nil, err
	}
	return p.Match, nil
}

// QuotePattern returns the pattern that matches exactly name. It reports false if there is none: for
// a topic: name with a star, and for a glob: name that is too long or not UTF-8.
func QuotePattern(name string) (text string, ok bool) { return pattern.Quote(name) }

// LiteralOf reverses QuotePattern for the Messenger dialect. It returns the one name that a pattern
// without wildcards matches, and reports false for any other pattern.
//
// It serves the router itself.
func LiteralOf(text string) (name string, ok bool) { return pattern.LiteralOf(text) }
