package dataplane

import (
	"fmt"
	"time"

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

// workerGroups yields the receivers that could have got a copy, from the narrowest set to the widest: its pool,
// and then all pools of its split or hash group. A copy for no pool yields its hop.
func (c *Copy) workerGroups(yield func(attempts.Pool) bool) {
	pattern := c.plannedTarget().consumersPattern()
	if pattern == "" {
		yield(attempts.Pool{Kind: "hop", Name: c.Hop().Text})
		return
	}
	// A plan that serves many addresses has the names of its first message.
	if !yield(attempts.Pool{Kind: "pool", Pattern: pattern}) || c.plan().anyName {
		return
	}
	for at := range c.enclosingGroups() {
		g := &c.plan().groups[at.group]
		group := attempts.Pool{Kind: "group", Name: g.name, Pattern: g.pattern}
		if g.rule.Competing() {
			group.Kind = "consumers"
		}
		if !g.rule.All() && !yield(group) {
			return
		}
	}
}

// workerGroup returns the widest of workerGroups, at which a failure counts. While one name's worker is down, the
// other names get all jobs.
func (c *Copy) workerGroup() (widest attempts.Pool) {
	for group := range c.workerGroups {
		widest = group
	}
	return widest
}

func (d *delivery) asJob() attempts.Job {
	return attempts.Job{ArrivedAt: time.Duration(d.receivedAt), Seq: d.seq}
}

// noteDone shows the sources that the receivers of an accepted copy work. A pool's job may be any sender's. The
// caller holds the lock of the sender's connection.
func (c *Copy) noteDone() {
	d := c.delivery
	s := c.ownSource()
	if s == nil && (!c.counts() || !d.senderWaits() || c.plannedTarget().consumersPattern() == "") {
		return
	}
	if s != nil {
		s.attempts.ForgetAt(d.seq, c.workerGroup())
	}
	for group := range c.workerGroups {
		d.conn.node.sources.pools.NoteDone(d.asJob(), group)
	}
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
	if s := c.ownSource(); s != nil && c.isKeyed() {
		s.noteKeyedOutcome(c)
	}
}

// noteAnswer records what a copy's receiver has done in place of accepting it.
func (s *source) noteAnswer(c *Copy) {
	state := c.outcome.State
	wasHeldAtCrash := c.cause == cause.Crashed || (c.cause == cause.Lost && state.DeliveryFailed && !cause.IsLineBroken(state))
	if wasHeldAtCrash && c.plannedTarget().consumersPattern() != "" {
		s.attempts.NoteCrash(c.delivery.asJob(), c.workerGroup())
	}
	if c.cause == cause.Crashed || (c.cause == cause.Modified && !state.UndeliverableHere) {
		s.failAttempt(c)
	}
}

func (s *source) failAttempt(c *Copy) {
	wasTroubled := s.attempts.Trouble().Kind != attempts.None
	s.attempts.Fail(c.delivery.asJob(), c.workerGroup(), c.cause == cause.Crashed, time.Duration(now()))
	if wasTroubled {
		return
	}
	if missing := s.describeFailures(); missing.text != "" {
		s.node.log.Warn("a source's jobs keep failing", "source", s.config.Name, "waitingFor", missing.String())
	}
}

// lastFailures says how the last attempt of a spent job has failed.
var lastFailures = [cause.Count]string{
	cause.Modified: "answered modified", cause.Released: "released the job", cause.Crashed: "crashed",
}

// rejectIfSpent rejects a failed copy whose job has used up its attempts, if that makes it a dead letter. Unless
// a letter is accepted, the job is then set aside.
func (s *source) rejectIfSpent(c *Copy) {
	why, state := c.cause, c.outcome.State
	if lastFailures[why] == "" || s.attempts.IsEmpty() || !s.attempts.IsSpent(c.delivery.seq, c.workerGroup()) {
		return
	}
	text := fmt.Sprintf("%d attempts have failed; at the last, its worker has %s", attempts.Limit, lastFailures[why])
	c.ensureExtras().spentBy = text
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
	return lack{text: worker, failure: x.Kind, failures: fmt.Sprintf("%s met %d %s, and no later one was done", jobs, x.Failures, failures)}
}

// adviceFor says what to do about jobs that keep failing.
func adviceFor(failure attempts.Kind) string {
	switch failure {
	case attempts.Outage:
		return "this looks like an outage, which makes no dead letters: mend the workers, or what they depend on"
	case attempts.LoneJob:
		return "only a later job can show whether this one is bad: to get rid of it at once, have its worker reject it"
	}
	return ""
}
