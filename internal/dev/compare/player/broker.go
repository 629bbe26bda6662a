package main

import (
	"cmp"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

const (
	brokerCredit = 200
	// requeuePause bounds the cost of a run in which jobs go back and forth without a pause.
	requeuePause = 100 * time.Millisecond
)

// broker is a scripted broker with the durable queue "jobs". It stores a message before it confirms
// it. A message to "done" completes its job, and nobody reads any other queue.
type broker struct {
	world   *world
	address string
	product workload.Product
	confirm time.Duration
	// receive is given each message under the lock, and returns its outcome.
	receive func(target string, m *amqp.Message) wire.State

	mu        sync.Mutex   // guards what follows, and the engines of the connections
	listener  net.Listener // nil while the broker is down
	conns     []*brokerConn
	consumers []*engine.Link // the next to be served is first
	ready     []*entry       // sorted by position
	stored    int
}

// entry is a job in the queue.
type entry struct {
	position int
	message  *amqp.Message
}

func (w *world) startBroker(address string) *broker {
	b := &broker{world: w, address: address, product: w.Product, confirm: w.Confirm}
	b.receive = b.store
	b.do(b.listen)
	return b
}

// do calls f under the lock, and then sends what has become possible.
func (b *broker) do(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	b.deliver()
	for _, c := range b.conns {
		c.wakeWriter()
	}
}

func (b *broker) after(d time.Duration, f func()) { time.AfterFunc(d, func() { b.do(f) }) }

func (b *broker) listen() {
	listener, err := b.world.network.Listen(b.address)
	must(err)
	b.listener = listener
	go func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return
			}
			b.do(func() { b.serve(socket) })
		}
	}()
}

// interrupt kills or restarts the broker, unless it is down.
func (b *broker) interrupt(e workload.Event) {
	b.do(func() {
		if b.listener == nil {
			return
		}
		b.listener.Close()
		b.listener = nil
		for _, c := range slices.Clone(b.conns) {
			if e.Kind != workload.Restart {
				c.end(io.EOF)
			} else {
				c.engine.Close(&wire.Error{Condition: wire.CondConnectionForced})
			}
		}
		b.after(e.For, b.listen)
	})
}

func (b *broker) store(target string, m *amqp.Message) wire.State {
	n := numberOf(m)
	if target == "done" {
		b.world.ledger.noteCompleted(n)
	}
	if target != "jobs" {
		return wire.State{Kind: wire.Accepted}
	}
	if b.world.Capacity > 0 && len(b.ready) >= b.world.Capacity {
		return rejectionWhenFull(b.product)
	}
	if !b.world.hasOneWorker() {
		b.world.ledger.noteSeen(n)
	}
	b.world.ledger.noteQueued(n, 1)
	m.Header = &amqp.MessageHeader{Durable: true, Priority: 4}
	b.stored++
	b.ready = append(b.ready, &entry{position: b.stored, message: m})
	return wire.State{Kind: wire.Accepted}
}

// rejectionWhenFull returns a product's answer at a full queue. RabbitMQ 4.2 gives no reason.
func rejectionWhenFull(product workload.Product) wire.State {
	if product == workload.RabbitMQ {
		return wire.State{Kind: wire.Rejected}
	}
	return wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondResourceLimitExceeded}}
}

// startAudit starts the broker that gets the second copy of a fan-out.
func (w *world) startAudit() {
	b := &broker{world: w, address: auditAddress, confirm: time.Millisecond}
	b.receive = func(_ string, m *amqp.Message) wire.State {
		w.ledger.noteAudited(numberOf(m))
		return wire.State{Kind: wire.Accepted}
	}
	b.do(b.listen)
}

// deliver gives the ready jobs to the consumers in turn.
func (b *broker) deliver() {
	for len(b.ready) > 0 {
		i := slices.IndexFunc(b.consumers, (*engine.Link).CanSend)
		if i < 0 {
			return
		}
		link := b.consumers[i]
		payload, err := b.ready[0].message.MarshalBinary()
		must(err)
		if link.Send(&engine.OutDelivery{Context: b.ready[0]}, false, 0, nil, payload) == engine.Refused {
			return
		}
		b.ready = b.ready[1:]
		b.consumers = append(slices.Delete(b.consumers, i, i+1), link)
	}
}

func (b *broker) remove(e *entry) { b.world.ledger.noteQueued(numberOf(e.message), -1) }

// requeue puts a job back in its old place, or gives it up at the delivery limit.
func (b *broker) requeue(e *entry, hasFailed bool) {
	limit := uint32(b.product.Attempts())
	if b.product == workload.RabbitMQ {
		hasFailed = true
	}
	if hasFailed {
		e.message.Header.DeliveryCount++
		b.world.ledger.noteAttempt(numberOf(e.message))
	}
	if e.message.Header.DeliveryCount >= limit {
		// A Plain worker uses up attempts by its own doing, at any version. Its job goes to a dead-letter
		// queue and counts as stranded, so that each lost job is the product's fault.
		if b.world.Workers.Client != workload.Plain {
			b.remove(e)
		}
		return
	}
	i, _ := slices.BinarySearchFunc(b.ready, e, func(x, y *entry) int { return cmp.Compare(x.position, y.position) })
	b.ready = slices.Insert(b.ready, i, e)
}
