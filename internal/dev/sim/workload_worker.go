package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// poolWorker is a worker of a workload, or the receiver of its audit, with the supervisor that restarts it.
type poolWorker struct {
	workload      *workload
	step          Step
	node, address string
	process       *process // nil from an exit to the next start
	starts        int
	downtime      time.Duration // from the next exit to the start after it
	isRetired     bool          // the worker does not start again
}

// process is one run of a worker, with one connection and one link. It begins its jobs in the order of
// their arrival.
type process struct {
	client
	worker     *poolWorker
	ledger     ledger
	held       []*heldJob // the unsettled jobs, oldest first
	running    int        // how many of those are begun and not finished
	isStopping bool
	finished   int
	answeredAt time.Duration
}

type heldJob struct {
	*job
	delivery *engine.InDelivery
	isBegun  bool
	outage   answer // set if an outage has hit this attempt
	result   answer // set once the job is finished
}

func (h *heldJob) isRunning() bool { return h.isBegun && h.result == "" }

// addWorker starts a competing consumer, or a receiver of "copies", that holds at most "credit" jobs. At the
// audit, each job "takes" the same time, and is accepted. The worker quits after each "quota" of jobs. After
// that, or after a deadly job, it is down for the time "restart". It does one job at a time, unless it has
// "threads". If it is "late", it sends no answer and no credit until it has worked through the jobs that it holds, and
// if it is "bare", it releases by a modified without flags. Proton does both. process.leave explains the other options.
func (l *workload) addWorker(s Step) {
	x := &poolWorker{workload: l, step: s, node: s[2], address: s[3]}
	if l.world.settings[x.node] == nil { // A scenario may have been shrunk to one router.
		x.node = "n1"
	}
	if l.world.enrol(s[1], x) {
		l.workers = append(l.workers, x)
		x.start()
	}
}

func (x *poolWorker) isAudit() bool { return x.address == auditName }
func (x *poolWorker) isBusy() bool  { return x.process != nil && x.process.running > 0 }

func (x *poolWorker) start() {
	l := x.workload
	if x.isRetired || l.isOver || len(l.world.violations) > 0 { // A deadly job could go on for hours.
		return
	}
	x.starts++
	x.downtime = x.step.duration("restart", time.Second)
	p := &process{client: client{world: l.world, name: fmt.Sprint(x.step[1], "#", x.starts), node: x.node}, worker: x, ledger: l.work}
	if x.step.has("copies") { // Each link is a receiver of its own.
		p.ledger = ledger{}
	} else if x.isAudit() {
		p.ledger = l.audit
	}
	p.role = p
	l.noteStart(x)
	l.noteAbsence(x.address)
	x.process = p
	l.changedAt = l.world.now()
	p.connect()
}

// scheduleRestart applies the option "for" of a step that ends the worker. Without it, the worker stays away.
func (x *poolWorker) scheduleRestart(s Step) {
	x.downtime = s.duration("for", 0)
	x.isRetired = x.isRetired || !s.has("for")
}

// terminate stops the worker in order, once it has finished the jobs that it has begun.
func (x *poolWorker) terminate(s Step) {
	x.scheduleRestart(s)
	if p := x.process; p != nil && !p.isStopping {
		p.isStopping = true
		if p.running == 0 {
			p.leave()
		}
	}
}

// kill ends the worker's connection without a close, once its answers have arrived. It spares a worker
// whose job has met enough crashes.
func (x *poolWorker) kill(s Step) {
	x.workload.world.wait(time.Microsecond) // A job that is on its way would be blamed unseen.
	p := x.process
	if p != nil && p.answeredAt == p.world.now() {
		p.world.wait(time.Microsecond)
		x.kill(s)
		return
	}
	if p != nil && len(p.held) > 0 {
		if p.held[0].crashes == maxSetbacks {
			return
		}
		p.held[0].crashes++
	}
	x.scheduleRestart(s)
	if p != nil {
		p.die()
	}
}

func (p *process) attachOptions() engine.AttachOptions {
	source := &wire.Source{Address: p.worker.address, HasAddress: true}
	if !p.worker.step.has("copies") {
		source.Capabilities = []wire.Symbol{"queue"}
	}
	return engine.AttachOptions{Name: p.name, Role: engine.RoleReceiver, SenderMode: engine.SenderMixed, Source: source, Target: &wire.Target{}}
}

func (p *process) Attached(*engine.Link) {
	p.world.log("%s is attached to %s at %s", p.name, p.worker.address, p.node)
	p.proceed()
}

func (p *process) Detached(_ *engine.Link, err error) {
	if !p.left {
		p.world.violate(asAtABroker, "detached", nil, "%s has lost its link: %v", p.name, err)
		p.world.after(0, p.die)
	}
}

// Transfer takes a job, which always fits in one frame.
func (p *process) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	var serial int
	must(fmt.Sscanf(messageID(payload), "m%d", &serial))
	j := p.worker.workload.jobs[serial]
	p.world.log("%s arrives at %s", j.id, p.name)
	j.seenAt = cmp.Or(j.seenAt, p.world.now())
	p.worker.workload.checkNotPaused(p, j)
	p.held = append(p.held, &heldJob{job: j, delivery: d})
	p.beginNext()
}

// RemoteSettled only logs. Like a real worker, this one goes on with a job that the router has given up.
func (p *process) RemoteSettled(d *engine.InDelivery, _ []byte) {
	for _, h := range p.held {
		if h.delivery == d {
			p.world.log("%s is taken back from %s", h.id, p.name)
			h.delivery = nil
		}
	}
}

