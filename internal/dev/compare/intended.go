package main

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

// upgradingPage tells users of each intended difference.
const upgradingPage = "docs/guides/upgrading.md"

// difference is a way in which a version is meant to be worse than the one before.
type difference struct {
	line     string // the words with which upgradingPage announces it
	measures []string
	applies  func(w workload.Workload, tree, release workload.Counts) bool
}

// prefetch is the most that Consume takes ahead.
const prefetch = 100

// differences lists all that are intended. Keep each as narrow as its line. None can cover lost.
var differences = []difference{
	{line: "**Sessions take turns,**", measures: []string{dropped, stranded}, applies: onlyShiftsLosses},
	{
		// The first broker may be killed once more, which costs each job that is kept there an attempt.
		line:     "returns to its first broker",
		measures: []string{attempts},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			x := w.Workers
			mayBeKept := w.Jobs()/cmp.Or(x.FailEvery, math.MaxInt) + w.Jobs()/cmp.Or(x.BadEvery, math.MaxInt)
			mayReturn := x.Client == workload.Forward && w.Group == "first"
			return mayReturn && tree.Attempts <= release.Attempts+mayBeKept && tree.Gone() <= release.Gone()
		},
	},
	{
		// Competing workers take 100 ahead after a pre-settled job. If all stop at once, nobody else can
		// take the jobs that they release, and the senders are told so.
		line:     "At a router it prefetches 100 again",
		measures: []string{failed},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			x := w.Workers
			allStop := w.Path == workload.Router && x.Client == workload.Consume && x.Count > 1 && x.Restarts > 0
			return allStop && hasPresettled(w) && isNoWorseWithout(min(tree.Released, x.Count*prefetch), tree, release)
		},
	},
	{
		// A worker that restarts releases what it has taken ahead, and later jobs may overtake those.
		line:     "At a router it prefetches 100 again",
		measures: []string{reordered},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			x := w.Workers
			mayBeOvertaken := x.Count * x.Restarts * prefetch
			isAtRouter := w.Path == workload.Router && x.Client == workload.Consume
			return isAtRouter && tree.Failed < release.Failed && tree.Reordered <= release.Reordered+mayBeOvertaken
		},
	},
	{
		// The copy of a second rename took every other turn of the group, so one broker got all jobs. Now
		// both brokers' workers hold jobs when their links end.
		line:     "**A renamed address**",
		measures: []string{attempts},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			usesNewName := slices.ContainsFunc(w.Senders, func(s workload.Sender) bool { return s.NewName })
			return usesNewName && w.Group == "any" && tree.Attempts <= 2*release.Attempts
		},
	},
	{
		line:     "**A lost hop's messages fail over.**",
		measures: []string{doubled},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return failsOver(w) && !isClearlyWorse(tree.Doubled, release.Doubled+release.Failed)
		},
	},
	{
		// Jobs that failed before now reach a queue. Each job that does so must use no more attempts.
		line:     "**A lost hop's messages fail over.**",
		measures: []string{attempts},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			forAsManyJobs := tree.Attempts * (w.Jobs() - release.Failed) / max(w.Jobs()-tree.Failed, 1)
			return failsOver(w) && !isClearlyWorse(forAsManyJobs, release.Attempts)
		},
	},
	{
		// The hop may already have the jobs that failed before.
		line:     "**A hop that restarts gets its messages back,**",
		measures: []string{doubled},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return hasStandbyDown(w) && !isClearlyWorse(tree.Doubled, release.Doubled+release.Failed)
		},
	},
	{
		// A second copy is tried like the first. Each copy must use no more attempts.
		line:     "**A hop that restarts gets its messages back,**",
		measures: []string{attempts},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			forAsManyCopies := tree.Attempts * (w.Jobs() + release.Doubled) / (w.Jobs() + tree.Doubled)
			return hasStandbyDown(w) && !isClearlyWorse(forAsManyCopies, release.Attempts)
		},
	},
	{
		// Second copies of invalid jobs fill the prefetch of Forward sooner. No more jobs may go undelivered.
		line:     "**A hop that restarts gets its messages back,**",
		measures: []string{stranded},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return hasStandbyDown(w) && keepsInvalid(w) && isNoWorseWithout(0, tree, release)
		},
	},
	{
		// In both versions, the broker gives up a job that keeps failing. The job counts as stranded if its
		// sender was told accepted, and otherwise as failed. The release's attempts limit how many there can be.
		line:     "**A hop that restarts gets its messages back,**",
		measures: []string{stranded},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			saved := release.Failed - tree.Failed
			mayBeGivenUp := min(saved, release.Attempts/w.Product.Attempts())
			isNoWorse := tree.Gone() <= release.Gone() && tree.Stranded <= release.Stranded+mayBeGivenUp
			return hasStandbyDown(w) && usesUpAttempts(w) && isNoWorse
		},
	},
	{
		// A job that became a dead letter is now kept, so it uses an attempt whenever its link ends.
		line:     "**A full queue behind a router makes no dead letter.**",
		measures: []string{attempts},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return madeDeadLetters(w) && tree.Attempts <= release.Attempts+linkEnds(w)*w.Jobs()
		},
	},
	{
		// Only a job that was lost as a dead letter may now arrive late, or twice.
		line:     "**A full queue behind a router makes no dead letter.**",
		measures: []string{reordered, doubled},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			saved := release.Lost - tree.Lost
			return madeDeadLetters(w) && tree.Reordered <= release.Reordered+saved && tree.Doubled <= release.Doubled+saved
		},
	},
	{
		// A job that never reached a queue now does, and may use up its attempts there.
		line:     "**A hop that restarts gets its messages back,**",
		measures: []string{attempts},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			saved := release.Dropped + release.Failed - tree.Dropped - tree.Failed
			return hasStandbyDown(w) && tree.Attempts <= release.Attempts+saved*w.Product.Attempts()
		},
	},
}

