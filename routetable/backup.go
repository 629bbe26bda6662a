package routetable

import (
	"io"
	"maps"
	"slices"
	"strings"
)

// Backup returns a function that writes all that a state directory would keep of the table as it is
// now, for [Table.Restore]. The function writes the same bytes each time, and delays no change.
func (t *Table) Backup() func(io.Writer) error {
	t.editMu.Lock()
	s, ids, nextPos, entries := t.snapshot.Load(), idSource{serial: t.ids.serial}, t.nextPos, slices.Clone(t.history.entries)
	t.editMu.Unlock()
	return func(w io.Writer) error { return writeExport(w, s, durable, ids, nextPos, entries) }
}

// Restore replaces all that the table has by what [Table.Backup] wrote, as [Table.Import] does.
//
// If the backup is of a mirror, source is the [Table.Export] of the table that it followed; else it is
// nil. The result is then no mirror. It is that table with its history, and the mirror's own routes.
func (t *Table) Restore(backup, source []byte) error {
	r, err := readExport(backup)
	if err != nil {
		return err
	}
	if source != nil {
		r.finish()
		mirror := r.t.Snapshot()
		if r, err = readExport(source); err != nil {
			return err
		}
		r.finish()
		r = newReplay(r.t)
		r.e.takeOwnPart(mirror)
	}
	return t.become(r)
}

// takeOwnPart adds what a mirror has besides the routes of its source. Each route goes before the
// mirrored one that it preceded. It is left out if it has the pattern and address of a mirrored one.
func (e *edit) takeOwnPart(mirror *Snapshot) {
	if mirror.marks[ownMatchMark] != "" {
		e.s.match = MatchFirst
	}
	e.s.marks = maps.Clone(mirror.marks)
	maps.DeleteFunc(e.s.marks, func(name, _ string) bool { return strings.HasPrefix(name, "mirror.") })

	var waiting []placement
	putBefore := func(next record) {
		for _, p := range waiting {
			r := p.newRoute()
			if e.find(r.Pattern, p.route.key(), r.Origin) != nil {
				continue
			}
			var anchor *Route
			if next != nil && next.order() == p.route.order() {
				anchor = e.find(next.pattern(), next.key(), OriginOperator)
			}
			if anchor != nil {
				r.pos = e.posBeside(anchor, true)
			} else {
				r.pos = e.lastPos()
			}
			e.put(r)
		}
		waiting = waiting[:0]
	}
	for rec := range mirror.records {
		if Shared(rec.origin()) {
			putBefore(rec)
		} else {
			waiting = append(waiting, placement{route: rec})
		}
	}
	putBefore(nil)
}