// proceed tops the credit up, and begins the next job.
func (p *process) proceed() {
	if !p.isStopping {
		p.link.Grant(uint32(max(p.worker.step.number("credit", 1)-len(p.held), 0)))
		p.beginNext()
	}
}

// beginNext gives a job to each idle thread.
func (p *process) beginNext() {
	for _, h := range p.held {
		if p.isStopping || p.running == p.worker.step.number("threads", 1) {
			return
		}
		if !h.isBegun {
			p.begin(h)
		}
	}
}

func (p *process) begin(h *heldJob) {
	l := p.worker.workload
	h.isBegun = true
	p.running++
	p.world.log("%s begins %s", p.name, h.id)
	l.noteBegun(p, h.job)
	switch {
	case p.worker.isAudit():
		p.finishAfter(p.worker.step.duration("takes", time.Millisecond), h)
	case l.hasOutage():
		p.meetOutage(h)
	default:
		p.finishAfter(h.takes, h)
	}
}

func (p *process) finishAfter(delay time.Duration, h *heldJob) {
	p.world.after(delay, func() {
		if !p.left && h.isRunning() {
			p.finishJob(h)
		}
	})
}

func (p *process) finishJob(h *heldJob) {
	l := p.worker.workload
	j := h.job
	a := accept
	switch {
	case p.worker.isAudit():
		j.isAudited = true
	case h.outage == crash, h.outage == "" && j.isDeadly:
		p.dieOf(h)
		return
	case h.outage != "":
		a = h.outage
	case j.failuresLeft > 0:
		j.failuresLeft--
		a = modify
	case j.isRejected:
		a = reject
	}
	l.hasFault = l.hasFault || a != accept
	if a == accept || a == reject {
		p.ledger[j] = claim{worker: p.name, isEnded: true}
	} else {
		delete(p.ledger, j)
		j.hasFailed = true
		j.pool = p.worker.address
		l.changedAt = p.world.now()
	}
	l.activeAt = p.world.now()
	h.result = a
	p.running--
	p.finished++
	p.isStopping = p.isStopping || p.finished == p.worker.step.number("quota", 0)
	switch {
	case p.isStopping && p.running == 0:
		p.leave()
	case p.worker.step.has("late") && slices.ContainsFunc(p.held, func(h *heldJob) bool { return h.result == "" }):
		p.beginNext()
	default:
		p.answerFinished()
		p.proceed()
	}
}

// dieOf ends the process because of a job, once the answers that it has sent have arrived.
func (p *process) dieOf(h *heldJob) {
	if p.answeredAt == p.world.now() {
		p.finishAfter(time.Microsecond, h)
		return
	}
	if h.outage == "" {
		p.worker.workload.noteKill(h.job, p.worker.downtime)
	}
	p.die()
}

func (p *process) answerFinished() {
	for _, h := range slices.Clone(p.held) {
		if h.result != "" {
			p.answer(h, h.result)
		}
	}
}

func (p *process) answer(h *heldJob, a answer) {
	if a == release && p.worker.step.has("bare") {
		a = putBack
	}
	i := slices.Index(p.held, h)
	p.held = slices.Delete(p.held, i, i+1)
	p.answeredAt = p.world.now()
	p.world.log("%s answers %s: %s", p.name, h.id, a)
	if !p.worker.isAudit() {
		p.worker.workload.noteAnswer(h.job, p.worker.address, a)
	}
	if a == release || a == putBack {
		p.worker.workload.noteAbsence(p.worker.address)
	}
	if h.delivery != nil {
		h.delivery.Settle(a.state())
	}
}

// leave withdraws the credit, by a drain if the worker "drains", and lets the jobs that are under way arrive.
// A worker that "releases" then gives them back. It detaches and closes at once, or after it "lingers".
func (p *process) leave() {
	w := p.world
	s := p.worker.step
	p.isStopping = true
	p.answerFinished()
	p.worker.workload.changedAt = w.now()
	w.log("%s withdraws its credit", p.name)
	if p.link != nil && s.has("drains") {
		p.link.Drain()
	} else if p.link != nil {
		p.link.Grant(0)
	}
	w.after(time.Millisecond, p.closeOnceDrained)
}

func (p *process) closeOnceDrained() {
	w := p.world
	s := p.worker.step
	if !p.left && p.link != nil && p.link.Credit() > 0 { // A drain is answered only when the source has had time.
		w.after(10*time.Millisecond, p.closeOnceDrained)
		return
	}
	for !p.left && s.has("releases") && len(p.held) > 0 {
		p.answer(p.held[0], release)
	}
	w.after(s.duration("lingers", 0), func() {
		if !p.left {
			p.exit("closes")
			p.detach(nil)
			p.conn.Close(nil)
		}
	})
}

func (p *process) die() {
	if p.left {
		return
	}
	for _, h := range p.held {
		if h.isBegun {
			p.world.log("%s dies with %s", p.name, h.id)
			delete(p.ledger, h.job)
		}
	}
	switch l := p.worker.workload; {
	case p.worker.isAudit():
	case len(p.held) > 0:
		p.held[0].blames++
		p.held[0].isInDoubt = true
	default:
		l.idleCrashes = append(l.idleCrashes, p.world.now())
	}
	p.worker.workload.hasFault = true
	p.exit("crashes")
	p.kill(nil)
}

// exit tells the supervisor that the process ends.
func (p *process) exit(how string) {
	x := p.worker
	p.world.log("%s %s, with %d jobs unsettled", p.name, how, len(p.held))
	x.process = nil
	x.workload.noteAbsence(x.address)
	x.workload.changedAt = p.world.now()
	p.world.after(x.downtime, x.start)
}
