package dataplane

import (
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/attempts"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// The broker cannot count a job's failed attempts, since the source holds the job. The source counts them
// in a ledger (package attempts), and this file connects that to the copies. An attempt fails if the worker
//
//   - answers modified with delivery-failed,
//   - hands the job back a second time on the same link (source_refusal.go), or
//   - crashes while this is its oldest job (receiver_crash.go).
//
// The source's lock guards the ledger, and the callers of this file's methods hold it.

// workerGroup identifies the receivers that could have got a copy: its pool, all pools of its split or hash
// group, or else its hop. While one name's worker is down, the other names get all jobs.
func (c *Copy) workerGroup() string {
	pool := c.plannedTarget().consumersPattern()
	if pool == "" {
		return c.Hop().Text
	}
	group := "pool " + pool
	for at := range c.enclosingGroups() {
		// A plan that serves many addresses has the names of its first message.
		if g := &c.plan().groups[at.group]; !g.rule.All() && !c.plan().anyName {
			group = fmt.Sprintf("group %q %q %t", g.name, g.pattern, g.rule.Competing())
		}
	}
	return group
}

// ownSource returns the source of this router that awaits the copy's outcome, or nil.
func (c *Copy) ownSource() *source {
	if !c.counts() || !c.delivery.senderWaits() {
		return nil
	}
	return c.delivery.link.source()
}

// noteOutcomeAtSource tells the copy's source, if it has one, of the copy's last outcome. The message may
// still wait for a slow audit.
func (c *Copy) noteOutcomeAtSource() {
	s := c.ownSource()
	if s == nil {
		return
	}
	if c.outcome.Kind == wire.Accepted && !s.attempts.IsEmpty() {
		s.attempts.NoteDone(c.delivery.seq, c.workerGroup())
	}
	if c.isKeyed() {
		s.noteKeyedOutcome(c)
	}
}

// noteAnswer records what a copy's receiver has done in place of accepting it.
func (s *source) noteAnswer(c *Copy) {
	state := c.outcome.State
	wasHeldAtCrash := c.cause == cause.Crashed || (c.cause == cause.Lost && state.DeliveryFailed)
	if wasHeldAtCrash && c.plannedTarget().consumersPattern() != "" {
		s.attempts.NoteCrash(c.delivery.seq, c.workerGroup())
	}
	if c.cause == cause.Crashed || (c.cause == cause.Modified && !state.UndeliverableHere) {
		s.failAttempt(c)
	}
}

func (s *source) failAttempt(c *Copy) {
	wasTroubled := s.attempts.Trouble().Kind != attempts.None
	s.attempts.Fail(c.delivery.seq, c.workerGroup(), c.cause == cause.Crashed, time.Duration(now()))
	if missing := s.describeFailures(); !wasTroubled && missing.text != "" && !s.attempts.IsSpent(c.delivery.seq, c.workerGroup()) {
		s.node.log.Warn("a source's jobs keep failing", "source", s.config.Name, "waitingFor", missing.String())
	}
}

// lastFailures says how the last attempt of a spent job has failed.
var lastFailures = [cause.Count]string{
	cause.Modified: "answered modified", cause.Released: "released the job", cause.Crashed: "crashed",
}

// rejectIfSpent rejects a failed copy whose job has used up its attempts, if that makes it a dead letter.
// Otherwise a rejection would pause the source, and stop the other jobs.
func (s *source) rejectIfSpent(c *Copy) {
	why, state := c.cause, c.outcome.State
	if lastFailures[why] == "" || s.attempts.IsEmpty() || !s.attempts.IsSpent(c.delivery.seq, c.workerGroup()) {
		return
	}
	text := fmt.Sprintf("%d attempts have failed; at the last, its worker has %s", attempts.Limit, lastFailures[why])
	c.end(cause.Undeliverable, cause.Rejection(cause.CondUndeliverable, text))
	if c.delivery.letterForCopy(c) == nil {
		c.end(why, state)
	}
}

// holdForOthers holds a message that must let other jobs pass, and reports whether it did. p is its plan.
func (s *source) holdForOthers(d *delivery, p *plan) bool {
	if !p.hasReceiver() {
		s.attempts.CancelWait(d.seq)
		return false
	}
	if s.attempts.LetsOthersPass(d.seq) && p.needsDrainedName() { // Its wait must not pass while no worker can get a job.
		s.attempts.CancelWait(d.seq)
		s.hold(heldMessage{delivery: d, why: heldForRetry})
		return true
	}
	until := s.attempts.Wait(d.seq, time.Duration(d.conn.clock()))
	if until != 0 {
		s.hold(heldMessage{delivery: d, why: heldForRetry, due: int64(until)})
	}
	return until != 0
}

// describeFailures says what the failing jobs wait for. The result is zero until an operator should know.
func (s *source) describeFailures() lack {
	x := s.attempts.Trouble()
	if x.Kind == attempts.None {
		return lack{}
	}
	worker, failures := "a worker that does not fail", "failures"
	if x.IsCrash {
		worker = "a worker that does not crash"
		failures = "crashes"
	}
	jobs := fmt.Sprintf("%d jobs have", x.Jobs)
	if x.Jobs == 1 {
		jobs = "one job has"
	}
	others := "and no later one was done"
	if x.Kind == attempts.BadJobs {
		others = "while later ones were done"
	}
	return lack{text: worker, failure: x.Kind, failures: fmt.Sprintf("%s met %d %s, %s", jobs, x.Failures, failures, others)}
}

// adviceFor says what to do about jobs that keep failing.
func adviceFor(failure attempts.Kind) string {
	switch failure {
	case attempts.Outage:
		return "this looks like an outage, which makes no dead letters: mend the workers, or what they depend on"
	case attempts.LoneJob:
		return "only a later job can show whether this one is bad: to get rid of it at once, have its worker reject it"
	case attempts.BadJobs:
		return "these are bad jobs: give their route a dead letter, or mend the worker"
	}
	return ""
}
