package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
)

// A broker may read several names from one address, as in "a.x,b.q". Each that a route writes must be
// within its scope. Those that a sender adds through a capture are held to the sender's own list.

// anyText stands for a capture in the outline of an address. A route that has it as text is only judged
// more strictly.
const anyText = "…"

// outline returns the expansion for some names, with anyText for whatever is not known.
func (t *template) outline(names span, groups int, e Encoding) string {
	var text []byte
	for _, p := range t.parts {
		switch {
		case p.lit != "":
			text = append(text, p.lit...)
		case p.group == 0 && len(text) <= MaxTextBytes:
			text = e.appendTo(text, names.text)
			if names.open {
				text = append(text, anyText...)
			}
		case p.group >= 0 && p.group <= groups:
			text = append(text, anyText...)
		}
	}
	return string(text)
}

// hasEachName reports whether the scope has every name that a broker can read from an address or an outline.
func (sc *Scope) hasEachName(outline string) bool {
	if !strings.ContainsAny(outline, ",?*>#") && !strings.Contains(outline, "::") {
		return true
	}
	key, name, err := canonicalSpan(span{text: outline})
	if err != nil {
		return false
	}
	at := namesAtHop{sc, strings.TrimSuffix(outline, name)}
	if strings.HasPrefix(key.text, routeScheme) {
		at.head = routeScheme
	}
	return brokername.Limit{List: at}.CheckAddress(name) == nil
}

// namesAtHop is the brokername.List of a scope's addresses that begin with head.
type namesAtHop struct {
	scope *Scope
	head  string
}

func (h namesAtHop) Has(name string) bool {
	known, _, isOpen := strings.Cut(name, anyText)
	return h.scope.hasAddresses(span{h.head + known, isOpen})
}

func (h namesAtHop) HasAll(prefix string) bool { return h.Has(prefix + anyText) }

func (h namesAtHop) Spells(name string) bool {
	key, _, err := canonicalSpan(span{text: h.head + name})
	return err == nil && slices.Contains(h.scope.addresses, key)
}
