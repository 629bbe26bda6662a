package app

import (
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// asOrdinaryUser runs f on a thread for which the modes of files hold, also if the tests run as root.
func asOrdinaryUser(f func()) {
	const nobody = 65534
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // The thread ends with the goroutine.
		syscall.Setfsuid(nobody)
		f()
	}()
	<-done
}

func TestAChangeOfModeAloneIsNoticed(t *testing.T) {
	t.Parallel()
	f, err := os.CreateTemp("", "fingerpost-") // Others cannot enter the test's own directory.
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	path := f.Name()
	defer os.Remove(path)
	old := time.Now().Add(-time.Hour)
	if err := os.Chtimes(path, old, old); err != nil {
		t.Fatal(err)
	}
	info, _ := os.Stat(path)
	table := tableFile{path: path, seen: info, seenAt: time.Now()}
	secret := secretGroup{paths: []string{path}}
	for i, c := range []struct {
		mode     os.FileMode
		isChange bool
	}{{0o644, false}, {0o444, false}, {0, true}, {0, false}, {0o644, true}} {
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		asOrdinaryUser(func() {
			if got := secret.refresh(); got != c.isChange {
				t.Errorf("step %d: the secret has changed: %v", i, got)
			}
			if got := table.looksChanged(); got != (c.mode == 0) {
				t.Errorf("step %d: the table differs from the one that was read: %v", i, got)
			}
		})
	}
}
