package routetable

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// The form of a route's results is its address with a wildcard in place of each capture. For
// orders.* --> route:orders.v2.$1 it is orders.v2.*. See lookup_spent.go for its use.

// findForm returns the form of a compiled route that always leads back. It returns nil for other
// routes, and if the form covers the route's whole pattern.
func (r *Route) findForm() *pattern.Pattern {
	p := r.compiled.pattern
	if p.IsLiteral() || !r.alwaysLeadsBack() {
		return nil
	}
	if name, ok := nextName(r); ok {
		return &pattern.Pattern{Text: name, Literals: []string{name}}
	}
	var text strings.Builder
	for i, part := range r.compiled.template.parts {
		switch {
		case i == 0:
			text.WriteString(p.Escape(lookupText(part.lit)))
		case part.lit != "":
			text.WriteString(p.Escape(part.lit))
		default:
			text.WriteString(p.GroupText(part.group))
		}
	}
	form := p.CompileAlike(text.String())
	if form == nil || !slices.ContainsFunc(p.Probes(), func(addr string) bool { return !form.Match(addr) }) {
		return nil
	}
	return form
}

// lookupText is Hop.LookupName for the beginning of an address that has the scheme of a name.
func lookupText(text string) string {
	scheme, _ := address.ReservedScheme(text)
	switch {
	case scheme == "route":
		return text[len("route:"):]
	case !strings.HasPrefix(text, scheme):
		return scheme + text[len(scheme):]
	}
	return text
}

// nameHead returns the text with which every name begins that a route's address leads to. ok is false
// if the address is not a name.
func nameHead(text string) (head string, ok bool) {
	scheme, ok := address.ReservedScheme(text)
	head, _, _ = strings.Cut(lookupText(text), "$")
	return head, ok && address.TraitsOf(scheme).Name
}

// formIndex finds the forms of a family's routes by their prefixes, since there may be thousands.
type formIndex struct {
	byPrefix map[string][]renaming
	lengths  []int // the distinct lengths of the prefixes, ascending
}

func (x *formIndex) add(r renaming) {
	if x.byPrefix == nil {
		x.byPrefix = map[string][]renaming{}
	}
	prefix := r.form.Prefix()
	x.byPrefix[prefix] = append(x.byPrefix[prefix], r)
	if at, isThere := slices.BinarySearch(x.lengths, len(prefix)); !isThere {
		x.lengths = slices.Insert(x.lengths, at, len(prefix))
	}
}

// appendFirst appends one renaming of the address, if it has any. It tries the longest prefix first,
// because a literal form spends more routes than one with a wildcard.
func (x *formIndex) appendFirst(dst []renaming, addr string) []renaming {
	for _, n := range slices.Backward(x.lengths) {
		for _, r := range x.byPrefix[addr[:min(n, len(addr))]] {
			if r.form.Fits(addr) {
				return append(dst, r)
			}
		}
	}
	return dst
}

// warnForm names the form of a route's results, because it may cover addresses that nothing has
// renamed. A literal name covers no others, so it gets a warning only if it makes another route spent.
// A warning of Lint fails a check, so Lint names only a form that is likely to cover too much.
func (l *linter) warnForm(dst []Warning, r *Route) []Warning {
	form := r.findForm()
	switch {
	case form == nil, form.IsLiteral() && !l.hasOtherRename(r):
		return dst
	case !l.isForEdit && !r.compiled.template.joinsWords():
		return dst
	}
	return append(dst, warning(r, "an address of the form "+arrowField(form.Text)+" counts as renamed already: it skips the routes that always lead back to "+
		arrowField(r.Pattern)+"; check that no other address has that form"))
}

// hasOtherRename reports whether another route of r's pattern always leads back. It does not read a
// pattern with many routes.
func (l *linter) hasOtherRename(r *Route) bool {
	return l.snapshot.index.Count(textKind(r.Pattern), r.Pattern) <= manyRoutes &&
		slices.ContainsFunc(l.snapshot.routesOf(r.Pattern), func(o *Route) bool { return o.ID != r.ID && o.alwaysLeadsBack() })
}

// joinsWords reports whether a capture touches a letter or a digit, as in pay.v$1.
func (t *template) joinsWords() bool {
	isOfWord := func(c rune, _ int) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) }
	for i := 1; i < len(t.parts); i++ {
		before := t.parts[i-1].lit
		after := t.parts[i].lit
		if (after == "" && isOfWord(utf8.DecodeLastRuneInString(before))) || (before == "" && isOfWord(utf8.DecodeRuneInString(after))) {
			return true
		}
	}
	return false
}
