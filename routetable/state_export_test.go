package routetable

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestSkippedRevisionsKeepTheHistoryBeforeThem(t *testing.T) {
	t.Parallel()
	old := New()
	must(t)(old.Add("first", "null"))
	must(t)(old.Add("second", "null"))
	var exported bytes.Buffer
	export, raised := old.ExportAbove(7, Author{Command: "reseed", At: time.Now()})
	if err := export(&exported); err != nil || raised != 9 {
		t.Fatal(raised, err)
	}
	dir := t.TempDir()
	table := must2(Open(dir, nil))
	if err := table.Import(exported.Bytes(), nil); err != nil {
		t.Fatal(err)
	}
	table.Close()
	table = must2(Open(dir, nil))
	defer table.Close()
	history := table.History(0, 0)
	if table.Revision() != 9 || old.Revision() != 2 {
		t.Fatalf("the table is at revision %d and its source at %d, want 9 and 2", table.Revision(), old.Revision())
	}
	if len(history) != 3 || history[0].Command != "reseed" {
		t.Fatalf("the history is %+v, want 3 entries, the newest a reseed", history)
	}
	if table.Snapshot().Checksum() != old.Snapshot().Checksum() {
		t.Fatalf("the checksum is %v, want the source's %v", table.Snapshot().Checksum(), old.Snapshot().Checksum())
	}
	for _, dropped := range []uint64{3, 7} {
		if _, err := table.Rollback(Author{}, dropped); err == nil || !strings.Contains(err.Error(), "dropped") {
			t.Errorf("a rollback to %d: %v", dropped, err)
		}
	}
	for _, x := range []struct{ to, routes int }{{1, 1}, {8, 2}, {0, 0}, {2, 2}} {
		if must(t)(table.Rollback(Author{}, uint64(x.to))); table.Snapshot().Len() != x.routes {
			t.Errorf("%d routes after a rollback to %d", table.Snapshot().Len(), x.to)
		}
	}
}
