package app

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/store/journal"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// stateDisk reports that the state directory refuses edits, from the first refusal until it takes
// an edit or a test file again. It also has a deleted directory written again, and reports if that fails.
type stateDisk struct {
	dir     string
	table   *routetable.Table
	rewrite func() error                // see App.rewriteLostState
	refusal atomic.Pointer[diskRefusal] // nil while the disk works
	loss    atomic.Pointer[error]       // why a deleted directory cannot be written again, or nil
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

func (d *stateDisk) checkLoss() {
	if err := d.rewrite(); err != nil {
		d.loss.Store(&err)
	} else if d.loss.Swap(nil) != nil {
		d.refusal.Store(nil)
	}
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
	if _, err := os.Stat(d.dir); err != nil || d.loss.Load() != nil {
		d.checkLoss() // An operator who asks before a restart must not have to wait for the next check.
	}
	loss := d.loss.Load()
	if loss != nil && errors.Is(*loss, journal.ErrMoved) {
		return []problem.Problem{{
			Severity: problem.SeverityError, Type: problem.TypeDisk, Name: "state", State: "failing",
			Reason: "edits are refused, and a restart in the old place would lose the table",
			Error:  oneLine(*loss),
			Advice: "move the folder back, or restart the router in its new place",
		}}
	}
	if loss != nil {
		return []problem.Problem{{
			Severity: problem.SeverityError, Type: problem.TypeDisk, Name: "state", State: "failing",
			Reason: "a restart would lose the table: its state directory is gone, and cannot be written again",
			Error:  oneLine(*loss),
			Advice: "do not restart; save the table with routectl backup FILE, and make that path free and writable",
		}}
	}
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
