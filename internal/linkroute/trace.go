package linkroute

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// An operator's trace shows passed messages in the same form as routed ones, with one route and one
// copy. The record begins when a delivery gets its far end, and is published when it is finished.

// trace holds the record of a passed message, and the traces that receive it.
type trace struct {
	admin.TracedMessage
	readers []*admin.Trace
}

// beginTrace starts a record for the delivery if a trace selects it. For a message to a receiver,
// the record names the client as the hop of the copy.
func (d *delivery) beginTrace() {
	l := d.link
	far := d.far
	address := cmp.Or(d.to, l.address, l.created)
	readers := l.client.router.Traces.Select(address)
	if readers == nil {
		return
	}
	client := clip(l.client.conn.Engine.Remote().ContainerID)
	broker := clip(far.destination.broker.Name + "/" + cmp.Or(far.address, address))
	x := admin.TracedMessage{
		Time: time.Now().UTC(), Sender: client, User: clip(l.client.conn.Engine.User()), Remote: l.client.conn.RemoteAddr().String(),
		Address: clip(address), PreSettled: d.incoming == nil || d.incoming.Settled, Copies: []admin.TracedCopy{{Hop: broker}},
		Routes: []admin.TracedRoute{{Pattern: clip(far.route.Pattern), Address: clip(far.route.Address)}},
	}
	if !l.isSender {
		x.Sender = broker
		x.Copies[0].Hop = client
	}
	d.trace = &trace{x, readers}
}

func (t *trace) noteOutcome(state []byte) {
	if s := new(wire.State); s.Parse(state) == nil && s.Error != nil {
		t.Error = clip(describe(s.Error))
	}
}

func (d *delivery) endTrace() {
	t := d.trace
	t.Outcome = d.outcome.String()
	t.Millis = float64(time.Since(t.Time).Microseconds()) / 1e3
	if d.outcome == wire.StateNone {
		t.Error = "a link has ended before the outcome"
	}
	t.Copies[0].Outcome = t.Outcome
	t.Copies[0].Error = t.Error
	t.Copies[0].Millis = t.Millis
	for _, reader := range t.readers {
		reader.Add(&t.TracedMessage)
	}
}
