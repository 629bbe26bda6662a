package messenger

import (
	"cmp"
	"context"
	"fmt"
	"time"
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
// the capabilities and the durability of the first route that names the hop. At ActiveMQ Artemis, a
// target without capabilities is a queue, unless it exists as a topic.
//
// Copies for the same target are sent in the order of the puts. A copy waits for a connection, a
// link and credit until its TTL or its delivery timeout expires. The timeout comes from its route,
// or else from [Options.DeliveryTimeout], which does not end the wait for a hop that works. If its hop
// is down or its route is replaced, it goes to another hop that the table offers. The same holds if the
// peer refuses the link or the credentials, but without another hop the copy then fails at once.
// Later puts may overtake a copy that changes its hop or is retried.
// A copy that is released or in doubt is sent again only if its route sets retry. Otherwise the
// tracker reports it, and the application may put the message again.
//
// Optional copies never block Put. They are dropped if too many wait for one target.
//
// A ReplyTo that is "~" or begins with "~/" is replaced in each copy by a dynamic address that the
// copy's peer grants. [Messenger.Get] returns the replies.
//
// If Put returns an error, nothing was sent. The exception is [ErrNoRoute], after which optional
// routes may still get copies.
func (m *Messenger) Put(ctx context.Context, msg *Message) (*Tracker, error) {
	return m.put(ctx, msg, nil, repliesForGet)
}

// put implements Put, and Reply if request is not nil. kind says who gets replies to "~".
func (m *Messenger) put(ctx context.Context, msg *Message, request *Delivery, kind replyKind) (*Tracker, error) {
	e, err := msg.encode(time.Now())
	if err != nil {
		return nil, err
	}
	if e.replies != noReplies {
		e.replies = kind
	}
	if err := m.takeSlot(ctx); err != nil {
		return nil, err
	}
	isPassedOn := msg.Raw != nil && string(e.sections.ToText(e.payload)) == msg.Address
	t := m.newTracker(lookup{address: msg.Address, isPeersChoice: isPassedOn || request != nil})
	t.isReply = request != nil
	t.message = e
	t.lookup.message = &t.message
	destinations, err := t.lookup.plan(request)
	t.send(destinations)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// newTracker returns the tracker of a message that has taken a slot.
func (m *Messenger) newTracker(x lookup) *Tracker {
	x.messenger = m
	return &Tracker{messenger: m, lookup: x}
}

// send queues a copy for each hop. A message without required copies counts as accepted.
func (t *Tracker) send(destinations []destination) {
	now := time.Now()
	t.copies = t.oneCopy[:0]
	for i := range destinations {
		c := &t.firstCopy
		if i > 0 {
			c = new(outCopy)
		}
		c.tracker = t
		c.encoded = t.lookup.message
		c.to = &destinations[i]
		c.expires = c.expiry(now)
		c.markUnsent()
		t.copies = append(t.copies, c)
		if !c.to.optional {
			t.counted++
		}
	}
	if t.counted == 0 {
		t.finish()
		t.freePayload()
	}
	for _, c := range t.copies {
		t.messenger.give(c)
	}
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

// expiry returns the time until which a copy that is queued now may wait.
func (c *outCopy) expiry(now time.Time) time.Time {
	at := now.Add(cmp.Or(c.to.timeout, c.tracker.messenger.options.DeliveryTimeout))
	if !c.encoded.deadline.IsZero() && c.encoded.deadline.Before(at) {
		return c.encoded.deadline
	}
	return at
}

// give adds a copy to the send queue of its destination, or ends the copy. The caller holds no lock.
func (m *Messenger) give(c *outCopy) {
	if c.to.isNull() || c.tracker.served.has(c.to) {
		c.settle(Outcome{State: Accepted})
		c.markSent()
		return
	}
	isQueued := false
	if c.to.queue != nil {
		isQueued = c.to.queue.put(c)
	}
	for !isQueued {
		q, err := m.queueOf(c.to, &c.tracker.lookup)
		if err != nil {
			c.giveUp(Outcome{State: Released, Err: err})
			return
		}
		isQueued = q.put(c)
	}
}

// queueOf returns the send queue for a hop. A hop without a name uses an anonymous link, on which
// the peer routes by the message's "to" property. If the encoded message has no "to", or is
// forwarded by its link's target, the new link's target is the address that was looked up.
func (m *Messenger) queueOf(to *destination, x *lookup) (*sendQueue, error) {
	if to.err != nil {
		return nil, to.err
	}
	switch hop := to.hop; hop.Scheme {
	case "amqp", "amqps":
		ep, err := m.endpoint(to.endpoint, !x.isPeersChoice)
		if err != nil {
			return nil, err
		}
		k := queueKey{target: hop.Name}
		if to.route != nil {
			k.capabilities = to.route.Capabilities
			k.durability = to.route.Durability
		}
		if !hop.HasName {
			k.noName = x.message.sections.HasTo && !x.isByTarget
			if !k.noName {
				if k.target, err = stripUserinfo(x.address); err != nil {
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
