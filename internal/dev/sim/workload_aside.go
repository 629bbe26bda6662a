package sim

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A bad job can have no dead letter if the table has none, or if it is one already, which a second source
// replays. It must be set aside while all others are done. An operator then mends it, and resumes the sources.

// replayQueue holds the dead letters that the second source pulls to WORK.
const replayQueue = "again"

// hasNoLetter reports whether a bad job has to stay in its queue.
func (l *workload) hasNoLetter(j *job) bool { return j.queue == replayQueue || l.step.has("noletter") }

func (j *job) isBad() bool { return j.isRejected || j.isDeadly }

func (j *job) hasLeftQueue() bool {
	return slices.ContainsFunc(j.attempts, func(a *attempt) bool { return a.outcome == wire.Accepted })
}

// belongsAside reports whether a job is still in its queue, and can leave it only after it is mended.
func (l *workload) belongsAside(j *job) bool {
	return j.isBad() && l.hasNoLetter(j) && !j.hasLeftQueue()
}

// mendAside mends the bad jobs and resumes the sources, once those jobs are set aside, and all others have their results.
// Each gets only one more attempt, so the operator waits for the end of an outage.
func (l *workload) mendAside() {
	if l.hasOutage() {
		return
	}
	var bad []*job
	for _, j := range l.jobs {
		if l.belongsAside(j) {
			bad = append(bad, j)
		} else if l.lack(j) != "" {
			return
		}
	}
	if len(bad) == 0 || l.countAside() != len(bad) {
		return
	}
	l.world.log("> the jobs that are set aside are mended")
	l.activeAt = l.world.now()
	for _, j := range bad {
		j.isRejected = false
		j.isDeadly = false
		j.hasFailed = true
		delete(l.work, j)
	}
	for _, n := range l.world.nodes {
		sources := l.cores[n.name].Provider("source").(admin.Operator)
		for _, s := range n.router.Sources() {
			if s.SetAside > 0 {
				must(sources.Operate(admin.Caller{Role: access.RoleOperator}, "RESUME-SOURCE", admin.Arguments{"name": s.Name}))
			}
		}
	}
}

func (l *workload) countAside() (count int) {
	for _, n := range l.world.nodes {
		for _, s := range n.router.Sources() {
			count += s.SetAside
		}
	}
	return count
}
