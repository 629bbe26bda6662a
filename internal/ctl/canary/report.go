package canary

import (
	"fmt"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/ctl/canary/verdict"
	"github.com/fingerpost/fingerpost/internal/ctl/load"
	"github.com/fingerpost/fingerpost/routetable"
)

// Event is one line of a run's output.
type Event struct {
	Kind     EventKind `json:"event"`
	Share    float64   `json:"share"` // in percent
	Revision uint64    `json:"revision"`
	Reason   string    `json:"reason,omitempty"`
	*Tally             // nil unless Kind is Step

	Text string `json:"-"` // the line for people
}

// EventKind says what has happened.
type EventKind string

// The kinds of event.
const (
	Step      EventKind = "step" // A step has ended, well or not.
	Waiting   EventKind = "waiting"
	Again     EventKind = "again"
	Promoted  EventKind = "promoted"
	TakenBack EventKind = "takenBack"
)

// Tally counts the answered copies of a step, and those among them that have failed.
type Tally struct {
	Copies    uint64 `json:"copies"`
	Failed    uint64 `json:"failed"`
	OldCopies uint64 `json:"oldCopies"`
	OldFailed uint64 `json:"oldFailed"`
}

func (r *Run) report(kind EventKind, reason string) {
	e := Event{Kind: kind, Share: r.share, Revision: r.revision, Reason: reason}
	switch v := r.step.verdict; kind {
	case Step:
		e.Tally = &Tally{v.New.Answered(), v.New.Failed, v.Old.Answered(), v.Old.Failed}
		e.Text = fmt.Sprintf("%3s  revision %d  %4s copies, %s failed (%s: %s of %s)", percent(r.share), r.revision,
			count(e.Copies), count(e.Failed), routetable.MaskUserinfo(r.old), count(e.OldFailed), count(e.OldCopies))
	case Waiting:
		e.Text = fmt.Sprintf("%3s  waiting: %s", percent(r.share), reason)
	case Again:
		e.Text = fmt.Sprintf("%3s  the step begins again: %s", percent(r.share), reason)
	case Promoted:
		e.Text = fmt.Sprintf("promoted (revision %d): %s gets 100%% of %s", r.revision, routetable.MaskUserinfo(r.Address), r.Name)
	case TakenBack:
		e.Text = fmt.Sprintf("taken back (revision %d): %s", r.revision, reason)
	}
	r.Output.Event(e)
}

// describeStep says what the present step still lacks.
func (r *Run) describeStep() string {
	v := r.step.verdict
	switch {
	case v.Kind == verdict.Wait:
		return v.Reason
	case v.Kind != verdict.Pass:
		held := min(r.last.At.Sub(r.step.first.At), r.Hold)
		return fmt.Sprintf("%s copies (%s needed), %s failed, held %.0f of %.0f s",
			count(v.New.Answered()), count(r.Copies), count(v.New.Failed), held.Seconds(), r.Hold.Seconds())
	case r.step.check != nil:
		return "the check is still running"
	}
	return "some copies are still unanswered"
}

func percent(share float64) string { return strconv.FormatFloat(share, 'f', -1, 64) + "%" }

func count(n uint64) string { return load.Thousands(int(n)) }
