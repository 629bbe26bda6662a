package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// This file has what routectl move and routectl retire share.

const (
	// A move polls again soon after an edit, and less often while it waits. Each poll may connect
	// to the old broker.
	firstMovePause = 100 * time.Millisecond
	lastMovePause  = time.Second

	reconnectFor = time.Minute // covers the restart of a router, and an election in its cluster
)

// moveOptions holds the flags that are not part of a move.Request.
type moveOptions struct {
	isDryRun  bool
	timeout   time.Duration
	obstacles []string // the names that --accept takes
}

func (o *moveOptions) addFlags(c *cobra.Command, q *move.Request, obstacles []string) {
	o.obstacles = obstacles
	f := c.Flags()
	f.BoolVar(&o.isDryRun, "dry-run", false, "show the plan and its obstacles, and change nothing")
	f.StringSliceVar(&q.Accept, "accept", nil, "accept the obstacle with this `NAME`, which the plan prints; may be repeated")
	f.StringArrayVar(&q.Leave, "leave", nil,
		"give the queues that match this `PATTERN` no carrier, and wait until they are empty; may be repeated")
	f.BoolVar(&q.Force, "force", false, "accept all obstacles that the plan prints with a name; messages may then be lost or left behind")
	f.DurationVar(&q.Observed, "observed", time.Minute, "refuse unless the router has watched the clients for this `DURATION`")
	f.DurationVar(&q.Quiet, "quiet", 5*time.Second, "an old queue has no more to give when no message has come from it for this `DURATION`")
	f.DurationVar(&o.timeout, "timeout", 0, "exit with 1 if the work is not done after this `DURATION` (default: no limit)")
	c.RegisterFlagCompletionFunc("accept", cobra.FixedCompletions(obstacles, cobra.ShellCompDirectiveNoFileComp))
}

// mover is one run of routectl move or retire.
type mover struct {
	moveOptions
	run     *run
	verb    string
	router  *moveRouter
	request move.Request
	display *moveDisplay

	flags       []string // the flags that a command to resume or reverse the move needs too
	accessFlags []string // the part of flags that says how to reach the router
	ownFlags    []string // the rest of flags
}

// withMover checks the flags, connects, and calls work.
func (r *run) withMover(c *cobra.Command, q move.Request, o moveOptions, work func(*mover, context.Context) error) error {
	if min(q.Observed, q.Quiet, o.timeout) < 0 {
		return usage("--observed, --quiet and --timeout cannot be negative")
	}
	for _, name := range q.Accept {
		if !slices.Contains(o.obstacles, name) {
			return usage("--accept %q: give one of %s", name, strings.Join(o.obstacles, ", "))
		}
	}
	ctx := c.Context()
	if o.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.timeout)
		defer cancel()
	}
	x := &mover{moveOptions: o, run: r, verb: c.Name(), router: &moveRouter{connect: r.caller}, request: q}
	x.flags = repeatedFlags(c, func(string) bool { return true })
	x.accessFlags = repeatedFlags(c, func(name string) bool { return c.InheritedFlags().Lookup(name) != nil })
	x.ownFlags = repeatedFlags(c, func(name string) bool { return c.InheritedFlags().Lookup(name) == nil })
	if err := x.router.open(ctx); err != nil {
		return x.explainEarlyEnd(ctx, err)
	}
	defer x.router.close()
	x.display = r.newMoveDisplay()
	defer x.display.close()
	return work(x, ctx)
}

// repeatedFlags returns the given flags that the filter selects, as words for a later command.
func repeatedFlags(c *cobra.Command, takes func(name string) bool) (flags []string) {
	c.Flags().Visit(func(f *pflag.Flag) {
		switch list, isList := f.Value.(pflag.SliceValue); {
		case f.Name == "timeout", f.Name == "output", !takes(f.Name):
		case isList:
			for _, value := range list.GetSlice() {
				flags = append(flags, "--"+f.Name, value)
			}
		case f.Value.Type() != "bool":
			flags = append(flags, "--"+f.Name, routetable.MaskUserinfo(f.Value.String()))
		case f.Value.String() == "true":
			flags = append(flags, "--"+f.Name)
		}
	})
	return flags
}

// hasEnded reports whether the operator has interrupted the command, or its time is up. A socket may
// notice the deadline before the context does.
func hasEnded(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || (hasDeadline && !time.Now().Before(deadline))
}

func (x *mover) whyEnded(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.Canceled) {
		return "interrupted"
	}
	return fmt.Sprintf("--timeout %v has passed", x.timeout)
}

// explainEarlyEnd returns the error of a command that has made no edit yet.
func (x *mover) explainEarlyEnd(ctx context.Context, err error) error {
	if hasEnded(ctx) {
		return failure("%s; nothing was changed", x.whyEnded(ctx))
	}
	return err
}

