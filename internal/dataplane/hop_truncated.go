package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A streamed copy may have to be cut short, and only Fingerpost routers are known to honour an
// abort. At any other peer the link is then truncated: the only way to take the half message back is
// to detach it. A dialled hop gets a new link at once, and a client is told to attach again.

// awaitBeforeDetach is how long a truncated link waits for the outcomes of its earlier messages.
// RabbitMQ stores those messages but sends no outcome after a detach, so without the wait they would
// be resent and stored twice.
const awaitBeforeDetach = 2 * time.Second

// detachTruncated detaches the truncated links: see awaitBeforeDetach. The node's clock flushes every
// dialled connection, so this runs again when the wait for earlier outcomes is over. The caller
// holds the lock.
func (c *conn) detachTruncated() {
	if !c.transport.Engine.IsOpen() {
		return
	}
	for _, l := range c.transport.Engine.TruncatedLinks() {
		q, dialled := l.Context.(*sendQueue)
		if !dialled {
			l.Detach(&engine.LinkError{
				Condition: wire.CondDetachForced,
				Text:      "a large message could not be delivered completely: attach again",
			})
			continue
		}
		if !q.attachment.isBeingReplaced() {
			q.attachment.replacingSince = now()
		}
		if !l.HasUnsettled() || now()-q.attachment.replacingSince >= int64(awaitBeforeDetach) {
			l.Detach(nil)
		}
	}
}
