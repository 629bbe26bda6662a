package attempts

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Pool identifies the receivers that could have got a job. Any fields that tell pools apart will do.
type Pool struct{ Kind, Name, Pattern string }

// Job is a message's place in the order in which the node has received them.
type Job struct {
	ArrivedAt time.Duration
	Seq       uint64 // identifies it within its ledger
}

func (j Job) compare(other Job) int {
	return cmp.Or(cmp.Compare(j.ArrivedAt, other.ArrivedAt), cmp.Compare(j.Seq, other.Seq))
}

// Pools is what the ledgers of a node know together. Its zero value is ready, and any goroutine may use it.
type Pools struct {
	watched atomic.Int32 // len(byKey)

	mu     sync.Mutex // guards the fields below, the pools, the entries and the ledgers' totals
	byKey  map[Pool]*pool
	serial uint64 // counts the failures
}

// pool exists while a ledger has an entry for it.
type pool struct {
	key     Pool
	entries int
	done    uint64 // counts the jobs that it has done

	doubts  queue // the entries in doubt, by compareJobs
	waiting queue // those that have a readyAt, by compareFailures
	turns   queue // those that have a turnAt, by compareTurns
}

// works reports whether the pool has done a later job for each of its failing ones.
func (p *pool) works() bool { return len(p.doubts) == 0 }

// IsEmpty reports whether no job has failed or met a crash, so that NoteDone would do nothing. It takes no lock.
func (ps *Pools) IsEmpty() bool { return ps.watched.Load() == 0 }

// NoteDone records that a pool has done a job of any sender, which ends the doubt about its earlier jobs.
func (ps *Pools) NoteDone(job Job, key Pool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.byKey[key]
	if p == nil {
		return
	}
	p.done++
	for len(p.doubts) > 0 && p.doubts[0].job.compare(job) < 0 {
		e := p.doubts[0]
		e.change(func() { e.isPassed = true })
		e.doublings = 0
	}
	for _, e := range p.turns { // The outage may be over.
		e.turnAt = 0
	}
	p.turns = nil
}

// join returns a pool for a new entry. The caller holds the lock, as for leave.
func (ps *Pools) join(key Pool) *pool {
	p := ps.byKey[key]
	if p == nil {
		if ps.byKey == nil {
			ps.byKey = map[Pool]*pool{}
		}
		p = &pool{key: key}
		ps.byKey[key] = p
		ps.watched.Add(1)
	}
	p.entries++
	return p
}

func (ps *Pools) leave(p *pool) {
	p.entries--
	if p.entries == 0 {
		delete(ps.byKey, p.key)
		ps.watched.Add(-1)
	}
}

// queue is a sorted list of entries. They mostly join at its end, and leave at its start.
type queue []*entry

func compareJobs(a, b *entry) int     { return a.job.compare(b.job) }
func compareFailures(a, b *entry) int { return cmp.Compare(a.serial, b.serial) }
func compareTurns(a, b *entry) int    { return cmp.Compare(a.turnAt, b.turnAt) }

func (q *queue) add(e *entry, compare func(a, b *entry) int) {
	i, _ := slices.BinarySearchFunc(*q, e, compare)
	*q = slices.Insert(*q, i, e)
}

// remove removes an entry that is in the queue.
func (q *queue) remove(e *entry, compare func(a, b *entry) int) {
	i, _ := slices.BinarySearchFunc(*q, e, compare)
	i += slices.Index((*q)[i:], e) // The jobs of two sources may have the same place.
	if i == 0 {
		*q = (*q)[1:]
	} else {
		*q = slices.Delete(*q, i, i+1)
	}
}
