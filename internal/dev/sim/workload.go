package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// A workload plays workers behind a source, with the table of docs/guides/work-queues.md. It has no
// model and no excuses: it expects what the same workers would get at their broker.

const asAtABroker = "workers fare as at their broker"

const (
	// maxSetbacks bounds how often a job that is not deadly fails, and how often it meets a crash.
	maxSetbacks = 3
	// stalledAfter is how long jobs may be left while no worker has one. It exceeds every timeout of a node.
	stalledAfter = 6 * time.Minute
	// lateRepeatsWithin is how long the workers stay after the last job. It exceeds the delivery timeout.
	lateRepeatsWithin = 35 * time.Second
	// keyCount is the number of values that the jobs' group-id and their property "colour" take in turn.
	keyCount = 7
)

// auditName is the name of the audit's receivers, and of its queue.
const auditName = "audit"

// poolNames are the names of the workers. Only a group uses more than the first.
var poolNames = []string{"workers", "workers2", "workers3"}

// workload is the state of such a scenario.
type workload struct {
	world   *world
	step    Step
	broker  *broker
	names   []string // the names that WORK leads to
	jobs    []*job   // in the queue's order
	workers []*poolWorker
	cores   map[string]*admin.Core // by node

	work, audit ledger
	changedAt   time.Duration // when a receiver last came or went, or a job failed
	absentAt    time.Duration // when a pool last had a reason to fail over: see noteAbsence
	activeAt    time.Duration // when a job was last queued, or a worker last finished one or died of it
	hasFault    bool          // a worker has crashed, or has failed or rejected a job
	wasShared   bool          // a name has had two workers at once, or one with threads
	isOver      bool
	done        int // counts the jobs that workers have accepted

	idleCrashes []time.Duration // when workers have crashed that held no job

	outage   poolOutage
	pausedAt map[string]time.Duration // has the names that are paused now
}

// job is a message of the queue, and what it does to a worker.
type job struct {
	*message
	queue                string
	takes                time.Duration
	isRejected, isDeadly bool
	failuresLeft         int
	queuedAt             time.Duration
	seenAt               time.Duration // when it first arrived at a worker, or 0

	crashes, kills int // crashes that it has met by chance, and those that it has caused
	provenKills    int // its kills while no job was in doubt
	futileKills    int // its kills that came soon after the one before, although no job was done in between
	killedAt       time.Duration
	doneAtKill     int           // workload.done at its latest kill
	followedAt     time.Duration // until then, its kills queue no job
	followers      []*job        // the jobs that were queued because of its kills
	isInDoubt      bool          // it has failed, and no worker has since accepted it or a later job
	blames         int           // crashes of any cause at which it was its worker's oldest job
	hasFailed      bool          // a worker has begun it, and then handed it back
	pool           string        // the pool of that worker
	letters        int
	isAudited      bool
}

// A ledger has the jobs that must not be begun again, and says why.
type ledger map[*job]claim

type claim struct {
	worker  string
	isEnded bool // the worker has accepted or rejected the job; otherwise it is still at it
}

func workloadVerbs() map[string]verb {
	in := func(do func(*workload, Step)) func(*world, Step) {
		return func(w *world, s Step) {
			if w.workload != nil {
				do(w.workload, s)
			}
		}
	}
	return map[string]verb{
		"workload":   {"", "cluster source pools weight hash first audit behind standby front replay noletter log", (*world).addWorkload},
		"jobs":       {"", "n takes fails rejected deadly alone replayed", in((*workload).addJobs)},
		"worker":     {"WORKER NODE NAME", "credit threads late bare takes copies quota releases drains lingers restart", in((*workload).addWorker)},
		"terminate":  {"WORKER", "for", on((*poolWorker).terminate)},
		"outage":     {"HOW", "for", in((*workload).beginOutage)},
		"drain-name": {"NAME", "for", in((*workload).pause)},
	}
}

