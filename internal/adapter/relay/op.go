package relay

import (
	"errors"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// A message is a JSON array of up to 100 ops, and one bad op does not spoil the others:
//
//	[{"op":"serve","topic":"a"}, {"op":"head","topic":"b","id":"1","data":{}}, {"op":"head"}]
//
// The first op goes to serve.go and the second to pass.go. The third is refused as bad_request. The
// connection stays open, also after a message that is not JSON.

// maxText limits the JSON text of topic, id and ref, in bytes. An op with a longer field gets a
// bad_request that does not echo the field.
const maxText = 4 << 10

// take handles a message.
func (c *Conn) take(w *work, m websocket.Message) {
	if c.broker.options.received != nil {
		c.broker.options.received(m.Data)
	}
	if !m.Text {
		w.general(nil, badRequest, "Messages are text frames")
		c.broker.stats.bad.Add(1)
		c.commit(w)
		return
	}
	var err error
	w.ops, err = scanOps(m.Data, w.ops[:0])
	w.most = max(w.most, len(w.ops))
	if err != nil {
		words := "Invalid JSON"
		switch {
		case errors.Is(err, errNoArray):
			words = "A message is an array of ops"
		case errors.Is(err, errTooMany):
			words = "More than 100 ops in a message"
		}
		w.general(nil, badRequest, words)
		c.broker.stats.bad.Add(1)
		c.commit(w)
		return
	}
	for i := range w.ops {
		c.do(w, &w.ops[i])
	}
	c.receivedOps.Add(uint64(len(w.ops)))
	if len(w.reply) > 0 || len(w.asked) > 0 {
		c.commit(w)
	}
}

// do handles an op.
func (c *Conn) do(w *work, o *op) {
	switch o.kind {
	case kindBad:
		w.batch.counts.result(kindBad, badRequest)
		w.general(o.ref, badRequest, "An op is an object with the text op")
		return
	case kindUnknown:
		w.batch.counts.result(kindUnknown, unknownOp)
		w.general(o.ref, unknownOp, "There is no such op")
		return
	}
	p, words := c.check(o)
	if words != "" {
		w.refuse(o, badRequest, words)
		return
	}
	p.grants(c)
	switch o.kind {
	case kindServe:
		c.serve(w, o, p)
	case kindUnserve:
		c.unserve(w, o, p)
	case kindCancel:
		c.cancel(w, o, p)
	default:
		if o.to != nil {
			c.respond(w, o, p)
		} else {
			c.request(w, o, p)
		}
	}
}

// check validates the fields of an op. words is the error message, or "" if the op is valid.
func (c *Conn) check(o *op) (p *plan, words string) {
	switch {
	case len(o.ref) > maxText:
		return nil, "ref is too long"
	case !isText(o.topic):
		return nil, "topic is missing, empty or not a string"
	case len(o.topic) > maxText:
		return nil, "topic is too long"
	}
	if o.kind != kindServe && o.kind != kindUnserve {
		switch {
		case !isText(o.id):
			return nil, "id is missing, empty or not a string"
		case len(o.id) > maxText:
			return nil, "id is too long"
		}
	}
	if o.kind == kindHead || o.kind == kindBody {
		switch {
		case o.done != nil && o.done[0] != 't' && o.done[0] != 'f':
			return nil, "done is true or false"
		case o.to != nil && !isText(o.to):
			return nil, "to is empty or not a string"
		case len(o.data) > c.broker.options.MaxData:
			return nil, "data is too long"
		}
	}
	p = c.planOf(o.topic)
	if p == nil {
		return nil, "topic has half a surrogate pair in it"
	}
	return p, ""
}

// isText reports whether a field is a non-empty JSON string.
func isText(field []byte) bool { return len(field) > 2 && field[0] == '"' }
