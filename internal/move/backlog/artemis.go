package backlog

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// attachArtemis attaches to activemq.management. The replies need a temporary queue, which ends with
// the connection.
func attachArtemis(ctx context.Context, c *client) error {
	return c.attach(ctx,
		engine.AttachOptions{Name: "requests", Source: wire.SendersSource("", false), Target: &wire.Target{Address: "activemq.management"}},
		engine.AttachOptions{
			Name:       "replies",
			Source:     &wire.Source{Dynamic: true},
			Target:     &wire.Target{},
			SenderMode: engine.SenderSettled,
		})
}

// artemisCall returns a request for an attribute or an operation, as key says. arguments is a JSON list.
func (c *client) artemisCall(resource, key, name, arguments string) *call {
	return &call{request: wire.Message{
		Properties:            &wire.Properties{ReplyTo: c.replyTo},
		ApplicationProperties: wire.Map{{Key: "_AMQ_ResourceName", Value: resource}, {Key: key, Value: name}},
		Value:                 arguments, HasValue: true,
	}}
}

// askArtemis reads attributes. An empty address costs one request.
func askArtemis(ctx context.Context, c *client, addresses []string) []Count {
	err := attachArtemis(ctx, c)
	if err != nil {
		return failAll(addresses, err)
	}
	resources := make([]string, len(addresses))
	for i, address := range addresses {
		resources[i] = resourceOf(address)
	}
	counts := make([]Count, len(addresses))
	var filled []int // the indexes of the addresses that have messages
	for i, a := range readAttribute[uint64](ctx, c, resources, "messageCount") {
		counts[i] = Count{Messages: a.value, Err: a.err}
		if a.value > 0 {
			filled = append(filled, i)
		}
	}

	// Only queues count scheduled messages. A queue that has just been deleted has none.
	queues, owners := queuesOf(ctx, c, resources, filled)
	for i, a := range readAttribute[uint64](ctx, c, queues, "scheduledCount") {
		counts[owners[i]].Scheduled += a.value
	}
	isComplete := !c.hasFailed()
	for i := range counts {
		counts[i].HasScheduled = counts[i].Err == nil && (isComplete || counts[i].Messages == 0)
	}
	markMissing(ctx, c, addresses, counts)
	return counts
}

// markMissing finds out which of the addresses without a count do not exist. Artemis gives the same
// error text for every failure to read an attribute.
func markMissing(ctx context.Context, c *client, addresses []string, counts []Count) {
	if !slices.ContainsFunc(counts, func(count Count) bool { return count.Err != nil }) {
		return
	}
	existing := readAttribute[[]string](ctx, c, []string{"broker"}, "addressNames")[0]
	slices.Sort(existing.value)
	for i, address := range addresses {
		address, _, _ = strings.Cut(address, "::")
		_, exists := slices.BinarySearch(existing.value, address)
		counts[i].IsMissing = counts[i].Err != nil && existing.err == nil && !exists
	}
}

// resourceOf returns the name by which an address is managed. ADDRESS::QUEUE names one queue.
func resourceOf(address string) string {
	if _, queue, isQualified := strings.Cut(address, "::"); isQualified {
		return "queue." + queue
	}
	return "address." + address
}

// queuesOf returns the queues of the resources at the given indexes. owners[i] is the index of the
// resource that queues[i] belongs to.
func queuesOf(ctx context.Context, c *client, resources []string, indexes []int) (queues []string, owners []int) {
	var addresses []string
	var asked []int
	for _, i := range indexes {
		if strings.HasPrefix(resources[i], "queue.") {
			queues = append(queues, resources[i])
			owners = append(owners, i)
		} else {
			addresses = append(addresses, resources[i])
			asked = append(asked, i)
		}
	}
	for i, a := range readAttribute[[]string](ctx, c, addresses, "queueNames") {
		for _, name := range a.value {
			queues = append(queues, "queue."+name)
			owners = append(owners, asked[i])
		}
	}
	return queues, owners
}

// attribute is the value that a resource has, or why that is not known.
type attribute[T any] struct {
	value T
	err   error
}

// readAttribute reads one attribute of each resource.
func readAttribute[T any](ctx context.Context, c *client, resources []string, name string) []attribute[T] {
	calls := make([]*call, len(resources))
	for i, resource := range resources {
		calls[i] = c.artemisCall(resource, "_AMQ_Attribute", name, "[]")
	}
	c.callAll(ctx, calls)
	all := make([]attribute[T], len(calls))
	for i, x := range calls {
		all[i] = attributeIn[T](x)
	}
	return all
}

// attributeIn reads a reply, whose body is a JSON array of the value or of an error's text.
func attributeIn[T any](x *call) attribute[T] {
	if x.err != nil {
		return attribute[T]{err: x.err}
	}
	body, _ := x.reply.Value.(string)
	var values []*T
	err := json.Unmarshal([]byte(body), &values)
	if err != nil || len(values) != 1 || values[0] == nil {
		return attribute[T]{err: fmt.Errorf("the broker cannot read the address, which may not exist: %.300s", strings.Trim(body, `[]"`))}
	}
	return attribute[T]{value: *values[0]}
}
