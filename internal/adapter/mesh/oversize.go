package mesh

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// refuseOversize handles a request or response that exceeds the size limit, by sending an error to
// the caller. Only the head of the message is read. It returns false for any other kind of message,
// which ends the connection.
func (c *conn) refuseOversize(head []byte, text bool) bool {
	f, ok := wire.ParseCallHead(head, text)
	if !ok || !c.permitted() {
		return false
	}
	c.flushAll()
	c.json.Store(text)
	if f.ID.Form == wire.IDNumber {
		c.numbers.Store(true)
	}
	limit := fmt.Sprintf(" is too large: the router takes %d bytes", c.mesh.opts.MaxMessage)
	if f.Type == wire.Request {
		c.refuse(f.ID, wire.StatusError, "the request"+limit)
		return true
	}
	c.mesh.count.refused.Add(1)
	c.handleResponse(errorResponse(f.ID, wire.StatusError, "the response"+limit))
	return true
}
