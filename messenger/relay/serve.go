package relay

import (
	"context"
	"fmt"
)

// The relay forgets a server's topics when its connection ends. So the client keeps them, from Serve
// until Unserve, and serves them again after each reconnect. Only a topic that the relay refuses in
// Serve itself is not kept. served.go runs the handlers.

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
