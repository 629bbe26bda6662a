package dataplane_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// fate is what has become of some jobs, which are numbered from 0.
type fate struct {
	done map[string][]int // the jobs that each pool has accepted, in that order
	told []string         // the sender's outcome for each job

	// These say what an expected fate leaves open.
	isSplit     bool // the pools a and b may share their jobs in any way
	isToldInSum bool // only the number of each outcome is known

	// orderKey gives the same text for the jobs that must keep their order at a pool. If it is nil,
	// all must.
	orderKey func(job int) string
}

// noOrder is the orderKey of jobs that are retried, or change workers.
func noOrder(job int) string { return fmt.Sprint(job) }

// keepsOrder reports whether a pool may do some jobs in this order.
func (f fate) keepsOrder(jobs []int) bool {
	latest := map[string]int{}
	for _, job := range jobs {
		key := ""
		if f.orderKey != nil {
			key = f.orderKey(job)
		}
		if job < latest[key] {
			return false
		}
		latest[key] = job
	}
	return true
}

// allAccepted is the fate of n jobs that some pools do.
func allAccepted(n int, done map[string][]int) fate {
	f := fate{done: map[string][]int{}, told: slices.Repeat([]string{"accepted"}, n)}
	for pool, jobs := range done {
		f.done[pool] = slices.Clone(jobs)
	}
	return f
}

// move gives those of the jobs that one pool has to another. That gets no second copy.
func (f *fate) move(from, to string, jobs ...int) {
	for _, job := range jobs {
		if slices.Contains(f.done[from], job) {
			f.drop(from, job)
			f.done[to] = slices.Compact(slices.Sorted(slices.Values(append(f.done[to], job))))
		}
	}
}

// drop takes a job from a pool.
func (f *fate) drop(pool string, job int) {
	f.done[pool] = slices.DeleteFunc(f.done[pool], func(n int) bool { return n == job })
}

// differences lists how got departs from f, which is the expected fate.
func (f fate) differences(got fate) (lines []string) {
	differs := func(what string, got, want any) {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			lines = append(lines, fmt.Sprintf("%s %v, want %v", what, got, want))
		}
	}
	sorted := func(jobs ...[]int) []int { return slices.Sorted(slices.Values(slices.Concat(jobs...))) }
	pools := slices.AppendSeq(slices.Collect(maps.Keys(f.done)), maps.Keys(got.done))
	for _, pool := range slices.Compact(slices.Sorted(slices.Values(pools))) {
		if !f.isSplit || (pool != "a" && pool != "b") {
			differs(pool+" did", sorted(got.done[pool]), f.done[pool])
		}
		if !f.keepsOrder(got.done[pool]) {
			lines = append(lines, fmt.Sprint(pool, " did its jobs out of order: ", got.done[pool]))
		}
	}
	if f.isSplit {
		differs("a and b together did", sorted(got.done["a"], got.done["b"]), sorted(f.done["a"], f.done["b"]))
		if len(got.done["b"]) == 0 {
			lines = append(lines, "b got no share")
		}
	}
	if f.isToldInSum {
		differs("the sender was told, in any order,", slices.Sorted(slices.Values(got.told)), slices.Sorted(slices.Values(f.told)))
	} else {
		differs("the sender was told", got.told, f.told)
	}
	return lines
}

func (f fate) String() string {
	var parts []string
	for _, pool := range slices.Sorted(maps.Keys(f.done)) {
		parts = append(parts, fmt.Sprint(pool, " ", f.done[pool]))
	}
	return strings.Join(parts, ", ")
}
