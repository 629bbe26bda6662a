package sim

import "time"

// crash is what a worker does in place of an answer, in one kind of outage.
const crash answer = "crash"

// poolOutage is a time in which the database behind the workers is down.
type poolOutage struct {
	how   answer
	until time.Duration
}

// beginOutage makes every job fail "for" some time, also those that are running. The workers "modify" it,
// "release" it, or "crash". The audit is not affected.
func (l *workload) beginOutage(s Step) {
	l.outage = poolOutage{answer(s[1]), l.world.now() + s.duration("for", time.Second)}
	l.world.after(l.outage.until-l.world.now(), func() {
		l.world.log("end of: %v", s)
		l.activeAt = l.world.now()
	})
	for _, x := range l.workers {
		if x.isAudit() || x.process == nil {
			continue
		}
		for _, h := range x.process.held {
			if h.isRunning() {
				x.process.meetOutage(h)
			}
		}
	}
}

func (l *workload) hasOutage() bool { return l.world.now() < l.outage.until }

func (p *process) meetOutage(h *heldJob) {
	h.outage = p.worker.workload.outage.how
	p.finishAfter(time.Millisecond, h)
}
