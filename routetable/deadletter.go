package routetable

import (
	"errors"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxDeadLetter bounds a dead-letter name, in bytes. Every dead letter carries it to the next router.
const maxDeadLetter = 1 << 10

// CheckDeadLetter returns why a text cannot be a dead-letter name, or nil. The empty text means none.
func CheckDeadLetter(name string) error {
	switch {
	case len(name) > maxDeadLetter:
		return errors.New("the name is longer than 1 KiB")
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the name has control characters, or is not UTF-8")
	case strings.HasPrefix(name, "$"):
		return errors.New("names that begin with $ are reserved")
	case strings.Contains(name, "://"):
		return errors.New("this is a URL, not a name: give a name such as DLQ, and add a route from it to the URL")
	case name == NullAddress, strings.HasPrefix(name, "link:"):
		return errors.New("this is a hop, not a name: give a name such as DLQ, and add a route from it to the hop")
	case strings.HasPrefix(name, "route:"):
		return errors.New(`give the name without "route:" in front`)
	}
	return nil
}

func parseDeadLetter(name string) (string, error) {
	if err := CheckDeadLetter(name); err != nil {
		return "", &RefusedError{What: err.Error(), Where: "dead-letter"}
	}
	return name, nil
}

var captureSyntax = regexp.MustCompile(`\$\{?[0-9]`)

// hasCaptureSyntax reports whether a text has what stands for captured text in an address.
func hasCaptureSyntax(text string) bool { return text != "" && captureSyntax.MatchString(text) }
