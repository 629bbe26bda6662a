package mesh

import (
	"bytes"
	"errors"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// A JSON-RPC batch on a WebSocket runs as it does over HTTP, in an httpSession that has the name and the
// rights of the connection. It is answered by one array.

// maxOpenBatches bounds the batches of one connection that wait for their responses.
const maxOpenBatches = 32

func isRPCBatch(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(text, " \t\r\n"), []byte("["))
}

// handleRPCBatch starts the calls of a batch. The reader continues meanwhile, because the peer
// itself may have to answer one of the calls.
func (c *conn) handleRPCBatch(text []byte) {
	calls, _, err := wire.ParseCalls(text)
	switch {
	case err != nil:
		c.mesh.count.badFrames.Add(1)
		c.replyText(wire.AppendRPCError(nil, nil, wire.CodeInvalidRequest, err.Error()))
		return
	case !c.permitted():
		err = errNotPermitted
	case c.isReplaced():
		err = errors.New("a newer connection has the name")
	case c.openBatches.Load() >= maxOpenBatches:
		err = errors.New("too many batches wait for their responses")
	}
	if err != nil {
		c.mesh.count.refused.Add(1)
		failCalls(calls, err)
		c.replyText(rpcAnswers(nil, calls, true))
		return
	}
	c.flushBatch() // earlier publishes go first
	v := c.mesh.newHTTPSession(c.session.Load().name, c.login.Attested, c.arrival, c.from)
	v.conn.session.Load().actsFor = c.session.Load()
	v.start(calls)
	for i := range calls {
		calls[i].Frame.Data = nil // Free this copy; only the one charged to the budget is kept.
	}
	c.openBatches.Add(1)
	c.mesh.running.Go(func() {
		defer c.openBatches.Add(-1)
		defer v.end()
		v.wait(c.mesh.ctx, c.mesh.opts.RequestTimeout)
		if answers := rpcAnswers(v, calls, true); answers != nil {
			c.replyText(answers)
		}
	})
}

// replyText sends a JSON text on this connection. It drops the text if a newer connection has
// replaced this one.
func (c *conn) replyText(text []byte) {
	s := c.session.Load()
	s.mu.Lock()
	if s.conn == c {
		c.transport.Lock()
		c.transport.append(true, text)
		c.sent.Add(1)
		s.endWrite(c, true)
	}
	s.mu.Unlock()
	s.flush(nil)
}
