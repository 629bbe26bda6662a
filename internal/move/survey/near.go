package survey

import (
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// Spellings returns the names by which routes can match the report's addresses, as far as the
// survey knows them. An exchange appears with one of its routing keys.
func (r *Report) Spellings() map[string]bool {
	all := map[string]bool{}
	for _, a := range r.Addresses {
		for _, e := range slices.Concat(a.Senders, a.Receivers) {
			all[e.Way.Address] = true
			all[e.Way.Name] = true
		}
	}
	delete(all, "")
	return all
}

// HasExchangeOf reports whether a pattern spells some routing keys of a surveyed exchange.
func (r *Report) HasExchangeOf(pattern string) bool {
	name := WithoutRoutingKey(pattern)
	_, found := slices.BinarySearchFunc(r.Addresses, name, func(a *Address, name string) int { return strings.Compare(a.Address, name) })
	return found && name != pattern && KindOfName(pattern) == Exchange
}

// maxTypos is how many letters of a pattern may be wrong. The limit is lower for a short pattern.
const maxTypos = 2

// Near suggests an address for a pattern that matches none. It returns "" if no address is similar.
func (r *Report) Near(pattern string) (nearest string) {
	stem := pattern
	isWildcard := false
	if i := strings.IndexAny(pattern, "*%"); i >= 0 {
		stem = pattern[:i]
		isWildcard = true
	}
	stem = bareName(stem)
	least := min(maxTypos, len(stem)/3) + 1
	for _, a := range r.Addresses {
		name := bareName(a.Address)
		if isWildcard {
			name = name[:min(len(name), len(stem))]
		}
		if a.Kind == Temporary || stem == "" || max(len(name)-len(stem), len(stem)-len(name)) >= least {
			continue
		}
		if d := levenshtein.ComputeDistance(stem, name); d < least {
			nearest = a.Address
			least = d
		}
	}
	return nearest
}

// bareName returns an address in lower case, without a prefix or a path.
func bareName(address string) string {
	address = strings.TrimSuffix(address, "/")
	return strings.ToLower(address[strings.LastIndexByte(address, '/')+1:])
}