// addWorkload starts a broker, and one router or a "cluster", with default settings. The "source" runs at
// the member of that name, or else is in the table. With "log", the events include all that the routers log.
// With "replay", the source's router has a second source, for the jobs that are "replayed".
// workload.routes explains the other options.
func (w *world) addWorkload(s Step) {
	if len(w.actors) > 0 {
		return
	}
	do := func(words ...string) {
		step := Step(strings.Fields(strings.Join(words, " ")))
		w.log("  %v", step)
		verbs[step[0]].do(w, step)
	}
	l := &workload{world: w, step: s, work: ledger{}, audit: ledger{}, pausedAt: map[string]time.Duration{}}
	l.cores = map[string]*admin.Core{}
	w.workload = l
	do("broker b1 credit=1000")
	l.broker = w.brokers[0]
	l.broker.onAccept = l.noteStored
	if s.has("cluster") {
		do("member n1")
		do("member n2")
		do("member n3")
	} else {
		do("node n1")
	}
	l.names = slices.Clone(l.pools())
	if s.text("audit") == "name" {
		l.names = append(l.names, auditName)
	}
	for _, n := range w.nodes {
		for _, route := range l.routes() {
			do("route", n.name, route)
		}
	}
	w.wait(4 * time.Second) // The members meet.
	for _, n := range w.nodes {
		switch {
		case s.has("cluster") && !s.has("source"):
			storeSource(n)
		case !s.has("cluster"), s.text("source") == n.name:
			do("source", n.name, "b1 jobs to=WORK declared")
		}
		if s.has("replay") && (cmp.Or(s.text("source"), "n1") == n.name || !s.has("cluster")) {
			do("source", n.name, "b1", replayQueue, "to=WORK declared")
		}
	}
}

// storedSource is the object of the table that holds the source of a cluster's workload.
const storedSource = "source/b1.jobs"

// storeSource adds the workload's source to a member's table, as the cluster's log would.
func storeSource(n *node) {
	source := dataplane.Source{
		Name: "b1.jobs", URL: "amqp://b1/jobs", To: "WORK", Capabilities: []string{string(declaredSource("jobs").Capabilities[0])},
	}
	n.known["b1/jobs"] = source
	must(n.table.Apply(routetable.Op{Verb: routetable.VerbObject, Object: storedSource, Text: string(must(json.Marshal(source)))}))
	n.noteEdit()
}

