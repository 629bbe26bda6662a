package mesh

import (
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// refuseUnrouted refuses a call that finds nobody. The node never sees the call, so it is tallied and
// traced here.
func (c *conn) refuseUnrouted(address string, id wire.ID, status wire.Status, reason string) {
	now := time.Now()
	c.mesh.node.AddUnrouted(address, now)
	for _, trace := range c.mesh.core.Traces().Select(address) {
		trace.Add(&admin.TracedMessage{
			Time: now.UTC(), Sender: tracedText(c.source.session.name), Remote: c.from, Address: tracedText(address),
			Outcome: "rejected", Error: tracedText(fmt.Sprintf("status %d: %s", status, reason)),
			Routes: []admin.TracedRoute{}, Copies: []admin.TracedCopy{},
		})
	}
	c.refuse(id, status, reason)
}

// maxTracedText bounds a client's text in a record.
const maxTracedText = 1 << 10

func tracedText(s string) string {
	return strings.Clone(strings.ToValidUTF8(s[:min(len(s), maxTracedText)], "\uFFFD"))
}

// noteDeclined tallies a call that was routed but found nobody, if it was made at this router.
func (m *Mesh) noteDeclined(q *pendingRequest) {
	if !q.from.isLink() {
		m.node.AddUnrouted("rpc:"+q.topic, time.Now())
	}
}

// warnOfTenants logs, once for each link, that a publish is dropped on its way to or from the link.
func warnOfTenants(from, to *session, topic string) {
	link := to
	if !link.isRouter.Load() {
		link = from
	}
	if link.isRouter.Load() && from.tenant != to.tenant && link.warnedOfTenant.CompareAndSwap(false, true) {
		link.mesh.opts.Log.Warn("a publish is dropped, because a link carries only the tenant after the first dot of its name",
			"link", link.name, "topic", topic, "publisherTenant", from.tenant, "subscriberTenant", to.tenant,
			"do", "if that is not intended, rename the link with the key as in mesh.peers")
	}
}
