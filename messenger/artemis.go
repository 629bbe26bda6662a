package messenger

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Artemis makes a topic of a new address, and then discards its messages, unless the link has the
// capability queue. So a link without capabilities asks for a queue there. At an existing topic, a
// receiver is refused and attaches again without. A sender would turn the topic into both kinds, so a
// browser asks in its place.

// impliesQueue reports whether a link to the address means a queue, if it has no capabilities.
func (c *conn) impliesQueue(address string) bool {
	return c.isAtArtemis && product.IsPlainAtArtemis(address)
}

// kindProbe is the browser that precedes a send queue's link.
type kindProbe struct{ queue *sendQueue }

func (p kindProbe) attach() {
	source := &wire.Source{Address: p.queue.target, HasAddress: true, DistributionMode: "copy", Capabilities: []wire.Symbol{"queue"}}
	p.queue.conn.attach(engine.AttachOptions{Role: engine.RoleReceiver, Source: source, Target: &wire.Target{}}, p)
}

func (kindProbe) attached(l *engine.Link) { l.Detach(nil) }

func (p kindProbe) detached(err error, _ bool) {
	q := p.queue
	if q.conn == nil || !q.conn.transport.Engine.IsOpen() {
		q.detached(err, false)
		return
	}
	target := q.wireTarget()
	if !product.IsWrongKindAtArtemis(err) {
		target.Capabilities = []wire.Symbol{"queue"}
	}
	q.attachTo(target)
}
