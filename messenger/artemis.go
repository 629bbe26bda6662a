package messenger

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Artemis makes a topic of a new address, and then discards its messages, unless the link has the
// capability queue. So a receiver without capabilities asks for a queue there. At an existing topic it is
// refused, and attaches again without.
//
// A sender's capability would shut out the readers of the other kind, and so would a message's annotations.
// So every message takes a link to its own address, with no capability but the route's, and loses those
// annotations. A browser first creates a new address as a queue. The router has the same rule.

// impliesQueue reports whether a link to the address means a queue, if it has no capabilities.
func (c *conn) impliesQueue(address string) bool {
	return c.isAtArtemis && product.IsPlainAtArtemis(address)
}

// kindProbe is the browser that precedes a send queue's link.
type kindProbe struct{ queue *sendQueue }

func (p kindProbe) attach() { p.queue.conn.attach(product.KindBrowser(p.queue.target, false), p) }

func (kindProbe) attached(l *engine.Link) { l.Detach(nil) }

func (p kindProbe) detached(err error, _ bool) {
	q := p.queue
	if q.conn == nil || !q.conn.transport.Engine.IsOpen() {
		q.detached(err, false)
		return
	}
	q.attachLink()
}

// needsLinkPerAddress reports whether the queue's copies must leave its anonymous link. The caller holds
// the lock, as for the other methods.
func (q *sendQueue) needsLinkPerAddress() bool {
	return q.noName && q.conn != nil && q.conn.isAtArtemis
}

// queueOfAddress returns the send queue whose link has a copy's address as its target.
func (q *sendQueue) queueOfAddress(c *outCopy) *sendQueue {
	to := c.encoded.sections.ToText(c.encoded.payload)
	return q.endpoint.sendQueueLocked(queueKey{target: string(to), capabilities: q.capabilities, durability: q.durability})
}

// spreadByAddress moves the copies that were queued before the peer was known to be Artemis.
func (q *sendQueue) spreadByAddress() {
	for q.waiting.len() > 0 {
		c := q.waiting.front()
		next := q.queueOfAddress(c)
		q.waiting.pop()
		q.count(c, -1)
		next.enqueue(c)
		next.pump()
	}
}

// forLink returns a copy's message as the queue's link carries it.
func (q *sendQueue) forLink(e *encoded) *encoded {
	span := e.sections.MessageAnnotations
	if !q.conn.isAtArtemis || product.KindOfMessage(span.Of(e.payload)) == "" {
		return e
	}
	payload, start := wire.BeginSection(slices.Clone(e.payload[:span.Start]), wire.CodeMessageAnnotations)
	var entries wire.Entries
	kept := 0
	for entries.Reset(span.Of(e.payload)); entries.Next(); {
		if !product.IsKindKey(string(entries.Key())) {
			payload = append(payload, entries.Entry()...)
			kept++
		}
	}
	plain := *e
	plain.payload = append(wire.EndSection(payload, start, kept), e.payload[span.End:]...)
	if entries.IsMalformed() || wire.ScanReceived(plain.payload, &plain.sections) != nil {
		return e
	}
	return &plain
}
