package memory

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAMeterCountsInStepsAndReturnsToZero(t *testing.T) {
	a := New(64 * mib).Account("relay")
	m := Meter{Account: a}
	for _, step := range []struct{ size, want int }{{100, 0}, {grain, grain}, {mib + 5, mib}, {0, 0}} {
		if m.Set(step.size); a.Used() != int64(step.want) {
			t.Errorf("%d bytes are counted as %d, want %d", step.size, a.Used(), step.want)
		}
	}
}

func TestAnyNumberOfQueuesStaysBelowTheLimit(t *testing.T) {
	for _, n := range []int{1, 40, 1000} {
		a := New(256 * mib).Account("relay")
		sizes := make([]int, n)
		for range 256 {
			for i := range sizes {
				if a.Fits(sizes[i] + mib) {
					sizes[i] += mib
					a.Add(mib)
				}
			}
		}
		if used := a.Used(); used < 112*mib || used > 224*mib || !a.Fits(Light) {
			t.Errorf("%d queues hold %d MiB", n, used/mib)
		}
	}
}

func TestLargeMessagesTakeTurnsWhileTheBudgetIsTight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(16 * mib).Account("events")
		first, second := &Intake{Account: a}, &Intake{Account: a}
		want := func(why string, in *Intake, size int, admitted bool) {
			t.Helper()
			if in.Admit(size) != admitted {
				t.Errorf("%s: admitted is %v", why, !admitted)
			}
		}
		a.Add(15 * mib)
		want("one message is finished even in a full budget", first, 4*mib, true)
		want("a second waits", second, mib, false)
		want("a light one does not", second, Light, true)
		time.Sleep(turnLease)
		want("a turn does not lapse in a full budget", second, mib, false)
		a.Add(-7 * mib)
		want("it lapses otherwise", second, mib, true)
		want("its holder then waits like others", first, 4*mib, false)
		second.Finish(0)
		want("a finished turn is free", first, 4*mib, true)
		a.Add(-8 * mib)
		want("nobody waits in a budget that is not tight", second, mib, true)
	})
}

func TestReadAllWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(16 * mib).Account("components")
		a.Add(15 * mib)
		other := &Intake{Account: a}
		other.Admit(mib)
		body := bytes.Repeat([]byte("0123456"), 100_000)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := a.ReadAll(ctx, bytes.NewReader(body), -1, len(body)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a turn: %v", err)
		}
		time.AfterFunc(time.Second, func() { other.Finish(0) })
		if got, err := a.ReadAll(t.Context(), bytes.NewReader(body), int64(len(body)), mib); !bytes.Equal(got, body) {
			t.Errorf("%d bytes of %d: %v", len(got), len(body), err)
		}
		if a.Used() != 15*mib || a.budget.turns.reserved != 0 {
			t.Errorf("%d bytes are used, %d reserved", a.Used(), a.budget.turns.reserved)
		}
	})
}
