package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// errSent is the error of an outgoing stream that has sent its end marker.
var errSent = errors.New("relay: the end was sent already")

// incoming buffers the received parts that have not been read. The client's lock guards it.
type incoming struct {
	parts  []json.RawMessage
	first  int
	bytes  int // total size of the unread parts
	err    error
	giveUp func(*Error)  // ends the stream locally; called under the lock
	wake   chan struct{} // signalled when a part arrives or the stream ends
	room   chan struct{} // signalled when a part is read or the stream ends
}

func (in *incoming) init(giveUp func(*Error)) {
	in.giveUp = giveUp
	in.wake = make(chan struct{}, 1)
	in.room = make(chan struct{}, 1)
}

func (in *incoming) add(data json.RawMessage) {
	if in.err != nil { // The stream has ended here, so drop late parts.
		return
	}
	in.parts = append(in.parts, data)
	in.bytes += len(data)
	wake.Signal(in.wake)
}

// end ends the stream. After io.EOF, the buffered parts can still be read. Any other error discards
// them.
func (in *incoming) end(err error) {
	if in.err != nil {
		return
	}
	in.err = err
	if err != io.EOF {
		in.parts = nil
		in.first = 0
		in.bytes = 0
	}
	wake.Signal(in.wake)
	wake.Signal(in.room)
}

// take returns the next part. ok is false if no part is buffered.
func (in *incoming) take() (p json.RawMessage, ok bool, err error) {
	if in.first == len(in.parts) {
		in.parts = in.parts[:0]
		in.first = 0
		return nil, false, in.err
	}
	p = in.parts[in.first]
	in.parts[in.first] = nil
	in.first++
	in.bytes -= len(p)
	wake.Signal(in.room)
	return p, true, nil
}

// next waits for a part. It returns io.EOF at the end of the body.
func (c *Client) next(ctx context.Context, in *incoming) (json.RawMessage, error) {
	for {
		c.mu.Lock()
		p, ok, err := in.take()
		c.release()
		if ok || err != nil {
			wake.Signal(in.wake) // Wake any other reader.
			return p, err
		}
		select {
		case <-in.wake:
		case <-ctx.Done():
			return nil, &Error{Code: Cancelled, Cause: context.Cause(ctx)}
		}
	}
}

// body returns a Body that reads from in.
func (c *Client) body(ctx context.Context, in *incoming) Body {
	return func(yield func(json.RawMessage, error) bool) {
		for {
			p, err := c.next(ctx, in)
			if err == io.EOF {
				return
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// outgoing is the sending side of a request or a response. The client's lock guards it.
type outgoing struct {
	client    *Client
	topic, id string
	to        string // the requester's address; set only for a response
	untaken   int    // unacknowledged ops; untaken <= Options.Window
	err       error
	wake      chan struct{}
	over      func(error) // called under the lock when the relay refuses an op
	progress  func()      // called when the relay acknowledges an op
	sent      func()      // called under the lock after the last op is sent; may be nil
}

// send sends an op when the window allows it.
func (o *outgoing) send(ctx context.Context, kind string, data json.RawMessage, done bool) error {
	c := o.client
	if err := c.check(o.topic, data); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.release()
	for o.err == nil && o.untaken >= c.options.Window {
		c.release()
		select {
		case <-o.wake:
			c.mu.Lock()
		case <-ctx.Done():
			c.mu.Lock()
			return &Error{Code: Cancelled, Topic: o.topic, Cause: context.Cause(ctx)}
		}
	}
	if o.err != nil {
		wake.Signal(o.wake)
		return o.err
	}
	o.untaken++
	c.send(&op{Op: kind, Topic: o.topic, ID: o.id, Data: data, Done: done}, o.to, o.answered)
	c.connFor(o.to).Flush()
	if done {
		o.end(errSent)
		if o.sent != nil {
			o.sent()
		}
	}
	return nil
}

// relayMessage is the relay's size limit for a message, assumed unless Options.MaxMessage is
// higher. mostWords is the part of a message that is reserved for fields other than the data.
const (
	relayMessage = 16 << 20
	mostWords    = 32 << 10
)

// check returns an error for a topic or data that the relay must not get. The relay would close the
// connection, which fails all its requests, or would read the topic as a different one.
func (c *Client) check(topic string, data json.RawMessage) error {
	words := ""
	switch {
	case !utf8.ValidString(topic):
		words = "the topic is not UTF-8"
	case data != nil && (!utf8.Valid(data) || !json.Valid(data)):
		words = "a head or a part is not JSON"
	case len(data) > max(c.options.MaxMessage, relayMessage)-mostWords:
		words = fmt.Sprintf("a head or a part of %d bytes is too long", len(data))
	default:
		return nil
	}
	return &Error{Code: BadRequest, Topic: topic, Message: words}
}

func (o *outgoing) answered(p *op) {
	o.untaken--
	if p.Code != "" {
		err := &Error{Code: p.Code, Message: p.Message, Topic: o.topic}
		o.end(err)
		o.over(err)
		return
	}
	o.progress()
	wake.Signal(o.wake)
}

// end stops all further sending. The caller holds the lock.
func (o *outgoing) end(err error) {
	if o.err == nil {
		o.err = err
		wake.Signal(o.wake)
	}
}
