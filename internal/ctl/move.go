package ctl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// A move looks again soon after an edit, and less often while it waits. Each look may connect to
// the old broker.
const firstMovePause, lastMovePause = 100 * time.Millisecond, time.Second

func moveCommand(r *run) *cobra.Command {
	var q move.Request
	var kind string
	var dryRun bool
	var timeout time.Duration
	c := &cobra.Command{
		Use: "move PATTERN... URL", Short: "move queues, topics and exchanges to another broker, or say why not", Args: arguments(cobra.MinimumNArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			q.Patterns, q.URL, q.Kind = argv[:len(argv)-1], argv[len(argv)-1], survey.Kind(kind)
			if err := checkMove(q, timeout); err != nil {
				return err
			}
			m, err := r.caller(c.Context())
			if err != nil {
				return err
			}
			defer m.close()
			x := &mover{r: r, router: &moveRouter{remote: remote{caller: m}}, request: q, timeout: timeout, flags: repeatedFlags(c)}
			return x.move(c.Context(), dryRun)
		},
	}
	f := c.Flags()
	f.BoolVar(&dryRun, "dry-run", false, "show the plan and its obstacles, and change nothing")
	f.BoolVar(&q.Force, "force", false, "accept the obstacles that the plan marks so; messages may then be lost or left behind")
	f.StringVar(&kind, "kind", "", "the `KIND` of addresses whose clients name none: queue or topic")
	f.DurationVar(&q.Observed, "observed", time.Minute, "refuse unless the router has watched the clients for this `DURATION`")
	f.DurationVar(&q.Quiet, "quiet", 5*time.Second, "without a count, a queue is empty when its receivers have had no message for this `DURATION`")
	f.DurationVar(&timeout, "timeout", 0, "exit with 1 if the move is not done after this `DURATION` (default: no limit)")
	c.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions([]string{"queue", "topic"}, cobra.ShellCompDirectiveNoFileComp))
	return c
}

func checkMove(q move.Request, timeout time.Duration) error {
	if q.Kind != "" && q.Kind != survey.Queue && q.Kind != survey.Topic {
		return usage("--kind %q: give queue or topic", q.Kind)
	}
	if min(q.Observed, q.Quiet, timeout) < 0 {
		return usage("--observed, --quiet and --timeout cannot be negative")
	}
	if err := q.Check(); err != nil {
		return usage("move: %v", err)
	}
	return nil
}

// repeatedFlags returns the flags that a command to go on or back needs too.
func repeatedFlags(c *cobra.Command) (flags []string) {
	c.Flags().Visit(func(f *pflag.Flag) {
		switch {
		case f.Name == "timeout", f.Name == "output":
		case f.Value.Type() != "bool":
			flags = append(flags, "--"+f.Name, routetable.MaskUserinfo(f.Value.String()))
		case f.Value.String() == "true":
			flags = append(flags, "--"+f.Name)
		}
	})
	return flags
}

// mover is one run of routectl move.
type mover struct {
	r       *run
	router  *moveRouter
	request move.Request
	timeout time.Duration
	flags   []string
}

func (x *mover) move(ctx context.Context, dryRun bool) error {
	if x.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, x.timeout)
		defer cancel()
	}
	plan, answers, err := x.plan(ctx)
	if ctx.Err() != nil {
		return no("%s; nothing was changed", x.whyEnded(ctx))
	}
	if err != nil {
		return err
	}
	view := newPlanView(plan, answers, x.request.Force)
	blocking := view.countBlocking()
	if dryRun || blocking > 0 || x.r.isForPeople() {
		if err := x.r.print(view, view.draw); err != nil {
			return err
		}
	}
	switch {
	case blocking > 0:
		return no("move: %s; nothing was changed", plural(blocking, "obstacle"))
	case dryRun:
		return nil
	case !x.r.isForPeople():
		for _, warning := range view.Warnings {
			fmt.Fprintln(x.r.env.Stderr, "warning: "+cell(warning))
		}
	}
	run := plan.Start(answers)
	failure, err := x.takeSteps(ctx, run)
	if err != nil && ctx.Err() != nil {
		err = no("%s; the move is not finished", x.whyEnded(ctx))
	}
	return x.conclude(run, failure, err)
}

