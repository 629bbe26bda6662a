package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// application sends numbered messages to one address, and receives them. It uses go-amqp as it would
// at a broker.
type application struct {
	address, kind string
	interval      time.Duration // between two messages
	lag           time.Duration // how old a message is when the receiver has dealt with it

	mu       sync.Mutex
	sent     int64          // number of accepted messages; also the next message's number
	received int64          // not counting duplicates
	next     int64          // one more than the highest number that has arrived
	missing  map[int64]bool // the numbers below next that have not arrived
	repeated int64
}

type applications []*application

func startApplications(ctx context.Context, running *sync.WaitGroup, router string) applications {
	all := applications{
		{address: "app.orders", kind: "queue", interval: 20 * time.Millisecond, lag: 6 * time.Second},
		{address: "app.invoices", kind: "queue", interval: 50 * time.Millisecond},
		{address: "app.news", kind: "topic", interval: 100 * time.Millisecond},
	}
	for _, a := range all {
		a.missing = map[int64]bool{}
		subscribed := make(chan struct{})
		noteSubscribed := sync.OnceFunc(func() { close(subscribed) })
		running.Go(func() {
			keepConnected(ctx, router, a.address+" consumer", func(s *amqp.Session) error { return a.receive(ctx, s, noteSubscribed) })
		})
		running.Go(func() {
			select {
			case <-subscribed: // A topic would discard earlier messages.
			case <-ctx.Done():
			}
			keepConnected(ctx, router, a.address+" producer", func(s *amqp.Session) error { return a.send(ctx, s) })
		})
	}
	return all
}

func dial(ctx context.Context, address, name string) (*amqp.Conn, error) {
	return amqp.Dial(ctx, "amqp://"+address, &amqp.ConnOptions{
		ContainerID: name,
		SASLType:    amqp.SASLTypePlain(brokers.User, brokers.Password),
	})
}

func tryLogin(ctx context.Context, broker string) error {
	conn, err := dial(ctx, broker, "demo")
	if err != nil {
		return err
	}
	return conn.Close()
}

// keepConnected does some work on a connection. It prints each error, and then connects again.
func keepConnected(ctx context.Context, router, name string, work func(*amqp.Session) error) {
	workOnce := func() error {
		conn, err := dial(ctx, router, name)
		if err != nil {
			return err
		}
		defer conn.Close()
		session, err := conn.NewSession(ctx, nil)
		if err != nil {
			return err
		}
		return work(session)
	}
	for {
		err := workOnce()
		if !pause(ctx, time.Second) {
			return
		}
		fmt.Fprintf(os.Stderr, "\nthe %s reconnects: %v\n", name, err)
	}
}

func (a *application) send(ctx context.Context, session *amqp.Session) error {
	sender, err := session.NewSender(ctx, a.address, &amqp.SenderOptions{TargetCapabilities: []string{a.kind}})
	for err == nil && pause(ctx, a.interval) {
		err = sender.Send(ctx, &amqp.Message{
			Header:     &amqp.MessageHeader{Durable: true},
			Properties: &amqp.MessageProperties{CreationTime: new(time.Now())},
			Value:      a.count().sent,
		}, nil)
		if err == nil {
			a.mu.Lock()
			a.sent++
			a.mu.Unlock()
		}
	}
	return err
}

func (a *application) receive(ctx context.Context, session *amqp.Session, noteSubscribed func()) error {
	options := &amqp.ReceiverOptions{Credit: 10, SourceCapabilities: []string{a.kind}}
	if a.kind == "topic" {
		options.Name = "archive"
		options.SourceDurability = amqp.DurabilityUnsettledState
		options.SourceExpiryPolicy = amqp.ExpiryPolicyNever
	}
	receiver, err := session.NewReceiver(ctx, a.address, options)
	if err != nil {
		return err
	}
	noteSubscribed()
	for {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		number, isOurs := m.Value.(int64)
		if isOurs && m.Properties != nil && m.Properties.CreationTime != nil {
			pause(ctx, time.Until(m.Properties.CreationTime.Add(a.lag)))
			a.noteArrival(number)
		}
		if err := receiver.AcceptMessage(ctx, m); err != nil {
			return err
		}
	}
}

func (a *application) noteArrival(number int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if number < a.next && !a.missing[number] {
		a.repeated++
		return
	}
	for ; a.next <= number; a.next++ {
		a.missing[a.next] = true
	}
	delete(a.missing, number)
	a.received++
}

// counts summarizes what happened to the messages. A message counts as lost if it has not arrived
// but a later one has.
type counts struct{ sent, received, lost, repeated int64 }

func (c counts) String() string {
	waiting := max(0, c.sent-c.received-c.lost)
	return fmt.Sprintf("sent %d, received %d, waiting %d, lost %d, repeated %d", c.sent, c.received, waiting, c.lost, c.repeated)
}

func (a *application) count() counts {
	a.mu.Lock()
	defer a.mu.Unlock()
	return counts{a.sent, a.received, int64(len(a.missing)), a.repeated}
}

func (all applications) count() (sum counts) {
	for _, a := range all {
		c := a.count()
		sum = counts{sum.sent + c.sent, sum.received + c.received, sum.lost + c.lost, sum.repeated + c.repeated}
	}
	return sum
}

// checkFlowing returns an error until each application has received a message.
func (all applications) checkFlowing() error {
	for _, a := range all {
		if a.count().received == 0 {
			return fmt.Errorf("%s has carried no message", a.address)
		}
	}
	return nil
}
