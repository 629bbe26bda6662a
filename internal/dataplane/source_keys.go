package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/keyorder"
)

// While a hash group's worker restarts, its keys move to another name and back. A source keeps each key's
// order meanwhile (package keyorder): a job waits while an earlier job of its key is at another name, or
// waits to be routed. For that, only the source may move a keyed copy:
//
//	it does not fail over, but returns to the source                               nextStep
//	it is withdrawn only if the table no longer leads to its hop, or by a drain    reviewWait
//
// A job that lets others pass (source_attempts.go) has no key. The source's lock guards the keys, and the
// callers of this file's methods hold it.

// holdForKey holds a message that must wait for the earlier jobs of its key, and reports whether it did. p is
// its plan. Otherwise the message keeps the picks that were checked.
func (s *source) holdForKey(d *delivery, p *plan) bool {
	if !p.hasHashGroup || !p.hasReceiver() || d.stream != nil || s.attempts.LetsOthersPass(d.seq) {
		s.forgetKey(d)
		return false
	}
	picks, choices := d.pickByKey(p)
	if !s.keys.Admit(d.seq, choices) {
		s.hold(heldMessage{delivery: d, why: heldForKey})
		return true
	}
	d.extra.pull.attempt.keyPicks = picks
	return false
}

// pickByKey returns what the plan's hash groups of names pick, unless they have served the message.
func (d *delivery) pickByKey(p *plan) (picks []targetRef, choices []keyorder.Choice) {
	d.plan = p // pickTarget reads it.
	for gi := range p.groups {
		g := &p.groups[gi]
		if !g.rule.ByKey() || d.served().isDone(g) || d.served().pickedTarget(g) >= 0 {
			continue
		}
		ti, isPicked := pickOfGroup(d.extra.fanOut.picks, int32(gi))
		if !isPicked {
			ti = d.pickTarget(g, nil)
		}
		t := &g.targets[ti]
		if t.outlet != nil || t.optional {
			continue
		}
		hash := g.rule.KeyOf(d.conn.inquire(d.conn.node.table.Snapshot(), &d.Message).readProperty)
		picks = append(picks, targetRef{int32(gi), ti})
		choices = append(choices, keyorder.Choice{Key: keyorder.Key{Name: g.name, Pattern: g.pattern, Hash: hash}, Target: t.hop.Text})
	}
	return picks, choices
}

// isKeyed reports whether the copy is a job whose source keeps the order of its key. Any holder of the copy
// may call it.
func (c *Copy) isKeyed() bool {
	return len(c.delivery.extras().pull.attempt.keyPicks) > 0 && c.plannedTarget().inHashGroup && c.isJob()
}

// noteKeyedOutcome handles the last outcome of a keyed copy. The later jobs of its key do not wait for the
// message's other copies, such as a slow audit's.
func (s *source) noteKeyedOutcome(c *Copy) {
	d := c.delivery
	if c.outcome.Kind != wire.Accepted {
		s.returnKey(d, c.cause)
		return
	}
	for i := range d.copies {
		other := &d.copies[i]
		isDone := other == c || (other.ended && other.outcome.Kind == wire.Accepted)
		if !isDone && other.counts() && other.plannedTarget().inHashGroup {
			return
		}
	}
	s.forgetKey(d)
}

// returnKey makes the later jobs of a key wait for one that has failed. A worker that answers modified goes on
// with the others, and in any other case they may return too.
func (s *source) returnKey(d *delivery, why cause.Cause) {
	if s.attempts.LetsOthersPass(d.seq) {
		s.forgetKey(d)
	} else {
		s.keys.Return(d.seq, why != cause.Modified)
	}
}

func (s *source) forgetKey(d *delivery) {
	if s.keys.Forget(d.seq) {
		s.node.clock.scheduleRecheck()
	}
}
