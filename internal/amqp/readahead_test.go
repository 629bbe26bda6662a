package amqp

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/store/spool"
)

// keepBesideOthers keeps one message of 1 MiB in a budget of 16 MiB, of which others hold some MiB.
func keepBesideOthers(t *testing.T, held, spoolLimit int64) *ReadAhead {
	budget := memory.New(16 << 20)
	budget.Account("others").Add(held << 20)
	r := &ReadAhead{Account: budget.Account("amqp"), Shelf: spool.Shelf{Store: &spool.Store{Limit: spoolLimit}}}
	t.Cleanup(r.Clear)
	k := &Kept{Payload: make([]byte, 1<<20)}
	r.Keep(k)
	r.Spill(k)
	return r
}

func TestReadAheadSpoolsUntilOthersOverrunTheBudget(t *testing.T) {
	for held, want := range map[int64]int{0: 3, 14: 1, 18: 0} {
		if got := keepBesideOthers(t, held, spool.FileSize).Credit(0); got != want {
			t.Errorf("with %d MiB used, the credit is %d, want %d", held, got, want)
		}
	}
}

func TestAFullReadAheadNamesItsLimit(t *testing.T) {
	check := func(r *ReadAhead, want string) {
		t.Helper()
		if why := r.WhyFull().Error(); !r.IsFull() || !strings.Contains(why, "expires: "+want) {
			t.Errorf("full: %v, because %q; want %q", r.IsFull(), why, want)
		}
	}
	check(keepBesideOthers(t, 18, spool.FileSize), "check limits.memory")
	check(keepBesideOthers(t, 14, 0), "the spool is full; check limits.spool")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	check(keepBesideOthers(t, 14, spool.FileSize), syscall.ENOENT.Error())
}
