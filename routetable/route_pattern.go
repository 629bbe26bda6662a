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

// QuotePattern returns the pattern that matches exactly name. It reports false if there is none: for
// a topic: name with a star, and for a glob: name that is too long or not UTF-8.
func QuotePattern(name string) (text string, ok bool) { return pattern.Quote(name) }
