package linkroute

import (
	"context"
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
)

// dialling is one attempt to reach a broker, at any of its addresses.
type dialling struct {
	broker     *Broker
	hop        *hopState // nil if the result says nothing about the hop
	addresses  []amqp.DialOptions
	refused    []string // the addresses that have refused the client, and are left out
	hasStandby bool
	client     *amqp.Conn // nil for a client of another protocol
}

// dialFunc connects to one address.
type dialFunc func(context.Context, amqp.DialOptions) error

// dialEach calls dial for each address until a broker has answered. The caller holds no lock.
func (r *Router) dialEach(ctx context.Context, d dialling, dial dialFunc) (err error) {
	hasAnswered := func() bool { return err == nil || refusalOf(err) != nil || errors.Is(err, engine.ErrProtocolHeader) }
	if d.hop == nil {
		for _, o := range d.addresses {
			err = r.try(ctx, &d, o, dial)
			if hasAnswered() {
				break
			}
		}
		return err
	}
	hop := failover.Hop{Name: d.broker.Name, Spreads: d.broker.Spreads, Addresses: d.broker.Dial}
	err = errUnreachable // A reload may have left only the addresses that have refused.
	for i, report := range r.Addresses.Attempts(hop, d.addresses, d.refused...) {
		err = r.try(ctx, &d, d.addresses[i], dial)
		if ctx.Err() != nil {
			return err
		}
		report(err)
		if hasAnswered() {
			r.noteDial(d.hop, nil)
			return err
		}
	}
	if len(d.refused) == 0 {
		r.noteDial(d.hop, err)
	}
	return err
}

// try calls dial for one address. The dial's timeout starts after the name has been looked up. The
// client's handshake timeout restarts at the same moment, so that it cannot expire during the dial.
func (r *Router) try(ctx context.Context, d *dialling, o amqp.DialOptions, dial dialFunc) error {
	_, err := o.LookUp(ctx)
	if d.client != nil {
		d.client.RestartHandshakeTimeout()
	}
	if err != nil {
		return err
	}
	if d.broker.ClientLogin && o.HasCertificate() && o.LoggedIn == nil {
		return r.dialLending(ctx, d, o, dial)
	}
	return d.dialInTime(ctx, o, dial)
}

func (d *dialling) dialInTime(ctx context.Context, o amqp.DialOptions, dial dialFunc) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout())
	defer cancel()
	return dial(ctx, o)
}

// timeout returns the time limit for one address, which is short only if there is something else to try.
func (d *dialling) timeout() time.Duration {
	if d.hasStandby || len(d.addresses) > 1 {
		return failover.MinDialTimeout
	}
	return amqp.HandshakeTimeout
}
