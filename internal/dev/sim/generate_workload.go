package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// workloadGenerator writes a workload.
type workloadGenerator struct {
	*generator
	pace     pace
	isSteady bool   // no job fails, and no receiver comes or goes
	isSolo   bool   // the workload is steady, and has one worker and short jobs
	isKeyed  bool   // the workload has a hash group, and each of its names has one worker without threads
	isDeadly bool   // at least one job kills its workers
	running  []Step // the steps that started the workers and the audit's receiver, unless those have gone for good
}

// A pace has the durations that suit each other in one workload. The routers' clocks tick during a job,
// so the longer the jobs take, the fewer there are.
type pace struct {
	counts              []int // how many jobs one step may queue
	jobs, audits, waits []string
	longestJob          time.Duration
}

var (
	quickPace = pace{[]int{5, 20, 60, 150}, []string{"1ms", "5ms", "50ms", "200ms"}, []string{"1ms", "20ms", "300ms"}, []string{"1ms", "30ms", "400ms", "1100ms", "3s"}, 200 * time.Millisecond}
	slowPace  = pace{[]int{3, 8, 14}, []string{"500ms", "4s", "9s", "12s", "40s"}, []string{"1ms", "2s", "12s", "35s"}, []string{"200ms", "3s", "14s", "40s"}, 40 * time.Second}
	longPace  = pace{[]int{1, 2, 4}, []string{"1ms", "1s", "35s"}, []string{"1ms", "1ms", "12s", "310s"}, []string{"1s", "40s", "200s", "320s"}, time.Hour}
)

// maxWorkers does not count a worker that is being replaced.
const maxWorkers = 5

// soloEvery is the distance between the seeds of workloads that have one worker and no fault.
const soloEvery = 5

// GenerateWorkload returns the workload of a seed. These seeds are counted apart from those of [Generate].
// A solo workload owes the order of its whole queue. A third of the rest are steady too,
// and most of those owe an order.
// A quarter of the others are keyed, and owe the order of each key whatever happens.
func GenerateWorkload(seed uint64) Scenario {
	g := &workloadGenerator{generator: &generator{Rand: rand.New(rand.NewPCG(seed, 2)), features: map[string]bool{}}}
	g.share = oneOf(g.generator, 0.3, 0.5, 0.7)
	g.isSolo = seed%soloEvery == 0
	g.isSteady = g.isSolo || g.IntN(3) == 0
	g.isKeyed = !g.isSteady && g.IntN(4) == 0
	g.isDeadly = !g.isSteady && g.IntN(3) == 0
	isLong := !g.isSolo && g.IntN(4) == 0
	g.pace = oneOf(g.generator, quickPace, quickPace, slowPace)
	if isLong {
		g.pace = longPace
	} else if g.isSolo {
		g.pace = quickPace
	} else if g.isSteady {
		g.pace = oneOf(g.generator, quickPace, slowPace, slowPace)
	}
	pools, audit := g.setUpWorkload()
	isEmpty := !g.isSteady && g.IntN(5) == 0
	if isEmpty { // The pool scales from zero.
		g.jobs()
		g.add("wait", g.pick("1s", "40s", "320s"))
	}
	count := len(pools)
	if !g.isKeyed && !g.isSolo && (!g.isSteady || g.IntN(3) == 0) {
		count = max(count, 1+g.IntN(maxWorkers))
	}
	for i := range count {
		g.worker(pools[i%len(pools)], !g.isSteady)
	}
	if audit == "name" {
		g.worker(auditName, false)
	}
	g.add("wait 2s")
	if isLong {
		g.jobs()
		g.add("jobs", g.pick("n=1", "n=1", "n=2"), "takes="+g.pick("310s", "330s", "330s", "400s", "11m"))
		if g.IntN(8) == 0 {
			g.add("jobs takes=1h")
		}
	}
	g.jobs()
	actions := []func(){g.jobs}
	optional := []func(){g.rejectedJob, g.pause}
	if g.isDeadly {
		actions = append(actions, g.deadlyJob)
	}
	if !g.isSteady {
		optional = append(optional, g.failingJob, g.outage, g.outage, g.restart, g.restart, g.crash, g.deploy, g.deploy)
	}
	if g.isKeyed {
		actions = append(actions, g.restart, g.crash)
	} else if !g.isSteady {
		optional = append(optional, g.replace, g.scale, g.scaleToZero)
	}
	for _, action := range optional {
		if g.Float64() < g.share {
			actions = append(actions, action)
		}
	}
	rounds := 1 + g.IntN(7)
	deadlyRound := g.IntN(rounds)
	for round := range rounds {
		g.add("wait", g.pick(g.pace.waits...))
		if g.isDeadly && round == deadlyRound {
			g.deadlyJob()
		}
		oneOf(g.generator, actions...)()
	}
	g.steps[0] = append(g.steps[0], tableShape(seed, g.steps[0])...)
	if g.steps[0].has("behind") {
		g.dropLateOutages()
	}
	if !g.isSolo {
		varyBadJobs(seed, g.steps)
	}
	return g.steps
}

