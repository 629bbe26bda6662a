package canary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/ctl/canary/verdict"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options describe a canary.
type Options struct {
	Name, Address string
	Steps         []float64 // rising shares in percent, above 0 and up to 100
	verdict.Rules
	Timeout time.Duration // for each step

	// Check, if not nil, runs after each step. It must return soon after its context has ended.
	Check func(context.Context) error

	Router Router
	Output Output
}

// Router is the management endpoint. Its calls end in a bounded time, and an interrupt does not cut them
// short, since the operator has to be told where the table stands.
type Router interface {
	Read(wantsPlan bool) (admin.CanaryReading, error)
	// Edit makes the edits as one change. It returns ErrStale if the table is at another revision.
	Edit(ops []Op, ifRevision uint64, command string) (revision uint64, err error)
	// IsTransient reports whether a call that has failed may succeed later.
	IsTransient(error) bool
}

// Output shows a run.
type Output interface {
	Event(Event)
	Progress(text string)
	Away(err error) // the router has begun to fail
}

// ErrStale is returned by Router.Edit, and the others by Run.Finish.
var (
	ErrStale     = errors.New("the table has changed")
	ErrTakenBack = errors.New("the canary was taken back")
	ErrEdited    = errors.New("somebody else has changed the name's routes, so the canary has stopped, and leaves them as they are")
)

const (
	readEvery = time.Second

	// maxOpening is how long a step's opening waits for the new route's first answer: see noteOpening.
	maxOpening = 3 * time.Second

	// RetryFor covers the restart of a router, and an election in its cluster.
	RetryFor = time.Minute
)

// Run is one canary. Use it from one goroutine.
type Run struct {
	Options
	old  string // the old route's address
	plan admin.CanaryPlan

	// These describe the name as the run has left it.
	share    float64 // in percent
	revision uint64
	routes   string
	isEdited bool // routes is out of date, from an edit until the next reading

	last    verdict.Reading
	step    step
	earlier []verdict.Period // the steps that have passed

	unconfirmed []float64 // the shares of edits that got no answer, and may have been made
	failure     string    // why the canary is to be taken back, or ""
}

// step is the state at one share. At the share 0, the run only waits until all members answer.
type step struct {
	first   verdict.Reading
	passed  *verdict.Reading // the first reading with the verdict Pass, or nil
	verdict verdict.Verdict
	check   *check          // nil until the check has begun
	told    map[string]bool // the reasons for waiting that were reported

	hasToldOfTraffic bool
}

// Begin reads the name, and changes nothing. If the plan has refusals, the run must not go on.
func Begin(o Options) (*Run, admin.CanaryPlan, error) {
	x, err := o.Router.Read(true)
	if err != nil {
		return nil, admin.CanaryPlan{}, err
	}
	r := &Run{Options: o, old: x.Old, plan: *x.Plan, share: shareOf(x), revision: x.Revision, routes: x.Routes}
	r.last = r.last.Next(time.Now(), x.Members)
	r.beginStep(r.last)
	return r, r.plan, nil
}

// shareOf returns the new address's share in percent. Only 0 and 1 become 0 and 100.
func shareOf(x admin.CanaryReading) float64 { return math.Round(x.Share*1e9) / 1e7 }

// Share returns the share that the new address has, in percent.
func (r *Run) Share() float64 { return r.share }

// NextShare returns the share after the present step.
func (r *Run) NextShare() float64 {
	if i := slices.IndexFunc(r.Steps, func(s float64) bool { return s > shownShare(r.share) }); i >= 0 {
		return min(r.Steps[i], fullShare)
	}
	return 100
}

// WayBack returns the arguments of the routectl command that ends the split, or nil if there is none.
func (r *Run) WayBack() []string {
	if r.share == 100 || (r.share == 0 && len(r.unconfirmed) == 0) {
		return nil
	}
	return []string{"split", r.Name, routetable.MaskUserinfo(r.old) + "=100"}
}

// Finish takes the steps, and returns nil once the new address is alone. When ctx ends, it takes the canary
// back. After an error other than ErrTakenBack and ErrEdited, the split may stand: see WayBack.
func (r *Run) Finish(ctx context.Context) error {
	if r.share == 100 {
		return r.confirm(ctx)
	}
	defer func() { r.step.check.stop() }()
	var awaySince time.Time
	for r.share < 100 {
		r.noteInterrupt(ctx)
		if r.failure != "" && r.WayBack() == nil {
			return errors.New(r.failure + "; nothing was changed")
		}
		pause, err := r.advance(ctx)
		switch {
		case err == nil:
			awaySince = time.Time{}
		case !r.Router.IsTransient(err):
			return err
		case awaySince.IsZero():
			awaySince = time.Now()
			r.Output.Away(err)
		case time.Since(awaySince) < RetryFor:
		case r.failure != "":
			return fmt.Errorf("%s, but taking it back has failed for %v: %w", r.failure, RetryFor, err)
		default:
			return fmt.Errorf("giving up after %v: %w", RetryFor, err)
		}
		interrupt := ctx.Done()
		if r.failure != "" {
			interrupt = nil
		}
		wake.After(interrupt, pause)
	}
	r.report(Promoted, "")
	return nil
}

// confirm ends a run whose address has had all messages from the start, so that no route is left to
// compare with, or to go back to.
func (r *Run) confirm(ctx context.Context) error {
	_, route := r.last.Routes()
	if reason := cmp.Or(route.DownReason, r.plan.DownReason); reason != "" {
		return fmt.Errorf("%s is down (%s); nothing was changed", routetable.MaskUserinfo(r.Address), pick.DownText(reason))
	}
	if r.Check != nil {
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		if err := r.Check(ctx); err != nil {
			return fmt.Errorf("the check has failed: %w; nothing was changed", cmp.Or(context.Cause(ctx), err))
		}
	}
	r.report(Unchanged, "nothing was judged")
	return nil
}

