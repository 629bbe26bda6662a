package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// rehearsalOwner is greater than the owner of any page of a real table, so a rehearsal copies every
// page that it writes to.
const rehearsalOwner persistent.Owner = 1 << 63

// dryRun rehearses [Table.Apply] on s. It returns the change that the ops would make, and
// changes nothing. The Change has the revision and the generation of s. It cannot rehearse a
// rollback.
func (s *Snapshot) dryRun(ops ...Op) (Change, error) {
	_, c, err := s.newRehearsal(history{}).rehearse(ops)
	return c, err
}

// After returns the snapshot that [Table.Apply] would produce from s, and changes nothing. It reads
// every route.
//
// It serves the router itself.
func (s *Snapshot) After(ops ...Op) (*Snapshot, error) {
	after, _, err := s.newRehearsal(history{}).rehearse(ops)
	return after, err
}

// Draft is an edit of a copy of a table that is never finished. It lets a caller plan each op of a
// batch from the result of those before it, at the cost of one [Snapshot.After] for all.
//
// It serves the router itself.
type Draft struct{ edit *edit }

// Draft begins a draft of s.
//
// It serves the router itself.
func (s *Snapshot) Draft() Draft { return Draft{s.newRehearsal(history{})} }

// Apply applies an op. It omits the checks that concern a whole edit, such as that for cycles.
func (d Draft) Apply(op Op) error { return d.edit.do(&op) }

// RowsOf is [Snapshot.RowsOf] for the table after the ops so far.
func (d Draft) RowsOf(pattern string, most int) (routes []*Route, ok bool) {
	return d.edit.snapshot.RowsOf(pattern, most)
}

// Rehearsal is the result of a dry run, in which an edit is made on a copy of the table.
//
// It serves the router itself.
type Rehearsal struct {
	// Before and After are the table before and after the edit. They are the same snapshot if the
	// edit changes nothing.
	Before, After *Snapshot
	// Change describes the edit. It has the revision and the generation of Before.
	Change Change
}

// Rehearse returns what a [Request] with this plan would do, and changes nothing. It can rehearse a
// rollback.
//
// It serves the router itself.
func (t *Table) Rehearse(plan func(*Snapshot) ([]Op, error)) (r Rehearsal, err error) {
	var past history
	r.Before, past = t.published()
	ops, err := plan(r.Before)
	if err != nil {
		return r, err
	}
	e := r.Before.newRehearsal(past)
	e.table.watched.Store(t.watched.Load())
	r.After, r.Change, err = e.rehearse(ops)
	if !r.Change.Changed() {
		r.After = r.Before
	}
	return r, err
}

// published returns the current snapshot, and a copy of the history that leads to it.
func (t *Table) published() (*Snapshot, history) {
	t.mu.Lock()
	defer t.mu.Unlock()
	past := t.history
	past.entries = slices.Clone(past.entries)
	return t.snapshot.Load(), past
}

// rehearse runs the ops of a rehearsal.
func (e *edit) rehearse(ops []Op) (*Snapshot, Change, error) {
	after, c, err := e.run(ops)
	if after != nil {
		after.lastRehearsal = e.table.owner
	}
	c.Revision = e.base.revision
	c.Generation = e.base.generation
	return after, c, err
}

// newRehearsal begins an edit of a copy of s.
func (s *Snapshot) newRehearsal(past history) *edit {
	fork := *s
	fork.caches = newCaches()
	fork.emptied = &emptied{}
	fork.index = s.index.Fork()
	fork.recent.list = slices.Clip(s.recent.list) // A rehearsal must not append into the live table's list.
	t := &Table{owner: max(rehearsalOwner, s.lastRehearsal), history: past}
	for _, c := range s.chunks {
		t.arena.lastID = max(t.arena.lastID, c.id)
	}
	t.resume(&fork)
	return newEdit(t, t.Snapshot())
}
