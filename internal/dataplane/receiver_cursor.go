package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// cursor is the position of a receiver in an ordered stream, such as events, so that it can resume
// there when it attaches again. A receiver is recognised by its user, container, link name and
// address.
type cursor struct {
	receiver *receiver
	scheme   Replayer
	key      string
	previous *cursor // the cursor that had the same key when this one began

	// The lock of the send queue guards these.
	next        int64        // the first position that was not sent
	missed      int64        // the first position that was lost with the link, or 0
	checkpoints []checkpoint // pre-settled messages that the socket has not taken, oldest first

	// Node.mu guards these.
	gone bool   // the scheme knows that the receiver has left
	then func() // called when gone is set
}

// checkpoint maps a run of sent messages, from position tag on, to their offsets in the connection's
// output.
type checkpoint struct {
	tag        int64
	begin, end uint64
}

// checkpointBytes is the size up to which checkpoints are merged.
const checkpointBytes = 16 << 10

// maxCursorKey bounds a cursor's key. A receiver with longer names is not recognised again.
const maxCursorKey = 1024

// startCursor gives the receiver a cursor. The caller holds the lock.
func (r *receiver) startCursor(scheme Replayer, l *engine.Link) {
	c := r.conn
	f := &cursor{receiver: r, scheme: scheme, next: scheme.Now()}
	r.cursor = f
	container := c.transport.Engine.Remote().ContainerID
	if r.pick != routetable.PickAll || len(container)+len(l.Name())+len(r.address) > maxCursorKey {
		return
	}
	f.key = c.caller.Identity() + "\x00" + container + "\x00" + l.Name() + "\x00" + r.address
	c.node.mu.Lock()
	f.previous = c.node.cursors[f.key]
	c.node.cursors[f.key] = f
	c.node.mu.Unlock()
}

// noteSent records that a message, or a part of it, was sent.
func (f *cursor) noteSent(tag int64, settled bool, r engine.SendResult) {
	if r == engine.Refused {
		return
	}
	f.next = tag + 1
	if settled && r == engine.Complete {
		f.checkpoint(tag)
	}
}

// checkpoint records that a pre-settled message is completely encoded.
func (f *cursor) checkpoint(tag int64) {
	e := f.receiver.conn.transport.Engine
	end := e.Encoded()
	written := e.Written()
	n := 0
	for n < len(f.checkpoints) && f.checkpoints[n].end <= written {
		n++
	}
	f.checkpoints = slices.Delete(f.checkpoints, 0, n)
	n = len(f.checkpoints) - 1
	if n >= 0 && end-f.checkpoints[n].begin < checkpointBytes {
		f.checkpoints[n].end = end
		return
	}
	f.checkpoints = append(f.checkpoints, checkpoint{tag, end, end})
}

// noteLost records that a message was lost with the link.
func (f *cursor) noteLost(tag int64) {
	if f.missed == 0 || tag < f.missed {
		f.missed = tag
	}
}

// resumePoint returns the first position that the receiver was not given. The caller holds the lock.
func (f *cursor) resumePoint() int64 {
	from := f.next
	written := f.receiver.conn.transport.Engine.Written()
	if f.missed != 0 {
		from = min(from, f.missed)
	}
	for _, m := range f.checkpoints {
		if m.end > written {
			return min(from, m.tag)
		}
	}
	return from
}

// end detaches the receiver because b replaces it, and reports whether the scheme already knows
// that the receiver has left. If not, b begins later, when the scheme has been notified. end runs
// on the node's clock.
func (f *cursor) end(b *pendingReplay) bool {
	c := f.receiver.conn
	c.lock()
	if l := f.receiver.link; l != nil {
		l.Refuse(&engine.LinkError{Condition: wire.CondStolen, Text: "the receiver was reattached on another link"})
	}
	c.release()
	n := f.receiver.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if !f.gone {
		f.then = b.begin
	}
	return f.gone
}

// leave schedules a notice to the scheme that the receiver has left, with the position at which it
// should resume. The caller holds the lock.
func (f *cursor) leave() {
	from := int64(0)
	if f.receiver.hasRoute && f.key != "" {
		from = f.resumePoint()
	}
	f.receiver.node.clock.schedule(func() { f.left(from) })
}

func (f *cursor) left(from int64) {
	n := f.receiver.node
	if from != 0 {
		f.scheme.Left(f.key, from)
	}
	n.mu.Lock()
	if n.cursors[f.key] == f {
		delete(n.cursors, f.key)
	}
	f.gone = true
	then := f.then
	n.mu.Unlock()
	if then != nil {
		then()
	}
}
