package main

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

// The names of the measures.
const (
	lost      = "lost"
	dropped   = "dropped"
	stranded  = "stranded"
	failed    = "failed"
	doubled   = "doubled"
	reordered = "reordered"
	attempts  = "attempts"
)

// measure is a number by which the sides are compared. Less is better.
type measure struct {
	name string
	of   func(workload.Counts) int
}

// A fate includes the graver ones, so that it is no finding if a job now fails which was lost before.
var measures = []measure{
	{lost, func(c workload.Counts) int { return c.Lost }},
	{dropped, workload.Counts.Gone},
	{stranded, func(c workload.Counts) int { return c.Gone() + c.Stranded }},
	{failed, workload.Counts.Undelivered},
	{doubled, func(c workload.Counts) int { return c.Doubled }},
	{reordered, func(c workload.Counts) int { return c.Reordered }},
	{attempts, func(c workload.Counts) int { return c.Attempts }},
}

// isClearlyWorse allows for the few jobs that a fault catches in flight, and for a fifth more.
func isClearlyWorse(tree, release int) bool { return tree > release+3+release/5 }

// rounds is how often both sides play a suspect seed. A seed does not fix the interleaving of
// goroutines. If a race decides it like a coin, equal sides look different once in 4^rounds times.
const rounds = 10

type playFunc func() (workload.Counts, error)

// verdict is the judgement of one seed.
type verdict struct {
	tree, release workload.Counts // the counts of the last round
	rounds        int
	worse         []string // the measures in which the tree's best round is worse than the release's worst
	excuse        string   // the line of an intended difference that has covered a measure
}

// judge plays a workload at both sides, and repeats it for as long as the tree looks worse.
func judge(w workload.Workload, intended []difference, tree, release playFunc) (v verdict, err error) {
	suspects := slices.Clone(measures)
	var trees, releases []workload.Counts
	for ; v.rounds < rounds && len(suspects) > 0; v.rounds++ {
		if v.tree, err = tree(); err != nil {
			return v, err
		}
		if v.release, err = release(); err != nil {
			return v, err
		}
		trees = append(trees, v.tree)
		releases = append(releases, v.release)
		suspects = slices.DeleteFunc(suspects, func(m measure) bool {
			best := slices.Min(m.ofAll(trees))
			worst := slices.Max(m.ofAll(releases))
			if m.name == lost { // An accepted job has no allowance, and nothing excuses its loss.
				return best <= worst
			}
			if !isClearlyWorse(best, worst) {
				return true
			}
			i := slices.IndexFunc(intended, func(d difference) bool { return d.covers(m.name, w, v.tree, v.release) })
			if i >= 0 {
				v.excuse = intended[i].line
			}
			return i >= 0
		})
	}
	for _, m := range suspects {
		v.worse = append(v.worse, m.name)
	}
	return v, nil
}

func (m measure) ofAll(all []workload.Counts) (values []int) {
	for _, c := range all {
		values = append(values, m.of(c))
	}
	return values
}
