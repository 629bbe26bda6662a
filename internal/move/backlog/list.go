package backlog

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// planTimeout bounds the questions that only a plan asks. They may concern thousands of queues.
const planTimeout = 30 * time.Second

// Brokers asks brokers with their hops' own logins.
type Brokers struct {
	Context context.Context // ends all questions
	Dial    Dialer
}

// open connects to a hop. The caller calls done.
func (b Brokers) open(hop string) (_ context.Context, c *client, done func(), err error) {
	ways, err := b.Dial(hop)
	if err != nil {
		return nil, nil, nil, err
	}
	dialling, stop := context.WithTimeout(b.Context, Timeout)
	defer stop()
	c, err = dial(dialling, ways)
	if err != nil {
		return nil, nil, nil, err
	}
	ctx, cancel := context.WithTimeout(b.Context, planTimeout)
	return ctx, c, func() { c.close(ctx); cancel() }, nil
}

// List returns all queues of Artemis. RabbitMQ has no list, and is asked for those at some addresses.
func (b Brokers) List(hop string, addresses []string) survey.Listing {
	ctx, c, done, err := b.open(hop)
	if err != nil {
		return survey.Listing{Reason: err.Error()}
	}
	defer done()
	var listing survey.Listing
	switch c.product {
	case survey.Artemis:
		listing, err = listArtemis(ctx, c)
	case survey.RabbitMQ:
		listing, err = listRabbitMQ(ctx, c, addresses)
	default:
		err = errOtherProduct
	}
	if err != nil {
		listing.Reason = err.Error()
	}
	return listing
}

func listRabbitMQ(ctx context.Context, c *client, addresses []string) (listing survey.Listing, failure error) {
	for i, x := range getQueues(ctx, c, addresses) {
		path, isQueue := survey.RabbitMQQueue(addresses[i])
		switch count := queueCountIn(x); {
		case !isQueue:
		case count.IsMissing:
			listing.Missing = append(listing.Missing, path)
		case count.Err != nil:
			failure = count.Err
		default:
			fields := x.reply.Value.(wire.Map) // It has the count.
			field := func(name string) string {
				value, _ := fields.Get(name)
				return fmt.Sprint(value)
			}
			consumers, _ := strconv.Atoi(field("consumer_count"))
			value, _ := fields.Get("arguments")
			arguments, _ := value.(wire.Map)
			hasOneActive, _ := arguments.Get("x-single-active-consumer")
			listing.Queues = append(listing.Queues, survey.ListedQueue{
				Name: path, Address: path, Consumers: consumers, IsStream: field("type") == "stream",
				IsTransient: field("exclusive") == "true" || field("auto_delete") == "true", HasOneActive: hasOneActive == true,
			})
		}
	}
	return listing, failure
}

func listArtemis(ctx context.Context, c *client) (listing survey.Listing, err error) {
	if err := attachArtemis(ctx, c); err != nil {
		return listing, err
	}
	queues, err := listRows(ctx, c, "listQueues")
	if err != nil {
		return listing, err
	}
	addresses, err := listRows(ctx, c, "listAddresses")
	if err != nil {
		return listing, err
	}
	listing = survey.Listing{IsComplete: true, Kinds: map[string]survey.Kind{}}
	for _, q := range queues {
		name := q.text("name")
		consumers, _ := strconv.Atoi(q.text("consumerCount"))
		isSubscription := q.text("routingType") == "MULTICAST"
		isInternal := q.text("internalQueue") == "true" || strings.HasPrefix(name, "$") || strings.HasPrefix(name, "activemq.")
		listing.Queues = append(listing.Queues, survey.ListedQueue{
			Name: name, Address: q.text("address"), Consumers: consumers, IsSubscription: isSubscription,
			IsTransient: isInternal || q.text("temporary") == "true" || isSubscription && q.text("durable") != "true",
		})
	}
	for _, a := range addresses {
		types := a.text("routingTypes")
		switch isAnycast, isMulticast := strings.Contains(types, "ANYCAST"), strings.Contains(types, "MULTICAST"); {
		case isAnycast && !isMulticast:
			listing.Kinds[a.text("name")] = survey.Queue
		case isMulticast && !isAnycast:
			listing.Kinds[a.text("name")] = survey.Topic
		}
	}
	return listing, nil
}

// row is an entry of one of Artemis's lists. Some versions write numbers and booleans as texts.
type row map[string]any

func (r row) text(key string) string { return fmt.Sprint(r[key]) }

// pageRows keeps a page of a list well below maxReply.
const pageRows = 1000

// listRows reads all pages of a list.
func listRows(ctx context.Context, c *client, operation string) (rows []row, err error) {
	const noFilter = `{"field":"","operation":"","value":""}`
	for number := 1; ; number++ {
		arguments, _ := json.Marshal([]any{noFilter, number, pageRows})
		x := c.artemisCall("broker", "_AMQ_OperationName", operation, string(arguments))
		c.callAll(ctx, []*call{x})
		answer := attributeIn[string](x)
		var page struct{ Data []row }
		if answer.err != nil {
			return nil, answer.err
		}
		if json.Unmarshal([]byte(answer.value), &page) != nil {
			return nil, fmt.Errorf("the broker answers: %.300s", answer.value)
		}
		rows = append(rows, page.Data...)
		if len(page.Data) < pageRows {
			return rows, nil
		}
	}
}
