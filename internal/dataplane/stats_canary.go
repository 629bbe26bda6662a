package dataplane

import (
	"context"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/routetable"
)

// canaryNode is the node's admin.CanaryNode. It finds everything when it is asked, so a canary adds
// nothing to the path of a message.
type canaryNode struct{ node *Node }

func (x canaryNode) Process() string { return x.node.cluster.process }

// Unanswered returns the age of the oldest message for which the route has caused a copy that is queued or
// unsettled. The counters cannot tell that, since later answers hide a copy that hangs.
func (x canaryNode) Unanswered(route uint64) time.Duration {
	own, caused := x.node.stats.routes.counts(route)
	if own == nil {
		return 0
	}
	at := now()
	oldest := at
	for _, q := range x.node.busyQueues() {
		if q.Busy() == 0 {
			continue
		}
		q.eachCopy(func(cp *Copy) {
			if d := cp.delivery; d.receivedAt < oldest && !d.Settled && (cp.route == own || slices.Contains(cp.plannedTarget().names, caused)) {
				oldest = d.receivedAt
			}
		})
	}
	return time.Duration(at - oldest)
}

// eachCopy calls f, under the queue's lock, for the copies that are queued or unsettled.
func (q *sendQueue) eachCopy(f func(*Copy)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.eachCopyLocked(f)
}

func (q *sendQueue) eachCopyLocked(f func(*Copy)) {
	if q.backlog == nil {
		return
	}
	for i := range q.waiting.count {
		f(q.waiting.at(i))
	}
	for _, cp := range q.delayed {
		f(cp)
	}
	if q.is(health.HandedBack) {
		for _, cp := range q.offers.returned {
			f(cp)
		}
	}
	if q.link != nil {
		q.link.Unsettled(func(d *engine.OutDelivery) {
			if cp, ok := d.Context.(*Copy); ok {
				f(cp)
			}
		})
	}
}

func (x canaryNode) Failures(route uint64) (rejected, recalled uint64) {
	own, caused := x.node.stats.routes.counts(route)
	for _, r := range [...]*routeCount{own, caused} {
		if r != nil {
			f := r.failures.read()
			rejected += f.rejected
			recalled += f.withdrawn + f.reassigned
		}
	}
	return rejected, recalled
}

// PausedSources returns the paused sources whose messages may take the route, through whatever patterns
// and names.
func (x canaryNode) PausedSources(route uint64) (names []string) {
	sources := &x.node.sources
	sources.mu.Lock()
	defer sources.mu.Unlock()
	for _, s := range sources.active {
		if s.isPausedBefore(route) {
			names = append(names, s.config.Name)
		}
	}
	return names
}

// isPausedBefore reports whether the source is paused, and its target or a refused message leads to the
// route. The caller does not hold the source's lock.
func (s *source) isPausedBefore(route uint64) bool {
	defer s.lock()()
	if s.pause == nil {
		return false
	}
	hasRoute := func(p *plan) bool { return p != nil && p.hasRoute(route) }
	return slices.ContainsFunc(s.pause.plans, hasRoute) || (s.link != nil && s.attached && hasRoute(s.onlyPlan()))
}

// hasRoute reports whether a route leads to any target of the plan.
func (p *plan) hasRoute(id uint64) bool {
	isRoute := func(r *routeCount) bool { return r != nil && r.id == id }
	for _, t := range p.targets {
		if isRoute(t.route) || slices.ContainsFunc(t.names, isRoute) {
			return true
		}
	}
	return false
}

// canaryProbeLimit bounds the probe of all addresses of a hop, for which routectl waits. One silent address
// may use half of it.
const canaryProbeLimit = 20 * time.Second

// Probe is needed because a hop that was never dialled counts as up.
func (x canaryNode) Probe(hop *routetable.Hop) error {
	ctx, cancel := context.WithTimeout(x.node.ctx, canaryProbeLimit)
	defer cancel()
	addresses, err := x.node.hops.dialOptions(hop)
	for _, address := range addresses {
		if err = amqp.ProbeWithin(ctx, address, canaryProbeLimit/2); err == nil {
			break
		}
	}
	return err
}
