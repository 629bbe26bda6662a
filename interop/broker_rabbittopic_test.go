//go:build heavy

package interop

import (
	"strings"
	"testing"
)

// A shovel's source is durable, but it expires, so the router does not refuse it as a durable subscription.
func rabbitShovelReadsATopic(t *testing.T, b *rabbit) {
	q, r := b.queue(t, "classic"), startRouter(t, "r", "")
	b.startShovel(t, q.name, map[string]any{
		"src-protocol": "amqp10", "src-uri": r.url() + "?sasl=anon", "src-address": "topic:news",
		"dest-protocol": "amqp10", "dest-uri": b.shovelURI(), "dest-address": q.address(),
	})
	eventually(t, "the shovel has subscribed", func() bool { return strings.Contains(r.ctl(t, "list", "--origin", "link"), "topic:news") })
	wantOutcome(t, senderTo(t, r, "topic:news"), messageWithID("news"), "accepted")
	q.wantHeld(t, "news")
}
