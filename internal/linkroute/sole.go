package linkroute

import (
	"context"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// soleConnection asks a broker to refuse a connection if another has its container id. JMS clients do.
const soleConnection wire.Symbol = "sole-connection-for-container"

// allowOthers lets a connection stand beside others of its container id.
func allowOthers(o *amqp.DialOptions) {
	o.Engine.DesiredCapabilities = slices.DeleteFunc(slices.Clone(o.Engine.DesiredCapabilities), func(s wire.Symbol) bool { return s == soleConnection })
}

// dialFirst is dialAt for a connection that succeeds no other. If it asks to be the sole one and its token expires, most
// brokers would refuse its successor. So a test connection checks that the container id is free, and the real one does not ask.
// Clients with one id take turns, or both could pass the test. The caller holds no lock.
func (b *broker) dialFirst(ctx context.Context, o amqp.DialOptions) error {
	if o.Tokens == nil || !slices.Contains(o.Engine.DesiredCapabilities, soleConnection) {
		return b.dialAt(ctx, o)
	}
	token, err := o.Tokens.Token(ctx, time.Time{})
	if err != nil {
		return err
	}
	if !token.Expiry.IsZero() {
		defer b.c.r.awaitTurn(ctx, o.Engine.ContainerID)()
		if err := checkSoleConnection(ctx, &o); err != nil {
			return err
		}
	}
	return b.dialAt(ctx, o)
}

// checkSoleConnection opens and closes the test connection, and removes soleConnection from o if the broker needs that.
// If the id is taken, o is unchanged, and the client gets the broker's refusal.
func checkSoleConnection(ctx context.Context, o *amqp.DialOptions) error {
	check := *o
	check.Lock = nil
	c, err := amqp.Dial(ctx, check, func(*amqp.Conn) amqp.Owner { return amqp.IdleOwner{} })
	if err != nil {
		return err
	}
	c.Close(nil)
	if <-c.Done(); !c.Engine.Remote().IsRefusal() && refusalOf(c.Err()) == nil && !c.AllowsSuccessorOfSole() {
		allowOthers(o)
	}
	return nil
}

// awaitTurn waits until no other client is dialling with a container id, or until ctx ends. The caller later calls end.
func (r *Router) awaitTurn(ctx context.Context, id string) (end func()) {
	mine := make(chan struct{})
	for {
		other, isTaken := r.soleDials.LoadOrStore(id, mine)
		if !isTaken {
			return func() {
				r.soleDials.Delete(id)
				close(mine)
			}
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return func() {}
		}
	}
}
