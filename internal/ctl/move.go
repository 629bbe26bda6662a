package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func moveCommand(r *run) *cobra.Command {
	var q move.Request
	var kind string
	var o moveOptions
	c := &cobra.Command{
		Use: "move PATTERN... URL", Short: "move queues, topics and exchanges to another broker, or say why not", Args: arguments(cobra.MinimumNArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			q.Patterns = argv[:len(argv)-1]
			q.URL = argv[len(argv)-1]
			if slices.ContainsFunc(q.Patterns, isBrokerURL) && !strings.Contains(q.URL, "://") {
				return usage("move: the new broker's URL comes last: %s", giveText(c))
			}
			q.Kind = survey.Kind(kind)
			if q.Kind != "" && q.Kind != survey.Queue && q.Kind != survey.Topic {
				return usage("--kind %q: give queue or topic", q.Kind)
			}
			if err := q.Check(); err != nil {
				return usage("move: %v", err)
			}
			return r.withMover(c, q, o, (*mover).move)
		},
	}
	o.addFlags(c, &q, move.ObstacleNames())
	c.Flags().StringVar(&kind, "kind", "", "the `KIND` of addresses whose clients and broker name none: queue or topic")
	c.Flags().BoolVar(&q.NoCarry, "no-carry", false, "add no carriers, and wait until each old queue is empty")
	c.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions([]string{"queue", "topic"}, cobra.ShellCompDirectiveNoFileComp))
	return c
}

func isBrokerURL(word string) bool {
	return strings.HasPrefix(word, "amqp://") || strings.HasPrefix(word, "amqps://")
}

func (x *mover) move(ctx context.Context) error {
	plan, err := x.planMove(ctx)
	if err != nil {
		return x.explainEarlyEnd(ctx, err)
	}
	view := newPlanView(plan)
	if isOver, err := x.showPlan(view, view.draw, view.Obstacles, view.Warnings); isOver {
		return err
	}
	x.display.begin(totalBacklog(view.Addresses))
	plan, err = x.checkCarriers(ctx, plan, view.Obstacles)
	if err != nil {
		return x.explainEarlyEnd(ctx, err)
	}
	run := plan.Start()
	x.router.command = plan.Command()
	x.router.steering = plan.Steering(x.ownFlags...)
	failedCheck, err := x.takeSteps(ctx, run)
	if err != nil && hasEnded(ctx) {
		err = failure("%s; the move is not finished", x.whyEnded(ctx))
	}
	return x.conclude(ctx, run, failedCheck, err)
}

func (x *mover) planMove(ctx context.Context) (*move.Plan, error) {
	return completePlan(ctx, x.router, func(facts move.Facts) (*move.Plan, error) { return move.NewPlan(x.request, facts) })
}

// checkCarriers tests the links of the carriers, the sources that forward a backlog to the new
// broker. Each test uses the hop's own login. It then makes a new plan without the carriers that
// cannot work.
func (x *mover) checkCarriers(ctx context.Context, plan *move.Plan, shown []move.Obstacle) (*move.Plan, error) {
	facts := plan.Facts
	if err := x.router.checkCarriers(ctx, plan.Trials(), &facts); err != nil {
		return nil, err
	}
	checked, err := move.NewPlan(x.request, facts)
	if err != nil {
		return nil, err
	}
	p := &printer{}
	if len(facts.Refusals) > 0 {
		drawUncarried(p, checked.Addresses)
	}
	return checked, x.showCheck(p, move.Blocking(checked.Obstacles(), shown))
}

