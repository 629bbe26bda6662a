package backlog

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

var errNoQueue = errors.New("RabbitMQ counts only the messages of queues, and this address names none")

// askRabbitMQ sends GET /queues/NAME to /management, by a pair of links (AMQP Request-Response
// Messaging with Link Pairing 1.0). The count leaves unacknowledged messages out.
func askRabbitMQ(ctx context.Context, c *client, addresses []string) []Count {
	// RabbitMQ 3 has no /management, and might take that for the name of a queue.
	if strings.HasPrefix(c.version, "3.") {
		return failAll(addresses, errors.New("RabbitMQ can be asked from version 4 on"))
	}
	pair := engine.AttachOptions{
		Name: "management", SenderMode: engine.SenderSettled, Properties: wire.Map{{Key: wire.Symbol("paired"), Value: true}},
		Source: &wire.Source{Address: "/management"}, Target: &wire.Target{Address: "/management"},
	}
	err := c.attach(ctx, pair, pair)
	if err != nil {
		return failAll(addresses, err)
	}
	calls := make([]*call, len(addresses))
	var possible []*call
	for i, address := range addresses {
		path, isQueue := queuePath(address)
		if !isQueue {
			calls[i] = &call{err: errNoQueue}
			continue
		}
		calls[i] = &call{request: wire.Message{Properties: &wire.Properties{To: path, Subject: "GET", ReplyTo: "$me"}, HasValue: true}}
		possible = append(possible, calls[i])
	}
	c.callAll(ctx, possible)
	counts := make([]Count, len(calls))
	for i, x := range calls {
		counts[i] = queueCountIn(x)
	}
	return counts
}

// queuePath returns the management path of the queue that an address names, in the syntax of
// RabbitMQ 4 or 3. The name is escaped anew, since a malformed path would end the session.
func queuePath(address string) (path string, isQueue bool) {
	name := address
	switch {
	case strings.HasPrefix(address, "/queues/"):
		name, _ = url.PathUnescape(strings.TrimPrefix(address, "/queues/"))
	case strings.HasPrefix(address, "/amq/queue/"):
		name = strings.TrimPrefix(address, "/amq/queue/")
	case strings.HasPrefix(address, "/queue/"):
		name = strings.TrimPrefix(address, "/queue/")
	case strings.HasPrefix(address, "/"):
		return "", false
	}
	escaped := strings.ReplaceAll(url.QueryEscape(name), "+", "%20")
	isDotSegment := name == "." || name == ".." // RabbitMQ resolves these, also if they are escaped.
	return "/queues/" + escaped, name != "" && !isDotSegment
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
