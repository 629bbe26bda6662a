package backlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// maxReply bounds a reply. The largest is the list of a topic's subscriptions.
const maxReply = 4 << 20

var errLate = errors.New("the broker has not answered in time")

// client is a connection with one link for requests and one for replies. It is an amqp.Owner.
type client struct {
	amqp.IdleOwner
	conn    *amqp.Conn
	changed chan struct{} // wakes await

	// These are from the broker's open.
	product              survey.Product
	productName, version string
	containerID          string

	// The connection's lock guards these.
	session           *engine.Session
	requests, replies *engine.Link
	attached          int              // counts the links that the broker has accepted
	replyTo           string           // the source of replies, as the broker has named it
	serial            int              // numbers the requests
	unsent            [][]byte         // requests that wait for credit
	awaited           map[string]*call // keyed by request id
	parts             []byte           // the frames of the reply that is arriving
	failure           error            // why no more replies will come
}

// call is a request and its result.
type call struct {
	request wire.Message // Properties must not be nil
	reply   *wire.Message
	err     error // why there is no reply
}

func connect(ctx context.Context, o amqp.DialOptions) (*client, error) {
	o.Engine.MaxMessageSize = maxReply
	var c *client
	conn, err := amqp.Dial(ctx, o, func(conn *amqp.Conn) amqp.Owner {
		c = &client{conn: conn, changed: make(chan struct{}, 1)}
		return c
	})
	if err != nil {
		return nil, err
	}
	isRefused := false
	conn.Do(func() { isRefused = conn.Engine.Remote().IsRefusal() })
	if isRefused { // The close that follows has the reason.
		c.close(ctx)
		return nil, cmp.Or(conn.Err(), errors.New("the broker has refused the connection"))
	}
	return c, nil
}

// close ends the connection, cleanly if ctx leaves time for that.
func (c *client) close(ctx context.Context) {
	stop := context.AfterFunc(ctx, func() { c.conn.Abort(ctx.Err()) })
	defer stop()
	c.conn.Close(nil)
	<-c.conn.Done()
}

// attach attaches the links for requests and for replies.
func (c *client) attach(ctx context.Context, requests, replies engine.AttachOptions) error {
	requests.Role = engine.RoleSender
	replies.Role = engine.RoleReceiver
	links, err := c.attachAll(ctx, requests, replies)
	if err == nil {
		c.conn.Do(func() {
			c.requests = links[0]
			c.replies = links[1]
		})
	}
	return err
}

// attachAll attaches links, and waits for the broker's answers. It clears the failure of earlier
// links, and begins a new session if that failure has ended the old one.
func (c *client) attachAll(ctx context.Context, options ...engine.AttachOptions) (links []*engine.Link, err error) {
	if ctx.Err() != nil {
		return nil, errLate
	}
	c.conn.Do(func() {
		c.failure = nil
		c.attached = 0
		if c.session == nil || c.session.Ended() {
			c.session, err = c.conn.Engine.Begin()
		}
		for i := 0; i < len(options) && err == nil; i++ {
			var l *engine.Link
			l, err = c.session.Attach(options[i])
			links = append(links, l)
		}
	})
	if err != nil {
		return nil, err
	}
	return links, c.await(ctx, func() bool { return c.attached == len(options) })
}

// callAll sends all requests without waiting for a reply. Afterwards each call has a reply or an error.
func (c *client) callAll(ctx context.Context, calls []*call) {
	if len(calls) == 0 {
		return
	}
	c.conn.Do(func() { c.enqueue(calls) })
	err := c.await(ctx, func() bool { return len(c.awaited) == 0 })
	c.conn.Do(func() {
		for _, x := range c.awaited {
			x.err = err
		}
		c.awaited = nil
		c.unsent = nil
	})
}

func (c *client) enqueue(calls []*call) {
	c.awaited = map[string]*call{}
	for _, x := range calls {
		c.serial++
		id := strconv.Itoa(c.serial)
		x.request.Properties.MessageID = id
		x.request.Properties.CorrelationID = id
		var payload []byte
		payload, x.err = x.request.Append(nil)
		if x.err == nil {
			c.awaited[id] = x
			c.unsent = append(c.unsent, payload)
		}
	}
	if c.failure == nil {
		c.replies.Grant(uint32(len(c.awaited)))
		c.conn.Engine.Flush() // RabbitMQ ends the session if a request arrives before the credit for its reply.
		c.Flow(c.requests)
	}
}

