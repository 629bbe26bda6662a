package messenger

import (
	"context"
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker knows a durable subscription by the container id and the link's name. A closing detach
// deletes it, and any other end of the link keeps it.

var errNotDurable = errors.New("the peer does not keep a durable subscription at this address")

// RabbitMQ confirms a durable source, but makes a new queue for each link and leaves the old one behind.
var errDurableAtRabbitMQ = errors.New("RabbitMQ has no durable subscriptions: " +
	"bind a queue, and subscribe to it without SubscribeOptions.Durable")

// unsettledStateDurability is the highest durability of a terminus (AMQP 1.0 part 3, 3.5.5).
const unsettledStateDurability = 2

// makeDurable asks for a source that outlives its link.
func makeDurable(source *wire.Source) {
	source.Durable = unsettledStateDurability
	source.ExpiryPolicy = wire.ExpireNever
	if len(source.Capabilities) == 0 {
		source.Capabilities = []wire.Symbol{"topic"}
	}
}

// DeleteSubscription deletes a durable subscription with its messages, and waits for the broker's
// answer, at most for [Options.DeliveryTimeout]. name is its [SubscribeOptions.Durable]. If this
// messenger receives from it, that subscription is closed first. It is no error if none exists.
func (m *Messenger) DeleteSubscription(ctx context.Context, address, name string) error {
	if name == "" {
		return errors.New("delete subscription: the name is empty")
	}
	s, err := m.newSubscription(address, SubscribeOptions{Durable: name})
	if err != nil {
		return fmt.Errorf("delete subscription %q: %w", name, err)
	}
	to := s.wanted[0]
	for key := range m.subscriptions.Range {
		// The hop of a durable subscription never changes, so it is read without the lock.
		if active := key.(*Subscription); active.options.Durable == name && active.wanted[0].endpoint == to.endpoint {
			active.Close(ctx)
		}
	}
	s.isDeletion = true
	s.options.Prefetch = 0 // Its link takes no messages.
	err = s.start(ctx)
	refusal, isRefused := errors.AsType[*Error](err)
	keepsNone := isRefused && refusal.Condition == string(wire.CondNotImplemented) // A router answers so.
	if !errors.Is(err, errDeleted) && !keepsNone {
		return fmt.Errorf("delete subscription %q: %w", name, err)
	}
	return nil
}

// errDeleted ends the subscription that DeleteSubscription has made, if all went well.
var errDeleted = errors.New("deleted")

// deletion awaits the answer to the closing detach of a link. It is an engine.Relay, because only a
// relay hears that answer. It is called under the endpoint's lock.
type deletion struct {
	amqp.IdleRelay
	link *inlink
}

func (d deletion) HandleDetach(answer *wire.Detach) {
	if answer.Error != nil {
		d.link.sub.fail(fromWire(answer.Error))
	} else {
		d.link.sub.sub.finish(errDeleted)
	}
}

func (d deletion) Dropped(err error) {
	isBystander := d.link.conn.leaveSession(d.link.link)
	d.link.detached(err, isBystander)
}