// varyBadJobs may take the dead letter away, give some jobs to a second source, and leave a deadly job alone at
// the end. Like tableShape, it has random numbers of its own.
func varyBadJobs(seed uint64, sc Scenario) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 4))}
	sc[0] = append(sc[0], strings.Fields(oneOf(g, "", "", "", "replay", "replay", "noletter", "replay noletter"))...)
	for i, s := range sc {
		if s[0] != "jobs" {
			continue
		}
		if isBad := s.has("deadly") || s.has("rejected"); sc[0].has("replay") && (g.IntN(4) == 0 || (isBad && g.IntN(2) == 0)) {
			sc[i] = append(sc[i], "replayed")
		}
		if s.has("deadly") && g.IntN(4) == 0 {
			sc[i] = append(sc[i], "alone=5m")
			sc[i+1] = Step{"wait", "1s"} // deadlyJob has queued others there.
		}
	}
}

// tableShape returns further options for the first step of a workload. It has random numbers of its own,
// so a new shape changes nothing else in a seed's workload.
func tableShape(seed uint64, s Step) []string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 3))}
	shape := oneOf(g, "", "", "", "", "front=wildcard", "front=selector") + " "
	switch {
	case s.has("hash"):
	case s.has("pools") && s.has("audit"):
		shape += oneOf(g, "", "behind", "behind", "first", "first behind")
	case s.has("pools"):
		shape += oneOf(g, "", "", "first")
	case s.text("audit") == "queue":
		shape += oneOf(g, "", "standby=hop", "standby=name")
	}
	return strings.Fields(shape)
}

func (g *workloadGenerator) pick(values ...string) string { return oneOf(g.generator, values...) }

func (g *workloadGenerator) setUpWorkload() (pools []string, audit string) {
	g.nodes = []string{"n1"}
	cluster := ""
	if g.IntN(5) < 2 {
		g.nodes = []string{"n1", "n2", "n3"}
		cluster = "cluster " + g.pick("", "source=n1", "source=n2")
	}
	group := g.pick("", "", "", "", "pools=2", "pools=2 weight=9", "pools=2 hash=group-id", "pools=3 hash=colour")
	if g.isKeyed {
		group = g.pick("pools=2 hash=group-id", "pools=3 hash=colour")
	} else if g.isSolo {
		group = ""
	}
	s := g.add("workload", cluster, group, g.pick("", "", "", "audit=name", "audit=name", "audit=queue"))
	return poolNames[:s.number("pools", 1)], s.text("audit")
}

// worker starts a worker at any member. If it may have a quota, it may quit after a few jobs, again and again.
func (g *workloadGenerator) worker(address string, mayHaveQuota bool) {
	credit := oneOf(g.generator, 1, 1, 2, 10, 100, 1000, 1+g.IntN(1000))
	habits := g.pick("", "releases", "releases", "releases lingers=200ms") + " " + g.pick("", "drains") + " " + g.pick("", "", "bare")
	if address == auditName {
		habits += " " + g.pick("", "copies") + " takes=" + g.pick(g.pace.audits...)
	} else if mayHaveQuota && g.has("quotas") && g.IntN(2) == 0 {
		habits += " " + g.pick("quota=1", "quota=1", "quota=3", "quota=30")
	}
	if address != auditName {
		habits += " " + g.concurrency(credit)
	}
	g.running = append(g.running, g.add("worker", name(&g.receivers, "w"), g.node(), address,
		fmt.Sprint("credit=", credit), habits, g.pick("", "restart=10ms", "restart=3s")))
}

// concurrency may give a worker threads, or make it answer late. A router then finds a deadly job only by sending
// it alone, and it does that only while the worker answers within a minute.
func (g *workloadGenerator) concurrency(credit int) string {
	answersInTime := func(jobs int) bool {
		return !g.isDeadly || time.Duration(jobs)*g.pace.longestJob < time.Minute
	}
	switch kind := g.IntN(3); {
	case kind == 0 && !g.isSteady && !g.isKeyed && answersInTime(1):
		return g.pick("threads=2", "threads=4", "threads=16")
	case kind == 1 && answersInTime(credit):
		return "late"
	}
	return ""
}

func (g *workloadGenerator) jobs() {
	g.add("jobs", fmt.Sprint("n=", oneOf(g.generator, g.pace.counts...)), g.takes())
}

