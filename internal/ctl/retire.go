package ctl

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

func retireCommand(r *run) *cobra.Command {
	var q move.RetireRequest
	var queues string
	var o moveOptions
	c := &cobra.Command{
		Use: "retire OLD NEW", Short: "move all that is left at a broker, so that it can be stopped", Args: arguments(cobra.ExactArgs(2)),
		RunE: func(c *cobra.Command, argv []string) (err error) {
			q.Old = argv[0]
			q.URL = argv[1]
			if err := q.Check(); err != nil {
				return usage("retire: %v", err)
			}
			if c.Flags().Changed("queues") {
				q.List, err = r.readQueues(queues)
			}
			if err != nil {
				return err
			}
			return r.withMover(c, q.Request, o, func(x *mover, ctx context.Context) error { return x.retire(ctx, q) })
		},
	}
	o.addFlags(c, &q.Request, move.RetireObstacleNames())
	c.Flags().StringVar(&queues, "queues", "", "a `FILE` with the old broker's queues, one on each line; - is standard input")
	return c
}

func (r *run) readQueues(file string) (_ *move.QueueList, err error) {
	var data []byte
	if file == "-" {
		data, err = io.ReadAll(r.env.Stdin)
	} else {
		data, err = os.ReadFile(file)
	}
	if err != nil {
		return nil, usage("--queues: %v", err)
	}
	text, err := routetable.DecodeText(file, data)
	if err != nil {
		return nil, usage("--queues: %v", err)
	}
	list, err := move.ReadQueueList(text)
	if err != nil {
		return nil, usage("--queues: %s: %v", inputName(file), err)
	}
	return list, nil
}

func (x *mover) retire(ctx context.Context, q move.RetireRequest) error {
	if x.router.role != access.RoleAdmin.String() || x.router.isScoped {
		return failure("retire needs role admin, since it closes connections; this caller has %s", x.router.role)
	}
	r := &retirer{mover: x, request: q}
	plan, err := completePlan(ctx, x.router, r.newPlan)
	if err != nil {
		return x.explainEarlyEnd(ctx, err)
	}
	clients, err := x.router.clients(ctx, plan.Old, survey.CloseNone)
	if err != nil {
		return x.explainEarlyEnd(ctx, err)
	}
	view := newRetireView(plan, clients)
	if isOver, err := x.showPlan(view, view.draw, view.Obstacles, view.Warnings); isOver {
		return err
	}
	x.display.begin(totalBacklog(view.Queues))
	facts := plan.Facts
	if err := x.router.checkCarriers(ctx, plan.Trials(), &facts); err != nil {
		return x.explainEarlyEnd(ctx, err)
	}
	plan = move.NewRetirement(q, facts)
	if err := x.showCheck(&printer{}, move.Blocking(plan.Obstacles(), view.Obstacles)); err != nil {
		return err
	}

	x.router.command = strings.TrimPrefix(plan.CommandToGoOn(), "routectl ")
	r.plan = plan
	r.run = plan.Start()
	err = x.repeat(ctx, func() (hasChanged, isOver bool, err error) { return r.step(ctx) })
	x.display.close()
	return x.concludeRetirement(ctx, r, err)
}

// retirer holds what one step of a retirement leaves for the next.
type retirer struct {
	mover       *mover
	request     move.RetireRequest
	run         *move.RetireRun
	plan        *move.Retirement // the latest
	failedCheck *move.CheckFailure
}

func (r *retirer) newPlan(facts move.Facts) (*move.Retirement, error) {
	return move.NewRetirement(r.request, facts), nil
}

// step shows the progress, and makes the next edit.
func (r *retirer) step(ctx context.Context) (hasChanged, isOver bool, err error) {
	router := r.mover.router
	before := r.run.Status().Step
	router.steering = r.run.Status().SteeringOfRetirement(router.command)
	if err := r.mover.display.show([]move.Status{r.run.Status()}, time.Now()); err != nil {
		return false, false, err
	}
	next, change, err := r.advance(ctx)
	if err != nil {
		return false, false, err
	}
	r.plan = next
	isMade, err := router.edit(ctx, change)
	if isMade {
		r.failedCheck = change.Failure
	}
	// Close at once: until then, the replies to new requests are lost.
	if err == nil && r.run.Status().Step == move.Home {
		_, err = router.clients(ctx, r.plan.Old, r.run.Closing(time.Now()))
	}
	return !change.IsEmpty() || r.run.Status().Step != before, r.failedCheck != nil || r.run.IsOver(), err
}

// advance closes the clients that are due, makes a new plan, and returns that plan with its next edit.
func (r *retirer) advance(ctx context.Context) (*move.Retirement, *move.Change, error) {
	router := r.mover.router
	clients, err := router.clients(ctx, r.plan.Old, r.run.Closing(time.Now()))
	if err != nil {
		return nil, nil, err
	}
	plan, err := answerPlan(ctx, router, r.run.NextFacts(r.plan.Facts), r.newPlan)
	if err != nil {
		return nil, nil, err
	}
	change, err := r.run.Advance(plan, router.revision, clients, time.Now())
	if _, isRemains := errors.AsType[*move.Remains](err); err != nil && !isRemains {
		err = failure("%v; retire has stopped", err)
	}
	if err != nil || len(change.Probes) == 0 {
		return plan, change, err
	}
	refusals, err := router.try(ctx, change.Probes)
	if err == nil {
		r.run.NoteProbes(change.Probes, refusals)
	}
	return plan, change, err
}

// concludeRetirement says how a run has ended, and what the operator can do now.
func (x *mover) concludeRetirement(ctx context.Context, r *retirer, err error) error {
	plan := r.plan
	failedCheck := r.failedCheck
	p := &printer{}
	remains, hasRemains := errors.AsType[*move.Remains](err)
	switch {
	case failedCheck != nil:
		drawCheckFailure(p, failedCheck)
		err = failure("retire: the check has failed: %s", cell(failedCheck.Refusals[0].Problem))
	case hasRemains:
		if remains.IsUncertain {
			drawByReason(p, "may not be empty: ", remains.Queues)
		} else {
			drawByReason(p, "not empty: ", remains.Queues)
			p.line("The carriers stay.")
		}
		p.line("Keep the old broker running, and finish later: " + cell(plan.CommandToGoOn(x.flags...)))
		names := make([]string, len(remains.Queues))
		for i, q := range remains.Queues {
			names[i] = q.Address
		}
		err = failure("retire: %v: %s", remains, listNames(names))
	case err != nil:
		p.line("Keep the old broker running. To go on: " + cell(plan.CommandToGoOn(x.flags...)))
		if hasEnded(ctx) {
			err = failure("%s; retire is not finished", x.whyEnded(ctx))
		}
	default:
		drawUncarried(p, slices.DeleteFunc(slices.Clone(plan.Queues), func(a *move.Address) bool { return !plan.IsToBeCarried(a) }))
		drawTidying(p, r.run.Tidied(), "were")
		drawRetired(p, plan)
	}
	if failed := x.tell(p); err == nil {
		return failed
	}
	return err
}

// clients returns the connections that use a hop at any member, and closes some.
func (t *remote) clients(ctx context.Context, hop string, closing survey.Closing) (survey.Clients, error) {
	a, err := t.ask(ctx, "CLIENTS", map[string]any{"hop": hop, "close": string(closing)})
	if err != nil {
		return survey.Clients{}, err
	}
	answers, err := readAnswers[survey.Clients](a, "CLIENTS", 1)
	if err != nil {
		return survey.Clients{}, err
	}
	return answers[0], nil
}
