package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Role is a client's status on a topic that it serves.
type Role string

// These are the values of [Role].
const (
	// Active means that the client gets the topic's requests.
	Active Role = "active"
	// Standby means that the client gets no new requests, but may finish the ones that it has.
	Standby Role = "standby"
	// None means that the client does not serve the topic, for example because the relay removed
	// it.
	None Role = "none"
)

// Handler answers a request with [Request.Respond] and [Request.Send]. The response ends when the
// handler returns. Each call runs in its own goroutine. ctx ends when the requester cancels or
// disconnects, when the connection is lost, and on [Client.Close]. The section Failures in the
// package's documentation says how a returned error is sent.
type Handler func(ctx context.Context, r *Request) error

// served is a topic that the client serves.
type served struct {
	topic   string
	handler Handler
	role    Role
}

// Serve registers handler for the requests of a topic, and returns the client's current role on the
// topic. Serving a topic again replaces its handler.
//
// If the client is disconnected, the error has the code [Closed], and the topic is served after the
// reconnect. If ctx ends before the relay answers, the topic may still be served.
func (c *Client) Serve(ctx context.Context, topic string, handler Handler) (Role, error) {
	if err := c.check(topic, nil); err != nil {
		return None, err
	}
	c.mu.Lock()
	if c.closed {
		c.release()
		return None, &Error{Code: Closed, Topic: topic}
	}
	s := &served{topic: topic, handler: handler}
	if old := c.topics[topic]; old != nil {
		s.role = old.role
	}
	c.topics[topic] = s
	c.release()
	if err := c.openResponseConn(ctx); err != nil {
		return None, err
	}
	answer, err := c.call(ctx, "serve", topic)
	c.mu.Lock()
	defer c.release()
	if err != nil {
		if code := CodeOf(err); code != Closed && code != Cancelled && c.topics[topic] == s {
			delete(c.topics, topic)
		}
		return None, err
	}
	s.role = answer.Role
	return answer.Role, nil
}

// Unserve stops serving a topic. Handlers that are running finish their requests.
func (c *Client) Unserve(ctx context.Context, topic string) error {
	if err := c.check(topic, nil); err != nil {
		return err
	}
	c.mu.Lock()
	delete(c.topics, topic)
	c.release()
	_, err := c.call(ctx, "unserve", topic)
	if CodeOf(err) == Closed { // Without a connection, the relay has already dropped our topics.
		return nil
	}
	return err
}

// call sends an op and waits for its answer.
func (c *Client) call(ctx context.Context, kind, topic string) (*op, error) {
	answers := make(chan op, 1)
	c.mu.Lock()
	if c.conn == nil {
		c.release()
		return nil, &Error{Code: Closed, Topic: topic, Message: "there is no connection"}
	}
	c.send(&op{Op: kind, Topic: topic}, "", func(p *op) { answers <- *p })
	c.conn.Flush()
	c.release()
	select {
	case p := <-answers:
		if p.Code != "" {
			return nil, &Error{Code: p.Code, Message: p.Message, Topic: topic}
		}
		return &p, nil
	case <-ctx.Done():
		return nil, &Error{Code: Cancelled, Topic: topic, Cause: context.Cause(ctx)}
	}
}

// serveAgain serves a topic after a reconnect. The caller holds mu.
func (c *Client) serveAgain(s *served) {
	c.send(&op{Op: "serve", Topic: s.topic}, "", func(p *op) {
		switch {
		case p.Code == Closed: // The next reconnect will try again.
		case p.Code != "":
			c.tellError(fmt.Errorf("serve %s again: %w", s.topic, p.err()))
			s.role = None
			c.tellRole(s.topic, None)
		default:
			s.role = p.Role
			c.tellRole(s.topic, p.Role)
		}
	})
}

func (c *Client) handleRole(p *op) {
	if s := c.topics[p.Topic]; s != nil {
		s.role = p.Role
	}
	c.tellRole(p.Topic, p.Role)
}

// servedKey identifies a served request.
type servedKey struct{ topic, from, id string }

// Request is an incoming request for a topic that the client serves.
type Request struct {
	// Topic is the topic that the request was sent to.
	Topic string
	// From is the requester's opaque address. It is the same for all requests to this topic from
	// one connection.
	From string
	// Head is the request's head. It is nil if the head has no data.
	Head json.RawMessage

	client *Client
	key    servedKey
	ctx    context.Context
	cancel context.CancelCauseFunc
	in     incoming // guarded by the client's lock
	out    outgoing
	headed bool // the response's head has been sent; owned by the handler
}

