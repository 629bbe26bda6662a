package messenger

import (
	"context"
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker knows a durable subscription by the container id and the link's name. A closing detach
// deletes it, and any other end of the link keeps it.

var errNotDurable = errors.New("the peer does not keep a durable subscription at this address")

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
	if err := s.start(ctx); !errors.Is(err, errDeleted) {
		return fmt.Errorf("delete subscription %q: %w", name, err)
	}
	return nil
}

// errDeleted ends the subscription that DeleteSubscription has made, if all went well.
var errDeleted = errors.New("deleted")

// deletion is a link that is closed as soon as it is attached. It is an engine.Relay, because only
// a relay hears the answer to its detach. The endpoint's lock guards it.
type deletion struct {
	amqp.IdleRelay
	owner     *subLink
	conn      *conn
	link      *engine.Link
	isGranted bool
}

// attachDeletion deletes the link's subscription. The caller holds the endpoint's lock.
func (l *subLink) attachDeletion(c *conn, o engine.AttachOptions) {
	d := &deletion{owner: l, conn: c}
	begun, err := c.c.Engine.Begin()
	if err != nil {
		d.finish(err)
		return
	}
	d.link, err = begun.AttachRelayed(&wire.Attach{Name: o.Name, Role: o.Role, Source: o.Source, Target: o.Target}, d)
	if err != nil {
		begun.End(nil)
		d.finish(err)
	}
}

func (d *deletion) HandleAttach(answer *wire.Attach) {
	d.isGranted = answer.Source != nil
	if d.isGranted {
		d.link.SendDetach(true, nil)
	}
}

func (d *deletion) HandleDetach(answer *wire.Detach) {
	if answer.Error != nil {
		d.finish(fromWire(answer.Error))
	} else if d.isGranted {
		d.finish(errDeleted)
	}
	d.link.SendDetach(answer.Closed, nil)
}

// Dropped fails the deletion, unless it has a result or the next connection will repeat it.
func (d *deletion) Dropped(err error) {
	if d.conn.c.Engine.IsOpen() {
		d.conn.emptied = append(d.conn.emptied, &session{Session: d.link.Session()})
		d.finish(err)
	}
}

func (d *deletion) finish(err error) {
	d.owner.sub.finish(&HopError{Hop: d.owner.to.text, Err: public(err)})
}
