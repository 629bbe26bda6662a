package admin

import "slices"

// NameParts holds the facts of a problem's name as fields, for programs.
type NameParts struct {
	// Addresses is set if the name lists addresses, or names one receiver of an address.
	Addresses []string `json:"addresses,omitempty"`
	// Connection is that of the one receiver.
	Connection uint64 `json:"connection,omitempty"`
	// HasRoute is set for an unrouted name whose routes lead to no receiver.
	HasRoute bool `json:"hasRoute,omitempty"`
}

// someAddresses is how many addresses the name of a problem lists.
const someAddresses = 3

// NamedAfter returns the problem with a name that lists the first few of some addresses.
func (p Problem) NamedAfter(addresses []string) Problem {
	p.Name = ListSome(addresses)
	sorted := slices.Compact(slices.Sorted(slices.Values(addresses)))
	p.Addresses = slices.Clone(sorted[:min(len(sorted), someAddresses)])
	return p
}

func (n NameParts) addTo(e Entity) {
	if n.Addresses != nil {
		e["addresses"] = listOf(n.Addresses)
	}
	if n.Connection != 0 {
		e["connection"] = n.Connection
	}
	if n.HasRoute {
		e["hasRoute"] = true
	}
}

func namePartsOf(e Entity) (n NameParts) {
	n.Addresses, _ = Arguments(e).Texts("addresses")
	n.Connection, _ = e["connection"].(uint64)
	n.HasRoute, _ = e["hasRoute"].(bool)
	return n
}
