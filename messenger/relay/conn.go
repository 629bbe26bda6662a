package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// op is one operation of the protocol, such as a head, a part, an answer or a change of role.
type op struct {
	Op      string          `json:"op"`
	Topic   string          `json:"topic"`
	ID      string          `json:"id"`
	From    string          `json:"from"`
	Data    json.RawMessage `json:"data"`
	Done    bool            `json:"done"`
	Ref     string          `json:"ref"`
	Role    Role            `json:"role"`
	Code    string          `json:"code"`
	Message string          `json:"message"`
}

func (p *op) err() error { return &Error{Code: p.Code, Message: p.Message, Topic: p.Topic} }

// run reads the main connection, and reconnects when it is lost.
func (c *Client) run(conn *websocket.Conn) {
	defer close(c.done)
	for conn != nil {
		err := c.read(conn)
		conn.End(websocket.Normal, "")
		if !c.lost(err) {
			return
		}
		conn = c.reconnect()
	}
}

// read handles incoming ops until the connection ends.
func (c *Client) read(conn *websocket.Conn) error {
	var ops []op
	for {
		m, more, err := conn.Next()
		if err != nil {
			return err
		}
		clear(ops)
		ops = ops[:0]
		if !m.Text || json.Unmarshal(m.Data, &ops) != nil {
			return errors.New("the relay sent an invalid message")
		}
		for i := range ops {
			c.mu.Lock()
			full := c.handle(&ops[i])
			c.release()
			if full != nil {
				c.hold(full)
			}
		}
		if !more {
			c.mu.Lock()
			conn.Flush()
			c.release()
		}
	}
}

// handle handles an op, and returns the buffer that the op has filled, if any. The caller holds mu.
func (c *Client) handle(p *op) (full *incoming) {
	switch p.Op {
	case "head", "body", "cancel":
		if p.From != "" {
			return c.handleRequest(p)
		}
		return c.handleResponse(p)
	case "role":
		c.handleRole(p)
		return nil
	}
	answered := c.refs[p.Ref]
	delete(c.refs, p.Ref)
	switch {
	case answered != nil:
		answered(p)
	case p.Op == "error":
		c.tellError(p.err())
	}
	return nil
}

// lost fails all unfinished requests after a lost connection, and reports whether to reconnect.
func (c *Client) lost(err error) bool {
	c.mu.Lock()
	defer c.release()
	c.conn = nil
	if responses := c.responseConn; responses != nil {
		c.responseConn = nil
		c.events = append(c.events, func() { responses.Abort(err) })
	}
	meant := c.closed
	c.closed = c.closed || c.options.NoReconnect
	gone := &Error{Code: Closed, Cause: err}
	if ce := new(websocket.CloseError); errors.As(err, &ce) && ce.Remote && ce.Code == websocket.Normal {
		gone.Cause = nil
	}
	c.failAll(gone)
	if !meant {
		c.tellError(gone)
	}
	return !c.closed
}

// failAll fails all unfinished requests and calls. The caller holds mu.
func (c *Client) failAll(gone *Error) {
	for _, r := range c.requests {
		r.fail(gone)
	}
	for _, r := range c.serving {
		r.fail(gone)
	}
	refs := c.refs
	c.refs = map[string]func(*op){}
	for _, answered := range refs {
		answered(&op{Op: ":error", Code: Closed, Message: "the connection was lost"})
	}
}

// reconnect dials until it succeeds, and serves the topics again. It returns nil if the client is
// closed.
func (c *Client) reconnect() *websocket.Conn {
	retry := backoff.Backoff{First: c.options.RetryAfter, Max: c.options.RetryMost}
	for retry.Wait(c.ctx) {
		ctx, cancel := context.WithTimeout(c.ctx, 10*time.Second)
		conn, err := c.reconnectOnce(ctx)
		cancel()
		if err == nil {
			return conn
		}
		c.mu.Lock()
		c.tellError(fmt.Errorf("connect again: %w", err))
		c.release()
	}
	return nil
}

// reconnectOnce makes one attempt to reconnect. It returns nil, nil if the client is closed.
func (c *Client) reconnectOnce(ctx context.Context) (*websocket.Conn, error) {
	conn, err := c.dial(ctx)
	c.mu.Lock()
	if c.closed {
		c.release()
		if conn != nil {
			conn.End(websocket.Normal, "")
		}
		return nil, nil
	}
	if err != nil {
		c.release()
		return nil, err
	}
	c.conn = conn
	serves := len(c.topics) > 0
	c.release()
	if serves {
		err = c.openResponseConn(ctx)
	}
	c.mu.Lock()
	defer c.release()
	if err != nil {
		c.conn = nil
		c.failAll(&Error{Code: Closed, Cause: err})
		c.events = append(c.events, func() { conn.End(websocket.Normal, "") })
		return nil, err
	}
	for _, s := range c.topics {
		c.serveAgain(s)
	}
	conn.Flush()
	return conn, nil
}

