package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// A drained hop gets no new copies. It counts as down, so groups pick their other routes, and a
// copy that can go nowhere else is held in the hop's send queue until its timeout. Copies that were
// queued before the drain are still sent, unless the hop is stuck and another route can take them.
// receiver_drain.go has what differs for the receivers of a name.
//
// A drain is stored as an object in the table. The node reacts to changes of these objects, not to
// the drain commands, so a restart and a rollback need no code of their own.

func (hs *hopSet) drains() pick.Drains { return *hs.drained.Load() }

// isDrained reports whether a hop's address is drained.
func (hs *hopSet) isDrained(address string) bool {
	h, ok := pick.ParseDrained(address)
	return ok && hs.drains().Covers(h)
}

// drainedHop returns the hop and target of a peer's queue, in the form that drains use. It returns
// the zero value for a neighbour's queue.
func (q *sendQueue) drainedHop() pick.Drained {
	h, _ := pick.EndpointOf(&q.peer.endpoint)
	h.Target = q.target
	return h
}

// noteDrains reapplies the drains if a change of the table affects them.
func (hs *hopSet) noteDrains(c routetable.Change) {
	if slices.ContainsFunc(c.Objects, func(o routetable.ObjectChange) bool { return strings.HasPrefix(o.Name, pick.DrainPrefix) }) {
		hs.followDrains()
	}
}

// followDrains applies the table's drains to the send queues. A drain is in force when it returns.
// The caller may hold a connection's lock.
func (hs *hopSet) followDrains() {
	var undrained []*sendQueue
	var changed []*receiver
	hs.node.mu.Lock()
	hs.drained.Store(new(pick.DrainsOf(hs.node.table.Snapshot())))
	hs.listOwnLinks()
	for _, r := range hs.node.receivers {
		if r.markDrained() {
			changed = append(changed, r)
		}
	}
	for q := range hs.queues {
		if hs.markDrained(q) {
			undrained = append(undrained, q)
		}
	}
	hs.node.mu.Unlock()
	hs.pruned.Add(1) // A plan may point to a retired queue, which was not marked.
	hs.node.clock.schedule(func() {
		for _, q := range undrained {
			q.sendHeld()
		}
		for _, r := range changed {
			r.mu.Lock()
			r.followDrain()
			r.unlock()
		}
	})
}

// ownLinks has, for each endpoint, the targets whose messages avoid the anonymous link. That link has
// other addresses too, so no drain could hold it. A target stays until its queue is idle, since later
// messages would otherwise overtake the held ones. A published value is never changed.
type ownLinks map[string]map[string]bool

// listOwnLinks updates hopSet.ownLinks. The caller holds Node.mu.
func (hs *hopSet) listOwnLinks() {
	earlier := *hs.ownLinks.Load()
	targets := slices.Collect(maps.Keys(hs.drains()))
	for q := range hs.queues {
		if h := q.drainedHop(); earlier[h.Endpoint][h.Target] {
			targets = append(targets, h)
		}
	}
	links := ownLinks{}
	for _, h := range slices.DeleteFunc(targets, func(h pick.Drained) bool { return h.Target == "" }) {
		if links[h.Endpoint] == nil {
			links[h.Endpoint] = map[string]bool{}
		}
		links[h.Endpoint][h.Target] = true
	}
	hs.ownLinks.Store(&links)
}

// markDrained updates q.drain, and reports whether a drain has ended. The caller holds Node.mu.
func (hs *hopSet) markDrained(q *sendQueue) (ended bool) {
	if drains := hs.drains(); len(drains) == 0 || !drains.Covers(q.drainedHop()) {
		return q.drain.Swap(0) != 0
	}
	if q.drain.Load() == 0 {
		q.drain.Store(hs.node.nextID.Add(1))
	}
	return false
}

func (q *sendQueue) isDrained() bool {
	return q.is(health.Drained) || (q.outboundLink != nil && q.drain.Load() != 0)
}

// hold replaces add for a drained queue. It appends to back each copy that another route can take,
// and queues the rest.
func (q *sendQueue) hold(copies, back []*Copy) []*Copy {
	for _, cp := range copies {
		cp.queue = q
		cp.state = copyQueued
		if cp.hasAlternative() {
			cp.end(cause.Returned, nil)
			back = append(back, cp)
			continue
		}
		q.arriving++
		back = q.enqueue(cp, back)
	}
	return back
}

// holds reports whether a copy waits for the end of a drain. The caller holds the lock.
func (q *sendQueue) holds(cp *Copy) bool {
	by := cp.extras().heldBy
	return q.is(health.Drained) || (by != 0 && q.outboundLink != nil && by == q.drain.Load())
}

// sendHeld sends the copies that waited for the end of a drain. The caller holds no lock.
func (q *sendQueue) sendHeld() {
	q.mu.Lock()
	defer q.unlock()
	if q.Busy() > 0 && !q.retired {
		q.attach()
		q.peer.ensureConnected()
		q.sendWaiting()
	}
}

