package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// addListener begins a transacted session. It receives "from" an address, as a consumer does, and answers
// each message to a "target", or anonymously "to" an address. It also sends what it is given to publish.
//
// It discharges after "batch" messages, or when no message has arrived for "linger". Every
// transaction whose number is a multiple of "rollback" is rolled back. With "lazy" it declares only
// when it has work, and with "pipelined" it does not wait for outcomes before it discharges. With
// "answer-first" it settles a message only when its answer has an outcome, as JMS does. With "late"
// it attaches its sender only at the end of its first transaction. With "apart" each of its links
// has a session of its own, as in .NET clients.
func (w *linkWorld) addListener(s Step) {
	sends := (s.has("target") || s.has("to")) && !s.has("late")
	w.addTask(s, &task{sessionName: s[1], from: s.text("from"), sends: sends, isTransacted: true})
}

// appTxn is a transaction as its client knows it.
type appTxn struct {
	task        *task
	name        string
	coordinator *appLink
	links       []*appLink
	life        span
	since       time.Duration // the session's since time when the transaction began
	id          []byte        // nil until it is declared
	parcels     []*parcel
	settled     []*heldDelivery
	steps       int // counts the messages of its batch
	linger      pause

	isDischarged, rollsBack bool
	dischargedAt            time.Duration
	answer                  []byte // the reply to the discharge
}

func (x *appTxn) size() int { return len(x.parcels) + len(x.settled) }

func (x *appTxn) isCommitted() bool { return !x.rollsBack && isAccepted(x.answer) }

// mayBeCommitted is like isCommitted, but is also true if the client has not received the reply to
// its commit.
func (x *appTxn) mayBeCommitted() bool {
	return x.isCommitted() || (x.isDischarged && !x.rollsBack && x.answer == nil)
}

func (t *task) transact() {
	t.coordinator.goOn()
	if t.txn == nil {
		hasWork := len(t.backlog) > 0 || (t.in != nil && len(t.in.held) > 0)
		if t.coordinator.canSend() && t.retry.isOver(t.world) && (hasWork || !t.options.has("lazy")) {
			t.txn = &appTxn{
				task:        t,
				name:        fmt.Sprint("t", len(t.world.txns)),
				coordinator: t.coordinator,
				links:       t.links(),
				life:        span{t.world.now(), never},
				since:       t.session.since,
			}
			t.world.txns = append(t.world.txns, t.txn)
			t.txn.ask(&wire.TxnControl{})
		}
		return
	}
	x := t.txn
	batch := t.options.number("batch", 1)
	if x.id == nil || x.isDischarged {
		return
	}
	for x.steps < batch && t.step() {
		x.steps++
		x.linger.begin(t.world, t.world.slowness(t.options.duration("linger", 10*time.Millisecond)))
	}
	isFull := x.steps == batch || (x.steps > 0 && x.linger.isOver(t.world))
	if isFull && !t.sends && t.options.has("late") && t.options.has("target") {
		t.attachLate()
		return
	}
	isAnswered := t.options.has("pipelined") || !slices.ContainsFunc(x.parcels, (*parcel).awaitsOutcome)
	if isFull && isAnswered && (t.out == nil || t.out.leaving == nil) && t.coordinator.canSend() {
		t.transactions++
		n := t.options.number("rollback", 0)
		x.isDischarged = true
		x.dischargedAt = x.coordinator.world.now()
		x.rollsBack = n > 0 && t.transactions%n == 0
		t.world.log("%s discharges %s, fail %t", t.name, x.name, x.rollsBack)
		x.ask(&wire.TxnControl{IsDischarge: true, TxnID: x.id, Fail: x.rollsBack})
	}
}

// attachLate attaches the sender, and keeps the transaction open for a message on it. The link is
// not added to the transaction's links, because no table edit justifies routing it to another
// broker.
func (t *task) attachLate() {
	t.sends = true
	t.txn.steps = 0
	t.attachSender()
	t.out.isLate = true
	t.publish(Step{"publish", t.name, "to=" + t.out.address})
}

func (p *parcel) awaitsOutcome() bool { return !p.isSettled && !p.isAborted && p.outcome == nil }

// step publishes a message, or takes one and answers it. It reports whether it could.
func (t *task) step() bool {
	if t.sends && t.canPublish() {
		t.publishNext()
		return true
	}
	if t.in == nil || len(t.in.held) == 0 || !t.isReady() || (t.sends && !t.out.canSend()) {
		return false
	}
	question := t.in.held[0]
	needsAnswer := t.sends && question.forebears < maxForebears && question.answer == nil
	if needsAnswer && t.options.has("answer-first") {
		question.answer = t.answer(question.parcel)
	}
	if question.answer != nil && question.answer.awaitsOutcome() {
		return false
	}
	t.in.settleNext(accepted)
	if needsAnswer && question.answer == nil {
		t.answer(question.parcel)
	}
	return true
}

func (x *appTxn) ask(control *wire.TxnControl) {
	x.coordinator.send(&departure{out: &engine.OutDelivery{Context: x}}, fmt.Sprint(x.name, control.IsDischarge), control.Append(nil))
}

func (x *appTxn) handleAnswer(state []byte) {
	t := x.task
	var s wire.State
	_ = s.Parse(state)
	if !x.isDischarged {
		x.id = s.TxnID
		if s.Kind != wire.Declared {
			t.world.fail(asDirectly, "declare", nil, "%s is answered with %s", t.name, describeState(state))
		}
		return
	}
	t.world.log("%s hears of %s: %s", t.name, x.name, describeState(state))
	x.answer = append([]byte{}, state...)
	x.life.to = t.world.now()
	t.txn = nil
	t.world.checkDischarge(x, &s)
	if session := x.coordinator.session; x.isCommitted() && len(x.parcels) > 0 && len(x.settled) > 0 {
		session.sharedAt = min(session.sharedAt, t.world.now())
	}
	if !x.isCommitted() {
		t.retry.begin(t.world, t.world.slowness(50*time.Millisecond))
	}
}
