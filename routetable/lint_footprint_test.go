package routetable

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
)

func liveBytes() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// The test is not parallel, because it measures the heap of the process.
func TestLintAndDiffHoldLessThanTheTable(t *testing.T) {
	const n, tableBytesPerRoute = 5000, 190
	scan := func(format string) *File {
		var text bytes.Buffer
		for i := range n {
			fmt.Fprintf(&text, format, i)
		}
		f, err := ScanTable("table", &text, 0)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	table := New()
	must(t)(table.Apply(Op{Verb: VerbLoad, Routes: scan("app%d/* --> amqp://broker/$2\n").Routes}))
	check := func(what string, before int) {
		t.Helper()
		const fixed = 512 << 10 // the linter's small caches
		if held := liveBytes() - before; held > fixed+n*tableBytesPerRoute {
			t.Errorf("%s holds %d bytes for each route", what, held/n)
		}
	}

	before, warnings := liveBytes(), 0
	for range table.Snapshot().Warnings() {
		if warnings++; warnings == n {
			check("lint", before)
		}
	}
	d, err := table.PackedDiff(0, 1)
	if err != nil || d.Len() != n || warnings != n {
		t.Fatalf("got %d warnings and the error %v, want a warning and a difference for each route", warnings, err)
	}
	check("the difference of two revisions", before)
	runtime.KeepAlive(d)

	other := scan("app%d/* --> null\n")
	before = liveBytes()
	if d, err = table.Snapshot().PackedDiffFile(other); err != nil || d.Len() != 2*n {
		t.Fatalf("got the error %v, want every route removed and added", err)
	}
	check("the difference to a file", before)
	runtime.KeepAlive([]any{d, other, table})
}
