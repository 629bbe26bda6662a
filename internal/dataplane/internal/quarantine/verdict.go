package quarantine

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A failed probe alone does not show whether the message or the broker is at fault. A message is
// therefore rejected only after two failures in a row with an error that a message may cause, and with
// one more piece of evidence:
//
//   - The target has accepted another message between the two failures.
//   - No other message waits, this one has failed for LoneAfter, and the one before it did not fail
//     in the same way.
//
// The one exception is a message that is refused as unauthorized, and has another user's user-id.
//
// A copy that uses up its route's retry before there is such evidence ends in doubt. Apart from that
// exception, a retry below 2 therefore never leads to a rejection.

// LoneAfter is how long a copy must keep failing before it is rejected, if no other copy waits for
// the hop. It is longer than a short outage, and short enough for a sender that waits for each
// outcome.
const LoneAfter = 8 * time.Second

// unreachableFrom is the number of consecutive probes that must fail to get a link before the hop
// is assumed to allow no second connection.
const unreachableFrom = 3

// Probe is the result of sending a copy alone, with the other facts that the verdict depends on.
type Probe struct {
	Sent    bool           // the hop gave a link and credit
	Outcome wire.StateKind // StateNone if the hop gave none
	Refusal Refusal        // why the link ended, if it did

	OtherUser   bool // the message's user-id is not the login
	LastAttempt bool // the route allows no further attempt
	Alone       bool // no other copy waits for the hop
}

// Verdict is what becomes of a copy after a probe.
type Verdict uint8

const (
	Answered Verdict = iota // the copy ends with the hop's outcome
	Guilty                  // the copy is rejected with the hop's error
	GiveUp                  // the copy ends in doubt
	Retry                   // the copy was sent, and will be probed again
	Unsent                  // the copy was not sent, and will be probed again
	// Unreachable is like Unsent, but it has happened so often that the group's copies may be sent
	// on the queue's normal link.
	Unreachable
)

// Judge handles the result of the probe that Pick began, and clears Probing.
//
// unexplained holds the error condition of an earlier message to the hop, whose failure may have
// been an outage. Judge updates it, and the caller clears it when the hop accepts a message.
func (g *Group[C]) Judge(p Probe, unexplained *wire.Symbol, at int64) Verdict {
	x := g.Probing
	why := p.Refusal
	g.Probing = nil
	if !p.Sent {
		return g.judgeUnsent(at)
	}
	g.unreachable = 0
	switch {
	case p.Outcome == wire.Released && !why.ByFrame:
		return Answered
	case p.Outcome != wire.Released && p.Outcome != wire.StateNone:
		g.MovedAt = at
		return Answered
	// The hop granted a link, so the login is valid and the message's user-id is at fault.
	case why.Condition == wire.CondUnauthorizedAccess && p.OtherUser:
		g.MovedAt = at
		return Guilty
	}
	g.noteFailure(x, why, at)
	// If the hop has accepted no other message meanwhile, this message is blamed only if the
	// previous message did not fail in the same way.
	failsAlone := p.Alone && at-x.firstAt >= int64(LoneAfter) && *unexplained != why.Condition && !why.suggestsOutage()
	switch {
	case x.errors >= 2 && x.compared:
		return Guilty
	case x.errors >= 2 && failsAlone:
		*unexplained = why.Condition
		return Guilty
	case p.LastAttempt:
		*unexplained = why.Condition
		return GiveUp
	}
	return Retry
}

// judgeUnsent handles a probe that got no link, which says nothing about its message.
func (g *Group[C]) judgeUnsent(at int64) Verdict {
	g.unreachable++
	g.Target.probeAt = at + int64(min(time.Duration(g.unreachable)*250*time.Millisecond, time.Second))
	if g.unreachable >= unreachableFrom {
		return Unreachable
	}
	return Unsent
}

// noteFailure records that the hop has ended the link of the suspect's probe, and delays the next one.
func (g *Group[C]) noteFailure(x *Suspect[C], why Refusal, at int64) {
	t := g.Target
	t.probeAt = at + int64(min(time.Duration(t.failures)*100*time.Millisecond, time.Second))
	t.NoteFailure()
	x.failedAt = at
	x.accepted = t.accepted
	x.condition = why.Condition
	if !why.mayBlame() {
		x.errors = 0
		return
	}
	x.errors++
	if x.errors == 1 {
		x.firstAt = at
	}
}
