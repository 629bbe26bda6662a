package backlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

var errNoQueue = errors.New("RabbitMQ counts only the messages of queues, and this address names none")

var errOldRabbitMQ = errors.New("RabbitMQ can be asked from version 4 on")

// askRabbitMQ returns counts that leave unacknowledged messages out.
func askRabbitMQ(ctx context.Context, c *client, addresses []string) (counts []Count) {
	for _, x := range getQueues(ctx, c, addresses) {
		counts = append(counts, queueCountIn(x))
	}
	return counts
}

// getQueues sends GET /queues/NAME for each address. RabbitMQ answers in order, and ends the session at
// the first queue that the user may not see, so the rest are then asked in a new one.
func getQueues(ctx context.Context, c *client, addresses []string) (calls []*call) {
	var left []*call
	for _, address := range addresses {
		x := &call{err: errNoQueue}
		if path, isQueue := survey.RabbitMQQueue(address); isQueue {
			x = &call{request: wire.Message{Properties: &wire.Properties{To: path, Subject: "GET", ReplyTo: "$me"}, HasValue: true}}
			left = append(left, x)
		}
		calls = append(calls, x)
	}
	for len(left) > 0 {
		if err := attachRabbitMQ(ctx, c); err != nil {
			for _, x := range left {
				x.err = err
			}
			break
		}
		c.callAll(ctx, left)
		left = slices.DeleteFunc(left, func(x *call) bool { return x.reply != nil })
		left = left[min(1, len(left)):]
	}
	return calls
}

// attachRabbitMQ attaches a pair of links to /management (AMQP Request-Response Messaging with Link Pairing 1.0).
func attachRabbitMQ(ctx context.Context, c *client) error {
	// RabbitMQ 3 has no /management, and might take that for the name of a queue.
	if strings.HasPrefix(c.version, "3.") {
		return errOldRabbitMQ
	}
	pair := engine.AttachOptions{
		Name: "management", SenderMode: engine.SenderSettled, Properties: wire.Map{{Key: wire.Symbol("paired"), Value: true}},
		Source: &wire.Source{Address: "/management"}, Target: &wire.Target{Address: "/management"},
	}
	return c.attach(ctx, pair, pair)
}

// queueCountIn reads a reply, whose subject is a status of HTTP.
func queueCountIn(x *call) Count {
	if x.err != nil {
		return Count{Err: x.err}
	}
	fields, _ := x.reply.Value.(wire.Map)
	value, _ := fields.Get("message_count")
	n, isNumber := value.(uint64)
	if status := x.reply.Properties.Subject; status != "200" || !isNumber {
		text, _ := x.reply.Value.(string)
		return Count{Err: fmt.Errorf("the broker answers: %.10s %.300s", status, text), IsMissing: status == "404"}
	}
	return Count{Messages: n}
}

// isDenied reports whether a request has failed for the user's rights or the broker's version, which
// says nothing of the queue.
func isDenied(x *call) bool {
	if x.err == nil {
		return x.reply.Properties.Subject == "401" || x.reply.Properties.Subject == "403"
	}
	return errors.Is(x.err, errOldRabbitMQ) || conditionOf(x.err) == wire.CondUnauthorizedAccess
}
