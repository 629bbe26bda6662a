package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

// shop is an application that runs between its cases. It publishes numbered messages to the queue
// orders and to the exchange shop, which is bound to that queue, and consumes them.
type shop struct {
	isSlow, isStopped atomic.Bool
	publishing        sync.WaitGroup

	mu                     sync.Mutex
	sent, repeated, errors int
	received               map[string]bool
}

func (s *shop) cases() map[string]func(*run) {
	return map[string]func(*run){
		"declare": declareShop,
		"start":   s.start,
		"count":   s.count,
		"slow":    func(r *run) { s.isSlow.Store(true); s.count(r) },
		"fast":    func(r *run) { s.isSlow.Store(false); s.count(r) },
		"stop":    func(r *run) { s.isStopped.Store(true); s.publishing.Wait(); s.count(r) },
	}
}

// declareShop makes the queue, the exchange and the binding in both virtual hosts.
func declareShop(r *run) {
	for _, vhost := range []string{"", "t1"} {
		c := must(r.dialRabbit(vhost, r.password))
		must(c.Management().DeclareQueue(r.ctx, &rmq.QuorumQueueSpecification{Name: "orders"}))
		must(c.Management().DeclareExchange(r.ctx, &rmq.TopicExchangeSpecification{Name: "shop"}))
		must(c.Management().Bind(r.ctx, &rmq.ExchangeToQueueBindingSpecification{SourceExchange: "shop", DestinationQueue: "orders", BindingKey: "#"}))
		check(c.Close(r.ctx))
	}
	r.note("declared", "twice")
}

func (s *shop) start(r *run) {
	s.received = map[string]bool{}
	consumer := must(r.rabbit("").NewConsumer(r.ctx, "orders", &rmq.ConsumerOptions{InitialCredits: 10}))
	go s.consume(consumer)
	for _, to := range []rmq.ITargetAddress{
		&rmq.QueueAddress{Queue: "orders"},
		&rmq.ExchangeAddress{Exchange: "shop", Key: "order.eu"},
		&rmq.ExchangeAddress{Exchange: "shop"},
	} {
		publisher := must(r.rabbit("").NewPublisher(r.ctx, to, nil))
		s.publishing.Go(func() { s.publish(publisher) })
	}
	s.count(r)
}

func (s *shop) publish(publisher *rmq.Publisher) {
	for ; !s.isStopped.Load(); time.Sleep(20 * time.Millisecond) {
		var number int
		s.record(func() { number, s.sent = s.sent, s.sent+1 })
		result, err := publisher.Publish(context.Background(), rmq.NewMessage(fmt.Append(nil, number)))
		if err != nil || outcomeOf(result) != "Accepted" {
			s.record(func() { s.errors++ })
		}
	}
}

func (s *shop) consume(consumer *rmq.Consumer) {
	for {
		delivery, err := consumer.Receive(context.Background())
		if err == nil {
			err = delivery.Accept(context.Background())
		}
		if err != nil {
			s.record(func() { s.errors++ })
			return
		}
		number := string(delivery.Message().GetData())
		s.record(func() {
			if s.received[number] {
				s.repeated++
			}
			s.received[number] = true
		})
		if s.isSlow.Load() {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (s *shop) record(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// count answers with JSON, like testdata/jms/Numbers.java.
func (s *shop) count(r *run) {
	s.record(func() {
		missing := 0
		for s.received[fmt.Sprint(missing)] {
			missing++
		}
		r.observed = append(r.observed, fmt.Sprintf(`{"sent": %d, "received": %d, "firstMissing": %d, "repeated": %d, "errors": %d}`,
			s.sent, len(s.received), missing, s.repeated, s.errors))
	})
}
