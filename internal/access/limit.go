package access

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
)

// LimitOf returns the limit on the other names that a broker may read from a passed link. Such a
// link needs an explicit allow list, so grants without a list allow no name. name is "send" or
// "receive".
func LimitOf(g *Grants, name string) brokername.Limit {
	switch {
	case g == nil || g.table == nil:
		return brokername.Limit{List: entries(nil), Name: name}
	case g.hasEveryName:
		return brokername.Limit{}
	}
	return brokername.Limit{List: listedGrants{g}, Name: name}
}

// SendLimitOf is like LimitOf for message routes, where an account without a list may send to any
// name.
func SendLimitOf(a *Account) brokername.Limit {
	if a.Send == nil || a.Send.table == nil {
		return brokername.Limit{}
	}
	return LimitOf(a.Send, "send")
}

// listedGrants is the brokername.List of grants that were made of patterns.
type listedGrants struct{ *Grants }

func (g listedGrants) Has(name string) bool       { return g.Cover(name) }
func (g listedGrants) HasAll(prefix string) bool  { return g.patterns.HasAll(prefix) }
func (g listedGrants) Spells(address string) bool { return g.patterns.Spells(address) }

// entries is the brokername.List of a list of patterns. It considers only patterns that are a
// literal, or a literal prefix and "*".
type entries []string

func (e entries) Has(name string) bool { return e.Spells(name) || e.HasAll(name) }

func (e entries) HasAll(prefix string) bool {
	return slices.ContainsFunc(e, func(pattern string) bool {
		_, isLiteral := routepattern.LiteralOf(pattern)
		stem, hasLiteralStem := routepattern.LiteralOf(strings.TrimRight(pattern, "*"))
		return !isLiteral && hasLiteralStem && strings.HasPrefix(prefix, stem)
	})
}

func (e entries) Spells(address string) bool {
	return slices.ContainsFunc(e, func(pattern string) bool {
		literal, isLiteral := routepattern.LiteralOf(pattern)
		return isLiteral && literal == address
	})
}

// matchesEveryName reports whether a pattern is a wildcard alone.
func matchesEveryName(pattern string) bool {
	return pattern == "*" || pattern == "**" || pattern == "glob:**"
}
