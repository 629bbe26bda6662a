package routetable

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// span is a set of strings. It holds only text or, if open is true, every string that begins with
// text.
type span struct {
	text string
	open bool
}

var errScopeEntry = errors.New("write a literal name, or a literal prefix and one * at the end")

func checkEntryText(entry string) error {
	switch {
	case entry == "":
		return errors.New("the entry is empty")
	case !utf8.ValidString(entry) || strings.ContainsFunc(entry, func(r rune) bool { return !unicode.IsPrint(r) }):
		return errors.New("the entry has characters that cannot be printed")
	}
	return nil
}

// CheckScopeName returns an error if entry is not valid in a scope's list of names. A valid entry
// is a literal name, or a literal prefix followed by "*".
//
// It serves the router itself.
func CheckScopeName(entry string) error {
	_, err := parseNameEntry(entry)
	return err
}

func parseNameEntry(entry string) (span, error) {
	if err := checkEntryText(entry); err != nil {
		return span{}, err
	}
	if strings.HasPrefix(entry, pattern.GlobPrefix) {
		return span{}, errScopeEntry
	}
	if name, ok := pattern.LiteralOf(entry); ok {
		return span{text: name}, nil
	}
	head, open := strings.CutSuffix(entry, "*")
	if name, ok := pattern.LiteralOf(head); ok && open {
		return span{text: name, open: true}, nil
	}
	return span{}, errScopeEntry
}

// CheckScopeAddress returns an error if entry is not valid in a scope's list of addresses. A valid
// entry is an address without captures, written as in the table, or the beginning of such an
// address followed by "*".
//
// It serves the router itself.
func CheckScopeAddress(entry string) error {
	_, err := parseAddressEntry(entry)
	return err
}

func parseAddressEntry(entry string) (span, error) {
	if err := checkEntryText(entry); err != nil {
		return span{}, err
	}
	head, open := strings.CutSuffix(entry, "*")
	t := compileTemplate(head)
	switch {
	case strings.Contains(head, "*") || !t.literal:
		return span{}, errors.New("write a literal address, or a literal prefix and one * at the end; a $ is written $$")
	case open && !hasWholeAuthority(t.value):
		return hostPrefix(t.value)
	}
	keys, _, err := canonicalSpan(span{t.value, open})
	return keys, err
}

// hasWholeAuthority reports whether the beginning of an address decides its scheme, login, host and
// port, whatever follows.
func hasWholeAuthority(head string) bool {
	if _, ok := address.ReservedScheme(head); ok {
		return true
	}
	slash := strings.IndexByte(head, '/')
	if slash > 0 && head[slash-1] == ':' {
		return strings.HasPrefix(head[slash:], "//") && strings.Contains(head[slash+2:], "/")
	}
	return slash >= 0
}

// hostPrefix parses an entry whose "*" is inside the host or the port.
func hostPrefix(head string) (span, error) {
	head = strings.ToLower(head)
	if head != "" && ((!strings.HasPrefix(head, "amqp://") && !strings.HasPrefix(head, "amqps://")) || strings.Contains(head, "@")) {
		return span{}, errors.New("write the prefix as in the table, such as amqp://HOST/PREFIX* or route:PREFIX*")
	}
	return span{head, true}, nil
}

const routeScheme = "route:"

// canonicalSpan converts a span of addresses to the span of their hops' keys. It also returns the
// name part with which those keys end. A hop that is looked up again in the table gets the key
// route:NAME. An open span must include the whole authority (see hasWholeAuthority).
func canonicalSpan(s span) (keys span, name string, err error) {
	filler := "" // A name may not be empty.
	if s.open {
		filler = "x"
	}
	hop, err := address.ParseHop(s.text + filler)
	if err != nil {
		return span{}, "", err
	}
	key := hop.Key
	name = hop.Name
	if hop.IsName() {
		key = routeScheme + hop.LookupName()
		name = hop.LookupName()
	}
	return span{strings.TrimSuffix(key, filler), s.open}, strings.TrimSuffix(name, filler), nil
}
