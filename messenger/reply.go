package messenger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Replies use dynamic addresses. To send a message with reply-to "~", we ask the peer for a dynamic
// source, one per connection, and send that source's address as reply-to. A peer that asks us for a
// dynamic source gets the address $reply/<this messenger>/<random>. The table has a route for that
// address while the link is attached, so Put reaches the link like any other hop.

// replyKind says who gets the replies to a message. Each kind has its own dynamic source, so that a
// late reply to a Request cannot reach Get.
type replyKind uint8

const (
	noReplies replyKind = iota
	repliesForGet
	repliesForRequest
)

// errNoReply reports that the peer granted a dynamic source without an address.
var errNoReply = errors.New("the peer granted a dynamic source without an address")

// Reply sends msg to the reply-to address of the received message. It ignores msg.Address and does
// not change msg. If msg has no correlation id, the reply gets the request's correlation id, or
// else the request's message id.
//
// The reply-to address is looked up like any other. If no route matches and the request came from a
// subscription, the reply goes to the peer that delivered the request, which should know the
// address. A route for "*" alone does not redirect such a reply, unless the address cannot be the
// peer's. If the request has no reply-to, Reply returns an error that wraps [ErrNoRoute]. A reply
// that fails is logged.
func (d *Delivery) Reply(ctx context.Context, msg *Message) (*Tracker, error) {
	if d.link == nil {
		return nil, fmt.Errorf("reply: %w: no messenger has received this delivery", ErrNoRoute)
	}
	reply := *msg
	reply.Address = d.replyTo
	if d.replyTo == "" {
		return nil, fmt.Errorf("reply: %w: the request has no reply-to", ErrNoRoute)
	}
	if reply.CorrelationID == nil {
		reply.CorrelationID = d.correlation
	}
	m := d.link.conn.messenger
	t, err := m.put(ctx, &reply, d, repliesForGet)
	if err != nil {
		m.logFailedReply(d.replyTo, err)
	}
	return t, err
}

func (m *Messenger) logFailedReply(address string, err error) {
	m.log.Warn("reply failed", "address", routetable.MaskUserinfo(address), "error", err)
}

// isReplyDiverted reports whether only routes for all names apply to the peer's own reply address,
// and none of them leads there. Such routes are meant for the program's names.
func (d *Delivery) isReplyDiverted(found []destination) bool {
	return d.mayReplyAtPeer() && !slices.ContainsFunc(found, func(to destination) bool {
		isAtPeer := to.hop != nil && to.endpoint == d.link.conn.endpoint.key
		isUnchanged := isAtPeer && (!to.hop.HasName || to.hop.Name == d.replyTo)
		return to.isRequired() && (to.outer.Pattern != "*" || isUnchanged)
	})
}

// mayReplyAtPeer reports whether the reply-to can be an address of the dialled peer that sent it.
func (d *Delivery) mayReplyAtPeer() bool {
	isURL := strings.HasPrefix(d.replyTo, "amqp://") || strings.HasPrefix(d.replyTo, "amqps://")
	needsPath := d.link.conn.isAtRabbitMQ && strings.HasPrefix(d.link.address, "/")
	return d.link.conn.endpoint != nil && !isURL && (!needsPath || strings.HasPrefix(d.replyTo, "/"))
}

// anonymousDestination returns the endpoint as a hop without a name.
func (ep *endpoint) anonymousDestination() destination {
	hop := &routetable.Hop{Scheme: ep.key.scheme, Text: ep.text, Key: ep.text}
	return destination{hop: hop, endpoint: ep.key, text: ep.text, retry: -1}
}

func dynamicSource() *wire.Source { return wire.TemporarySource() }

// replyAddress returns the address that replaces "~" on this connection, and asks the peer for it
// on first use. It is empty until the peer answers, and the send queues are pumped again then. The
// caller holds the lock.
func (c *conn) replyAddress(kind replyKind) string {
	l := c.replyLinks[kind]
	if l == nil {
		prefetch := c.messenger.options.Prefetch
		l = &inlink{conn: c, prefetch: prefetch, window: prefetch, replies: kind}
		c.replyLinks[kind] = l
		c.attach(engine.AttachOptions{Role: engine.RoleReceiver, Source: dynamicSource(), Target: &wire.Target{}}, l)
	}
	return l.address
}

// replyGranted resumes sending when the peer has granted a reply address.
func (l *inlink) replyGranted() {
	if l.address == "" {
		l.link.Detach(&engine.LinkError{Condition: wire.CondInvalidField, Text: errNoReply.Error()})
		return
	}
	for q := range l.conn.sending() {
		q.pump()
	}
}

// replyGone handles the end of the reply link. If the peer never granted an address, the copies
// that wait for the address fail.
func (c *conn) replyGone(l *inlink, err error) {
	delete(c.replyLinks, l.replies)
	l.hasEnded.Store(true)
	c.messenger.requests.reportLostLink()
	if l.address != "" || !c.transport.Engine.IsOpen() {
		return
	}
	for q := range c.sending() {
		q.giveUpIf(func(waiting *outCopy) bool { return waiting.encoded.replies == l.replies }, causedBy(errNoReplies, public(err)))
		c.again(q)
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
	answer.Address = "$reply/" + c.messenger.id + "/" + random()
	answer.HasAddress = true
	q := &sendQueue{messenger: c.messenger, queueKey: queueKey{target: answer.Address}, mu: c.transport.Mutex(), conn: c, link: l}
	l.Context = q
	if c.queues == nil {
		c.queues = map[*sendQueue]struct{}{}
	}
	c.queues[q] = struct{}{}
	target := l.Remote().Target
	c.after(func() {
		// Add the route before answering, so that the address works as soon as the peer knows it.
		c.messenger.addLink(q)
		c.transport.Do(func() { l.Accept(&answer, target, 0, engine.AttachOptions{}) })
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