// configure gives a node the default settings, in place of the short timeouts of other scenarios.
func (l *workload) configure(n *node) {
	o := n.options
	n.options = dataplane.Options{Name: o.Name, ID: o.ID, Memory: o.Memory, Log: o.Log}
	n.listenerWait = 0
	if l.step.has("log") {
		n.options.Log = slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
}

func (sc Scenario) isWorkload() bool { return len(sc) > 0 && sc[0][0] == "workload" }
func (sc Scenario) wantsLog() bool   { return sc.isWorkload() && sc[0].has("log") }

// addJobs queues "n" jobs, each of which "takes" so long. A worker answers modified to the first "fails"
// attempts. It then accepts the job, unless that is "rejected". A "deadly" job kills its worker instead.
// It may stay "alone" at the end of the queue for some time. Jobs that are "replayed" are dead letters, in a
// queue of their own.
func (l *workload) addJobs(s Step) {
	if l.isOver {
		return
	}
	b := l.broker
	l.activeAt = l.world.now()
	queue := "jobs"
	head := &wire.Message{Header: &wire.Header{Durable: true}}
	if s.has("replayed") && l.step.has("replay") {
		queue = replayQueue
		head.MessageAnnotations = wire.Map{{Key: wire.Symbol(deadletter.ReasonKey), Value: "rejected"}}
	}
	// Without a dead letter, a new job's rejection would pause the source.
	isRejected := s.has("rejected") && (queue == replayQueue || !l.step.has("noletter"))
	if s.has("alone") {
		l.world.after(s.duration("alone", 0), func() { l.addJobs(Step{"jobs"}) })
	}
	for range s.number("n", 1) {
		m := l.world.newMessage("", fmt.Sprint("key", len(l.jobs)%keyCount), 10)
		m.head = must(head.Append(nil))
		l.jobs = append(l.jobs, &job{
			message: m, queue: queue, takes: s.duration("takes", time.Millisecond), queuedAt: l.world.now(),
			followedAt: l.world.now() + s.duration("alone", 0),
			isRejected: isRejected, isDeadly: s.has("deadly"), failuresLeft: min(s.number("fails", 0), maxSetbacks),
		})
		l.world.log("%s is queued: %v", m.id, s[1:])
		*b.ready(queue) = append(*b.ready(queue), m)
		if len(b.outlets) > 1 { // The members take turns.
			b.outlets = append(b.outlets[1:], b.outlets[0])
		}
		b.deliver()
	}
}

func (l *workload) violate(part string, j *job, format string, args ...any) {
	l.world.log("%s breaks the promise", j.id)
	l.world.violate(asAtABroker, part, j.message, format, args...)
}

// noteStored checks a copy that the broker has accepted: a dead letter, or the copy for the audit.
func (l *workload) noteStored(x *arrival) {
	j := l.jobs[x.message.serial]
	if !strings.HasPrefix(x.place, "b1/failed") {
		if j.isAudited {
			l.violate("repeated at the audit", j, "has reached the audit's queue twice")
		}
		j.isAudited = true
		return
	}
	j.letters++
	var letter wire.Message
	must(l, letter.Parse(slices.Concat(x.head, j.bare)))
	reason, _ := letter.MessageAnnotations.Get(deadletter.ReasonKey)
	text, _ := letter.MessageAnnotations.Get(deadletter.ErrorKey)
	switch {
	case j.letters > 1, l.hasNoLetter(j):
		l.violate("second dead letter", j, "has a dead letter too many")
	case j.kills == 0 && !(j.isRejected && l.work[j].isEnded):
		l.violate("dead letter", j, "is a dead letter, although no worker has rejected it or died of it: %v, %v", reason, text)
	}
}

// noteBegun checks that a worker may begin a job.
func (l *workload) noteBegun(p *process, j *job) {
	part := "repeated"
	if p.worker.isAudit() {
		part = "repeated at the audit"
	}
	switch c, isClaimed := p.ledger[j]; {
	case c.isEnded:
		l.violate(part+", after its end", j, "is begun by %s, although %s has finished it", p.name, c.worker)
	case isClaimed:
		l.violate(part+", while it runs", j, "is begun by %s, while %s is still at it", p.name, c.worker)
	case !p.worker.isAudit() && j.letters > 0:
		l.violate(part+", after its dead letter", j, "is begun by %s, although it is a dead letter", p.name)
	case !p.worker.isAudit():
		l.checkOrder(p, j)
	}
	p.ledger[j] = claim{worker: p.name}
}

func (l *workload) workersOf(name string) []*poolWorker {
	return slices.DeleteFunc(slices.Clone(l.workers), func(x *poolWorker) bool { return x.address != name })
}

// lack returns what a job still needs, or "" if it has the result that a broker would give.
func (l *workload) lack(j *job) string {
	isBad := j.isBad()
	needsWorker := !l.mayBeAtStandby(j)
	switch {
	case l.belongsAside(j):
		return "is not set aside"
	case needsWorker && isBad && j.letters == 0:
		return "is no dead letter"
	case needsWorker && !isBad && !l.work[j].isEnded:
		return "is not done"
	case !isBad && l.step.has("audit") && !j.isAudited:
		return "has not reached the audit"
	case !j.hasLeftQueue():
		return "has not left its queue"
	}
	return ""
}

// finish gives a worker to each name that has none, and plays on until every job has its result, or a
// promise is broken.
func (l *workload) finish() {
	w := l.world
	w.log("> the steps end")
	for _, name := range l.names {
		if !slices.ContainsFunc(l.workersOf(name), func(x *poolWorker) bool { return !x.isRetired }) {
			l.addWorker(Step{"worker", "last-" + name, "n1", name})
		}
	}
	l.activeAt = w.now()
	for len(w.violations) == 0 {
		l.mendAside()
		i := slices.IndexFunc(l.jobs, func(j *job) bool { return l.lack(j) != "" && !l.belongsAside(j) })
		if i < 0 {
			i = slices.IndexFunc(l.jobs, l.belongsAside)
		}
		idle := w.now() - l.activeAt
		if slices.ContainsFunc(l.workers, (*poolWorker).isBusy) || l.hasOutage() || slices.ContainsFunc(l.names, l.isPaused) {
			idle = 0
		}
		if i < 0 && idle > lateRepeatsWithin {
			break
		}
		if i >= 0 && idle > stalledAfter {
			l.violate("stalled", l.jobs[i], "%s, and no worker has finished a job for %v", l.lack(l.jobs[i]), stalledAfter)
		}
		w.wait(time.Second)
	}
	l.isOver = true
	for _, x := range l.workers {
		if x.process != nil {
			x.process.die()
		}
	}
}
