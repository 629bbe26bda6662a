package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	oncePoll        = 250 * time.Millisecond
	onceReportEvery = 5 * time.Second // without a terminal

	// onceEmptyAfter is for how many seconds a broker must leave its credit unused to have nothing more.
	onceEmptyAfter = 2

	// oncePatience outlasts a restart of the workers or of the broker.
	oncePatience = time.Minute
)

// onceResult is the result of source add --once.
type onceResult struct {
	Name         string `json:"name"`
	Done         int    `json:"done"`
	DeadLettered int    `json:"deadLettered"`
	Expired      int    `json:"expired"`
	Left         int    `json:"left"`
	IsComplete   bool   `json:"complete"` // the queue has given all that it has, so Left is exact
	Reason       string `json:"reason"`   // why jobs are left
}

func (x *onceResult) read(source entity) {
	x.DeadLettered = source.count("deadLettered")
	x.Done = source.count("accepted") - x.DeadLettered
	x.Expired = source.count("expired")
	x.Left = source.count("held") + source.count("inFlight")
	x.Reason = cmp.Or(source.text("waitingFor"), source.text("setAsideFor"))
	switch problem.SourceState(source.text("state")) {
	case problem.SourceRunning:
	case problem.SourceWaiting:
		x.Reason = "it waits for " + x.Reason
	default:
		x.Reason = cmp.Or(source.text("lastError"), x.Reason)
	}
	// A job that has failed ten times at the end of its queue would be tried for ever.
	isOnlyFailing := source.count("inFlight") == 0 && x.Left <= source.count("setAside")+source.count("stuck")
	x.IsComplete = isOnlyFailing && source.count("emptySeconds") >= onceEmptyAfter && source.count("silentSeconds") == 0
}

// finished says how many jobs have left the queue.
func (x *onceResult) finished() string {
	text := plural(x.Done, "job") + " done"
	if x.DeadLettered > 0 {
		text += ", " + plural(x.DeadLettered, "dead letter")
	}
	if x.Expired > 0 {
		text += fmt.Sprintf(", %d expired", x.Expired)
	}
	return text
}

func (x *onceResult) draw(p *printer) {
	left := fmt.Sprintf("%d left", x.Left)
	if !x.IsComplete {
		left += ", and the queue may have more"
	}
	p.line(fmt.Sprintf("source %s is deleted: %s, %s", cell(x.Name), x.finished(), left))
}

// pullOnce adds the source that body describes, waits until it can do no more, and deletes it.
func (r *run) pullOnce(ctx context.Context, body map[string]any) error {
	m, err := r.caller(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	calls := context.WithoutCancel(ctx) // An interrupt must not leave the source behind.
	who, err := callForEntity(calls, m, call{operation: "CALLER", kind: "table", name: "main"})
	if err != nil {
		return err
	}
	body["member"] = who.text("member") // Only the member that runs a source has its counts.
	added, err := callForEntity(calls, m, call{operation: "ADD-SOURCE", kind: "source", name: "main", body: body})
	if err != nil {
		return err
	}
	x := onceResult{Name: strings.TrimSpace(stringOf(body, "name"))}
	if len(plainList(added["objects"])) == 0 {
		return failure("the source %s exists already, and --once would delete it: delete it first, or choose another name", cell(x.Name))
	}
	if r.env.Terminal {
		r.startProgress(x.Name, false)
	}
	if err := r.followSource(ctx, m, &x); err == errSourceGone {
		return failure("somebody has deleted the source %s: %s", cell(x.Name), x.finished())
	} else if err != nil {
		x.Reason = errorText(err)
	}
	if _, err := r.callOnce(calls, call{operation: "DELETE-SOURCE", kind: "source", name: "main", body: map[string]any{"name": x.Name}}); err != nil { // It dials again.
		return &fault{status: statusOf(err), text: fmt.Sprintf("%v; the source may still run: routectl source delete %s", err, cell(x.Name))}
	}
	if err := r.print(x, x.draw); err != nil || (x.IsComplete && x.Left == 0) {
		return err
	}
	return failure("%s", x.Reason)
}

var errSourceGone = errors.New("the source is deleted")

// followSource keeps x up to date, and shows it, until the source has nothing more to do or cannot go on.
func (r *run) followSource(ctx context.Context, m caller, x *onceResult) error {
	movedAt, shownAt := time.Now(), time.Now()
	for {
		sources, err := queryEntities(context.WithoutCancel(ctx), m, "source")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(sources, func(e entity) bool { return e.text("name") == x.Name && e.text("origin") == routetable.OriginOperator })
		if i < 0 {
			return errSourceGone
		}
		source, before := sources[i], *x
		x.read(source)
		state := problem.SourceState(source.text("state"))
		// A job that is being worked on may take as long as it needs.
		if x.finished() != before.finished() || x.Left != before.Left || source.count("inFlight") > 0 && source.text("failure") == "" {
			movedAt = time.Now()
		}
		switch {
		case x.IsComplete, state == problem.SourcePaused, state == problem.SourceRefused:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Since(movedAt) > oncePatience && source.count("inFlight") == 0:
			return failure("no progress for a minute: %s", cmp.Or(x.Reason, "the source is "+string(state)))
		}
		stage := strings.TrimSuffix(fmt.Sprintf("%s, %d set aside; %s", x.finished(), source.count("setAside"), x.Reason), "; ")
		r.progress.set(stage)
		if r.progress == nil && time.Since(shownAt) >= onceReportEvery {
			shownAt = time.Now()
			fmt.Fprintln(r.env.Stderr, "waiting for the queue: "+oneLine(stage))
		}
		wake.After(ctx.Done(), oncePoll)
	}
}
