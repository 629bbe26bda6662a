package memory

import (
	"errors"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func TestTheDefaultIsAShareOfTheSmallerMemory(t *testing.T) {
	has := func(n uint64) func() (uint64, error) { return func() (uint64, error) { return n, nil } }
	none := func() (uint64, error) { return 0, errors.New("no limit") }
	for name, c := range map[string]struct{ got, want int64 }{
		"the cgroup is smaller":  {shareOf(has(500*mib), has(1000*mib)), 300 * mib},
		"the machine is smaller": {shareOf(has(1<<62), has(1000*mib)), 600 * mib},
		"there is no cgroup":     {shareOf(none, has(1000*mib)), 600 * mib},
		"nothing is known":       {shareOf(none, none), assumedMemory / 5 * 3},
		"the cgroup is tiny":     {shareOf(has(mib), none), MinLimit},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %d, want %d", name, c.got, c.want)
		}
	}
	if got := New(0).Limit(); got != Default() {
		t.Errorf("New(0) has the limit %d, want %d", got, Default())
	}
}

func TestAccountsAddUpToTheThresholds(t *testing.T) {
	b := New(100 * mib)
	for _, step := range []struct {
		protocol    string
		add         int64
		tight, full bool
	}{
		{"amqp", 50*mib - 1, false, false},
		{"events", 1, true, false},
		{"amqp", 25 * mib, true, true},
		{"events", -1, true, false},
	} {
		b.Account(step.protocol).Add(step.add)
		if b.Tight() != step.tight || b.Full() != step.full {
			t.Errorf("at %d bytes: tight %v, full %v", b.Used(), b.Tight(), b.Full())
		}
	}
	if got, want := b.ByProtocol(), map[string]int64{"amqp": 75*mib - 1, "events": 0}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAnIdleWindowGivesWayToAnotherProtocol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(160 * mib)
		window, other := b.Account("events"), b.Account("amqp")
		var rounds atomic.Int64
		remove := b.OnTight(func() {
			rounds.Add(1)
			window.Add(min(b.WindowLimit(window.Used())-window.Used(), 0))
		})
		defer remove()
		window.Add(60 * mib)
		for _, step := range []struct{ add, window int64 }{{19, 60}, {1, 40}, {100, 10}, {-120, 10}} {
			other.Add(step.add * mib)
			time.Sleep(time.Second)
			if got := window.Used(); got != step.window*mib {
				t.Errorf("beside %d MiB the window keeps %d MiB, want %d", other.Used()/mib, got/mib, step.window)
			}
		}
		before := rounds.Load()
		time.Sleep(time.Minute)
		if rounds.Load() != before {
			t.Error("trimming goes on though the budget is not tight")
		}
	})
}

func TestMemoryIsReleasedAfterALoadAndThenLeftAlone(t *testing.T) {
	for name, c := range map[string]struct {
		samples []sample // in MiB
		want    int      // the index of the first of two releases, or -1
	}{
		"an idle router":          {[]sample{{0, 10, 0}, {0, 10, 0}, {0, 11, 1}, {0, 11, 1}}, -1},
		"a steady load":           {[]sample{{90, 200, 100}, {80, 200, 200}, {90, 200, 300}, {70, 200, 400}}, -1},
		"a short lull":            {[]sample{{90, 200, 100}, {1, 200, 110}, {90, 200, 300}, {1, 200, 310}}, -1},
		"a light load stays":      {[]sample{{90, 200, 100}, {1, 200, 110}, {1, 200, 120}, {1, 20, 130}, {1, 20, 140}, {1, 20, 150}, {1, 20, 160}}, 2},
		"garbage beside messages": {[]sample{{0, 200, 300}, {0, 200, 300}, {0, 200, 300}, {0, 200, 300}, {0, 200, 300}}, 2},
	} {
		var e ebb
		e.reset(sample{retained: 10 * mib})
		for i, s := range c.samples {
			s = sample{s.peak * mib, s.retained * mib, s.allocated * mib}
			got := e.observe(s)
			if got != (c.want >= 0 && i >= c.want && i <= c.want+2*repeats && (i-c.want)%2 == 0) {
				t.Errorf("%s: sample %d: release is %v", name, i, got)
			}
			if got {
				e.reset(s)
			}
		}
	}
}
