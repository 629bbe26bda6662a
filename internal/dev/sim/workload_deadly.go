package sim

import (
	"slices"
	"time"
)

// A router can tell a deadly job from an outage only by the later jobs that are done meanwhile. While the
// other workers are busy with slow jobs, a deadly one may therefore go on killing, but ever more slowly.

const (
	// maxKills is how many workers a deadly job may kill while no job is in doubt: two before it goes out
	// alone, and one for each of its ten attempts.
	maxKills = 12
	// maxQuickKills bounds all its kills, if every job is quick. RabbitMQ gives up after 21.
	maxQuickKills = 15
	// quickBacklog is the time in which a quick audit takes all jobs, or a quick worker its prefetched ones.
	quickBacklog = 3 * time.Second
	// maxFutileKills bounds its kills within futileWithin of the one before, if no job was done in between:
	// maxKills, six more before its tenth failure, and five while its wait doubles.
	maxFutileKills = maxKills + 6 + 5
	futileWithin   = 5 * time.Minute
	// maxAnyKills bounds all its kills in any workload.
	maxAnyKills = 100
	// maxFollowers bounds the jobs that are queued for one deadly job, so that a workload always ends.
	maxFollowers = 30
)

// noteKill counts a worker that a deadly job kills. The later jobs may all be done by now, so it queues another.
// That is never a replayed one, so a replay must learn from the other source that its pool works.
func (l *workload) noteKill(j *job, downtime time.Duration) {
	j.kills++
	if !slices.ContainsFunc(l.jobs, func(other *job) bool { return other.isInDoubt && other.letters == 0 }) {
		j.provenKills++
		l.activeAt = l.world.now()
	}
	if j.doneAtKill == l.done && l.world.now()-j.killedAt < futileWithin {
		j.futileKills++
	}
	j.doneAtKill = l.done
	j.killedAt = l.world.now()
	if j.provenKills > maxKills || j.futileKills > maxFutileKills || j.kills > maxAnyKills || (j.kills > maxQuickKills && l.isQuick()) {
		l.violate("deadly", j, "has killed %d workers, %d of them while its pool worked, and %d in quick succession", j.kills, j.provenKills, j.futileKills)
	}
	if l.world.now() < j.followedAt {
		return
	}
	l.follow(j)
	if l.step.has("behind") { // The job stays on its side of the split, which gets no job while its only worker is down.
		l.world.after(downtime+time.Second, func() { l.follow(j) })
	}
}

// follow queues a job behind a deadly one, unless the last such job is not done yet.
func (l *workload) follow(j *job) {
	if n := len(j.followers); !l.isOver && (n == 0 || (n < maxFollowers && l.work[j.followers[n-1]].isEnded)) {
		l.addJobs(Step{"jobs", "takes=1ms"})
		j.followers = append(j.followers, l.jobs[len(l.jobs)-1])
	}
}

// isQuick reports whether each job takes less than a second, and no deadly one stays alone. A job is done only
// when the audit has it too, and there it may wait for all the others. A late worker answers it only with all
// that it has prefetched. No job of a prefetched backlog is later than a replayed one, so none shows that the pool works.
// In a hash group, the key of the job that follows a deadly one may put it behind such a backlog.
func (l *workload) isQuick() bool {
	var longest time.Duration
	for _, j := range l.jobs {
		if j.takes >= time.Second || j.followedAt > j.queuedAt {
			return false
		}
		longest = max(longest, j.takes)
	}
	hasDeadlyReplay := slices.ContainsFunc(l.jobs, func(j *job) bool { return j.isDeadly && j.queue == replayQueue })
	return !slices.ContainsFunc(l.workers, func(x *poolWorker) bool {
		prefetched := min(x.step.number("credit", 1), len(l.jobs))
		awaitsBacklog := (x.step.has("late") || hasDeadlyReplay || l.step.has("hash")) && longest*time.Duration(prefetched) >= quickBacklog
		return awaitsBacklog || x.step.duration("takes", 0)*time.Duration(len(l.jobs)) >= quickBacklog
	})
}

// noteAnswer follows the doubt that a worker's answer raises or ends. It errs on the side of doubt: each
// failure raises it anew. A job that an audit behind its side has accepted stays on that side, so only its own
// pool can end the doubt. A job of the other queue is surely later only if it was queued after a worker had this one.
func (l *workload) noteAnswer(j *job, pool string, a answer) {
	j.isInDoubt = a != accept && a != reject && j.hasFailed
	if a == accept {
		l.done++
		for _, earlier := range l.jobs[:j.serial] {
			isLater := earlier.queue == j.queue || earlier.seenAt < j.queuedAt
			isSamePool := !l.step.has("behind") || earlier.pool == pool
			earlier.isInDoubt = earlier.isInDoubt && !(isLater && isSamePool)
		}
	}
}
