package verdict

import (
	"fmt"
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// Rules say what a step needs.
type Rules struct {
	Hold         time.Duration
	Copies       uint64  // answered copies at the new address
	MaxFailed    float64 // by how much the new failed or released share may exceed the old one, from 0 to 1
	AnswerWithin time.Duration
}

// Kind says what follows from a verdict.
type Kind string

// The kinds of verdict.
const (
	Collect  Kind = "collect"   // The step lacks time or copies.
	Wait     Kind = "wait"      // Something else keeps the step from ending.
	Pass     Kind = "pass"      // The step may end, once HasAnswered holds.
	Again    Kind = "again"     // The readings cannot be compared, so the step begins again.
	Excuse   Kind = "excuse"    // A worker may have restarted, so the step begins again, but only once.
	TakeBack Kind = "take back" // The new version does worse.
)

// Verdict is the result of Judge.
type Verdict struct {
	Kind     Kind
	Reason   string // empty for Collect and Pass
	Old, New Counts // the copies between the two readings; at the full share, Old is of the step before
}

const (
	leastFailed = 3
	downLimit   = 10 * time.Second // covers the restart of a worker

	// A step is judged every second, so a share that is equal by nature has many occasions to look
	// worse. A canary is therefore taken back only if chance would hardly ever give such an excess. An
	// excess that is merely suspicious prolongs the step, until more copies tell.
	convincing = 1e-4
	suspicious = 0.05

	// Fewer answers of the old route excuse no excess, since they could not show one.
	leastToCompare = 20
)

// Judge returns the verdict on the step that lies between two readings.
func Judge(rules Rules, first, last Reading) Verdict {
	var v Verdict
	for _, m := range last.Members {
		from := first.member(m.Name)
		switch {
		case m.Absence != "": // The others may still show that the canary has to go.
		case from == nil:
			return Verdict{Kind: Again, Reason: describeRouter(m.Name) + " has begun to answer"}
		case from.Process != m.Process || !v.Old.add(from.Old, m.Old) || !v.New.add(from.New, m.New):
			return Verdict{Kind: Again, Reason: describeRouter(m.Name) + " has restarted, or lost its counts"}
		}
	}
	decide := func(kind Kind, format string, args ...any) Verdict {
		v.Kind = kind
		v.Reason = fmt.Sprintf(format, args...)
		return v
	}

	oldRoute, newRoute := last.Routes()
	isTooSlow := fallsBehind(v, first, last)
	if first.IsFullShare {
		v.Old = first.periodBefore().old
	}
	baseline := v.Old
	isOldAway := first.IsFullShare || oldRoute.DownReason != "" || oldRoute.Unanswered >= rules.AnswerWithin
	if baseline.Answered() == 0 && isOldAway { // Nothing shows that the fault is shared.
		baseline.Accepted = v.New.Answered()
	}
	limit := rules.MaxFailed + 1e-9 // The margin is for rounding.
	isAboveLimit := v.New.FailedShare()-baseline.FailedShare() > limit
	chance := chanceOf(v.New, baseline)
	isHung := newRoute.Unanswered >= rules.AnswerWithin
	isOldPrompt := oldRoute.DownReason == "" && oldRoute.Unanswered < newRoute.Unanswered/2
	paused := last.pausedSource()

	// A version that releases what it cannot do looks well only while the old one takes those copies.
	releasesMore := v.New.releasedShare()-v.Old.releasedShare() > limit

	// Few clients release their prefetched copies when they stop, so those end as modified, as in a crash.
	// But a worker that crashes does so again in the second try.
	mayHaveRestarted := !first.IsSecondTry && v.New.Rejected == 0

	switch {
	case isAboveLimit && v.New.Failed > 0 && mayHaveRestarted:
		return decide(Excuse, "a worker may have restarted (copies modified: %d); further failures count", v.New.Failed)
	case isAboveLimit && v.New.Failed >= leastFailed && chance < convincing:
		return decide(TakeBack, "%s failed; last error: %s", percent(v.New.FailedShare()), newRoute.LastError)
	case isHung && isOldPrompt:
		return decide(TakeBack, "a copy has been unanswered for %v", newRoute.Unanswered.Round(100*time.Millisecond))
	case last.DownFor >= downLimit:
		return decide(TakeBack, "the new route has been down for %v: %s", downLimit, pick.DownText(newRoute.DownReason))
	case paused != "" && isToBlameForPause(v, first, last):
		return decide(TakeBack, "the source %s has paused; last error: %s", paused, newRoute.LastError)
	case last.describeAbsent() != "":
		return decide(Wait, "%s", last.describeAbsent())
	case isHung:
		return decide(Wait, "the new route leaves copies unanswered, but the old one does no better")
	case newRoute.DownReason != "":
		return decide(Wait, "the new route is down: %s", pick.DownText(newRoute.DownReason))
	case paused != "":
		return decide(Wait, "the source %s is paused, but the old route does no better: see routectl source list", paused)
	case last.At.Sub(first.At) < rules.Hold:
		return decide(Collect, "")
	case v.New.Answered() == 0 && v.New.PreSettled > 0 && rules.Copies > 0:
		return decide(Wait, "pre-settled copies are no evidence: judge them with --copies 0 and --check")
	case v.New.Answered() < rules.Copies:
		return decide(Collect, "")
	case releasesMore && !first.IsSecondTry:
		return decide(Excuse, "a worker may have restarted (copies released: %d)", v.New.Released)
	case releasesMore:
		return decide(Wait, "the new route releases more of its copies than the old one")
	case isTooSlow:
		return decide(Wait, "the new route does not keep up, so messages pile up")
	case v.New.Accepted == 0 && v.New.Failed > 0:
		return decide(Wait, "the new route accepts nothing, but the old one does no better")
	case isAboveLimit && (chance < suspicious || baseline.Answered() < leastToCompare):
		return decide(Wait, "the new route fails more often, and only more copies can tell whether that is chance")
	}
	return decide(Pass, "")
}

// JudgeStart says whether the first step may begin.
func JudgeStart(last Reading) Verdict {
	if reason := last.describeAbsent(); reason != "" {
		return Verdict{Kind: Wait, Reason: reason}
	}
	return Verdict{Kind: Pass}
}

// HasAnswered reports whether, at the last reading, the new route has answered every copy that it had
// got by an earlier one.
func HasAnswered(earlier, last Reading) bool {
	_, newRoute := last.Routes()
	return newRoute.Unanswered <= last.At.Sub(earlier.At)
}

// isToBlameForPause reports whether the new route does worse than the old one. One refusal pauses a
// source, so there may never be enough failures to convince.
func isToBlameForPause(v Verdict, first, last Reading) bool {
	if first.pausedSource() != "" { // The refusal came before this step.
		oldRoute, newRoute := last.Routes()
		v.Old = countsOf(oldRoute.Caused)
		v.New = countsOf(newRoute.Caused)
	}
	return v.New.Failed > 0 && (v.Old.Failed == 0 || chanceOf(v.New, v.Old) < suspicious)
}

// chanceOf returns the probability that x gets at least its number of failures, if the failures of both
// fall on their copies at random. That is Fisher's exact test, which also holds for a few copies. The
// result is 1 if x does not fail more often.
func chanceOf(x, baseline Counts) float64 {
	if x.FailedShare() <= baseline.FailedShare() {
		return 1
	}
	failed := x.Failed + baseline.Failed
	all := logChoose(x.Answered()+baseline.Answered(), failed)
	sum := 0.0
	for k := x.Failed; k <= min(failed, x.Answered()); k++ {
		term := math.Exp(logChoose(x.Answered(), k) + logChoose(baseline.Answered(), failed-k) - all)
		sum += term
		if term <= sum*1e-9 { // The later terms are smaller still.
			break
		}
	}
	return sum
}

func logChoose(n, k uint64) float64 {
	logFactorial := func(n uint64) float64 {
		value, _ := math.Lgamma(float64(n) + 1)
		return value
	}
	return logFactorial(n) - logFactorial(k) - logFactorial(n-k)
}

// percent rounds to whole numbers, unless the share is small.
func percent(share float64) string {
	if share >= 0.1 {
		return fmt.Sprintf("%.0f%%", 100*share)
	}
	return pick.PercentText(share)
}

func describeRouter(member string) string {
	if member == "" {
		return "the router"
	}
	return "the member " + member
}
