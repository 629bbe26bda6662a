package sim

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// In such a scenario, sites only dial out, and pull one name from the hub for their workers. It needs no model: a job
// has to reach one worker, and the audit if the hub has one. The sender hears what it would hear at one router.

const dialsDoNotMatter = "it does not matter who has dialled"

// pulledName is the address of the jobs, and auditPlace is where the hub may send a copy of each.
const (
	pulledName = "jobs"
	auditPlace = "b1/audit"
)

// pullFromHub gives a site the source that the guide to several sites shows.
func (n *node) pullFromHub(s Step) {
	n.world.isPulling = true
	n.sources = []dataplane.Source{{
		Name: pulledName, URL: "amqp://" + s[2] + "/" + pulledName, To: pulledName, DetachWhenIdle: true, Capabilities: []string{"queue"},
	}}
	n.applySources()
}

// finishPulling lets the jobs end, and checks the promise.
func (w *world) finishPulling() {
	w.endFaults()
	w.wait(3 * time.Minute)
	for _, n := range w.nodes {
		for _, s := range n.router.Sources() {
			if s.State == "paused" || s.SetAside > 0 {
				w.violate(dialsDoNotMatter, "source", nil, "the source of %s is %s, and has set %d jobs aside", n.name, s.State, s.SetAside)
			}
		}
	}
	for _, m := range w.messages {
		for _, a := range m.attempts {
			w.checkPulledJob(a)
		}
	}
}

func (w *world) checkPulledJob(a *attempt) {
	m := a.message
	atWorkers := slices.DeleteFunc(slices.Clone(m.arrivals), func(x *arrival) bool { return x.place == auditPlace })
	hasAnswer := func(answers ...answer) bool {
		return slices.ContainsFunc(atWorkers, func(x *arrival) bool { return slices.Contains(answers, x.answer) })
	}
	// A site's own job passes the hub only while the site has no worker.
	hasAudit := slices.ContainsFunc(w.routes, func(r *route) bool { return r.address == "amqp://"+auditPlace && r.node == a.node })
	// A job that is on its way to a worker that leaves is in doubt, as at one router.
	isInDoubt := a.outcome == wire.Modified && slices.ContainsFunc(w.routes, func(r *route) bool { return r.removed.overlaps(a.span) })
	wasCut := slices.ContainsFunc(w.faults, func(f *fault) bool { return f.overlaps(a.span) })
	hasWaited := a.to-a.from >= w.shortestLimit()
	switch {
	case a.outcome == wire.StateNone:
		w.violate(dialsDoNotMatter, "no outcome", m, "has no outcome")
	case a.outcome == wire.Accepted && (!hasAnswer(accept) || (hasAudit && !m.isAcceptedAt(auditPlace))):
		w.violate(dialsDoNotMatter, "lost", m, "was accepted, but not by a worker and the audit")
	case a.outcome == wire.Released && hasAnswer(accept, modify, ""):
		w.violate(dialsDoNotMatter, "kept", m, "was released, but a worker may have kept it")
	case a.outcome != wire.Accepted && !hasAnswer(reject, modify, release, "") && !hasWaited && !isInDoubt:
		w.violate(dialsDoNotMatter, "failed", m, "was %v after %v, although no worker has failed it", a.outcome, a.to-a.from)
	case !wasCut && hasAnswer(reject) && a.condition != reject.state().Error.Condition:
		w.violate(dialsDoNotMatter, "rejection", m, "was rejected by its worker, and its sender was told %v %s", a.outcome, a.condition)
	case !wasCut && len(atWorkers) > 1 && !hasAnswer(release, ""):
		w.violate(dialsDoNotMatter, "twice", m, "reached workers %d times", len(atWorkers))
	}
}

// pulling writes such a scenario. No worker stays away for as long as a job waits for it, since the audit alone would
// then take its jobs.
func (g *generator) pulling() {
	g.add("node n1 timeout=30s")
	if g.IntN(2) == 0 {
		g.add("broker b1")
		g.add("route n1", pulledName, "amqp://"+auditPlace)
	}
	sites := []string{"n2", "n3"}[:1+g.IntN(2)]
	var workers []Step
	for _, site := range sites {
		g.add("node", site, "timeout=30s", oneOf(g, "", "delay=1ms", "delay=40ms"))
		g.add("route", site, "* amqp://n1 fallback")
		g.add("pull", site, "n1")
		workers = append(workers, g.add("receiver", name(&g.receivers, "r"), site, pulledName, "share", g.maybe("delay", "20ms", "300ms"), g.maybe("credit", "1", "3")))
	}
	g.add("wait 4s")
	for range 1 + g.IntN(2) {
		g.add("sender", name(&g.senders, "s"), oneOf(g, "n1", "n1", oneOf(g, sites...)), "target="+pulledName)
	}
	for range 3 + g.IntN(6) {
		g.add("send", oneOf(g, g.senders...), "n="+oneOf(g, "1", "3", "10"))
		g.add("wait", oneOf(g, "0s", "1ms", "100ms", "700ms"))
		switch i := g.IntN(len(workers)); g.IntN(4) {
		case 0:
			g.add("cut", workers[i][2], "with=n1 for=0s")
		case 1:
			g.add("answer", workers[i][1], string(oneOf(g, reject, modify, release)), "n="+oneOf(g, "1", "2"))
		case 2:
			g.add(oneOf(g, "detach", "kill"), workers[i][1])
			g.add("send", oneOf(g, g.senders...), "n=3")
			g.add("wait", oneOf(g, "60ms", "1s", "3s"))
			next := slices.Clone(workers[i])
			next[1] = name(&g.receivers, "r")
			workers[i] = g.add(next...)
		}
		g.add("wait", oneOf(g, "200ms", "3s", "8s"))
	}
}
