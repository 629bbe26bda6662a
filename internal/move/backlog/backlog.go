package backlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// Timeout bounds Ask. It leaves time to learn of a refused login, which RabbitMQ delays by 3 s.
const Timeout = 5 * time.Second

// Count is what a broker has said of one address.
type Count struct {
	// Messages includes scheduled and unacknowledged messages, if the broker counts them. For a
	// topic, it is the sum over the subscriptions.
	Messages uint64

	Scheduled    uint64 // how many of Messages are not due yet
	HasScheduled bool   // the broker has reported Scheduled

	Err       error // why there is no count
	IsMissing bool  // the reason is that the broker has no such address
}

// Ask returns a count for each address, which is spelled as the broker knows it. It uses one
// connection, dialled with the first of ways that works. A count that is not answered within
// Timeout has an error.
func Ask(ctx context.Context, ways []amqp.DialOptions, addresses []string) []Count {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	c, err := dial(ctx, ways)
	if err != nil {
		return failAll(addresses, err)
	}
	defer c.close(ctx)
	switch c.product {
	case survey.Artemis:
		return askArtemis(ctx, c, addresses)
	case survey.RabbitMQ:
		return askRabbitMQ(ctx, c, addresses)
	}
	if c.productName == "" {
		return failAll(addresses, fmt.Errorf("%w, and this broker does not name its product", errOtherProduct))
	}
	return failAll(addresses, fmt.Errorf("%w, and this broker's product is %.50q", errOtherProduct, c.productName))
}

var errOtherProduct = errors.New("only Artemis and RabbitMQ can be asked")

func failAll(addresses []string, err error) []Count {
	counts := make([]Count, len(addresses))
	for i := range counts {
		counts[i].Err = err
	}
	return counts
}
