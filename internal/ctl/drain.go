package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// drainPoll is how often drain asks the router whether copies are still in flight.
const drainPoll = 100 * time.Millisecond

// drainResult is what drain and undrain print.
type drainResult struct {
	Hop        string   `json:"hop"`
	State      string   `json:"state"` // draining, drained or undrained
	InFlight   int64    `json:"inFlight"`
	WaitingFor string   `json:"waitingFor,omitempty"` // the members of a cluster that are not drained
	Changed    bool     `json:"changed"`
	Revision   int64    `json:"revision"`
	Warnings   []string `json:"warnings"`

	Bound   []survey.BoundClient `json:"bound,omitempty"`   // the clients that could not follow when the drain began
	Relayed int                  `json:"relayed,omitempty"` // the clients of other protocols that remain
	holding int                  // the bound clients that hold the drain up
}

// drainOptions are the flags of drain.
type drainOptions struct {
	noWait, closes bool
	timeout        time.Duration // 0 means no limit
}

func drainCommand(r *run) *cobra.Command {
	var dryRun bool
	var o drainOptions
	c := &cobra.Command{
		Use:   "drain HOP|route:NAME",
		Short: "send no new copies to a hop or to workers, and wait for those in flight",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			switch {
			case o.timeout < 0:
				return usage("--timeout %v: it cannot be negative", o.timeout)
			case o.timeout > 0 && o.noWait:
				return usage("--no-wait and --timeout: give one of them")
			}
			if dryRun {
				return r.previewDrain(c.Context(), "DRAIN", argv[0])
			}
			x, err := r.setDrain(c.Context(), "DRAIN", argv[0], o.closes, func(m caller, x *drainResult) error {
				return r.awaitDrain(c.Context(), m, x, o)
			})
			if err == nil && x.WaitingFor != "" && !o.noWait {
				return failure("%s is not drained at %s after %v; the drain stays active", cell(x.Hop), oneLine(x.WaitingFor), o.timeout)
			}
			isUnfinished := err == nil && x.InFlight > 0 && !o.noWait
			if isUnfinished && x.holding > 0 && !o.closes {
				return failure("%s still has clients that cannot follow after %v: close them with drain --close; it stays drained",
					cell(x.Hop), o.timeout)
			}
			if isUnfinished {
				return failure("%s still has copies in flight after %v; it stays drained", cell(x.Hop), o.timeout)
			}
			return err
		},
	}
	c.Flags().BoolVar(&o.closes, "close", false, "close the clients that cannot follow, so that they reconnect elsewhere")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&o.noWait, "no-wait", false, "return at once, although copies may be in flight")
	c.Flags().DurationVar(&o.timeout, "timeout", 0, "exit with 1 if copies are still in flight after this `DURATION` (default: no limit)")
	return c
}

func undrainCommand(r *run) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "undrain HOP|route:NAME",
		Short: "send copies to a drained hop or name again",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			if dryRun {
				return r.previewDrain(c.Context(), "UNDRAIN", argv[0])
			}
			_, err := r.setDrain(c.Context(), "UNDRAIN", argv[0], false, func(_ caller, x *drainResult) error {
				x.State = "undrained"
				return nil
			})
			return err
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	return c
}

