//go:build heavy

package dataplane_test

import (
	"slices"
	"testing"
	"time"
)

func TestWorkersAtSeveralMembersShareJobs(t *testing.T) {
	const ms = time.Millisecond
	even := func(workers, jobs int) []int { return slices.Repeat([]int{jobs}, workers) }
	for name, c := range map[string]struct {
		workers []shiftWorker
		senders []shiftSender
		want    []int
		slack   int
	}{
		"a large credit does not keep them at the sender's member": {
			slices.Concat(workersAt(1, 1, 1000, 40*ms), workersAt(2, 3, 1000, 40*ms)), []shiftSender{{1, 120, 0}}, even(4, 30), 1,
		},
		"nor does a backlog stay there": {
			slices.Concat(workersAt(0, 10, 1, time.Second), workersAt(1, 10, 1, time.Second)), []shiftSender{{0, 400, 0}}, even(20, 20), 1,
		},
		"a large group shares with the other members": {
			slices.Concat(workersAt(0, 70, 1000, 40*ms), workersAt(1, 30, 1000, 40*ms)), []shiftSender{{0, 500, 0}}, even(100, 5), 1,
		},
		"light traffic is shared too": {
			slices.Concat(workersAt(0, 2, 1, 40*ms), workersAt(1, 2, 1000, 40*ms)), []shiftSender{{0, 40, 30 * ms}}, even(4, 10), 0,
		},
		"idle workers elsewhere take turns": {
			slices.Concat(workersAt(1, 1, 1000, ms), workersAt(2, 3, 1000, ms)), []shiftSender{{0, 120, 10 * ms}}, even(4, 30), 1,
		},
		"a worker without credit gets nothing": {
			slices.Concat(workersAt(0, 1, 0, ms), workersAt(1, 1, 1000, ms)), []shiftSender{{0, 90, 0}}, []int{0, 90}, 0,
		},
		"a worker that keeps up holds more": {
			slices.Concat(workersAt(0, 1, 1000, ms/20), workersAt(1, 1, 1000, ms/20)), slices.Repeat([]shiftSender{{0, 750, ms / 4}}, 4),
			[]int{2000, 1000}, 100, // They share until the local one has shown its pace, by 1,024 jobs.
		},
	} {
		t.Run(name, func(t *testing.T) {
			shift{workers: c.workers, senders: c.senders}.play(t, 3).mustShare(t, c.slack, c.want...)
		})
	}
}
