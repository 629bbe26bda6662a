package pick

import (
	"fmt"
	"strings"
	"time"
)

// Fate is what a router does with a message.
type Fate string

// The fates.
const (
	Delivered Fate = "delivered" // Every required copy goes to a hop that is up.
	Waits     Fate = "waits"     // A hop or a receiver that the message needs takes nothing now.
	Fails     Fate = "fails"     // The message is rejected or released, or becomes a dead letter.
	Discarded Fate = "discarded" // The message is accepted, and gets no required copy.
	Passed    Fate = "passed"    // A link route passes the sender's link to a broker.
)

// Prediction says what becomes of the next message to a name, if nothing changes meanwhile. The
// message is unsettled, and its link has that name as its target.
type Prediction struct {
	Fate Fate     `json:"fate"`
	Hops []string `json:"hops,omitempty"` // the hops that are up, and get a required copy

	// Reason says why the message is not delivered. If it waits, that is one of the reasons why a
	// route is down.
	Reason string `json:"reason,omitempty"`

	// These are set if the message waits.
	Awaits     string `json:"awaits,omitempty"` // a hop, or the receivers of a name as route:NAME
	WaitMillis int64  `json:"waitMillis,omitempty"`
	Then       Fate   `json:"then,omitempty"` // its fate after the wait

	// NeedsTarget is set if the message would not wait on an anonymous link.
	NeedsTarget bool `json:"needsTarget,omitempty"`

	DeadLetter string `json:"deadLetter,omitempty"` // the name that gets the message when it fails
}

// Wait returns how long the message waits.
func (p Prediction) Wait() time.Duration { return time.Duration(p.WaitMillis) * time.Millisecond }

// String returns the prediction as the end of a sentence whose subject is the message.
func (p Prediction) String() string {
	hops := strings.Join(p.Hops, " ")
	failure := "fails"
	if p.DeadLetter != "" {
		failure = "becomes a dead letter for " + p.DeadLetter
	}
	switch p.Fate {
	case Delivered:
		return "goes to " + hops
	case Passed:
		return "is passed with its link to " + strings.Join(p.Hops, " or ")
	case Discarded:
		return "is accepted and discarded: " + p.Reason
	case Fails:
		return failure + " at once: " + p.Reason
	}
	text := fmt.Sprintf("waits for %s (%s), and ", p.Awaits, DownText(p.Reason))
	switch {
	case p.Then == Discarded:
		return fmt.Sprintf("%sis discarded after %v", text, p.Wait())
	case p.Then == Delivered:
		return fmt.Sprintf("%sgoes to %s after %v", text, hops, p.Wait())
	case hops != "":
		text += fmt.Sprintf("%s after %v, although %s gets a copy", failure, p.Wait(), hops)
	default:
		text += fmt.Sprintf("%s after %v", failure, p.Wait())
	}
	if p.NeedsTarget {
		text += "; on an anonymous link, as from routectl send, it does not wait"
	}
	return text
}
