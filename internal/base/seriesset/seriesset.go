package seriesset

import (
	"cmp"
	"slices"
)

// Claim says how much a name needs a series.
type Claim uint8

// A name takes the series of another only if its claim is stronger, so equals do not take turns.
const (
	Gone      Claim = iota // nothing uses it
	Lingering              // only a connection is left, which closes when it is idle
	InUse
)

// Handover gives the series of one name to another.
type Handover struct{ From, To string }

// Reassign returns the series that holders give up to the names that wait for one. A name without an
// entry in claims is gone.
func Reassign(holders, waiting []string, claims map[string]Claim) (all []Handover) {
	weakestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(claims[a], claims[b]), cmp.Compare(a, b)) }
	holders = slices.SortedFunc(slices.Values(holders), weakestFirst)
	waiting = slices.Compact(slices.SortedFunc(slices.Values(waiting), weakestFirst))
	slices.Reverse(waiting)
	for i := range min(len(holders), len(waiting)) {
		if claims[waiting[i]] > claims[holders[i]] {
			all = append(all, Handover{From: holders[i], To: waiting[i]})
		}
	}
	return all
}
