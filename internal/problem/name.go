package problem

import (
	"fmt"
	"slices"
	"strings"
)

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

// ListSome names the first few of some addresses, for the name of a problem.
func ListSome(addresses []string) string { return ListFirst(addresses, someAddresses) }

// ListFirst lists up to most of the names in sorted order, and counts the rest.
func ListFirst(names []string, most int) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
