package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/missedroute"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// No sender learns that a fan-out has accepted its message without one of its receivers. These methods
// tell the operator, through the packages missedroute and absentworkers.

// noteAccepted counts the receivers that an accepted message has missed. The caller holds the lock of d.conn.
func (o *routeObserver) noteAccepted(d *delivery) {
	x := &d.extras().fanOut
	if d.extras().letter.sent != nil && !x.hasLetters() { // The whole message has become a dead letter.
		return
	}
	for _, m := range x.missing {
		if !x.lettered[m.letter()] {
			o.node.stats.routes.countSkipped(m.route)
			o.missed.NoteSkipped(m.route.id, m.hop, d.whySkipped())
		}
	}
	if p := d.plan; p != nil && !p.isMembers && !p.hasLostReceiver() {
		for _, name := range p.appendNames(make([]string, 0, 8), &d.Message) {
			o.absentWorkers.NoteAccepted(name, p.hasConsumerOf)
		}
	}
}

func (d *delivery) whySkipped() missedroute.Reason {
	if d.Settled || !d.conn.node.lenientFanOut.Load() {
		return missedroute.Exempt
	}
	return missedroute.Lenient
}

func (c *routeCounts) countSkipped(r *routeCount) {
	r.skipped.Add(1)
	if r.isOther {
		c.other.skipped.Add(1)
	}
}

// noteAwaited records that a sender's message waits or fails for some routes of a plan.
func (o *routeObserver) noteAwaited(p *plan, routes []missingRoute) {
	isCurrent := func(table *routetable.Snapshot) bool { return p.hasSameRoutes(o.node, table) }
	for _, m := range routes {
		if m.declined == 0 { // A declined message is listed as unrouted.
			o.missed.NoteAwaited(m.route.id, m.hop, isCurrent)
		}
	}
}

func (o *routeObserver) MissedRoutes() []problem.Problem {
	return o.missed.Problems(o.node.table.Snapshot())
}

func (o *routeObserver) AbsentWorkers() []problem.Problem {
	return o.absentWorkers.Problems(o.node.table.Snapshot())
}

func (o *routeObserver) WarnOfAbsentWorkers(edited []*routetable.Route, after *routetable.Snapshot) []routetable.Warning {
	return o.absentWorkers.EditWarnings(edited, after)
}
