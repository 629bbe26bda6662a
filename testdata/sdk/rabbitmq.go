package main

import (
	"fmt"
	"strings"

	"github.com/Azure/go-amqp"
	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

// rabbitCases need a broker with the virtual hosts / and t1. Each deletes what it has declared.
func rabbitCases() map[string]func(*run) {
	return map[string]func(*run){
		"declare":             declare,
		"bind":                bind,
		"publish and consume": publishAndConsume,
		"anonymous publisher": anonymousPublisher,
		"exclusive queue":     exclusiveQueue,
		"delivery limit":      deliveryLimit,
		"stream from offset":  streamFromOffset,
		"virtual host":        virtualHost,
		"wrong password":      wrongPassword,
		"missing queue":       missingQueue,
	}
}

// rabbit is a connection to RabbitMQ.
type rabbit struct {
	*run
	*rmq.AmqpConnection
	queues []string // to delete
}

func (r *run) dialRabbit(vhost, password string) (*rmq.AmqpConnection, error) {
	return rmq.Dial(r.ctx, "amqp://"+r.addr+"/"+vhost, &rmq.AmqpConnOptions{
		SASLType:              amqp.SASLTypePlain(r.user, password),
		RecoveryConfiguration: &rmq.RecoveryConfiguration{ActiveRecovery: false},
	})
}

func (r *run) rabbit(vhost string) *rabbit {
	return &rabbit{run: r, AmqpConnection: must(r.dialRabbit(vhost, r.password))}
}

func (c *rabbit) close() {
	for _, name := range c.queues {
		check(c.Management().DeleteQueue(c.ctx, name))
	}
	check(c.Close(c.ctx))
}

func (c *rabbit) declare(queue rmq.IQueueSpecification) *rmq.AmqpQueueInfo {
	info := must(c.Management().DeclareQueue(c.ctx, queue))
	c.queues = append(c.queues, info.Name())
	return info
}

// publish returns the outcomes of the messages.
func (c *rabbit) publish(to rmq.ITargetAddress, bodies ...string) (outcomes []string) {
	publisher := must(c.NewPublisher(c.ctx, to, nil))
	for _, body := range bodies {
		outcomes = append(outcomes, outcomeOf(must(publisher.Publish(c.ctx, rmq.NewMessage([]byte(body))))))
	}
	check(publisher.Close(c.ctx))
	return outcomes
}

func outcomeOf(result *rmq.PublishResult) string {
	return strings.TrimPrefix(fmt.Sprintf("%T", result.Outcome), "*encoding.State")
}

// consume accepts n messages of a queue and returns them.
func (c *rabbit) consume(queue string, n int, options rmq.IConsumerOptions) (messages []*amqp.Message) {
	consumer := must(c.NewConsumer(c.ctx, queue, options))
	for range n {
		delivery := must(consumer.Receive(c.ctx))
		check(delivery.Accept(c.ctx))
		messages = append(messages, delivery.Message())
	}
	check(consumer.Close(c.ctx))
	return messages
}

func bodiesOf(messages []*amqp.Message) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, string(m.GetData()))
	}
	return bodies
}

func declare(r *run) {
	c := r.rabbit("")
	defer c.close()
	r.note("product", c.Properties()["product"])
	for _, queue := range []rmq.IQueueSpecification{
		&rmq.ClassicQueueSpecification{Name: "with space/and slash"},
		&rmq.QuorumQueueSpecification{Name: "replicated"},
		&rmq.StreamQueueSpecification{Name: "log"},
	} {
		info := c.declare(queue)
		r.note(info.Name(), info.Type())
	}
	_, err := c.Management().DeclareQueue(r.ctx, &rmq.ClassicQueueSpecification{Name: "replicated"})
	r.note("with another type", err)
}

func bind(r *run) {
	c := r.rabbit("")
	defer c.close()
	c.declare(&rmq.ClassicQueueSpecification{Name: "europe"})
	must(c.Management().DeclareExchange(r.ctx, &rmq.TopicExchangeSpecification{Name: "sales"}))
	binding := must(c.Management().Bind(r.ctx, &rmq.ExchangeToQueueBindingSpecification{
		SourceExchange: "sales", DestinationQueue: "europe", BindingKey: "eu.*",
	}))
	r.note("bound key", c.publish(&rmq.ExchangeAddress{Exchange: "sales", Key: "eu.fr"}, "a"))
	r.note("other key", c.publish(&rmq.ExchangeAddress{Exchange: "sales", Key: "us.ny"}, "b"))
	m := c.consume("europe", 1, nil)[0]
	r.note(string(m.GetData()), m.Annotations)
	check(c.Management().Unbind(r.ctx, binding))
	r.note("unbound", c.publish(&rmq.ExchangeAddress{Exchange: "sales", Key: "eu.fr"}, "c"))
	check(c.Management().DeleteExchange(r.ctx, "sales"))
}

