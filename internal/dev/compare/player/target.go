package main

import (
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// readPace is how long the reader of a target's queue takes for a job.
const readPace = 200 * time.Millisecond

// target is the service or the queue to which Forward sends. Its broker's lock guards it.
type target struct {
	world   *world
	emptyAt time.Duration // when the reader will have emptied the queue
}

func (w *world) startTarget() {
	t := &target{world: w}
	b := &broker{world: w, address: targetAddress, confirm: w.Workers.Pace, receive: t.receive}
	if w.Workers.TargetCapacity > 0 {
		b.product = w.Product
		w.startNode(loadTable("* --> amqp://"+targetAddress+"//queues/done\n"), forwarder.ListenOptions{Address: targetRouter})
	}
	b.do(b.listen)
}

// receive completes no job that comes as a dead letter, so a good one is then lost.
func (t *target) receive(address string, m *amqp.Message) wire.State {
	w := t.world
	if address == "dead" {
		return wire.State{Kind: wire.Accepted}
	}
	err := w.check(numberOf(m))
	switch {
	case err == errInvalid && w.Workers.TargetCapacity > 0: // Without a reason, the queue would look full.
		return wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondInvalidField}}
	case err == errInvalid:
		return wire.State{Kind: wire.Rejected}
	case err == errOutage:
		return wire.State{Kind: wire.Released}
	case t.isFull():
		return rejectionWhenFull(w.Product)
	}
	t.emptyAt = max(t.emptyAt, w.now()) + readPace
	w.ledger.noteCompleted(numberOf(m))
	return wire.State{Kind: wire.Accepted}
}

func (t *target) isFull() bool {
	capacity := t.world.Workers.TargetCapacity
	return capacity > 0 && int((t.emptyAt-t.world.now())/readPace) >= capacity
}
