package messenger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Put looks up the message's address and sends a copy to every hop that the table picks. It returns
// as soon as the copies are queued, and the tracker reports their outcomes. It blocks only while
// [Options.MaxOutgoing] messages are in flight, and at most until ctx ends.
//
// A hop gets one copy, however many routes name it. If the only matching route is null, the message
// is discarded and counts as accepted. If no route matches, an address that is an amqp or amqps
// URL, or a host with a port, is used as the hop. For any other unmatched address, Put returns an
// error that wraps [ErrNoRoute].
//
// The copies keep the original address without its user and password, so that the next node can
// route them again. Each copy is sent on a link whose target is the name in its hop (QUEUE in
// amqp://host/QUEUE). If the hop has no name, the copy is sent on an anonymous link. The target has
// the capabilities and the durability of the first route that names the hop.
//
// Copies for the same target are sent in the order of the puts. A copy waits for a connection, a
// link and credit until its TTL or its delivery timeout expires. The timeout comes from its route,
// or else from [Options.DeliveryTimeout]. The copy fails at once if the peer refuses the link or
// the credentials. A copy that the peer returns is not resent: the tracker reports it, and the
// application may put the message again.
//
// A ReplyTo that is "~" or begins with "~/" is replaced in each copy by a dynamic address that the
// copy's peer grants. [Messenger.Get] returns the replies.
//
// If Put returns an error, nothing was sent. The exception is [ErrNoRoute], after which optional
// routes may still get copies.
func (m *Messenger) Put(ctx context.Context, msg *Message) (*Tracker, error) {
	return m.put(ctx, msg, nil)
}

// put implements Put. If otherwise is not nil, it is the destination of a message that no route
// matches.
func (m *Messenger) put(ctx context.Context, msg *Message, otherwise *destination) (*Tracker, error) {
	now := time.Now()
	e, err := msg.encode(now)
	if err != nil {
		return nil, err
	}
	if err := m.takeSlot(ctx); err != nil {
		return nil, err
	}
	destinations, err := m.route(msg.Address, e.property, otherwise == nil)
	if err != nil && otherwise != nil {
		destinations = append(destinations, *otherwise)
		err = nil
	}
	counted := 0
	for i := range destinations {
		if !destinations[i].optional {
			counted++
		}
	}
	t := &Tracker{m: m, done: make(chan struct{}), left: len(destinations), counted: counted}
	if counted == 0 {
		if err == nil {
			t.outcome = Outcome{State: Accepted} // discarded
		} else {
			t.outcome = Outcome{State: Released, Err: err}
		}
		close(t.done)
	}
	if len(destinations) == 0 {
		m.releaseSlot()
		if err != nil {
			return nil, err
		}
		return t, nil
	}
	t.copies = make([]outCopy, len(destinations))
	for i := range destinations {
		to := &destinations[i]
		t.copies[i] = outCopy{t: t, e: e, hop: to.text, optional: to.optional, expires: e.expires(now, to.timeout, m.o.DeliveryTimeout)}
	}
	for i := range destinations {
		m.give(&t.copies[i], &destinations[i], msg.Address)
	}
	if err != nil {
		return nil, err
	}
	return t, nil
}

// takeSlot waits until fewer than MaxOutgoing messages are in flight, and counts one more.
func (m *Messenger) takeSlot(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if m.closing.Load() {
		return ErrClosed
	}
	select {
	case m.slots <- struct{}{}:
		return nil
	default:
	}
	select {
	case m.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d messages are in flight: %w", cap(m.slots), ctx.Err())
	case <-m.ctx.Done():
		return ErrClosed
	}
}

// expires returns the time until which a copy may wait. route is the route's delivery timeout, or 0
// if it has none. all is the default timeout.
func (e *encoded) expires(now time.Time, route, all time.Duration) time.Time {
	if route == 0 {
		route = all
	}
	at := now.Add(route)
	if !e.deadline.IsZero() && e.deadline.Before(at) {
		return e.deadline
	}
	return at
}

// destination is the destination of one copy.
type destination struct {
	hop      *routetable.Hop   // nil if err is set
	route    *routetable.Route // the route that names the hop; nil if the address itself is the hop
	text     string
	optional bool
	timeout  time.Duration // zero means Options.DeliveryTimeout
	err      error
}

