package messenger

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Replies use dynamic addresses. To send a message with reply-to "~", we ask the peer for a dynamic
// source, one per connection, and send that source's address as reply-to. A peer that asks us for a
// dynamic source gets the address $reply/<this messenger>/<random>. The table has a route for that
// address while the link is attached, so Put reaches the link like any other hop.

// errNoReply reports that the peer granted a dynamic source without an address.
var errNoReply = errors.New("the peer granted a dynamic source without an address")

// Reply sends msg to the reply-to address of the received message. It ignores msg.Address and does
// not change msg. If msg has no correlation id, the reply gets the request's correlation id, or
// else the request's message id.
//
// The reply-to address is looked up like any other. If no route matches and the request came from a
// subscription, the reply goes to the peer that delivered the request, which should know the
// address. If the request has no reply-to, Reply returns an error that wraps [ErrNoRoute].
func (d *Delivery) Reply(ctx context.Context, msg *Message) (*Tracker, error) {
	reply := *msg
	reply.Address = d.replyTo
	if d.replyTo == "" {
		return nil, fmt.Errorf("reply: %w: the request has no reply-to", ErrNoRoute)
	}
	if reply.CorrelationID == nil {
		reply.CorrelationID = d.correlation
	}
	var back *destination
	if ep := d.link.c.ep; ep != nil {
		hop := ep.hop
		hop.Name = ""
		hop.HasName = false
		hop.Text = ep.text
		hop.Key = ep.text
		back = &destination{hop: &hop, text: ep.text}
	}
	return d.link.c.m.put(ctx, &reply, back)
}

// replyAddress returns the address that replaces "~" on this connection, and asks the peer for it
// on first use. ok is false until the peer answers, and the send queues are pumped again then. The
// caller holds the lock.
func (c *conn) replyAddress() (address string, ok bool, err error) {
	if c.reply == nil {
		l := &inlink{c: c, prefetch: c.m.o.Prefetch, isReply: true}
		el, err := c.attach(engine.AttachOptions{
			Role:       engine.RoleReceiver,
			Source:     &wire.Source{Dynamic: true, ExpiryPolicy: wire.ExpireLinkDetach},
			Target:     &wire.Target{},
			SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
			Credit: uint32(l.prefetch), Context: l,
		})
		if err != nil {
			return "", false, public(err)
		}
		l.l = el
		c.reply = l
	}
	return c.reply.address, c.reply.address != "", nil
}

// replyGranted records the reply address that the peer has granted, and resumes sending.
func (l *inlink) replyGranted(address string) {
	if address == "" {
		l.l.Detach(&engine.LinkError{Condition: wire.CondInvalidField, Text: errNoReply.Error()})
		return
	}
	l.address = address
	for q := range l.c.sending() {
		q.pump()
	}
}

// replyGone handles the end of the reply link. If the peer never granted an address, the copies
// that wait for the address fail.
func (c *conn) replyGone(l *inlink, err error) {
	if c.reply == l {
		c.reply = nil
	}
	if l.address != "" || !c.c.Engine.IsOpen() {
		return
	}
	for q := range c.sending() {
		q.noReplies(public(err))
		c.again(q)
	}
}

// noReplies fails the copies at the front of the queue that need a reply address.
func (q *sendQueue) noReplies(err error) {
	for q.waiting.len() > 0 && q.waiting.front().e.replies {
		c := q.waiting.front()
		q.waiting.pop()
		q.giveUp(c, Outcome{State: Released, Err: causedBy(errNoReplies, err)})
	}
}

// errNoReplies begins the error of a message whose "~" could not be filled in.
var errNoReplies = errors.New("no reply address")

// maxDynamic limits the dynamic addresses that a peer may hold on one connection.
const maxDynamic = 1000

// attachReceiver answers a peer that attaches as a receiver. Only a dynamic source is accepted.
func (c *conn) attachReceiver(l *engine.Link) {
	source := l.Remote().Source
	switch {
	case source == nil || !source.Dynamic:
		l.Refuse(&engine.LinkError{Condition: wire.CondNotAllowed, Text: "receivers are served at dynamic sources only"})
		return
	case hasSelector(source):
		l.Refuse(&engine.LinkError{Condition: wire.CondNotImplemented, Text: "a messenger's dynamic source takes no selector"})
		return
	case len(c.queues) >= maxDynamic:
		l.Refuse(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: "too many dynamic sources on one connection"})
		return
	}
	answer := *source
	answer.Filter = nil // No filter is applied.
	answer.Address = "$reply/" + c.m.id + "/" + random()
	answer.HasAddress = true
	q := &sendQueue{m: c.m, queueKey: queueKey{target: answer.Address}, mu: c.c.Mutex(), c: c, l: l}
	l.Context = q
	if c.queues == nil {
		c.queues = map[*sendQueue]struct{}{}
	}
	c.queues[q] = struct{}{}
	target := l.Remote().Target
	c.after(func() {
		// Add the route before answering, so that the address works as soon as the peer knows it.
		c.m.addLink(q)
		c.c.Do(func() { l.Accept(&answer, target, 0, engine.AttachOptions{}) })
	})
}

// addLink adds the route for a dynamic address. The caller must not hold the connection's lock.
func (m *Messenger) addLink(q *sendQueue) {
	name := m.id + "." + strconv.FormatUint(m.nextID.Add(1), 10)
	q.mu.Lock()
	gone := q.gone
	q.name = name
	q.mu.Unlock()
	if gone {
		return
	}
	m.mu.Lock()
	m.links[name] = q
	m.mu.Unlock()
	if _, err := m.routes.Add(q.target, "link:"+name, routetable.WithOrigin("link:"+name)); err != nil {
		m.log.Error("failed to add the route of a dynamic address", "address", q.target, "error", err)
	}
}

// dropLink removes the route for a dynamic address.
func (m *Messenger) dropLink(q *sendQueue) {
	q.mu.Lock()
	name := q.name
	q.mu.Unlock()
	if name == "" {
		return
	}
	m.mu.Lock()
	delete(m.links, name)
	m.mu.Unlock()
	if _, err := m.routes.Withdraw("link:" + name); err != nil {
		m.log.Error("failed to remove the route of a dynamic address", "address", q.target, "error", err)
	}
}
