package relay

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"time"
)

// Response is a server's answer to a request. The caller must close it or read it to its end.
type Response struct {
	// Head is the response's head. It is nil if the head has no data.
	Head json.RawMessage

	client    *Client
	topic, id string
	headed    chan struct{} // closed when the head arrives or the request fails
	stop      func() bool   // stops watching the context
	timer     *time.Timer   // nil if there is no timeout

	// Guarded by the client's lock.
	in     incoming
	out    outgoing
	over   bool // the request has been removed from client.requests
	hasHad bool // headed is closed
}

// Request sends a request and waits for the head of its response. body may be nil. Another
// goroutine sends the body, continues while the response arrives, and stops when the response ends.
// ctx covers the whole request, including the response's body: if ctx ends first, the request is
// cancelled.
//
// Every error is an [*Error]. Its code comes from the relay, or is [Timeout], [Cancelled] or
// [Closed].
func (c *Client) Request(ctx context.Context, topic string, head json.RawMessage, body Body) (*Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, &Error{Code: Cancelled, Topic: topic, Cause: context.Cause(ctx)}
	}
	r, err := c.newResponse(ctx, topic)
	if err != nil {
		return nil, err
	}
	if err := r.out.send(ctx, "head", head, body == nil); err != nil {
		c.mu.Lock()
		r.fail(err)
		c.release()
		return nil, err
	}
	if body != nil {
		go r.sendBody(ctx, body)
	}
	<-r.headed // The context, the timer or a lost connection also closes this.
	c.mu.Lock()
	err = r.in.err
	c.release()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return r, nil
}

func (c *Client) newResponse(ctx context.Context, topic string) (*Response, error) {
	r := &Response{client: c, topic: topic, headed: make(chan struct{})}
	r.in.init(func(err *Error) { err.Topic = topic; r.giveUp(err) })
	c.mu.Lock()
	defer c.release()
	if c.conn == nil {
		return nil, &Error{Code: Closed, Topic: topic, Message: "there is no connection"}
	}
	c.lastID++
	r.id = strconv.FormatUint(c.lastID, 10)
	r.out = outgoing{client: c, topic: topic, id: r.id, wake: make(chan struct{}, 1), over: r.fail, progress: r.progress}
	c.requests[r.id] = r
	if c.options.Timeout > 0 {
		r.timer = time.AfterFunc(c.options.Timeout, func() {
			r.finish(&Error{Code: Timeout, Topic: topic, Message: "nothing was received for " + c.options.Timeout.String()})
		})
	}
	r.stop = context.AfterFunc(ctx, func() { r.finish(&Error{Code: Cancelled, Topic: topic, Cause: context.Cause(ctx)}) })
	return r, nil
}

// sendBody sends a request's body in its own goroutine, until the body or the request ends.
func (r *Response) sendBody(ctx context.Context, body Body) {
	for part, err := range body {
		if err != nil {
			r.finish(&Error{Code: Cancelled, Topic: r.topic, Message: "the request's body failed", Cause: err})
			return
		}
		if part == nil {
			part = json.RawMessage("null")
		}
		if err := r.out.send(ctx, "body", part, false); err != nil {
			r.finish(err)
			return
		}
	}
	if err := r.out.send(ctx, "body", nil, true); err != nil {
		r.finish(err)
	}
}

// handleResponse handles an op of a response, and returns the response's buffer if it is full. The
// caller holds mu.
func (c *Client) handleResponse(p *op) (full *incoming) {
	r := c.requests[p.ID]
	if r == nil || r.topic != p.Topic || p.Op == "cancel" {
		return nil
	}
	r.progress()
	if p.Op == "head" && !r.hasHad {
		r.Head = p.Data
		r.hasHad = true
		close(r.headed)
	} else if p.Data != nil {
		r.in.add(p.Data)
	}
	if p.Done {
		r.complete()
		return nil
	}
	if r.in.bytes > c.options.Buffer {
		return &r.in
	}
	return nil
}

// complete handles the end of the response. It cancels the unsent rest of the request, which the
// server no longer needs.
func (r *Response) complete() {
	if r.out.err == nil {
		r.client.send(&op{Op: "cancel", Topic: r.topic, ID: r.id}, "", nil)
	}
	r.fail(io.EOF)
}

// progress restarts the timeout. The caller holds the lock.
func (r *Response) progress() {
	if r.timer != nil && !r.over {
		r.timer.Reset(r.client.options.Timeout)
	}
}

// finish ends the request locally, and sends the server a cancel unless the request has already
// ended.
func (r *Response) finish(err error) {
	r.client.mu.Lock()
	r.giveUp(err)
	if r.client.conn != nil {
		r.client.conn.Flush()
	}
	r.client.release()
}

// giveUp is like finish, but the caller holds the lock and nothing is flushed.
func (r *Response) giveUp(err error) {
	if !r.over && r.client.conn != nil {
		r.client.send(&op{Op: "cancel", Topic: r.topic, ID: r.id}, "", nil)
	}
	r.fail(err)
}

// fail ends the request with err, which is io.EOF for a normal end. The caller holds the lock.
func (r *Response) fail(err error) {
	if r.over {
		return
	}
	r.over = true
	delete(r.client.requests, r.id)
	r.in.end(err)
	r.out.end(&Error{Code: Cancelled, Topic: r.topic, Message: "the request has ended"})
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.stop != nil {
		r.stop()
	}
	if !r.hasHad {
		r.hasHad = true
		close(r.headed)
	}
}

// Next waits for the next part of the response's body. It returns [io.EOF] at the end of the body.
func (r *Response) Next() (json.RawMessage, error) { return r.client.next(context.Background(), &r.in) }

// Body returns an iterator over the parts that have not been read yet.
func (r *Response) Body() Body { return r.client.body(context.Background(), &r.in) }

// Close abandons the rest of the response and sends the server a cancel. It does nothing if the
// response has already ended.
func (r *Response) Close() {
	r.finish(&Error{Code: Cancelled, Topic: r.topic, Message: "the response was closed"})
}
