package sim

import "slices"

// passAfter is the number of crashes after which a job that is blamed for them lets the others pass.
const passAfter = 3

// keepsItsPlace reports whether the job still has a place in the order of its key.
func (l *workload) keepsItsPlace(j *job) bool {
	blames := j.blames
	for _, at := range l.idleCrashes { // A job that is sent in that instant is lost on its way to the worker.
		if slices.ContainsFunc(j.attempts, func(a *attempt) bool { return a.from == at }) {
			blames++
		}
	}
	return !j.hasFailed && blames < passAfter
}

// noteStart is called before a worker's process starts.
func (l *workload) noteStart(x *poolWorker) {
	isRunning := func(other *poolWorker) bool { return other.process != nil }
	if !x.isAudit() && (x.step.has("threads") || slices.ContainsFunc(l.workersOf(x.address), isRunning)) {
		l.wasShared = true
	}
}

// checkOrder checks that the jobs ahead of one have ended, or in a hash group those with its key.
func (l *workload) checkOrder(p *process, j *job) {
	isOff := l.wasShared || !l.keepsItsPlace(j) || (!l.isUndisturbed() && !l.keepsKeys())
	l.world.tally.note("the queue's order, of jobs that workers began", isOff)
	if isOff {
		return
	}
	for _, ahead := range l.jobs[:j.serial] {
		if ahead.queue == j.queue && !l.work[ahead].isEnded && l.keepsItsPlace(ahead) && (l.step.number("pools", 1) == 1 || ahead.colour == j.colour) {
			l.violate("order", ahead, "is overtaken by %s at %s", j.id, p.name)
			return
		}
	}
}

// isUndisturbed reports whether there is no split, and since the first job no job has failed and no
// receiver has come or gone.
func (l *workload) isUndisturbed() bool {
	s := l.step
	return (s.number("pools", 1) == 1 || s.has("hash")) && l.changedAt+knownAfter <= l.jobs[0].queuedAt
}

// keepsKeys reports whether one router pulls all jobs for a hash group.
func (l *workload) keepsKeys() bool {
	s := l.step
	return s.number("pools", 1) > 1 && s.has("hash") && (!s.has("cluster") || s.has("source"))
}
