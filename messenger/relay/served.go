package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// A requester may send its next request, even with the same id, as soon as it has the end of a response.
// The handler's goroutine may not have ended by then, so two things are counted apart:
//
//   - A request has one of Options.Concurrent seats from its head until its handler has returned, and
//     the end of the response is sent or has failed.
//   - It counts as running, for Client.Idle, until its goroutine ends.
//
// A request that finds no free seat is refused as Busy. A cancel ends the handler's context, but the
// request keeps its seat until the handler returns.

// handlerCount counts a client's served requests. Client.mu guards it.
type handlerCount struct {
	seated  int             // requests that count against Options.Concurrent; seated <= running
	running int             // handlers' goroutines, including any whose request id has been reused
	idle    []chan struct{} // closed when no handler is running
}

func (h *handlerCount) start(r *Request) {
	h.running++
	h.seated++
	r.hasSeat = true
}

// leaveSeat may be called more than once.
func (h *handlerCount) leaveSeat(r *Request) {
	if r.hasSeat {
		r.hasSeat = false
		h.seated--
	}
}

func (h *handlerCount) end(r *Request) {
	h.leaveSeat(r)
	h.running--
	if h.running == 0 {
		for _, idle := range h.idle {
			close(idle)
		}
		h.idle = nil
	}
}

// whenIdle returns a channel that is closed once no handler is running, or nil if none is now.
func (h *handlerCount) whenIdle() <-chan struct{} {
	if h.running == 0 {
		return nil
	}
	idle := make(chan struct{})
	h.idle = append(h.idle, idle)
	return idle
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

	client  *Client
	key     servedKey
	ctx     context.Context
	cancel  context.CancelCauseFunc
	in      incoming // guarded by the client's lock
	out     outgoing
	hasSeat bool // see handlerCount
	headed  bool // the response's head has been sent; owned by the handler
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
	// The id of an answered or cancelled request may be reused before its goroutine ends.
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

// begin starts the handler for a request. It returns nil if it refuses the request.
func (c *Client) begin(key servedKey, p *op) *Request {
	s := c.topics[p.Topic]
	if s == nil { // The topic was unserved a moment ago.
		c.refuse(key, &Error{Code: Unavailable, Message: "the topic is not served here any more"})
		return nil
	}
	if c.handlers.seated >= c.options.Concurrent {
		c.refuse(key, &Error{Code: Busy, Message: "the server has too many requests"})
		return nil
	}
	r := &Request{Topic: p.Topic, From: p.From, Head: p.Data, client: c, key: key}
	r.in.init(func(err *Error) { err.Topic = p.Topic; r.in.end(err) })
	r.ctx, r.cancel = context.WithCancelCause(c.ctx)
	r.out = outgoing{
		client: c, topic: p.Topic, id: p.ID, to: p.From,
		wake: make(chan struct{}, 1), over: r.fail, progress: func() {}, sent: func() { c.handlers.leaveSeat(r) },
	}
	c.serving[key] = r
	c.handlers.start(r)
	c.goroutines.Add(1)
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
	defer r.client.goroutines.Done()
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
	r.client.handlers.end(r)
	r.client.release()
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
