package routetable

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// rehearsalOwner is beyond the owner of any page of a real table, so a rehearsal copies every page
// that it writes to.
const rehearsalOwner persistent.Owner = 1 << 63

// Rehearse returns what [Table.Apply] would do to a table that is at s, and changes nothing. The
// Change has the revision and the generation of s. A rollback cannot be rehearsed.
func (s *Snapshot) Rehearse(ops ...Op) (Change, error) {
	fork := *s
	fork.caches, fork.emptied = newCaches(), &emptied{}
	fork.index.paths, fork.index.grams = s.index.paths.clone(), s.index.grams.clone()
	t := &Table{owner: rehearsalOwner}
	for _, c := range s.chunks {
		t.arena.lastID = max(t.arena.lastID, c.id)
	}
	t.resume(&fork)
	_, c, err := newEdit(t, t.Snapshot()).run(ops)
	c.Revision, c.Generation = s.revision, s.generation
	return c, err
}

// clone returns a copy of the bits, while the table's writer may be setting more. The counts are the
// writer's, and are not read.
func (f *filter) clone() *filter {
	if f == nil {
		return nil
	}
	c := &filter{bits: make([]atomic.Uint64, len(f.bits))}
	for i := range f.bits {
		c.bits[i].Store(f.bits[i].Load())
	}
	return c
}
