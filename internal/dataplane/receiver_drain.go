package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A drain of route:NAME pauses the receivers that are attached to NAME, except taps. They keep their routes
// and count as down, as a drained hop does (hop_drain.go). Unlike a hop, they do not even get the copies
// that were queued before the drain, since a backlog of jobs could take hours.
//
// Each member of a cluster stops its own receivers, in trySend. It also counts those of the other members
// as down, so that its groups avoid them and its sources take nothing for them.

// drain returns the drain that would cover the receiver.
func (r *receiver) drain() pick.Drained { return pick.ReceiversOf(r.pattern(), r.isTap) }

// markDrained applies the drains to the receiver, and reports whether that has changed its state. The
// caller holds Node.mu, and then calls followDrain.
func (r *receiver) markDrained() (hasChanged bool) {
	drains := r.node.hops.drains()
	if len(drains) > 0 && drains[r.drain()] {
		return r.health.Or(uint32(health.Drained))&uint32(health.Drained) == 0
	}
	return r.health.And(^uint32(health.Drained))&uint32(health.Drained) != 0
}

// followDrain does the part of a drain's beginning or end that needs the lock. The caller holds it.
func (r *receiver) followDrain() {
	if r.link == nil {
		return
	}
	r.ensureBacklog()
	if r.isDrained() {
		r.pace.drainedAt = now()
	} else {
		r.pace = queuePace{tookAt: now()} // The pause was not the receiver's fault.
		r.facts.WaitingSince = 0
		r.noteCredit()
		r.sendWaiting()
	}
	r.publishCredit()
}

func (in *remoteInterest) isDrained() bool { return in.conn.node.hops.drains()[in.drain] }

// isDrainedAtMember reports whether a target at a member needs receivers that are drained.
func (t *planTarget) isDrainedAtMember() bool {
	if len(t.queue.node.hops.drains()) == 0 {
		return false
	}
	for in, e := range t.member.entries {
		if e.Optional == t.optional && in.isDrained() {
			return true
		}
	}
	return false
}

// findDrainedName returns the drain of the receivers that a target leads to, as route:NAME, or "".
func (t *planTarget) findDrainedName() string {
	if t.member != nil {
		for in, e := range t.member.entries {
			if !e.Optional && in.isDrained() {
				return in.drain.String()
			}
		}
	} else if q := t.queue; q != nil && q.is(health.Drained) {
		if r := q.node.receiver(t.hop.Name); r != nil {
			return r.drain().String()
		}
	}
	return ""
}

// needsDrainedName reports whether a message of the plan would wait for the end of a name's drain.
func (p *plan) needsDrainedName() bool {
	t := p.missingTarget(p.roots, (*planTarget).present)
	return t != nil && t.findDrainedName() != ""
}
