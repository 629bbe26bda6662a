package canary

import (
	"fmt"
	"strconv"
	"time"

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
	Unchanged EventKind = "unchanged" // The new address had all messages from the start.
)

// Tally counts the answered copies of a step, and those among them that have failed. Released copies
// are not among the answered ones.
type Tally struct {
	Copies    uint64 `json:"copies"`
	Failed    uint64 `json:"failed"`
	OldCopies uint64 `json:"oldCopies"`
	OldFailed uint64 `json:"oldFailed"`

	Released    uint64 `json:"released"`
	OldReleased uint64 `json:"oldReleased"`
}

func (r *Run) report(kind EventKind, reason string) {
	e := Event{Kind: kind, Share: shownShare(r.share), Revision: r.revision, Reason: reason}
	switch v := r.step.verdict; kind {
	case Step:
		e.Tally = &Tally{v.New.Answered(), v.New.Failed, v.Old.Answered(), v.Old.Failed, v.New.Released, v.Old.Released}
		e.Text = fmt.Sprintf("%3s  revision %d  %4s copies, %s failed (%s: %s of %s)", percent(r.share), r.revision,
			count(e.Copies), count(e.Failed), routetable.MaskUserinfo(r.old), count(e.OldFailed), count(e.OldCopies))
		if e.Released > 0 {
			e.Text += fmt.Sprintf(", %s released (%s: %s)", count(e.Released), routetable.MaskUserinfo(r.old), count(e.OldReleased))
		}
	case Waiting:
		e.Text = fmt.Sprintf("%3s  waiting: %s", percent(r.share), reason)
	case Again:
		e.Text = fmt.Sprintf("%3s  the step begins again: %s", percent(r.share), reason)
	case Promoted:
		e.Text = fmt.Sprintf("promoted (revision %d): %s gets 100%% of %s", r.revision, routetable.MaskUserinfo(r.Address), r.Name)
	case Unchanged:
		e.Text = fmt.Sprintf("unchanged (revision %d): %s gets 100%% of %s", r.revision, routetable.MaskUserinfo(r.Address), r.Name)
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

// forecastAfter is how long a step's traffic is watched before it is taken for typical.
const forecastAfter = 30 * time.Second

// describeLackOfTraffic returns advice if the step will time out for lack of copies, or else "".
func (r *Run) describeLackOfTraffic() string {
	v := r.step.verdict
	passed := r.last.At.Sub(r.step.first.At)
	if passed < min(forecastAfter, r.Timeout/3) {
		return ""
	}
	// A few copies say little, so the forecast goes by the new route's share of all answers. Only if it
	// has got far less than that, as it may with hashed keys, do its own copies bound the forecast.
	copies := float64(v.New.Answered())
	due := copies
	if r.share != fullShare {
		due = min((copies+float64(v.Old.Answered()))*r.share/100, 2*copies+3)
	}
	expected := uint64(copies + due*(r.Timeout-passed).Seconds()/passed.Seconds())
	if expected >= r.Copies {
		return ""
	}
	return fmt.Sprintf("this traffic gives only about %s of %s copies within %v: raise the first of --steps or --timeout, or lower --copies",
		count(expected), count(r.Copies), r.Timeout)
}

func percent(share float64) string { return strconv.FormatFloat(shownShare(share), 'f', -1, 64) + "%" }

func count(n uint64) string { return load.Thousands(int(n)) }
