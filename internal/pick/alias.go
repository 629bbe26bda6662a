package pick

import (
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// IsAlias reports whether a route from name to hop only joins two spellings of one address: it adds
// queue://, or removes a leading slash. Receivers may attach under either spelling, so the alias and the
// name's own receivers count as one route.
func IsAlias(name string, hop *routetable.Hop) bool {
	if hop == nil || hop.Scheme != "route" {
		return false
	}
	other := strings.TrimPrefix(hop.LookupName(), "queue://")
	return hop.LookupName() != name && (other == name || other == strings.TrimPrefix(name, "/"))
}
