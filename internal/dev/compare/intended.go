package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

// readNotes returns the pages of a checkout that tell users of each intended difference. The guide has
// those for which users must do something, and the changelog has the others.
func readNotes(source string) (notes string, err error) {
	for _, page := range []string{"docs/guides/upgrading.md", "CHANGELOG.md"} {
		text, err := os.ReadFile(filepath.Join(source, page))
		if err != nil {
			return "", err
		}
		notes += string(text)
	}
	return notes, nil
}

// difference is a way in which a version is meant to be worse than the one before.
type difference struct {
	line     string // the words with which the notes announce it
	measures []string
	applies  func(w workload.Workload, tree, release workload.Counts) bool
}

// differences lists all that are intended. Keep each as narrow as its line. None can cover lost.
var differences = []difference{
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
			return hasStandbyDown(w) && keepsInvalid(w) && deliversAsMuch(tree, release)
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
	{
		// A worker that was idle before now has jobs when its outage or its restart comes. Only the jobs
		// that the workers themselves fail are left out of the comparison.
		line:     "A worker that has just started takes part of a backlog, so more jobs end `modified` if it fails them or stops again.",
		measures: []string{failed},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return hasLateWorkers(w) && !isClearlyWorse(tree.Undelivered()-tree.FailedByWorker, release.Undelivered()-release.FailedByWorker)
		},
	},
}

// hasLateWorkers reports whether a router's competing consumers may attach while jobs wait.
func hasLateWorkers(w workload.Workload) bool {
	return w.Path == workload.Router && w.Workers.Count > 1 && (w.Workers.Restarts > 0 || w.Has(workload.Stop))
}

// madeDeadLetters reports whether Forward meets a full queue that gives no reason, and has a dead letter.
func madeDeadLetters(w workload.Workload) bool {
	return w.Workers.TargetCapacity > 0 && w.Workers.DeadLetter && w.Product == workload.RabbitMQ
}

// linkEnds returns how often a worker's link may end.
func linkEnds(w workload.Workload) int { return len(w.Events) + w.Workers.Restarts }

// hasStandbyDown reports whether a dialled hop is lost while its standby is down.
func hasStandbyDown(w workload.Workload) bool { return failsOver(w) && w.Has(workload.KillStandby) }

// deliversAsMuch reports whether the tree delivers about as much as the release.
func deliversAsMuch(tree, release workload.Counts) bool {
	return !isClearlyWorse(tree.Undelivered(), release.Undelivered())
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

func (d difference) covers(measure string, w workload.Workload, tree, release workload.Counts) bool {
	return slices.Contains(d.measures, measure) && d.applies(w, tree, release)
}

// intendedBetween returns the differences that the tree's notes announce in the sections that the
// release's notes lack. So what 0.7.0 has changed excuses nothing against 0.7.0 itself.
func intendedBetween(releaseNotes, treeNotes string) []difference {
	var news string
	for section := range strings.SplitSeq(treeNotes, "\n## ") {
		if heading, _, _ := strings.Cut(section, "\n"); !strings.Contains(releaseNotes, "\n## "+heading+"\n") {
			news += section
		}
	}
	return slices.DeleteFunc(slices.Clone(differences), func(d difference) bool { return !strings.Contains(news, d.line) })
}
