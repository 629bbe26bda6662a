package keyorder

import "slices"

// Key identifies the jobs that one hash group keeps together.
type Key struct {
	Name, Pattern string // of the group
	Hash          uint64
}

// Choice is the name that a hash group has picked for a job.
type Choice struct {
	Key
	Target string
}

// queue is the state of a key that has unfinished jobs.
type queue struct {
	target      string // where the jobs that are out have gone
	out         int
	isReturning bool     // a job has returned, so those that are out may follow it; false if out is 0
	waiting     []uint64 // sorted
}

func (q *queue) admits(job uint64, target string) bool {
	return q.waiting[0] == job && (q.out == 0 || (q.target == target && !q.isReturning))
}

type jobState struct {
	choices []Choice
	isOut   bool
}

// Queues has the unfinished jobs of all keys. Its zero value is empty.
type Queues struct {
	keys map[Key]*queue
	jobs map[uint64]jobState
}

// Admit reports whether a job may be routed as its hash groups have chosen. The job then counts as out,
// and otherwise as waiting. Queues keeps the slice.
func (x *Queues) Admit(job uint64, choices []Choice) bool {
	j := x.jobs[job]
	keepsPlace := !j.isOut && slices.EqualFunc(j.choices, choices, func(a, b Choice) bool { return a.Key == b.Key })
	if !keepsPlace {
		x.Forget(job)
	}
	if len(choices) == 0 {
		return true
	}
	if !keepsPlace {
		x.wait(job, choices)
	}
	if slices.ContainsFunc(choices, func(c Choice) bool { return !x.keys[c.Key].admits(job, c.Target) }) {
		return false
	}
	for _, c := range choices {
		q := x.keys[c.Key]
		q.remove(job)
		q.target = c.Target
		q.out++
	}
	x.jobs[job] = jobState{choices: choices, isOut: true}
	return true
}

// Return makes a job that is out wait again. With othersMayFollow, no job of its key goes out until the
// others are done or have returned too. Otherwise a later one could return and go out before an earlier one.
func (x *Queues) Return(job uint64, othersMayFollow bool) {
	j := x.jobs[job]
	if !j.isOut {
		return
	}
	x.Forget(job)
	x.wait(job, j.choices)
	for _, c := range j.choices {
		q := x.keys[c.Key]
		q.isReturning = q.out > 0 && (q.isReturning || othersMayFollow)
	}
}

// Forget removes a job that holds up no other any more. It reports whether a waiting job may go now.
func (x *Queues) Forget(job uint64) (mayFreeOthers bool) {
	j := x.jobs[job]
	delete(x.jobs, job)
	for _, c := range j.choices {
		q := x.keys[c.Key]
		if j.isOut {
			q.out--
		} else {
			q.remove(job)
		}
		q.isReturning = q.isReturning && q.out > 0
		mayFreeOthers = mayFreeOthers || (len(q.waiting) > 0 && (q.out == 0 || !j.isOut))
		if q.out == 0 && len(q.waiting) == 0 {
			delete(x.keys, c.Key)
		}
	}
	return mayFreeOthers
}

// IsFirst reports whether no earlier job of the same key waits. Only then is Admit worth asking.
func (x *Queues) IsFirst(job uint64) bool {
	j := x.jobs[job]
	return j.isOut || !slices.ContainsFunc(j.choices, func(c Choice) bool { return x.keys[c.Key].waiting[0] != job })
}

func (x *Queues) wait(job uint64, choices []Choice) {
	if x.jobs == nil {
		x.keys = map[Key]*queue{}
		x.jobs = map[uint64]jobState{}
	}
	x.jobs[job] = jobState{choices: choices}
	for _, c := range choices {
		q := x.keys[c.Key]
		if q == nil {
			q = &queue{}
			x.keys[c.Key] = q
		}
		i, _ := slices.BinarySearch(q.waiting, job)
		q.waiting = slices.Insert(q.waiting, i, job)
	}
}

func (q *queue) remove(job uint64) {
	if i, _ := slices.BinarySearch(q.waiting, job); i > 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.waiting = q.waiting[1:]
	}
}