// takeSteps edits the table until the run is over, or its check has failed.
func (x *mover) takeSteps(ctx context.Context, run *move.Run) (failedCheck *move.CheckFailure, err error) {
	display := x.display
	defer display.close()
	// The router may have made one of these changes, or may yet make it.
	var unanswered []*move.Change
	err = x.repeat(ctx, func() (hasChanged, isOver bool, err error) {
		look, err := x.router.look(ctx, run.Counted())
		if err != nil {
			return false, false, err
		}
		run.Member = x.router.member
		if made := run.FindMade(unanswered, look.Table); made != nil {
			run.Commit(made, look.Table)
			failedCheck = made.Failure
			unanswered = nil
			return true, failedCheck != nil || run.IsOver(), nil
		}
		change, err := run.Advance(look)
		if err != nil {
			return false, false, failure("%v; the move has stopped", err)
		}
		x.tellHoldups(display, run.Holdups())
		if err := display.show(run.Statuses(), look.At); err != nil || change.IsEmpty() {
			return false, run.IsOver(), err
		}
		isMade, err := x.router.edit(ctx, change)
		if err != nil {
			unanswered = append(unanswered, change)
			return false, false, err
		}
		// The unanswered changes were valid only at an earlier revision.
		if isMade && len(change.Ops) > 0 {
			unanswered = nil
		}
		if isMade {
			run.Commit(change, x.router.table)
			failedCheck = change.Failure
		}
		return true, failedCheck != nil || run.IsOver(), display.show(run.Statuses(), look.At)
	})
	return failedCheck, err
}

// tellHoldups prints, once for each connection that delays the move, how to close it.
func (x *mover) tellHoldups(display *moveDisplay, holdups []move.Holdup) {
	for _, h := range holdups {
		command := h.CommandToClose(x.accessFlags...)
		where := ""
		if x.router.member != "" && h.Member != x.router.member {
			command = h.CommandToClose()
			where = fmt.Sprintf(" at the member %q", h.Member)
		}
		display.tellOnce(fmt.Sprintf("%s: a receiver holds unsettled messages. To return them to the old queue, close its connection%s: %s",
			cell(h.Address), where, cell(command)))
	}
}

// conclude says how a run has ended, and what the operator can do now.
func (x *mover) conclude(ctx context.Context, run *move.Run, failedCheck *move.CheckFailure, err error) error {
	p := &printer{}
	stranded := drawLeftovers(p, run.Leftovers())
	switch {
	case failedCheck != nil:
		drawCheckFailure(p, failedCheck)
		err = failure("move: the check has failed: %s", cell(failedCheck.Refusals[0].Problem))
	case err != nil:
		drawWaysOut(p, run, x.flags)
	case stranded > 0:
		p.line("Then finish the move: " + cell(run.CommandToGoOn(x.flags...)))
		err = failure("move: messages are left at the old broker for %s", countAddresses(stranded))
	default:
		drawEnd(p, run)
		x.drawCarriers(ctx, p, run.CarriedQueues())
	}
	if failed := x.tell(p); err == nil {
		return failed
	}
	return err
}

// drawCarriers prints how many messages the carriers of a finished move still have to forward.
func (x *mover) drawCarriers(ctx context.Context, p *printer, queues []survey.Node) {
	if len(queues) == 0 {
		return
	}
	backlogs, _ := x.router.backlogs(ctx, queues) // The move is done, so a failure only leaves the counts unknown.
	var total uint64
	uncounted := 0
	for _, q := range queues {
		if b := backlogs[q.Name]; b.Backlog != nil {
			total += *b.Backlog
		} else if !b.IsMissing {
			uncounted++
		}
	}
	p.line("The router keeps forwarding whatever their old queues have or get, with " + plural(len(queues), "carrier") + ".")
	switch {
	case uncounted == 0 && total == 0:
		p.line("The old queues are empty now: the carriers still have to bring 0 messages.")
	case uncounted == 0:
		p.line("The carriers still have to bring " + plural(int(total), "message") + ".")
	case uncounted == len(queues):
		p.line("The old broker does not count the messages that the carriers still have to bring.")
	default:
		p.line("The carriers still have to bring " + plural(int(total), "message") + ", and those of " + plural(uncounted, "queue") + " without a count.")
	}
	p.line("Carriers must go before the old broker is stopped: routectl retire deletes them.")
}
