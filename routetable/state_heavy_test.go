//go:build heavy

package routetable

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// TestJournalIsCompacted edits until snapshots have taken the journal's place a few times, while edits go on.
func TestJournalIsCompacted(t *testing.T) {
	dir := t.TempDir()
	do, table := must(t), openTable(t, dir)
	note := strings.Repeat("n", 30_000)
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range 900 {
		do(table.Replace(fmt.Sprintf("row-%d", rnd.IntN(50)), fmt.Sprintf("h%d", i), WithNote(note)))
	}
	want := kept(table.Snapshot())
	if err := table.Close(); err != nil {
		t.Fatal(err)
	}
	if size := table.state.journal.Size(); size > 3*leastJournal {
		t.Errorf("the journal has %d bytes", size)
	}
	again := openTable(t, dir)
	defer again.Close()
	if got := kept(again.Snapshot()); got != want {
		t.Error("the table is another")
	}
}
