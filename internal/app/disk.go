package app

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// stateDisk reports that the state directory refuses edits, from the first refusal until it takes
// an edit or a test file again.
type stateDisk struct {
	dir     string
	table   *routetable.Table
	refusal atomic.Pointer[diskRefusal] // nil while the disk works
}

type diskRefusal struct {
	cause    error
	revision uint64    // the table's revision at the refusal
	testFrom time.Time // when a test file begins to count as a recovery
}

func (d *stateDisk) noteRefusal(cause error) {
	r := &diskRefusal{cause: cause, revision: d.table.Snapshot().Revision()}
	if d.takesTestFile() { // The edit was larger than the free space, or only the journal is affected.
		r.testFrom = time.Now().Add(time.Minute)
	}
	d.refusal.Store(r)
}

// present returns the latest refusal, or nil if there is none or an edit has succeeded since.
func (d *stateDisk) present() *diskRefusal {
	if r := d.refusal.Load(); r != nil && r.revision == d.table.Snapshot().Revision() {
		return r
	}
	return nil
}

func (d *stateDisk) checkRecovery() {
	if r := d.present(); r != nil && time.Now().After(r.testFrom) && d.takesTestFile() {
		d.refusal.CompareAndSwap(r, nil)
	}
}

func (d *stateDisk) takesTestFile() bool {
	name := filepath.Join(d.dir, "write-test")
	defer os.Remove(name)
	return os.WriteFile(name, make([]byte, 4096), 0o600) == nil
}

func (d *stateDisk) problems() []problem.Problem {
	r := d.present()
	if r == nil {
		return nil
	}
	return []problem.Problem{{
		Severity: problem.SeverityError, Type: problem.TypeDisk, Name: "state", State: "failing",
		Reason: "the state directory refuses edits",
		Error:  oneLine(r.cause),
		Advice: "free some space on its disk, or make it writable; no restart is needed",
	}}
}
