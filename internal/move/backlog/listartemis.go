package backlog

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// These begin the names of the queues in which Artemis keeps messages for other brokers.
const (
	outgoingPrefix = "$.artemis.internal.sf." // then CLUSTER.ID, with the other node's container id
	mirrorPrefix   = "$ACTIVEMQ_ARTEMIS_MIRROR_"
)

func listArtemis(ctx context.Context, c *client) (listing survey.Listing, err error) {
	if err := attachArtemis(ctx, c); err != nil {
		return listing, err
	}
	queues, err := askAgain(ctx, c, func() ([]row, error) { return listRows(ctx, c, "listQueues") })
	if err != nil {
		return listing, err
	}
	addresses, err := askAgain(ctx, c, func() ([]row, error) { return listRows(ctx, c, "listAddresses") })
	if err != nil {
		return listing, err
	}
	diverts, err := askAgain(ctx, c, func() ([]survey.Divert, error) { return listDiverts(ctx, c) })
	if err != nil {
		return listing, err
	}
	listing = survey.Listing{IsComplete: true, Kinds: map[string]survey.Kind{}, Diverts: diverts}
	for _, r := range queues {
		q := r.queue()
		listing.Queues = append(listing.Queues, q)
		listing.HasMirror = listing.HasMirror || strings.HasPrefix(q.Name, mirrorPrefix)
		if q.IsOutgoing {
			listing.ClusterNodes = append(listing.ClusterNodes, q.Name[strings.LastIndex(q.Name, ".")+1:])
		}
	}
	if len(listing.ClusterNodes) > 0 {
		listing.ClusterNodes = append(listing.ClusterNodes, c.containerID)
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

// askAgain repeats a question that fails while the connection works. Artemis's lists fail now and then
// while temporary queues come and go.
func askAgain[T any](ctx context.Context, c *client, ask func() (T, error)) (T, error) {
	const tries, pause = 20, 100 * time.Millisecond
	for try := 1; ; try++ {
		answer, err := ask()
		if err == nil || try == tries || c.hasFailed() {
			return answer, err
		}
		if !wake.After(ctx.Done(), pause) {
			return answer, err
		}
	}
}

// row is an entry of one of Artemis's lists. Some versions write numbers and booleans as texts.
type row map[string]any

// text returns "" for a field that is absent or null.
func (r row) text(key string) string {
	switch value := r[key].(type) {
	case nil:
		return ""
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	default:
		return fmt.Sprint(value)
	}
}

// queue reads a row of listQueues.
func (r row) queue() survey.ListedQueue {
	name := r.text("name")
	if strings.HasPrefix(name, outgoingPrefix) { // Its consumer is the broker's own bridge.
		return survey.ListedQueue{Name: name, Address: r.text("address"), IsTransient: true, IsOutgoing: true}
	}
	consumers, _ := strconv.Atoi(r.text("consumerCount"))
	ringSize, _ := strconv.ParseInt(r.text("ringSize"), 10, 64)
	isSubscription := r.text("routingType") == "MULTICAST"
	isInternal := r.text("internalQueue") == "true" || strings.HasPrefix(name, "$") || strings.HasPrefix(name, "activemq.")
	return survey.ListedQueue{
		Name: name, Address: r.text("address"), Consumers: consumers, IsSubscription: isSubscription,
		IsTransient: isInternal || r.text("temporary") == "true" || (isSubscription && r.text("durable") != "true"),
		// lastValue is false if a key is set.
		IsLastValue: r.text("lastValue") == "true" || r.text("lastValueKey") != "",
		IsRing:      ringSize > 0,
		Filter:      r.text("filter"),
	}
}

// pageRows keeps a page of a list well below maxReply.
const pageRows = 1000

// listRows reads all pages of a list. If the list changes between two pages, an entry may be on
// neither. That is detected, because the entries then do not add up to the broker's count.
func listRows(ctx context.Context, c *client, operation string) (rows []row, err error) {
	const noFilter = `{"field":"","operation":"","value":""}`
	names := map[string]bool{}
	count := 0 // the total that the first page gives
	for number := 1; ; number++ {
		arguments, _ := json.Marshal([]any{noFilter, number, pageRows})
		x := c.artemisCall("broker", "_AMQ_OperationName", operation, string(arguments))
		c.callAll(ctx, []*call{x})
		answer := attributeIn[string](x)
		var page struct {
			Data  []row
			Count int
		}
		if answer.err != nil {
			return nil, answer.err
		}
		if json.Unmarshal([]byte(answer.value), &page) != nil {
			return nil, fmt.Errorf("the broker answers: %.300s", answer.value)
		}
		count = cmp.Or(count, page.Count)
		rows = append(rows, page.Data...)
		for _, r := range page.Data {
			names[r.text("name")] = true
		}
		if len(page.Data) == pageRows {
			continue
		}
		if len(names) != count || page.Count != count {
			return nil, fmt.Errorf("the pages of %s have %d entries, and the broker counts %d and then %d",
				operation, len(names), count, page.Count)
		}
		return rows, nil
	}
}

func listDiverts(ctx context.Context, c *client) (diverts []survey.Divert, err error) {
	names := readAttribute[[]string](ctx, c, []string{"broker"}, "divertNames")[0]
	if names.err != nil {
		return nil, names.err
	}
	var resources []string
	for _, name := range names.value {
		resources = append(resources, "divert."+name)
	}
	addresses := readAttribute[string](ctx, c, resources, "address")
	forwardings := readAttribute[string](ctx, c, resources, "forwardingAddress")
	exclusives := readAttribute[bool](ctx, c, resources, "exclusive")
	for i, name := range names.value {
		if err := cmp.Or(addresses[i].err, forwardings[i].err, exclusives[i].err); err != nil {
			return nil, fmt.Errorf("read the divert %q: %w", name, err)
		}
		diverts = append(diverts, survey.Divert{
			Name:        name,
			Address:     addresses[i].value,
			Forwarding:  forwardings[i].value,
			IsExclusive: exclusives[i].value,
		})
	}
	return diverts, nil
}
