package amqp

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/store/spool"
)

// keepBesideOthers keeps n messages of 100 kB in a budget of 16 MiB, of which others hold some MiB.
func keepBesideOthers(t *testing.T, n int, held, spoolLimit int64) *ReadAhead {
	budget := memory.New(16 << 20)
	budget.Account("others").Add(held << 20)
	r := &ReadAhead{Account: budget.Account("amqp"), Shelf: spool.Shelf{Store: &spool.Store{Limit: spoolLimit}}}
	t.Cleanup(r.Clear)
	for range n {
		k := &Kept{Payload: make([]byte, 100_000)}
		r.Keep(k)
		r.Spill(k)
	}
	return r
}

func TestReadAheadSpoolsWhileOthersHoldTheBudget(t *testing.T) {
	for _, x := range []struct{ n, held, want int }{{1, 8, 20}, {300, 14, 20}, {200, 20, 20}, {300, 20, 0}} {
		if got := keepBesideOthers(t, x.n, int64(x.held), 2*spool.FileSize).Credit(0); got != x.want {
			t.Errorf("%+v: the credit is %d", x, got)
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
	check(keepBesideOthers(t, 300, 20, 2*spool.FileSize), "check limits.memory")
	check(keepBesideOthers(t, 1, 14, 0), "the spool is full; check limits.spool")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	check(keepBesideOthers(t, 1, 14, spool.FileSize), syscall.ENOENT.Error())
}