// takeOverFromShards keeps the order after an early undrain. The target's copies from before the drain may still wait
// for an anonymous link, so they move to the front of its own queue. The caller holds the lock.
func (q *sendQueue) takeOverFromShards() {
	if h := q.drainedHop(); !(*q.node.hops.ownLinks.Load())[h.Endpoint][h.Target] {
		return
	}
	var earlier []*Copy
	for _, shard := range q.peer.shards() {
		if shard.depth == q.depth && shard.terminus == q.terminus {
			earlier = shard.removeIf(earlier, func(cp *Copy) bool { return cp.delivery.ownTarget() == q.target })
			shard.publishCapacity()
		}
	}
	if len(earlier) == 0 {
		return
	}
	for _, cp := range q.adopt(append(earlier, q.takeAll()...), nil) {
		q.peer.conn.deferSettle(cp)
	}
}

// countDrained returns how many of the queue's copies are held, and how many are still to be sent or
// settled. The caller holds no lock.
func (q *sendQueue) countDrained() (held, inFlight int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.waiting.count {
		if q.holds(q.waiting.at(i)) {
			held++
		}
	}
	return held, q.Busy() - held
}

// drainState describes a drain for operators.
type drainState struct {
	hop  pick.Drained
	held int // copies that wait for the end of the drain
	// inFlight counts the copies from before the drain that have no outcome yet, and the passed
	// links that have not moved yet.
	inFlight int
}

func (s drainState) state() string {
	if s.inFlight > 0 {
		return string(problem.HopDraining)
	}
	return string(problem.HopDrained)
}

// drainStates returns the drains, sorted by hop.
func (hs *hopSet) drainStates() (all []drainState) {
	if len(hs.drains()) == 0 {
		return nil
	}
	hs.node.mu.Lock()
	drains := hs.drains()
	links := *hs.ownLinks.Load()
	queues := map[*sendQueue]pick.Drained{}
	var shards []*sendQueue
	for q := range hs.queues {
		if q.isDrained() {
			queues[q] = q.drainedHop()
		} else if q.isShard() && links[q.drainedHop().Endpoint] != nil {
			shards = append(shards, q)
		}
	}
	for _, r := range hs.node.receivers {
		if r.isDrained() {
			queues[&r.sendQueue] = r.drain()
		}
	}
	hs.node.mu.Unlock()
	sums := map[pick.Drained]drainState{} // for each target, and for each endpoint as a whole
	add := func(at pick.Drained, held, inFlight int) {
		for _, h := range slices.Compact([]pick.Drained{at, {Endpoint: at.Endpoint}}) {
			sums[h] = drainState{held: sums[h].held + held, inFlight: sums[h].inFlight + inFlight}
		}
	}
	for q, at := range queues {
		held, inFlight := q.countDrained()
		add(at, held, inFlight)
	}
	for _, q := range shards { // An anonymous link may have a target's copies from before its drain.
		endpoint := q.drainedHop().Endpoint
		q.eachCopy(func(cp *Copy) { add(pick.Drained{Endpoint: endpoint, Target: cp.delivery.ownTarget()}, 0, 1) })
	}
	hs.node.passing.links.EachFarEnd(func(at pick.Drained) { add(at, 0, 1) })
	for h := range drains {
		all = append(all, drainState{h, sums[h].held, sums[h].inFlight})
	}
	slices.SortFunc(all, func(a, b drainState) int { return a.hop.Compare(b.hop) })
	return all
}

// withDrains gives drained hops the state of their drain. A drain that matches no listed hop gets
// its own entry. Such a drain covers a name, a single target, or a hop that has no connection.
func (hs *hopSet) withDrains(hops []HopState) []HopState {
	listed := map[pick.Drained][]int{}
	for i := range hops {
		h, _ := pick.ParseEndpoint(hops[i].Hop)
		listed[h] = append(listed[h], i)
	}
	for _, d := range hs.drainStates() {
		for _, i := range listed[d.hop] {
			hops[i].State = d.state()
		}
		if listed[d.hop] == nil {
			hops = append(hops, HopState{Hop: d.hop.String(), State: d.state(), Waiting: d.held + d.inFlight})
		}
	}
	return hops
}

// explainDrains lists the drained hops of an explanation.
func (hs *hopSet) explainDrains(x *routetable.Explanation) {
	hops := append(slices.Clone(x.Hops), "route:"+cmp.Or(x.Routed, x.Address))
	for _, m := range x.Matches {
		hops = append(hops, m.Hop)
	}
	for _, hop := range hops {
		if hs.isDrained(hop) && !slices.Contains(x.Drained, hop) {
			x.Drained = append(x.Drained, hop)
		}
	}
}
