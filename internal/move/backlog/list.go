package backlog

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// planTimeout bounds the questions that only a plan asks. They may concern thousands of queues.
const planTimeout = 30 * time.Second

// Brokers asks brokers with their hops' own logins.
type Brokers struct {
	Context context.Context // cancels all requests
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

// List returns all queues of an Artemis. RabbitMQ cannot list its queues, so it is asked about the
// given addresses.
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
		case isDenied(x):
			failure = cmp.Or(failure, count.Err)
		case count.Err != nil:
			failure = count.Err
			listing.Undescribed = append(listing.Undescribed, path)
		default:
			fields := x.reply.Value.(wire.Map) // It has the count.
			field := func(name string) string {
				value, _ := fields.Get(name)
				if value == nil {
					return ""
				}
				return fmt.Sprint(value)
			}
			consumers, _ := strconv.Atoi(field("consumer_count"))
			value, _ := fields.Get("arguments")
			arguments, _ := value.(wire.Map)
			hasOneActive, _ := arguments.Get("x-single-active-consumer")
			hasArgument := func(name string) bool {
				_, has := arguments.Get(name)
				return has
			}
			listing.Queues = append(listing.Queues, survey.ListedQueue{
				Name: path, Address: path, Consumers: consumers, IsStream: field("type") == "stream", IsQuorum: field("type") == "quorum",
				IsTransient: field("exclusive") == "true" || field("auto_delete") == "true", HasOneActive: hasOneActive == true,
				HasTTL: hasArgument("x-message-ttl"), DeadLettersByOwnKey: hasArgument("x-dead-letter-exchange") && !hasArgument("x-dead-letter-routing-key"),
				Leader: field("leader"), VirtualHost: field("vhost"),
			})
		}
	}
	return listing, failure
}