// previewDrain prints the dry run of DRAIN or UNDRAIN.
func (r *run) previewDrain(ctx context.Context, operation, hop string) error {
	m, err := r.caller(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	t := &remote{caller: m}
	a, err := m.call(ctx, call{operation: operation, kind: "drain", body: map[string]any{"hop": hop, "dryRun": true}})
	if err != nil {
		return refusalOf(err)
	}
	x, err := readResult(a, true)
	if err != nil {
		return err
	}
	if operation == "DRAIN" {
		clients, _ := t.clients(ctx, stringOf(a.body, "hop"), survey.CloseNone) // The preview stands without them.
		r.announceBound(clients, false)
	}
	x.hasRevision = false // A drain has no --if-revision.
	if len(x.Objects) > 0 {
		x.Note = cell(stringOf(a.body, "hop")) + " would be " + verbOf(operation) + "ed"
	}
	return r.printResult(x)
}

// setDrain runs DRAIN or UNDRAIN, has finish fill in the state, and prints the result.
func (r *run) setDrain(ctx context.Context, operation, hop string, closes bool, finish func(caller, *drainResult) error) (x drainResult, err error) {
	m, err := r.caller(ctx)
	if err != nil {
		return x, err
	}
	defer m.close()
	if closes {
		if err := needRoleToClose(ctx, m); err != nil {
			return x, err
		}
	}
	a, err := callForEntity(ctx, m, call{operation: operation, kind: "drain", body: map[string]any{"hop": hop}})
	if err != nil {
		return x, err
	}
	x.Warnings = []string{}
	if err := decode(a, &x); err != nil {
		return x, err
	}
	if err := finish(m, &x); err != nil {
		return x, err
	}
	return x, r.print(x, x.draw)
}

// awaitDrain updates x until no copy is in flight, or the timeout has passed.
func (r *run) awaitDrain(ctx context.Context, m caller, x *drainResult, o drainOptions) error {
	clients, err := x.askClients(ctx, m, o.closes)
	if err != nil {
		return err
	}
	x.Bound = clients.Some
	r.announceBound(clients, o.closes)
	askedAt := time.Now()
	for began, told := time.Now(), false; ; told = true {
		drains, err := queryEntities(ctx, m, "drain")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(drains, func(e entity) bool { return e.text("name") == x.Hop })
		if i < 0 {
			return failure("%s was undrained meanwhile", cell(x.Hop))
		}
		x.State = drains[i].text("state")
		x.InFlight = wholeOr(drains[i]["inFlight"], 0)
		x.WaitingFor = drains[i].text("waitingFor")
		isDrained := x.InFlight == 0 && x.WaitingFor == ""
		isLate := o.timeout > 0 && time.Since(began) >= o.timeout
		isOver := isDrained || isLate || o.noWait
		// A member of a cluster closes no client before it has the drain.
		if clients.Bound > 0 && (isOver || time.Since(askedAt) >= time.Second) {
			clients, err = x.askClients(ctx, m, o.closes)
			askedAt = time.Now()
		}
		if isOver || err != nil {
			return err
		}
		if !told && r.env.Terminal {
			fmt.Fprintf(r.env.Stderr, "waiting for the copies in flight: %d%s\n", x.InFlight, x.members())
		}
		if !wake.After(ctx.Done(), drainPoll) {
			return failure("interrupted; %s stays drained", cell(x.Hop))
		}
	}
}

func (x drainResult) draw(p *printer) {
	for _, w := range x.Warnings {
		p.line("warning: " + cell(w))
	}
	text := cell(x.Hop) + " is " + x.State
	if x.InFlight > 0 {
		text += fmt.Sprintf(": %d in flight", x.InFlight)
	} else if x.State == "undrained" && !x.Changed {
		text = "nothing changed: there is no drain of " + cell(x.Hop)
	}
	if x.holding > 0 && x.InFlight > 0 {
		text += ", with the links of clients that cannot follow"
	}
	if x.Relayed == 1 {
		text += "; 1 relayed client remains"
	} else if x.Relayed > 1 {
		text += fmt.Sprintf("; %d relayed clients remain", x.Relayed)
	}
	p.line(fmt.Sprintf("%s (revision %d)", text+x.members(), x.Revision))
}

// members says which members of a cluster the drain waits for.
func (x drainResult) members() string {
	if x.WaitingFor == "" {
		return ""
	}
	return "; not confirmed by " + oneLine(x.WaitingFor)
}

// callOnce is callForEntity on a connection of its own.
func (r *run) callOnce(ctx context.Context, q call) (entity, error) {
	m, err := r.caller(ctx)
	if err != nil {
		return nil, err
	}
	defer m.close()
	return callForEntity(ctx, m, q)
}

// callForEntity makes a call whose answer is a map.
func callForEntity(ctx context.Context, m caller, q call) (entity, error) {
	a, err := m.call(ctx, q)
	if err != nil {
		return nil, refusalOf(err)
	}
	body, _ := plain(a.body).(map[string]any)
	return body, nil
}

// refusalOf gives the error of a call its exit status. Only the router can check the call's arguments,
// so a bad request is a mistake in the command line.
func refusalOf(err error) error {
	if status, ok := errors.AsType[*statusError](err); ok && status.status == admin.StatusBadRequest {
		return usage("%v", status)
	} else if ok {
		return failure("%v", status)
	}
	return err
}