// send appends an op to its connection's output as one message, which the next flush writes. If
// answered is not nil, it is called with the relay's answer. The caller holds mu, and c.conn is not
// nil.
func (c *Client) send(p *op, to string, answered func(*op)) {
	c.lastRef++
	ref := strconv.FormatUint(c.lastRef, 10)
	if answered == nil {
		answered = func(*op) {}
	}
	c.refs[ref] = answered
	if topic := p.Topic; to != "" {
		c.refs[ref] = func(answer *op) {
			c.reportUndelivered(topic, answer)
			answered(answer)
		}
	}
	c.connFor(to).AppendWith(true, func(b []byte) []byte {
		b = append(append(append(b, `[{"op":"`...), p.Op...), '"')
		b = appendField(b, "topic", p.Topic)
		b = appendField(b, "id", p.ID)
		b = appendField(b, "to", to)
		b = appendField(b, "ref", ref)
		if p.Data != nil {
			b = append(append(b, `,"data":`...), p.Data...)
		}
		if p.Done {
			b = append(b, `,"done":true`...)
		}
		return append(b, "}]"...)
	})
}

// reportUndelivered calls OnError if the relay has refused a part of a response. The handler has
// usually returned by then. The caller holds mu.
func (c *Client) reportUndelivered(topic string, answer *op) {
	err := &Error{Code: answer.Code, Message: answer.Message, Topic: topic}
	switch answer.Code {
	case "", Closed, ClientGone: // The requester no longer waits for the response.
	case BadRequest: // The router does not know the address.
		c.tellError(fmt.Errorf("a response was not delivered, "+
			"perhaps because a balancer has given the second connection to another router: %w", err))
	default:
		c.tellError(fmt.Errorf("a response was not delivered: %w", err))
	}
}

func appendField(b []byte, name, value string) []byte {
	if value == "" {
		return b
	}
	b = append(append(append(b, `,"`...), name...), `":`...)
	return append(b, String(value)...)
}

// hold blocks the connection's reader until a full buffer has space, so that TCP and the relay slow
// the sender down. It fails the stream if no part is read for Options.Hold.
func (c *Client) hold(in *incoming) {
	t := time.NewTimer(max(c.options.Hold, 0))
	defer t.Stop()
	for late := c.options.Hold < 0; ; {
		c.mu.Lock()
		if in.err == nil && in.bytes > c.options.Buffer && late {
			in.giveUp(&Error{Code: Busy, Message: fmt.Sprintf("%d bytes are queued and unread", in.bytes)})
		}
		full := in.err == nil && in.bytes > c.options.Buffer
		c.release()
		if !full {
			return
		}
		select {
		case <-in.room:
			t.Reset(max(c.options.Hold, 0))
		case <-c.ctx.Done():
			return
		case <-t.C:
			late = true
		}
	}
}

// openResponseConn opens the second connection, which carries responses, unless it is open. The
// relay acknowledges the parts on that connection too, so a handler gets its acknowledgements even
// while full request buffers block the main connection.
func (c *Client) openResponseConn(ctx context.Context) error {
	c.responseDial.Lock()
	defer c.responseDial.Unlock()
	c.mu.Lock()
	main := c.conn
	has := c.responseConn != nil
	c.release()
	if main == nil || has {
		return nil
	}
	responses, err := c.dial(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.conn != main || c.closed { // lost meanwhile
		c.release()
		responses.End(websocket.Normal, "")
		return nil
	}
	c.responseConn = responses
	c.goroutines.Add(1)
	c.release()
	go c.readResponseConn(main, responses)
	return nil
}

// readResponseConn reads the second connection. When that ends, it aborts the main connection too.
func (c *Client) readResponseConn(main, responses *websocket.Conn) {
	defer c.goroutines.Done()
	err := c.read(responses)
	responses.End(websocket.Normal, "")
	c.mu.Lock()
	if c.responseConn == responses {
		c.responseConn = nil
	}
	c.release()
	main.Abort(err)
}

// connFor returns the connection for an op. Responses, which have a client address in to, use the
// second connection. The caller holds mu.
func (c *Client) connFor(to string) *websocket.Conn {
	if to != "" && c.responseConn != nil {
		return c.responseConn
	}
	return c.conn
}
