package example

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

// hop describes one receiver. It listens on a port of its own, unless it is a worker.
type hop struct {
	name     string
	delay    time.Duration // the time that it takes for a message
	failures float64       // the share of the messages that it rejects
}

// table has a verb for the address of each hop, in the order of StartHops.
const table = `COLOSSUS --> %[1]s
COLOSSUS --> %[2]s
GUARDIAN --> %[2]s
HAL9000 --> null
orders --> %[3]s ; pick=first
orders --> %[4]s ; pick=first
pay --> %[5]s ; pick=any ; balance=weighted ; weight=90
pay --> %[6]s ; pick=any ; balance=weighted ; weight=10
ship --> route:ship-old
`

// closeWait bounds the wait for a peer when a messenger is closed.
const closeWait = time.Second

// Hops are the running receivers.
type Hops struct {
	addresses  []any
	messengers []*messenger.Messenger
	running    sync.WaitGroup
}

// StartHops starts the receivers, each on a free port of the loopback interface.
func StartHops() (*Hops, error) {
	hops := &Hops{}
	for _, h := range []hop{
		{name: "blue", delay: 2 * time.Millisecond},
		{name: "green", delay: 3 * time.Millisecond},
		{name: "primary", delay: 5 * time.Millisecond},
		{name: "backup", delay: 5 * time.Millisecond},
		{name: "stable", delay: 8 * time.Millisecond},
		{name: "canary", delay: 60 * time.Millisecond, failures: 0.25},
	} {
		if err := hops.start(h); err != nil {
			hops.Stop()
			return nil, fmt.Errorf("start the example's hop %s: %w", h.name, err)
		}
	}
	return hops, nil
}

func (hops *Hops) start(h hop) error {
	m, err := messenger.New(messenger.Options{Name: h.name})
	if err != nil {
		return err
	}
	hops.messengers = append(hops.messengers, m)
	listener, err := m.Listen(context.Background(), "amqp://~127.0.0.1:0", nil)
	if err != nil {
		return err
	}
	hops.addresses = append(hops.addresses, fmt.Sprintf("amqp://%s/%s", listener.Addr(), h.name))
	hops.serve(h, m)
	return nil
}

func (hops *Hops) serve(h hop, m *messenger.Messenger) {
	hops.running.Go(func() {
		for {
			delivery, err := m.Get(context.Background())
			if err != nil {
				return // The messenger is closed.
			}
			hops.running.Go(func() { h.handle(delivery) })
		}
	})
}

// handle settles a delivery. If that fails, the router has gone, and nobody needs the outcome.
func (h hop) handle(delivery *messenger.Delivery) {
	time.Sleep(h.delay)
	if rand.Float64() < h.failures {
		delivery.Reject(errors.New("the new version cannot read this message"))
		return
	}
	delivery.Accept()
}

// Table returns the example's routes, in the arrow form.
func (hops *Hops) Table() []byte { return fmt.Appendf(nil, table, hops.addresses...) }

// Stop closes the receivers, and waits for them.
func (hops *Hops) Stop() {
	for _, m := range hops.messengers {
		closeMessenger(m)
	}
	hops.running.Wait()
}

func closeMessenger(m *messenger.Messenger) {
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	defer cancel()
	m.Close(ctx) // The example's messages may be lost.
}
