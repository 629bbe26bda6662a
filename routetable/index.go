package routetable

import (
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// entryOf returns the index entry for a route. Only learned routes are indexed by origin.
func entryOf(slot uint32, p *pattern.Pattern, origin string) index.Entry {
	if !Learned(origin) {
		origin = ""
	}
	return index.Entry{Slot: slot, Pattern: p, Origin: origin}
}

// entry is entryOf for a compiled route that has its slot.
func (r *Route) entry() index.Entry { return entryOf(slotOf(r.ID), r.compiled.pattern, r.Origin) }

// indexedRoutes gives the index access to the routes of a snapshot.
type indexedRoutes struct{ snapshot *Snapshot }

func (x indexedRoutes) Entry(slot uint32) index.Entry { return x.snapshot.peekRoute(slot).entry() }

func (x indexedRoutes) EachWild(f func(slot uint32, p *pattern.Pattern)) {
	var scratch routeScratch
	for rec := range x.snapshot.records {
		if rec.isWild() && scratch.recompilePattern(rec) == nil {
			f(rec.slot(), &scratch.pattern)
		}
	}
}

// textKind returns the kind of index key under which the routes of a pattern are found.
func textKind(text string) index.Kind {
	if pattern.IsPlain(text) {
		return index.Exact
	}
	return index.Text
}