// madeDeadLetters reports whether Forward meets a full queue that gives no reason, and has a dead letter.
func madeDeadLetters(w workload.Workload) bool {
	return w.Workers.TargetCapacity > 0 && w.Workers.DeadLetter && w.Product == workload.RabbitMQ
}

// linkEnds returns how often a worker's link may end.
func linkEnds(w workload.Workload) int { return len(w.Events) + w.Workers.Restarts }

// hasStandbyDown reports whether a dialled hop is lost while its standby is down.
func hasStandbyDown(w workload.Workload) bool { return failsOver(w) && w.Has(workload.KillStandby) }

// isNoWorseWithout reports whether the tree delivers about as much as the release, but for so many jobs.
func isNoWorseWithout(jobs int, tree, release workload.Counts) bool {
	return !isClearlyWorse(tree.Undelivered()-jobs, release.Undelivered())
}

func hasPresettled(w workload.Workload) bool {
	return slices.ContainsFunc(w.Senders, func(s workload.Sender) bool { return s.Presettled })
}

// failsOver reports whether a dialled hop with a standby is lost.
func failsOver(w workload.Workload) bool {
	hasStandby := w.Path == workload.Hops && w.Group != ""
	return hasStandby && (w.Has(workload.Kill) || w.Has(workload.Restart))
}

// keepsInvalid reports whether Forward reads a queue with invalid jobs, and has no dead letter for them.
func keepsInvalid(w workload.Workload) bool {
	x := w.Workers
	return x.Client == workload.Forward && w.Path != workload.Router && x.BadEvery > 0 && !x.DeadLetter
}

// usesUpAttempts reports whether a worker fails jobs without a pause, so that a broker may give them up.
func usesUpAttempts(w workload.Workload) bool {
	return w.Workers.Client == workload.Plain && w.Workers.FailEvery > 0
}

// onlyShiftsLosses holds if no more jobs go undelivered, although the pre-settled ones have a larger share of them.
func onlyShiftsLosses(w workload.Workload, tree, release workload.Counts) bool {
	haveTurns := w.Path == workload.Router && len(w.Senders) > 1
	return haveTurns && hasPresettled(w) && isNoWorseWithout(0, tree, release)
}

func (d difference) covers(measure string, w workload.Workload, tree, release workload.Counts) bool {
	return slices.Contains(d.measures, measure) && d.applies(w, tree, release)
}

// intendedBetween returns the differences that the tree's page announces in the sections that the
// release's page lacks. So what 0.7.0 has changed excuses nothing against 0.7.0 itself.
func intendedBetween(releasePage, treePage string) []difference {
	var news string
	for section := range strings.SplitSeq(treePage, "\n## ") {
		if heading, _, _ := strings.Cut(section, "\n"); !strings.Contains(releasePage, "\n## "+heading+"\n") {
			news += section
		}
	}
	return slices.DeleteFunc(slices.Clone(differences), func(d difference) bool { return !strings.Contains(news, d.line) })
}
