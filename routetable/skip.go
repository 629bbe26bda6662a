package routetable

import (
	"fmt"
	"io"
	"slices"
)

// ExportAbove is [Table.Export] with a revision above a given one, which other tables may have used.
// The history lists that as a change by the author. Earlier revisions can still be rolled back to,
// and the numbers in between cannot.
func (t *Table) ExportAbove(revision uint64, a Author) (export func(io.Writer) error, raised uint64) {
	export = t.export(func(s *Snapshot, entries []*historyEntry) []*historyEntry {
		// The listed entry needs an unused revision before it, to be compared with.
		unused, nothing := max(revision, s.revision)+1, undo{byte(s.match)}.withShifts(nil)
		skip := &historyEntry{Revision: Revision{Revision: unused, At: a.At, Removed: int(unused - s.revision)}, unlisted: true, undo: nothing}
		raised = unused + 1
		s.revision = raised
		listed := Revision{Revision: raised, At: a.At, User: cut(a.User, historyTextBytes), From: cut(a.From, historyTextBytes), Command: cutCommand(a.Command)}
		return slices.Concat(entries, []*historyEntry{skip, {Revision: listed, undo: nothing}})
	})
	return export, raised
}

// skipped returns by how much an unlisted entry raises the revision. Such an entry removes no route,
// so that field holds the number, and older releases can still read the entry.
func (x *historyEntry) skipped() uint64 { return uint64(x.Removed) }

func errSkipped(revision uint64, skip *historyEntry) error {
	return &RefusedError{
		What:  fmt.Sprintf("revision %d was dropped when the cluster's log was reseeded", revision),
		Where: "revision", Hint: fmt.Sprintf("the last one before it is %d", skip.from()),
	}
}