// handleRequest handles an op of a served request, and returns the request's buffer if it is full.
// The caller holds mu.
func (c *Client) handleRequest(p *op) (full *incoming) {
	key := servedKey{p.Topic, p.From, p.ID}
	r := c.serving[key]
	switch {
	case p.Op == "cancel":
		if r != nil {
			r.fail(&Error{Code: Cancelled, Topic: p.Topic, Message: "the client cancelled"})
		}
		return nil
	// The id of an answered or cancelled request may be reused before its handler returns.
	case p.Op == "head" && (r == nil || r.out.err != nil):
		r = c.begin(key, p)
	case r != nil && p.Data != nil:
		r.in.add(p.Data)
	}
	switch {
	case r == nil:
	case p.Done:
		r.in.end(io.EOF)
	case r.in.bytes > c.options.Buffer:
		return &r.in
	}
	return nil
}

// begin starts the handler for a request, and counts it in c.handlers. It returns nil if it refuses
// the request.
func (c *Client) begin(key servedKey, p *op) *Request {
	s := c.topics[p.Topic]
	if s == nil { // The topic was unserved a moment ago.
		c.refuse(key, &Error{Code: Unavailable, Message: "the topic is not served here any more"})
		return nil
	}
	if c.seated >= c.options.Concurrent {
		c.refuse(key, &Error{Code: Busy, Message: "the server has too many requests"})
		return nil
	}
	r := &Request{Topic: p.Topic, From: p.From, Head: p.Data, client: c, key: key}
	r.in.init(func(err *Error) { err.Topic = p.Topic; r.in.end(err) })
	r.ctx, r.cancel = context.WithCancelCause(c.ctx)
	r.out = outgoing{
		client: c, topic: p.Topic, id: p.ID, to: p.From,
		wake: make(chan struct{}, 1), over: r.fail, progress: func() {}, sent: r.vacate,
	}
	c.serving[key] = r
	c.atWork++
	c.seated++
	c.handlers.Add(1)
	go r.serve(s.handler)
	return r
}

// refuse answers a request with a failure, without calling a handler.
func (c *Client) refuse(key servedKey, err error) {
	c.send(&op{Op: "head", Topic: key.topic, ID: key.id, Data: failed(err), Done: true}, key.from, nil)
	c.connFor(key.from).Flush()
}

// serve runs the handler and ends the response. It is the request's goroutine.
func (r *Request) serve(handler Handler) {
	defer r.client.handlers.Done()
	err := handler(r.ctx, r)
	if sendErr := r.conclude(err); err == nil {
		err = sendErr
	}
	r.client.mu.Lock()
	if err != nil && CodeOf(err) == "" {
		r.client.tellError(fmt.Errorf("serve %s: %w", r.Topic, err))
	}
	r.fail(&Error{Code: Closed, Topic: r.Topic, Message: "the request was answered"})
	if r.client.serving[r.key] == r {
		delete(r.client.serving, r.key)
	}
	r.vacate()
	r.client.atWork--
	if r.client.atWork == 0 {
		for _, idle := range r.client.idle {
			close(idle)
		}
		r.client.idle = nil
	}
	r.client.release()
}

// vacate stops counting the request against Options.Concurrent. This must happen as soon as the end
// of the response is sent, because the requester may then send its next request. The caller holds
// the lock.
func (r *Request) vacate() {
	if r.out.sent != nil {
		r.out.sent = nil
		r.client.seated--
	}
}

// conclude ends the response.
func (r *Request) conclude(err error) error {
	switch {
	case err != nil && r.headed:
		return r.out.send(r.ctx, "body", failed(err), true)
	case err != nil:
		return r.out.send(r.ctx, "head", failed(err), true)
	case r.headed:
		return r.out.send(r.ctx, "body", nil, true)
	}
	return r.out.send(r.ctx, "head", nil, true)
}

// fail ends both directions of the request with err, and cancels the handler's context. The caller
// holds the lock.
func (r *Request) fail(err error) {
	r.in.end(err)
	r.out.end(err)
	r.cancel(err)
}

// Next waits for the next part of the request's body. It returns [io.EOF] at the end of the body.
func (r *Request) Next() (json.RawMessage, error) { return r.client.next(r.ctx, &r.in) }

// Body returns an iterator over the parts that have not been read yet.
func (r *Request) Body() Body { return r.client.body(r.ctx, &r.in) }

// Respond sends the head of the response, and returns an error if a head has already been sent. It
// may be called before the request's body has arrived. A nil head has no data.
func (r *Request) Respond(head json.RawMessage) error {
	if r.headed {
		return errors.New("relay: the response has a head already")
	}
	err := r.out.send(r.ctx, "head", head, false)
	r.headed = err == nil
	return err
}

// Send sends a part of the response, and blocks while the window is full. If Respond has not been
// called, it first sends a head without data. A nil part is sent as null.
func (r *Request) Send(part json.RawMessage) error {
	if !r.headed {
		if err := r.Respond(nil); err != nil {
			return err
		}
	}
	if part == nil {
		part = json.RawMessage("null")
	}
	return r.out.send(r.ctx, "body", part, false)
}
