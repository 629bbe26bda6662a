package messenger

import (
	"context"
	"sync"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// inbox queues the deliveries for Get, or for one Consume. The credit of the links bounds its length.
type inbox struct {
	wake chan struct{} // signalled when a delivery is available or the inbox closes

	mu      sync.Mutex // guards the fields below; a leaf lock
	waiting fifo[*Delivery]
	closed  bool
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

func (b *inbox) push(d *Delivery) {
	b.mu.Lock()
	if !b.closed {
		b.waiting.push(d)
	}
	b.mu.Unlock()
	b.signal()
}

func (b *inbox) signal() { wake.Signal(b.wake) }

// get waits for the next delivery that the application can use.
func (b *inbox) get(ctx context.Context) (*Delivery, error) {
	for {
		d, err := b.pop(ctx)
		if err != nil {
			return nil, err
		}
		if err := d.open(); err == nil {
			return d, nil
		}
	}
}

// removeLost frees the lost deliveries of a link. The caller holds the lock of its connection.
func (b *inbox) removeLost(l *inlink) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting.removeIf(func(d *Delivery) bool { return d.link == l && d.lost })
}

func (b *inbox) takeAll() []*Delivery {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.waiting.rest()
	b.waiting = fifo[*Delivery]{}
	return all
}

func (b *inbox) pop(ctx context.Context) (*Delivery, error) {
	for {
		if err := ctx.Err(); err != nil {
			b.signal() // This waiter may have taken the signal that another one needs.
			return nil, err
		}
		b.mu.Lock()
		if b.closed {
			b.mu.Unlock()
			b.signal() // Wake the next waiter too.
			return nil, ErrClosed
		}
		if b.waiting.len() > 0 {
			d := b.waiting.front()
			b.waiting.pop()
			more := b.waiting.len() > 0
			b.mu.Unlock()
			if more {
				b.signal()
			}
			return d, nil
		}
		b.mu.Unlock()
		select {
		case <-b.wake:
		case <-ctx.Done():
		}
	}
}

func (b *inbox) close() {
	b.mu.Lock()
	b.closed = true
	b.waiting = fifo[*Delivery]{}
	b.mu.Unlock()
	b.signal()
}
