//go:build heavy

package routetable

import (
	"fmt"
	"strings"
	"testing"
)

// The bound is 64 MiB, and the race detector needs many seconds to copy that much repeatedly.
func TestHistoryIsBoundedInBytes(t *testing.T) {
	table := New()
	note := strings.Repeat("n", 60<<10)
	var rows []Route
	for i := range 600 {
		r := NewRoute(fmt.Sprint("a", i), "h")
		r.Note = note
		rows = append(rows, r)
	}
	ok := must(t)
	for range 4 { // each load undoes to 36 MB, but the first
		ok(table.Apply(Op{Verb: VerbLoad, Routes: rows}))
		for i := range rows {
			rows[i].Order++
		}
	}
	if n := table.history.bytes; n > historyUndoBytes || n < historyUndoBytes/2 {
		t.Errorf("got %d bytes of undo", n)
	}
	if n := len(table.History(0, 0)); n != 4 {
		t.Errorf("got %d revisions listed, want 4", n)
	}
	for _, r := range table.History(0, 0) {
		if r.Gone != (r.Revision < 3) {
			t.Errorf("revision %d: gone is %v", r.Revision, r.Gone)
		}
	}
	_, err := table.Rollback(Author{}, 2)
	wantRefused(t, err, "the history reaches back to revision 3 only: the routes that changes after 2 removed exceed its size limit (64 MiB in all)")
	ok(table.Rollback(Author{}, 3))

	// One change that is over the bound alone.
	for i := range 600 {
		r := NewRoute(fmt.Sprint("b", i), "h")
		r.Note = note
		rows = append(rows, r)
	}
	ok(table.Apply(Op{Verb: VerbLoad, Routes: rows}))
	ok(table.Clear())
	if table.history.bytes != 0 {
		t.Errorf("got %d bytes of undo, want none", table.history.bytes)
	}
	_, err = table.Rollback(Author{}, table.Revision()-1)
	wantRefused(t, err, fmt.Sprintf("back to revision %d only", table.Revision()))
	ok(table.Add("A", "h"))
	ok(table.Rollback(Author{}, table.Revision()-1))
	if table.Snapshot().Len() != 0 {
		t.Errorf("got %d rows", table.Snapshot().Len())
	}
}