func (x *mover) whyEnded(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Sprintf("--timeout %v has passed", x.timeout)
	}
	return "interrupted"
}

func (x *mover) plan(ctx context.Context) (plan *move.Plan, answers move.Answers, err error) {
	look, err := x.router.look(ctx, nil)
	if err != nil {
		return nil, answers, err
	}
	plan, err = move.NewPlan(x.request, look.Survey, look.Table)
	if err != nil {
		return nil, answers, usage("move: %v", err)
	}
	var counted []*move.Address
	brokers := map[string]survey.Node{} // by hop
	for _, a := range plan.Addresses {
		if a.IsDone() || a.From.Hop == "" {
			continue
		}
		if a.HoldsMessages() {
			counted = append(counted, a)
		}
		brokers[a.From.Hop], brokers[a.To.Hop] = a.Old(), a.New()
	}
	answers.Backlogs, err = x.router.backlogs(ctx, counted)
	if err != nil {
		return nil, answers, err
	}
	answers.Features, err = x.router.features(ctx, slices.Collect(maps.Values(brokers)))
	if err == nil && plan.ReplacesRoutes() {
		answers.Files, err = x.router.filesOfLinkRoutes(ctx)
	}
	return plan, answers, err
}

// takeSteps edits the table until the run is over, or its check has failed.
func (x *mover) takeSteps(ctx context.Context, run *move.Run) (*move.CheckFailure, error) {
	display := x.r.newMoveDisplay()
	defer display.close()
	for pause := firstMovePause; !run.IsOver(); pause = min(2*pause, lastMovePause) {
		began := time.Now()
		look, err := x.router.look(ctx, run.Counted())
		if err != nil {
			return nil, err
		}
		change, err := run.Advance(look)
		if err != nil {
			return nil, no("%v; the move has stopped", err)
		}
		took := time.Since(began)
		if err := display.show(run.Statuses(), look.At); err != nil {
			return nil, err
		}
		if !change.IsEmpty() {
			isMade, err := x.router.edit(ctx, change.Ops)
			switch {
			case err != nil:
				return nil, err
			case !isMade:
				continue
			}
			run.Commit(change, x.router.table)
			if change.Failure != nil {
				return change.Failure, nil
			}
			pause = firstMovePause
			if err := display.show(run.Statuses(), look.At); err != nil || run.IsOver() {
				return nil, err
			}
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(max(pause, min(took, 2*lastMovePause))): // A large survey must not keep the router busy.
		}
	}
	return nil, display.show(run.Statuses(), time.Now())
}

// conclude says how a run has ended, and what the operator can do now.
func (x *mover) conclude(run *move.Run, failure *move.CheckFailure, err error) error {
	p := &printer{}
	stranded := drawLeftovers(p, run.Leftovers())
	switch {
	case failure != nil:
		drawCheckFailure(p, failure)
		err = no("move: the check has failed: %s", cell(failure.Refusals[0].Problem))
	case err != nil:
		drawWaysOut(p, run, x.flags)
	case stranded > 0:
		p.line("Then finish the move: " + cell(run.CommandToGoOn(x.flags...)))
		err = no("move: messages are left at the old broker for %s", countAddresses(stranded))
	default:
		p.line("done: " + countAddresses(len(run.Addresses)) + " at " + cell(run.Addresses[0].To.Hop))
	}
	out := x.r.env.Stderr
	if x.r.isForPeople() {
		out = x.r.env.Stdout
	}
	if _, failed := out.Write(p.bytes()); err == nil {
		return printFailed(failed)
	}
	return err
}

// isForPeople reports whether standard output takes sentences.
func (r *run) isForPeople() bool { return r.output != "json" && r.output != "yaml" }
