package sim

import (
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// pause plays "drain route:NAME", and "undrain" after the time "for". It stores the command's object in each
// member's table, as the cluster's log would. It does nothing to a name that is paused.
func (l *workload) pause(s Step) {
	w := l.world
	name := s[1]
	if l.isPaused(name) {
		return
	}
	set := func(text string) {
		for _, n := range w.nodes {
			must(n.table.Apply(routetable.Op{Verb: routetable.VerbObject, Object: "drain/route:" + name, Text: text}))
		}
		l.activeAt = w.now()
		l.noteAbsence(name)
		if name != auditName && (len(l.pools()) > 1 || l.hasStandby()) { // Its keys move, as if its worker came or went.
			l.changedAt = w.now()
		}
	}
	set("drained")
	l.pausedAt[name] = w.now()
	w.after(s.duration("for", time.Second), func() {
		w.log("end of: %v", s)
		delete(l.pausedAt, name)
		set("")
	})
}

func (l *workload) isPaused(name string) bool {
	_, ok := l.pausedAt[name]
	return ok
}

// checkNotPaused checks a job that arrives at a worker. In the first instant of a pause, one may be under way.
func (l *workload) checkNotPaused(p *process, j *job) {
	if name := p.worker.address; l.isPaused(name) && l.pausedAt[name] < l.world.now() {
		l.violate("paused", j, "arrives at %s, although %s is paused", p.name, name)
	}
}