func (r *Run) noteInterrupt(ctx context.Context) {
	if ctx.Err() != nil {
		r.failure = cmp.Or(r.failure, "interrupted")
	}
}

// advance takes one reading, and does what follows from it. It returns the pause before the next one.
func (r *Run) advance(ctx context.Context) (pause time.Duration, err error) {
	at := time.Now() // No member is read earlier, so no copy counts as answered too soon.
	x, err := r.Router.Read(false)
	if err != nil {
		return readEvery, err
	}
	switch share := shareOf(x); {
	case x.Routes == r.routes && !r.isEdited:
	case x.Old != r.old && share < 100:
		return 0, ErrEdited
	case r.isEdited && share == r.share:
		r.routes = x.Routes
		r.isEdited = false
	case slices.Contains(r.unconfirmed, share):
		return 0, r.noteEdit(share, x.Revision)
	default:
		return 0, ErrEdited
	}
	r.last = r.last.Next(at, x.Members)
	r.noteInterrupt(ctx)
	if isOver := r.judge(); !isOver {
		r.Output.Progress(percent(r.share) + ": " + r.describeStep())
		return readEvery, nil
	}
	share := r.NextShare()
	if r.failure != "" {
		share = 0
	}
	revision, err := r.Router.Edit(r.OpsFor(share), x.Revision, r.commandFor(share))
	switch {
	case err == nil:
		return 0, r.noteEdit(share, revision)
	case errors.Is(err, ErrStale): // The next reading shows whether the other edit was of this name.
		return readEvery / 10, nil
	case r.Router.IsTransient(err):
		r.unconfirmed = append(r.unconfirmed, share)
	case share > 0 && r.share > 0:
		r.failure = fmt.Sprintf("the step to %s was refused: %v", percent(share), err)
		return 0, nil
	}
	return readEvery, err
}

// judge reports whether the step is over. If it has failed, r.failure says why.
func (r *Run) judge() (isOver bool) {
	s := &r.step
	v := verdict.Judge(r.Rules, s.first, r.last)
	if r.share == 0 {
		v = verdict.JudgeStart(r.last)
	}
	if v.Kind != verdict.Again {
		s.verdict = v
		r.noteOpening()
	}
	switch {
	case r.failure != "":
	case v.Kind == verdict.Again:
		r.report(Again, v.Reason)
		r.beginStep(r.last)
	case v.Kind == verdict.Excuse:
		r.report(Again, v.Reason)
		r.beginStep(r.last)
		s.first.IsSecondTry = true
	case v.Kind == verdict.TakeBack:
		r.failure = v.Reason
	case v.Kind == verdict.Pass && (r.share == 0 || r.hasEnded()):
		return true
	case r.last.At.Sub(s.first.At) >= r.Timeout:
		r.failure = fmt.Sprintf("the step has timed out after %v: %s", r.Timeout, r.describeStep())
	case v.Kind == verdict.Wait && !s.told[v.Reason]:
		s.told[v.Reason] = true
		r.report(Waiting, v.Reason)
	case v.Kind == verdict.Collect && !s.hasToldOfTraffic:
		if reason := r.describeLackOfTraffic(); reason != "" {
			s.hasToldOfTraffic = true
			r.report(Waiting, reason)
		}
	}
	if err := s.check.failure(); err != nil {
		r.failure = cmp.Or(r.failure, "the check has failed: "+err.Error())
	}
	return r.failure != "" && r.WayBack() != nil
}

// noteOpening lets a run's only step be compared with its own opening, since it has no earlier step.
// The opening must be short, because a source soon slows down for a slow version. But it should
// include an answer of the new route, or long jobs after a burst would look like such a slowdown.
func (r *Run) noteOpening() {
	s := &r.step
	length := r.last.At.Sub(s.first.At)
	isOver := length >= maxOpening || (length >= readEvery && s.verdict.New.Answered() > 0)
	if len(s.first.Earlier) == 0 && r.NextShare() == 100 && !s.first.IsFullShare && isOver {
		r.earlier = []verdict.Period{verdict.PeriodOf(s.verdict, s.first, r.last)}
		s.first.Earlier = r.earlier
	}
}

// hasEnded reports whether a step that passes has the answers to its copies, and has passed its check.
func (r *Run) hasEnded() bool {
	s := &r.step
	if s.passed == nil {
		s.passed = new(r.last)
	}
	if !verdict.HasAnswered(*s.passed, r.last) {
		return false
	}
	if r.Check != nil && s.check == nil {
		s.check = startCheck(r.Check)
		return false // The routes are judged once more after the check.
	}
	return r.Check == nil || s.check.hasPassed()
}

// noteEdit ends the step, since the table now has another share. The next step counts from the reading
// before the edit, so that it misses no copy.
func (r *Run) noteEdit(share float64, revision uint64) error {
	if r.share > 0 {
		r.report(Step, "")
		r.earlier = append(r.earlier, verdict.PeriodOf(r.step.verdict, r.step.first, r.last))
	}
	r.share = share
	r.revision = revision
	r.isEdited = true
	r.unconfirmed = nil
	r.beginStep(r.last)
	if share == 0 {
		r.report(TakenBack, r.failure)
		return ErrTakenBack
	}
	return nil
}

func (r *Run) beginStep(first verdict.Reading) {
	r.step.check.stop()
	first.At = time.Now()
	first.Earlier = r.earlier
	first.IsFullShare = r.share == fullShare
	r.step = step{first: first, told: map[string]bool{}}
}
