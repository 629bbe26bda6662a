package keyorder

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func at(target string, keys ...uint64) (choices []Choice) {
	for _, key := range keys {
		choices = append(choices, Choice{Key{Hash: key}, target})
	}
	return choices
}

// Each name does its jobs in the order of their arrival. When a worker stops, its jobs return in any order,
// while new jobs are routed.
func TestAKeysJobsAreDoneInOrder(t *testing.T) {
	const jobs, keys = 200, 3
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		var x Queues
		var held, returning []uint64
		working := map[string][]uint64{}
		latest := map[uint64]uint64{}
		hasReturned := true // No job of a stopped worker is routed before the first has returned.
		for next, done := uint64(1), 0; done < jobs; {
			name := []string{"a", "b"}[r.IntN(2)]
			switch step := r.IntN(20); {
			case step < 5 && next <= jobs:
				held = append(held, next)
				next++
			case step < 10 && hasReturned:
				slices.Sort(held)
				held = slices.DeleteFunc(held, func(job uint64) bool {
					isAdmitted := x.IsFirst(job) && x.Admit(job, at(name, job%keys))
					if isAdmitted {
						working[name] = append(working[name], job)
					}
					return isAdmitted
				})
			case step < 15 && len(working[name]) > 0:
				job := working[name][0]
				working[name] = working[name][1:]
				if job < latest[job%keys] {
					t.Fatalf("seed %d: job %d is done after %d", seed, job, latest[job%keys])
				}
				latest[job%keys] = job
				x.Forget(job)
				done++
			case step < 19 && len(returning) > 0:
				i := r.IntN(len(returning))
				x.Return(returning[i], true)
				held = append(held, returning[i])
				returning = slices.Delete(returning, i, i+1)
			case step == 19:
				returning = append(returning, working[name]...)
				working[name] = nil
			}
			hasReturned = !slices.ContainsFunc(returning, func(job uint64) bool { return !x.keys[Key{Hash: job % keys}].isReturning })
		}
		if len(x.keys)+len(x.jobs) > 0 {
			t.Fatalf("seed %d: %d keys and %d jobs remain", seed, len(x.keys), len(x.jobs))
		}
	}
}

func TestWhoWaits(t *testing.T) {
	var x Queues
	for i, c := range []struct{ got, want bool }{
		{x.Admit(1, at("a", 7)), true},
		{x.Admit(2, at("a", 7)), true},     // the same name
		{x.Admit(3, at("b", 7)), false},    // another name
		{x.Admit(4, at("a", 7, 8)), false}, // behind a job that waits
		{x.Admit(5, at("a", 8)), false},    // likewise, by its second key
		{x.Admit(6, at("b", 9)), true},     // another key
		{x.Forget(1), false},
		{x.Forget(2), true},
		{x.Admit(3, at("b", 7)), true},
		{x.Admit(4, nil), true}, // An edit has removed its groups.
		{x.Admit(5, at("a", 8)), true},
	} {
		if c.got != c.want {
			t.Errorf("step %d: got %t", i, c.got)
		}
	}
	x.Admit(7, at("b", 7))
	x.Return(3, false)
	if !x.Admit(3, at("b", 7)) {
		t.Error("a job that its worker has failed waits for the later ones")
	}
}

func BenchmarkBacklogOfOneKey(b *testing.B) {
	for _, jobs := range []uint64{1_000, 100_000} {
		b.Run(fmt.Sprint(jobs), func(b *testing.B) {
			var x Queues
			moved := at("b", 1)
			for b.Loop() {
				x.Admit(0, at("a", 1))
				for range 2 { // They wait, and then go.
					for job := range jobs {
						x.Admit(1+job, moved)
					}
					x.Forget(0)
				}
				for job := range jobs {
					x.Forget(1 + job)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(jobs), "ns/job")
		})
	}
}
