package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// cursor is what a receiver from an order has besides: where it is in that order, so that it can go on there when it comes back. It is known again by
// its user, container, link and address.
type cursor struct {
	r        *receiver
	scheme   Replayer
	key      string
	previous *cursor // the one that was known by this when it came

	// Under the lock of the line.
	next        int64        // the place in the order from which on it was sent nothing
	missed      int64        // of the first message that its link went with; 0 none
	checkpoints []checkpoint // of what was sent settled and is not with the transport, the oldest first

	// Under Node.mu.
	gone bool   // the scheme knows that it has gone
	then func() // called when it does
}

// checkpoint is some of what was sent: from which place in the order on, and where it ends in the stream of bytes to the peer.
type checkpoint struct {
	tag        int64
	begin, end uint64
}

// checkpointBytes is how finely it is known what the transport has.
const checkpointBytes = 16 << 10

// maxCursorKey bounds the names that a receiver is known again by: one with longer ones is not.
const maxCursorKey = 1024

// startCursor makes the receiver one of an order. Called under the lock.
func (r *receiver) startCursor(scheme Replayer, l *engine.Link) {
	c := r.c
	f := &cursor{r: r, scheme: scheme, next: scheme.Now()}
	r.cursor = f
	container := c.c.Engine.Remote().ContainerID
	if r.pick != routetable.PickAll || len(container)+len(l.Name())+len(r.address) > maxCursorKey {
		return
	}
	f.key = c.caller.User + "\x00" + container + "\x00" + l.Name() + "\x00" + r.address
	c.n.mu.Lock()
	f.previous = c.n.cursors[f.key]
	c.n.cursors[f.key] = f
	c.n.mu.Unlock()
}

// noteSent notes that a message was sent, or part of one.
func (f *cursor) noteSent(tag int64, settled bool, r engine.SendResult) {
	if r == engine.Refused {
		return
	}
	f.next = tag + 1
	if settled && r == engine.Complete {
		f.checkpoint(tag)
	}
}

// checkpoint notes that a message that was sent settled is encoded to its end.
func (f *cursor) checkpoint(tag int64) {
	e := f.r.c.c.Engine
	end, written := e.Encoded(), e.Written()
	n := 0
	for n < len(f.checkpoints) && f.checkpoints[n].end <= written {
		n++
	}
	f.checkpoints = slices.Delete(f.checkpoints, 0, n)
	if n = len(f.checkpoints) - 1; n >= 0 && end-f.checkpoints[n].begin < checkpointBytes {
		f.checkpoints[n].end = end
		return
	}
	f.checkpoints = append(f.checkpoints, checkpoint{tag, end, end})
}

// noteLost notes that a message went with its link.
func (f *cursor) noteLost(tag int64) {
	if f.missed == 0 || tag < f.missed {
		f.missed = tag
	}
}

// resumePoint is the place in the order from which on the receiver was not handed what came. Called under the lock.
func (f *cursor) resumePoint() int64 {
	from, written := f.next, f.r.c.c.Engine.Written()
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

// end has the receiver gone, since somebody else is it now; false: the scheme does not know yet, b begins when it does. Called in turn.
func (f *cursor) end(b *pendingReplay) bool {
	c := f.r.c
	c.lock()
	if l := f.r.l; l != nil {
		l.Refuse(&engine.LinkError{Condition: wire.CondStolen, Text: "the receiver was attached again, and goes on elsewhere"})
	}
	c.release()
	n := f.r.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if !f.gone {
		f.then = b.begin
	}
	return f.gone
}

// leave has the scheme told that the receiver has gone, and from where on it has missed what came. Called under the lock.
func (f *cursor) leave() {
	from := int64(0)
	if f.r.routeState == routeAdded && f.key != "" {
		from = f.resumePoint()
	}
	f.r.n.runOnClock(func() { f.left(from) })
}

func (f *cursor) left(from int64) {
	n := f.r.n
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
