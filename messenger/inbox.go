package messenger

import (
	"context"
	"sync"
)

// inbox queues the deliveries for Get, or for one Consume. The credit of the links bounds its length.
type inbox struct {
	wake chan struct{} // signalled when a delivery is available or the inbox closes

	mu     sync.Mutex // guards the fields below; a leaf lock
	items  []*Delivery
	first  int
	closed bool
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

func (b *inbox) push(d *Delivery) {
	b.mu.Lock()
	if !b.closed {
		b.items = append(b.items, d)
	}
	b.mu.Unlock()
	b.signal()
}

func (b *inbox) signal() { notify(b.wake) }

// notify signals a channel of capacity 1, unless a signal is waiting there.
func notify(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}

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

func (b *inbox) takeAll() []*Delivery {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.items[b.first:]
	b.items = nil
	b.first = 0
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
		if b.first < len(b.items) {
			d := b.items[b.first]
			b.items[b.first] = nil
			b.first++
			more := b.first < len(b.items)
			if !more {
				b.items = b.items[:0]
				b.first = 0
			} else if b.first > 1024 && b.first > len(b.items)/2 {
				n := copy(b.items, b.items[b.first:])
				clear(b.items[n:])
				b.items = b.items[:n]
				b.first = 0
			}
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
	b.items = nil
	b.first = 0
	b.mu.Unlock()
	b.signal()
}
