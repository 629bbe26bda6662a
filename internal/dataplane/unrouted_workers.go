package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A name may have competing consumers, and a subscriber or a route that gets a copy of each of its messages:
//
//	jobs --> amqp://broker/audit      workers are attached to jobs
//
// While the workers restart, that copy alone would accept their jobs. So a message that somebody awaits is held
// until a worker attaches, or until the route wait has passed since the last one left. It then goes on, since the
// name may have moved to the broker. Package absentworkers knows the names and the times.

// holdForWorkers holds a message whose plan p lacks workers that are expected back, and reports whether it did.
// The caller holds the lock.
func (l *inboundLink) holdForWorkers(d *delivery, p *plan) bool {
	n := l.conn.node
	watch := &n.observer.absentWorkers
	mayBeAccepted := p.hasReceiver() || d.needsNoCopy(p) || p.declined&routetable.SelectiveCopy != 0
	if l.link == nil || d.Settled || !mayBeAccepted || !l.mayHold(d) {
		return false
	}
	// The watch learns of a change a moment after the table has published it.
	if known := watch.Generation(); known != 0 && known < l.plans.generation && p.hasChangedSince(d, n.table.Snapshot(), known) {
		l.hold(heldMessage{delivery: d, why: heldForBacklog})
		return true
	}
	if !watch.HasAbsences() || !l.awaitsWorkers(d, p) {
		return false
	}
	d.ensureExtras().unrouted.hasAwaitedWorkers = true
	switch {
	case l.kind == sourceLink:
		l.source().hold(heldMessage{delivery: d, why: heldForReceiver})
	case l.hasTarget:
		l.hold(heldMessage{delivery: d, why: heldForWorkers})
	case !d.hasArrived(): // A held stream would close its session's window.
		d.stream.deferUntilWhole()
	default: // The link's other addresses pass.
		d.releaseCredit()
		l.hold(heldMessage{delivery: d, why: heldForReceiver})
	}
	return true
}

// holdInOrder holds a message behind the link's earlier ones. It shares their wait for workers.
func (l *inboundLink) holdInOrder(d *delivery) {
	if held := l.held.messages; len(held) > 0 && held[0].why == heldForWorkers {
		d.ensureExtras().unrouted.hasAwaitedWorkers = true
	}
	l.hold(heldMessage{delivery: d, why: heldInOrder})
}

func (l *inboundLink) awaitsWorkers(d *delivery, p *plan) bool {
	n := l.conn.node
	wait := l.routeWait()
	if wait == forever {
		wait = n.options.RouteWait
	}
	at := l.held.timeForWaits()
	lacksWorkers := func(p *plan) bool {
		_, left := n.awaitedWorkers(p, &d.Message, wait, at)
		return left > 0
	}
	return lacksWorkers(p) && (!p.hasOptional || lacksWorkers(l.requiredPlan(d, p)))
}

// awaitedWorkers returns the name whose workers a message of the plan awaits longest, and how long it
// still does so. m may be nil if the plan serves only one address.
func (n *Node) awaitedWorkers(p *plan, m *Message, wait time.Duration, at time.Time) (awaited string, left time.Duration) {
	for _, name := range p.appendNames(make([]string, 0, 8), m) {
		if x := n.observer.absentWorkers.WaitLeft(name, wait, at); x > left && !p.hasConsumerOf(name) && !p.onlyStandsBy(name) {
			awaited = name
			left = x
		}
	}
	return awaited, left
}

// hasConsumerOf reports whether a competing consumer of a name takes the plan's messages, or the hub of
// this site does. Only the hub knows where else the name has workers.
func (p *plan) hasConsumerOf(name string) bool {
	for _, t := range p.targets {
		if consumed, _ := pattern.LiteralOf(t.consumersPattern()); consumed == name || t.isHub {
			return true
		}
	}
	return false
}

// onlyStandsBy reports whether the plan leads to a name only by way of standbys that no message takes now.
func (p *plan) onlyStandsBy(name string) (isStandby bool) {
	for gi := range p.groups {
		for ti, t := range p.groups[gi].targets {
			if t.outlet != nil || t.hop.LookupName() != name {
				continue
			}
			isStandby = p.isBehindStandby(targetRef{int32(gi), int32(ti)})
			if !isStandby {
				return false
			}
		}
	}
	return isStandby
}

func (p *plan) isBehindStandby(at targetRef) bool {
	for g := &p.groups[at.group]; ; g = &p.groups[at.group] {
		firstUp := slices.IndexFunc(g.targets, func(t planTarget) bool { return p.isUp(&t) })
		if !g.rule.All() && firstUp >= 0 && !g.rule.SameTier(firstUp, int(at.target)) {
			return true
		}
		if !g.isInner {
			return false
		}
		at = g.outer
	}
}
