package sim

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// takeBack requeues the unsettled messages, as RabbitMQ 4.3 does at its consumer timeout. Their links
// get nothing more until they have settled them and then sent a flow.
func (b *broker) takeBack(Step) {
	for _, o := range b.outlets {
		var messages []*message
		o.link.Unsettled(func(d *engine.OutDelivery) {
			a := d.Context.(*attempt)
			if a.isTakenBack || !o.link.Whole(d) {
				return
			}
			b.world.log("%s takes %s back", a.link, a.message.id)
			a.isTakenBack = true
			a.to = b.world.now()
			o.takenBack++
			o.isSuspended = true
			messages = append(messages, a.message)
			d.SendState([]byte(wire.EncodedReleased), false)
		})
		b.requeue(o.ready, messages...)
	}
}
