package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername/inframe"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message route uses the hop's own login, so the sender's send list must be enforced for every
// name that a broker reads from the message. Package brokername knows these names.

// isRestricted reports whether the other end is a client, or a hop that has a send list. Neither may
// borrow the rights that the router has at its hops.
func (c *conn) isRestricted() bool {
	return c.client.accepted || (c.dialled != nil && c.dialled.account == nil && access.SendLimitOf(c.account).IsSet())
}

// sendLimit returns the limit on the names that brokers may read from the connection's messages.
func (c *conn) sendLimit() brokername.Limit {
	if !c.isRestricted() || c.member != nil { // A member has checked its own clients.
		return brokername.Limit{}
	}
	return access.SendLimitOf(c.account)
}

// noteNames records which of a message's addresses a dialled hop may route by, so that they can be
// checked against the sender's send list. route is nil for a direct URL.
func (p *plan) noteNames(hop *routetable.Hop, route *routetable.Route, isRouter bool) {
	written := ""
	isEncoded := false
	if route != nil {
		written = route.Address
		isEncoded = route.Encode == routetable.EncodePercent
	}
	if brokername.AddsNames(written, hop.Name) {
		p.composed = append(p.composed, hop.Name)
	}
	p.hops.byAddress = p.hops.byAddress || !hop.HasName
	// A hop is not known to be a router until it has answered, so assume that it is one. The
	// exception is a route with percent-encoding, which is meant for RabbitMQ.
	p.hops.byOwnName = p.hops.byOwnName || !hop.HasName || isRouter || !isEncoded
}

// checkAddresses returns an error if limit forbids a name in any address by which the plan's hops
// will route m.
func (p *plan) checkAddresses(limit brokername.Limit, m *Message) (err error) {
	if !limit.IsSet() {
		return nil
	}
	for _, own := range m.carriedNames() {
		if own != "" && p.hops.byOwnName {
			err = cmp.Or(err, limit.CheckAddress(own), limit.CheckAddress(targetFor(own, "")))
		}
	}
	if p.hops.byAddress {
		err = cmp.Or(err, limit.CheckAddress(p.addressOf(m)))
	}
	if len(p.composed) == 0 || limit.List.Spells(p.addressOf(m)) {
		return err
	}
	for _, target := range p.composed {
		err = cmp.Or(err, limit.CheckAddress(target))
	}
	return err
}

// checkHead checks the message's x-cc annotation, from which RabbitMQ reads extra routing keys,
// against limit for each dialled hop of the plan.
func (p *plan) checkHead(limit brokername.Limit, d *delivery) (err error) {
	head := d.readHead()
	if head.IsPlain() {
		return nil
	}
	unnamed := targetFor(p.nameOf(&d.Message), p.addressOf(&d.Message))
	for _, t := range p.targets {
		if t.hop.IsDialled() {
			err = cmp.Or(err, head.Check(limit, cmp.Or(t.hop.Name, unnamed)))
		}
	}
	return err
}

func (d *delivery) readHead() inframe.Head { return inframe.ReadHead(d.Payload, d.stream == nil) }

// hasUncheckedNames reports whether a message must not become a dead letter: its x-cc has been checked
// for its own hops only.
func (d *delivery) hasUncheckedNames() bool {
	return d.conn.sendLimit().IsSet() && !d.readHead().IsPlain()
}

// refusalOf returns the rejection for a message that may not use a plan, or nil if the default
// rejection applies.
func (c *conn) refusalOf(d *delivery, p *plan) *wire.State {
	limit := c.sendLimit()
	if !limit.IsSet() || !c.account.Send.Allow(p.askedFor(d.link, d)) {
		return nil
	}
	err := cmp.Or(p.checkAddresses(limit, &d.Message), p.checkHead(limit, d))
	if err == nil {
		return nil
	}
	return cause.Rejection(wire.CondUnauthorizedAccess, err.Error())
}