// planner is a plan that may lack facts.
type planner interface {
	Questions() move.Questions
	Recount() (_ move.Facts, isNeeded bool)
}

// completePlan asks the router and the brokers until a plan has its facts. Clients come and go, so
// consumers are counted up to three times.
func completePlan[P planner](ctx context.Context, t *moveRouter, newPlan func(move.Facts) (P, error)) (plan P, err error) {
	const counts, pause = 3, time.Second
	facts := move.Facts{
		Features: map[string]survey.Features{}, Backlogs: map[string]survey.HopBacklog{},
		Listings: map[string]survey.Listing{}, Targets: map[string]survey.Listing{},
	}
	for count := 1; ; count++ {
		plan, err = answerPlan(ctx, t, facts, newPlan)
		if err != nil {
			return plan, err
		}
		next, isNeeded := plan.Recount()
		if !isNeeded || count == counts {
			return plan, nil
		}
		facts = next
		if err := pauseFor(ctx, pause); err != nil {
			return plan, err
		}
	}
}

// answerPlan reads the router again, and asks the brokers for the facts that are missing.
func answerPlan[P planner](ctx context.Context, t *moveRouter, facts move.Facts, newPlan func(move.Facts) (P, error)) (plan P, err error) {
	for err = t.readFacts(ctx, &facts); err == nil; err = t.answer(ctx, plan.Questions(), &facts) {
		plan, err = newPlan(facts)
		if err != nil {
			return plan, usage("%v", err)
		}
		if plan.Questions().IsEmpty() {
			break
		}
	}
	return plan, err
}

func pauseFor(ctx context.Context, pause time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(pause):
		return nil
	}
}

// showPlan prints a plan, and reports whether the command ends with that.
func (x *mover) showPlan(view any, draw func(*printer), obstacles []move.Obstacle, warnings []string) (isOver bool, err error) {
	blocking := len(move.Blocking(obstacles, obstacles))
	if x.isDryRun || blocking > 0 || x.run.isForPeople() {
		if err := x.run.print(view, draw); err != nil {
			return true, err
		}
	} else {
		for _, warning := range warnings {
			fmt.Fprintln(x.run.env.Stderr, "warning: "+cell(warning))
		}
	}
	if blocking > 0 {
		return true, failure("%s: %s; nothing was changed", x.verb, plural(blocking, "obstacle"))
	}
	return x.isDryRun, nil
}

// showCheck prints what the trials of the carriers have shown, and returns an error if there are obstacles.
func (x *mover) showCheck(p *printer, blocking []move.Obstacle) error {
	drawObstacles(p, blocking)
	if err := x.tell(p); err != nil || len(blocking) == 0 {
		return err
	}
	return failure("%s: the check has failed: %s; nothing was changed", x.verb, cell(blocking[0].Problem))
}

// tell prints sentences where they do not disturb a script.
func (x *mover) tell(p *printer) error { return x.display.tell(p.bytes()) }

// repeat calls step until it is over or fails. It reconnects if the router is unreachable for a
// while.
func (x *mover) repeat(ctx context.Context, step func() (hasChanged, isOver bool, err error)) error {
	var lostAt time.Time
	for pause := firstMovePause; ; pause = min(2*pause, lastMovePause) {
		began := time.Now()
		var hasChanged, isOver bool
		err := x.router.open(ctx)
		if err == nil {
			hasChanged, isOver, err = step()
		}
		took := time.Since(began)
		switch {
		case err == nil && isOver:
			return nil
		case err == nil:
			lostAt = time.Time{}
		case hasEnded(ctx), !isTransient(err), !lostAt.IsZero() && time.Since(lostAt) > reconnectFor:
			return err
		case lostAt.IsZero():
			lostAt = time.Now()
			fmt.Fprintf(x.run.env.Stderr, "warning: %s; trying again for %v\n", cell(err.Error()), reconnectFor)
			fallthrough
		default:
			x.router.close()
		}
		if hasChanged {
			pause = firstMovePause
			took = 0
		}
		if err := pauseFor(ctx, max(pause, min(took, 2*lastMovePause))); err != nil { // A large survey must not keep the router busy.
			return err
		}
	}
}

// isTransient reports whether the router is unreachable, or cannot answer for the moment.
func isTransient(err error) bool {
	return statusOf(err) == exitUnreachable || hasStatus(err, admin.StatusUnavailable) || hasStatus(err, admin.StatusUnknown)
}

// isForPeople reports whether standard output is meant for people, and not JSON or YAML.
func (r *run) isForPeople() bool { return r.output != "json" && r.output != "yaml" }

// sentences returns the stream for text that is meant for people.
func (r *run) sentences() io.Writer {
	if r.isForPeople() {
		return r.env.Stdout
	}
	return r.env.Stderr
}