// route returns the destinations of a message, one per hop. If none is required, it returns an
// error that is or wraps ErrNoRoute, together with any optional destinations. No destinations and
// no error means that the message is discarded. If itself is true, an address that no route matches
// may be used as a hop.
func (m *Messenger) route(address string, property func(string) (string, bool), itself bool) ([]destination, error) {
	s := m.routes.Snapshot()
	var groupRoom [4]routetable.Group
	groups := s.LookupInto(groupRoom[:0], address, property)
	resolver := pick.Resolver{Table: s, Property: property, Hop: m.describe, Cursor: m.cursor}
	var room [4]routetable.Candidate
	discarded := false
	counted := 0
	var destinations []destination
	for _, c := range resolver.Resolve(room[:0], groups) {
		to := destination{hop: c.Hop, route: c.Route, optional: c.Optional, timeout: c.Timeout}
		switch c.End {
		case routetable.EndProblem:
			continue // Treat the route as absent.
		case routetable.EndTooDeep:
			to.text = c.Name
			to.err = fmt.Errorf("%w: names are nested too deeply", ErrNoRoute)
		case routetable.EndEmpty:
			to.text = c.Name
			to.err = ErrNoRoute
		default:
			to.text = c.Hop.Text
			if c.Hop.Scheme == routetable.NullAddress {
				discarded = discarded || !c.Optional
				continue
			}
		}
		addDestination(&destinations, to)
	}
	for i := range destinations {
		if !destinations[i].optional {
			counted++
		}
	}
	if counted > 0 || discarded {
		return destinations, nil
	}
	if !itself {
		return destinations, ErrNoRoute
	}
	hop, err := routetable.ParseHop(address)
	if err == nil && isEndpoint(address, hop) {
		addDestination(&destinations, destination{hop: hop, text: hop.Text})
		return destinations, nil
	}
	shown := routetable.MaskUserinfo(address)
	if err != nil && authorityStart(address) > 0 {
		var refused *routetable.RefusedError
		what := err.Error()
		if errors.As(err, &refused) {
			what = refused.What
		}
		return destinations, fmt.Errorf("%w: %w", ErrNoRoute, &AddressError{Address: shown, What: what})
	}
	return destinations, fmt.Errorf("%w: %q", ErrNoRoute, shown)
}

// addDestination appends to, unless its hop is already listed. A hop that is listed twice is required if
// either entry is.
func addDestination(destinations *[]destination, to destination) {
	for i := range *destinations {
		o := &(*destinations)[i]
		if (to.hop != nil && o.hop != nil && o.hop.Key == to.hop.Key) || (to.hop == nil && o.hop == nil && o.text == to.text) {
			o.optional = o.optional && to.optional
			return
		}
	}
	*destinations = append(*destinations, to)
}

// give adds a copy to the send queue of its destination, or fails the copy.
func (m *Messenger) give(c *outCopy, to *destination, address string) {
	if to.err != nil {
		c.settle(Outcome{State: Released, Err: to.err})
		return
	}
	for {
		q, err := m.queueOf(to, c.e, address)
		if err != nil {
			c.settle(Outcome{State: Released, Err: err})
			return
		}
		if q.put(c) {
			return
		}
	}
}

// queueOf returns the send queue for a hop. A hop without a name uses an anonymous link, on which
// the peer routes by the message's "to" property. If the encoded message has no "to", the link's
// target is the address given to Put.
func (m *Messenger) queueOf(to *destination, e *encoded, address string) (*sendQueue, error) {
	switch hop := to.hop; hop.Scheme {
	case "amqp", "amqps":
		ep, err := m.endpoint(hop)
		if err != nil {
			return nil, err
		}
		k := queueKey{target: hop.Name}
		if to.route != nil {
			k.capabilities = to.route.Capabilities
			k.durability = to.route.Durability
		}
		if !hop.HasName {
			k.noName = e.sections.HasTo
			if !k.noName {
				if k.target, err = stripUserinfo(address); err != nil {
					return nil, err
				}
			}
		}
		return ep.sendQueue(k), nil
	case "link":
		m.mu.Lock()
		q := m.links[hop.Name]
		m.mu.Unlock()
		if q == nil {
			return nil, fmt.Errorf("%w: the receiver has detached", ErrNoRoute)
		}
		return q, nil
	}
	return nil, fmt.Errorf("%w: a messenger does not reach %s: hops", ErrNoRoute, to.hop.Scheme)
}