// await waits until isDone, which is called under the lock, or until the client has failed.
func (c *client) await(ctx context.Context, isDone func() bool) error {
	for {
		var done bool
		var failure error
		c.conn.Do(func() {
			done = isDone()
			failure = c.failure
		})
		switch {
		case done:
			return nil
		case failure != nil:
			return failure
		}
		select {
		case <-c.changed:
		case <-ctx.Done():
			c.conn.Do(func() { c.fail(errLate) })
		}
	}
}

// hasFailed reports whether some requests may have gone unanswered. The caller holds no lock.
func (c *client) hasFailed() (failed bool) {
	c.conn.Do(func() { failed = c.failure != nil })
	return failed
}

func (c *client) fail(err error) {
	c.failure = cmp.Or(c.failure, err)
	c.signal()
}

func (c *client) signal() { wake.Signal(c.changed) }

// Opened reads the broker's product and version, each a string or a symbol.
func (c *client) Opened() {
	c.product = survey.ReadOpen(c.conn.Engine.Remote()).Product
	c.containerID = c.conn.Engine.Remote().ContainerID
	properties := c.conn.Engine.Remote().Properties
	if product, ok := properties.Get("product"); ok {
		c.productName = fmt.Sprint(product)
	}
	if version, ok := properties.Get("version"); ok {
		c.version = fmt.Sprint(version)
	}
}

// Attached handles the broker's answer to an attach.
func (c *client) Attached(l *engine.Link) {
	if !l.Local() {
		c.IdleOwner.Attached(l)
		return
	}
	switch a := l.Remote(); {
	case l.IsSender() && a.Target == nil, !l.IsSender() && a.Source == nil: // The detach that follows has the reason.
		return
	case !l.IsSender():
		c.replyTo = a.Source.Address
	}
	c.attached++
	c.signal()
}

// Flow sends the requests that there is credit for.
func (c *client) Flow(l *engine.Link) {
	for l == c.requests && len(c.unsent) > 0 {
		result := l.Send(&engine.OutDelivery{}, l.SenderMode() == engine.SenderSettled, 0, nil, c.unsent[0])
		if result == engine.Refused {
			return
		}
		c.unsent = c.unsent[1:]
	}
}

// Settled notices a rejected request, which is how Artemis says that the user may not manage it.
func (c *client) Settled(_ *engine.OutDelivery, kind wire.StateKind, raw []byte) {
	if kind == wire.Accepted {
		return
	}
	reason := kind.String()
	var state wire.State
	if state.Parse(raw) == nil && state.Error != nil {
		reason = state.Error.Description
	}
	c.fail(fmt.Errorf("the broker has refused a request of the hop's user: %.300s", reason))
}

// Transfer handles a reply or a part of one.
func (c *client) Transfer(d *engine.InDelivery, payload []byte, isLast bool) {
	c.parts = append(c.parts, payload...)
	if !isLast {
		return
	}
	if !d.Settled {
		d.SettleAs(wire.Accepted)
	}
	reply := &wire.Message{}
	err := reply.Parse(c.parts)
	c.parts = nil
	if err != nil || reply.Properties == nil {
		c.fail(errors.New("the broker's reply is malformed, or has no correlation id"))
		return
	}
	id, _ := reply.Properties.CorrelationID.(string)
	if x := c.awaited[id]; x != nil {
		x.reply = reply
		delete(c.awaited, id)
	}
	if len(c.awaited) == 0 {
		c.signal()
	}
}

// Aborted drops the parts of a reply.
func (c *client) Aborted(*engine.InDelivery) { c.parts = nil }

// Detached fails the client, also if the session or the connection has ended.
func (c *client) Detached(l *engine.Link, err error) {
	if l.Local() {
		c.fail(fmt.Errorf("with the hop's own user: %.300w", cmp.Or(err, errors.New("the broker has ended the link"))))
	}
}