func (g *workloadGenerator) takes() string { return "takes=" + g.pick(g.pace.jobs...) }

func (g *workloadGenerator) rejectedJob() {
	g.add("jobs rejected", g.pick("n=1", "n=3"), g.takes())
	g.jobs()
}

func (g *workloadGenerator) failingJob() {
	g.add("jobs", fmt.Sprint("fails=", 1+g.IntN(maxSetbacks)), g.pick("n=1", "n=3"), g.pick("", "", "", "rejected"), g.takes())
}

func (g *workloadGenerator) deadlyJob() {
	g.add("jobs deadly", g.pick("takes=1ms", g.takes()))
	g.jobs()
}

// outage is followed by new jobs. If it hit only jobs that have failed before, and that others have passed, those
// would look bad. A slow audit can keep the new jobs from failing, so beside an audit it has to be the first fault.
func (g *workloadGenerator) outage() {
	if g.steps[0].text("audit") == "name" && slices.ContainsFunc(g.steps, failsJobs) {
		return
	}
	g.add("outage", string(oneOf(g.generator, modify, release, crash)), "for="+g.pick("300ms", "3s", "20s", "45s", "100s"))
	g.jobs()
}

func failsJobs(s Step) bool {
	return s[0] == "outage" || s[0] == "kill" || (s[0] == "jobs" && (s.has("fails") || s.has("deadly")))
}

// dropLateOutages is for sides that have an audit behind them. Each such side is a pool of its own, which the
// new jobs of an outage may all miss. So there too it has to be the first fault.
func (g *workloadGenerator) dropLateOutages() {
	for i, s := range g.steps {
		if s[0] == "outage" && slices.ContainsFunc(g.steps[:i], failsJobs) {
			g.steps[i] = Step{"wait", "1ms"}
		}
	}
}

func (g *workloadGenerator) pause() {
	g.add("drain-name", g.anyWorker()[3], "for="+g.pick("40s", "320s", g.pick(g.pace.waits...), g.pick(g.pace.waits...)))
	if g.IntN(2) == 0 {
		g.jobs()
	}
}

func (g *workloadGenerator) downtime() string {
	return "for=" + g.pick("0s", "1s", "1s", g.pick(g.pace.waits...))
}

func (g *workloadGenerator) anyWorker() Step { return oneOf(g.generator, g.running...) }

func (g *workloadGenerator) restart() { g.add("terminate", g.anyWorker()[1], g.downtime()) }
func (g *workloadGenerator) crash()   { g.add("kill", g.anyWorker()[1], g.downtime()) }

// deploy restarts all workers together with the audit.
func (g *workloadGenerator) deploy() {
	verb := g.pick("terminate", "terminate", "kill")
	downtime := g.downtime()
	for _, s := range g.running {
		g.add(verb, s[1], downtime)
	}
}

// retire ends a worker for good.
func (g *workloadGenerator) retire(old Step) {
	g.add(g.pick("terminate", "terminate", "terminate", "kill"), old[1])
	g.running = slices.DeleteFunc(g.running, func(s Step) bool { return s[1] == old[1] })
}

// replace starts a worker before or after another ends. The audit keeps its kind of receiver.
func (g *workloadGenerator) replace() {
	old := g.anyWorker()
	steps := []func(){func() { g.retire(old) }, func() { g.successor(old) }}
	first := g.IntN(2)
	steps[first]()
	g.add("wait", g.pick("0s", g.pick(g.pace.waits...)))
	steps[1-first]()
}

// successor starts a worker with the options of another, at any member.
func (g *workloadGenerator) successor(old Step) {
	g.running = append(g.running, g.add("worker", name(&g.receivers, "w"), g.node(), old[3:].String()))
}

// scale adds a worker or a second receiver of copies, or retires one that has a colleague.
func (g *workloadGenerator) scale() {
	s := g.anyWorker()
	hasColleague := slices.ContainsFunc(g.running, func(x Step) bool { return x[3] == s[3] && x[1] != s[1] })
	if hasColleague && g.IntN(2) == 0 {
		g.retire(s)
	} else if s[3] != auditName && len(g.running) < maxWorkers {
		g.worker(s[3], true)
	} else if s.has("copies") && !hasColleague {
		g.successor(s)
	}
}

// scaleToZero ends all workers, and starts new ones when jobs have waited.
func (g *workloadGenerator) scaleToZero() {
	pool := slices.DeleteFunc(slices.Clone(g.running), func(s Step) bool { return s[3] == auditName })
	for _, s := range pool {
		g.retire(s)
	}
	g.jobs()
	g.add("wait", g.pick("1s", "40s", "320s"))
	for _, s := range pool {
		g.successor(s)
	}
}