// The messages outnumber the credit of both links, so it has to be renewed.
func publishAndConsume(r *run) {
	c := r.rabbit("")
	defer c.close()
	c.declare(&rmq.ClassicQueueSpecification{Name: "work", MaxLength: 500, OverflowStrategy: &rmq.RejectPublishOverflowStrategy{}})
	var bodies []string
	for n := range 501 {
		bodies = append(bodies, fmt.Sprint(n))
	}
	outcomes := map[string]int{}
	for _, outcome := range c.publish(&rmq.QueueAddress{Queue: "work"}, bodies...) {
		outcomes[outcome]++
	}
	r.note("outcomes", outcomes)
	got := bodiesOf(c.consume("work", 500, &rmq.ConsumerOptions{InitialCredits: 10}))
	r.note("in order", fmt.Sprint(got) == fmt.Sprint(bodies[:500]))
	r.note("left", must(c.Management().PurgeQueue(r.ctx, "work")))
}

func anonymousPublisher(r *run) {
	c := r.rabbit("")
	defer c.close()
	publisher := must(c.NewPublisher(r.ctx, nil, nil))
	for _, name := range []string{"left", "right"} {
		c.declare(&rmq.ClassicQueueSpecification{Name: name})
		m := must(rmq.NewMessageWithAddress([]byte("for "+name), &rmq.QueueAddress{Queue: name}))
		r.note(name, outcomeOf(must(publisher.Publish(r.ctx, m))))
		r.note("got", bodiesOf(c.consume(name, 1, nil)))
	}
}

// An exclusive queue belongs to the connection that has declared it.
func exclusiveQueue(r *run) {
	owner, other := r.rabbit(""), r.rabbit("")
	defer owner.close()
	defer other.close()
	owner.declare(&rmq.ClassicQueueSpecification{Name: "mine", IsExclusive: true})
	r.note("other publishes", other.publish(&rmq.QueueAddress{Queue: "mine"}, "a"))
	r.note("owner consumes", bodiesOf(owner.consume("mine", 1, nil)))
	_, err := other.NewConsumer(r.ctx, "mine", nil)
	r.note("other consumes", err)
}

func deliveryLimit(r *run) {
	c := r.rabbit("")
	defer c.close()
	c.declare(&rmq.ClassicQueueSpecification{Name: "dead"})
	c.declare(&rmq.QuorumQueueSpecification{Name: "limited", DeliveryLimit: 2, Arguments: map[string]any{
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
	}})
	c.publish(&rmq.QueueAddress{Queue: "limited"}, "poison")
	consumer := must(c.NewConsumer(r.ctx, "limited", nil))
	for attempt := range 3 {
		delivery := must(consumer.Receive(r.ctx))
		m := delivery.Message()
		r.note("delivery", []any{m.Header.FirstAcquirer, m.Annotations["x-opt-attempt"]})
		check(delivery.RequeueWithAnnotations(r.ctx, amqp.Annotations{"x-opt-attempt": int64(attempt)}))
	}
	m := c.consume("dead", 1, nil)[0]
	r.note(string(m.GetData()), m.Annotations["x-first-death-reason"])
	check(consumer.Close(r.ctx))
}

func streamFromOffset(r *run) {
	c := r.rabbit("")
	defer c.close()
	c.declare(&rmq.StreamQueueSpecification{Name: "events"})
	c.publish(&rmq.QueueAddress{Queue: "events"}, "a", "b", "c", "d", "e")
	for _, m := range c.consume("events", 2, &rmq.StreamConsumerOptions{Offset: &rmq.OffsetValue{Offset: 3}}) {
		r.note(string(m.GetData()), m.Annotations["x-stream-offset"])
	}
	r.note("from the first", bodiesOf(c.consume("events", 5, &rmq.StreamConsumerOptions{Offset: &rmq.OffsetFirst{}})))
}

func virtualHost(r *run) {
	tenant, root := r.rabbit("t1"), r.rabbit("")
	defer tenant.close()
	defer root.close()
	tenant.declare(&rmq.ClassicQueueSpecification{Name: "private"})
	r.note("in t1", tenant.publish(&rmq.QueueAddress{Queue: "private"}, "a"))
	_, err := root.Management().QueueInfo(r.ctx, "private")
	r.note("in /", err)
}

func wrongPassword(r *run) {
	_, err := r.dialRabbit("", "wrong")
	r.note("login", err)
}

func missingQueue(r *run) {
	c := r.rabbit("")
	defer c.close()
	_, err := c.NewPublisher(r.ctx, &rmq.QueueAddress{Queue: "missing"}, nil)
	r.note("publisher", err)
	_, err = c.NewConsumer(r.ctx, "missing", nil)
	r.note("consumer", err)
}
