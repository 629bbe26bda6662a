package sim

import (
	"slices"
	"time"
)

// The default timeout does not end the wait for a hop that works (docs/reference/delivery.md).

// hungAfter is how many timeouts a receiver may hold a job that it never answers.
const hungAfter = 10

// slowWorker gives a receiver a backlog that takes longer than the timeout.
func (g *generator) slowWorker() {
	node := g.node()
	sender := name(&g.senders, "s")
	address := "to-" + sender
	g.add("receiver", name(&g.receivers, "r"), node, address, oneOf(g, "credit=1", "credit=3"), "delay=400ms", g.maybe("share"))
	g.add("sender", sender, node, "target="+address)
	g.add("wait 30ms")
	g.add("send", sender, "n=40")
	g.add("wait 20s")
}

// workOn returns the periods in which the places of a message have worked on any message.
func (w *world) workOn(f fate) (work []span) {
	for _, x := range w.arrivals {
		switch {
		case !f.reaches(x.place):
		case x.answer != "":
			work = append(work, x.span)
		default:
			work = append(work, span{x.from, min(x.to, x.from+hungAfter*w.longestTimeout())})
		}
	}
	return work
}

func (w *world) longestTimeout() (timeout time.Duration) {
	for _, s := range w.settings {
		timeout = max(timeout, s.timeout)
	}
	for _, r := range w.routes {
		timeout = max(timeout, r.timeout)
	}
	return timeout
}

// checkPatience checks that a released message has not timed out while its only place took others.
func (w *world) checkPatience(a *attempt, f fate) {
	timeout := w.settings[a.node].timeout
	ways := f.countingPaths()
	hasTimeout := func(r *route) bool { return r.timeout > 0 }
	isPlain := len(ways) == 1 && !ways.areRemote() && !f.changed && !f.hasChoice && !f.mayFail() && len(a.message.arrivals) == 0
	if !isPlain || a.to-a.from < timeout || slices.ContainsFunc(w.routes, hasTimeout) {
		return
	}
	if w.isUnsteady(a.node, a.span) || w.isInterrupted(ways, a.span) || w.hasLeft(ways[0].place, a.span) {
		return
	}
	lately := span{a.to - timeout/2, a.to - 1}
	isTaken := func(x *arrival) bool {
		return x.place == ways[0].place && lately.contains(x.from) && w.hasUsedLink(x, a, ways[0])
	}
	if slices.ContainsFunc(w.arrivals, isTaken) {
		w.violate(failuresHaveCauses, "impatient", a.message, "has timed out, although %s took other messages", ways[0].place)
	}
}

// hasUsedLink reports whether an arrival has come by the link on which an attempt's copy would take a path. A broker
// may serve one link and not another: each node has its own, and each sender has its own at a bare host.
func (w *world) hasUsedLink(x *arrival, a *attempt, way path) bool {
	if w.routeOf(x.place) != nil {
		return true
	}
	isOtherHop := func(p path) bool { return p.last.between != way.last.between || p.last.target != way.last.target }
	isSameHop := !slices.ContainsFunc(w.fateUntil(x.message, x.from).paths.to(x.place), isOtherHop)
	return isSameHop && (way.last.target != "" || x.message.attempts[0].link == a.link)
}
