package messenger

import (
	"context"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
)

// checkAddresses keeps the health of failover addresses up to date. The caller holds no lock.
func (ep *endpoint) checkAddresses() {
	if len(ep.messenger.hops[ep.key.hostKey].addresses) > 1 {
		ep.addresses.Tick(ep.ctx, ep.messenger.spawn)
	}
}

// connect dials the endpoint's addresses in turn, and blocks until the connection ends.
func (ep *endpoint) connect() (wasServed bool, failures error) {
	addresses := ep.messenger.dialOptions(ep.key)
	hop := failover.Hop{Name: ep.text, Addresses: func() ([]amqp.DialOptions, error) { return addresses, nil }}
	for i, report := range ep.addresses.Attempts(hop, addresses) {
		c, err := ep.dial(addresses[i])
		if ep.ctx.Err() == nil {
			report(err)
		}
		if err == nil {
			wasServed = ep.serve(c)
			err = c.Err()
		}
		err = public(err)
		if wasServed || len(addresses) == 1 || ep.ctx.Err() != nil {
			return wasServed, err
		}
		err = fmt.Errorf("%s: %w", addresses[i].Address, err)
		if failures != nil {
			err = fmt.Errorf("%w; %w", failures, err)
		}
		failures = err
	}
	return false, failures
}

func (ep *endpoint) dial(o amqp.DialOptions) (*amqp.Conn, error) {
	o.Lock = &ep.mu
	if o.PLAIN && !o.AllowsPlain() {
		return nil, ErrInsecurePlain
	}
	if _, err := o.LookUp(ep.ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ep.ctx, failover.DialTimeout(&o))
	defer cancel()
	return amqp.Dial(ctx, o, func(c *amqp.Conn) amqp.Owner {
		return &conn{messenger: ep.messenger, transport: c, endpoint: ep, address: o.Address}
	})
}

// refusedWithin is how soon a connection must end, without having had a link, to count as refused.
// AMQP refuses a connection by an open and a close.
const refusedWithin = time.Second

// serve waits for the end of a connection. It returns false if the peer has refused it.
func (ep *endpoint) serve(c *amqp.Conn) bool {
	began := time.Now()
	owner := c.Owner().(*conn)
	ep.addresses.Count(ep.text, owner.address, 1)
	defer ep.addresses.Count(ep.text, owner.address, -1)
	ctx, cancel := context.WithCancel(ep.ctx)
	defer cancel()
	if c.TakesNewToken() {
		ep.messenger.spawn(func() { ep.renewTokens(ctx, c) })
	}
	select {
	case <-c.Done():
	case <-ctx.Done():
		c.Close(nil)
		select {
		case <-c.Done():
		case <-ep.messenger.abort:
			c.Abort(ErrClosed)
			<-c.Done()
		}
	}
	if isSilence(c.Err()) {
		ep.addresses.Note(ep.text, owner.address, c.Err())
	}
	return owner.hadLink || time.Since(began) > refusedWithin
}
