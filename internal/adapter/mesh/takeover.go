package mesh

import (
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// takeovers is a taker's record of the publishes that other routers hold for it (handover.go). It
// is not persisted, because the retention log may have a publish that the outbox has not stored. An
// unknown handover is routed to the brokers again, so a restart can duplicate a publish there but
// never loses one.
type takeovers struct {
	mesh *Mesh

	// deciding is held while a native peer's publish with QoS is routed, since its handover may come by another link.
	deciding sync.Mutex

	mu sync.Mutex // guards the fields below; it is a leaf
	// unsafe holds the publishes whose receipts are not settled yet. The value lists the answers to
	// send then. Each router that has translated the publish sends a handover of its own.
	unsafe map[wire.ID][]handoverFrame
	// ids of recent publishes whose durable copies have been made
	routed  dedup.Map[wire.ID, struct{}]
	answers []handoverFrame // answers that are ready to be sent
}

// maxRouted is several times the number of publishes that an outbox holds for one hop by default.
const maxRouted = 1 << 16

// noteRouted records that a publish has been routed here, so that its handover is answered without a second copy.
func (x *takeovers) noteRouted(id wire.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.routed.Put(id.Bare(), struct{}{})
}

// begin marks a publish as unsafe until endAfter has seen all its receipts settle.
func (x *takeovers) begin(id wire.ID) {
	x.noteRouted(id)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unsafe[id.Bare()] = nil
}

// endAfter waits for all receipts to settle without blocking. It then answers the publish's
// handovers, and calls ack if ack is not nil.
func (x *takeovers) endAfter(id wire.ID, receipts []*dataplane.Receipt, ack func()) {
	if len(receipts) == 0 {
		return
	}
	receipts[0].Then(func(dataplane.Outcome) {
		if len(receipts) > 1 {
			x.endAfter(id, receipts[1:], ack)
			return
		}
		x.mu.Lock()
		for _, answer := range x.unsafe[id.Bare()] {
			x.addAnswer(answer)
		}
		delete(x.unsafe, id.Bare())
		x.mu.Unlock()
		if ack != nil {
			ack()
		}
	})
}

// answerIfKnown reports whether the durable copies of a publish have been made. If so, it schedules
// the answer, at once or when their receipts have settled. If not, it schedules the answer only if
// needsNone is set, which means that the publish needs no durable copies.
func (x *takeovers) answerIfKnown(id wire.ID, answer handoverFrame, needsNone bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	answers, isUnsafe := x.unsafe[id.Bare()]
	_, isRouted := x.routed.Get(id.Bare())
	if isUnsafe {
		answers = slices.DeleteFunc(answers, func(earlier handoverFrame) bool { return earlier.To == answer.To })
		x.unsafe[id.Bare()] = append(answers, answer)
	} else if isRouted || needsNone {
		x.addAnswer(answer)
	}
	return isUnsafe || isRouted
}

// addAnswer queues an answer for Mesh.runHandovers, because the outbox's goroutine must not block.
// The caller holds x.mu.
func (x *takeovers) addAnswer(answer handoverFrame) {
	x.answers = append(x.answers, answer)
	wake.Signal(x.mesh.handoversDue)
}

func (x *takeovers) takeAnswers() (due []handoverFrame) {
	x.mu.Lock()
	defer x.mu.Unlock()
	due = x.answers
	x.answers = nil
	return due
}

// deliverOnce delivers a native peer's publish with QoS, unless it is a repeat. The caller holds takeovers.deciding.
func (c *conn) deliverOnce(s *session, f *wire.Frame) ([]*dataplane.Receipt, error) {
	receipts, err := c.deliverDurable(s, f)
	if len(receipts) > 0 {
		c.mesh.takeovers.begin(f.ID)
	}
	return receipts, err
}

// takeHandover routes the publish in a handover if necessary, and answers the handover once the
// publish is safe. While the outbox is full it sends no answer, so the handover is resent.
func (c *conn) takeHandover(s *session, f *wire.Frame, answer handoverFrame) {
	m := c.mesh
	x := &c.mesh.takeovers
	if x.answerIfKnown(f.ID, answer, false) || !c.awaitSubscribers(f) {
		return
	}
	defer m.admitting.Unlock()
	x.deciding.Lock()
	defer x.deciding.Unlock()
	if x.answerIfKnown(f.ID, answer, false) {
		return
	}
	receipts, err := c.deliverOnce(s, f)
	if len(receipts) == 0 && err == nil { // It is a duplicate, or no route leads to a broker.
		receipts, err = c.repeatForBrokers(f)
	}
	if err != nil {
		m.opts.Log.Error("a publish of another router cannot be routed, and waits there", "topic", string(f.Name), "error", err)
	} else {
		x.answerIfKnown(f.ID, answer, true)
	}
	x.endAfter(f.ID, receipts, nil)
}

// repeatForBrokers makes only the durable copies of a publish. The caller holds takeovers.deciding.
func (c *conn) repeatForBrokers(f *wire.Frame) ([]*dataplane.Receipt, error) {
	e := envelope{id: f.ID.Bytes(), hasID: true, flags: f.Flags, data: f.Data}
	c.inlet.Tag = 0
	receipt, err := c.inlet.RepeatDurable("topic:"+string(f.Name), appendEnvelope(nil, "topic:", f.Name, &e))
	c.inlet.Flush()
	if receipt == nil {
		return nil, err
	}
	c.mesh.takeovers.begin(f.ID)
	return []*dataplane.Receipt{receipt}, err
}
