package messenger

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sendQueue holds the copies that wait for one sending link, in order, and that link. A send queue
// to a target at an endpoint outlives the endpoint's connections. A send queue to a receiver that
// attached here has a nil ep, and ends with its link.
type sendQueue struct {
	// Set at construction, never changed.
	m  *Messenger
	ep *endpoint
	queueKey
	mu *sync.Mutex // the connection's lock; guards the fields below

	c       *conn // nil while disconnected
	l       *engine.Link
	since   time.Time // when the peer accepted the link; zero until then
	used    bool      // a copy has been sent on the current link
	gone    bool      // the send queue accepts no more copies
	retired bool      // the send queue was idle, and its endpoint has dropped it
	name    string    // the name of the send queue's "link:" hop; set by addLink, only if ep is nil

	waiting  fifo
	inFlight int // copies sent or partly sent that have no outcome yet
	dropped  []*outCopy
	timer    *time.Timer // fires at the earliest expiry of a copy; nil until first needed
	earliest time.Time   // when timer fires; zero if it is not set
}

// fifo is a FIFO queue of copies.
type fifo struct {
	items []*outCopy
	first int
}

func (q *fifo) len() int         { return len(q.items) - q.first }
func (q *fifo) front() *outCopy  { return q.items[q.first] }
func (q *fifo) push(c *outCopy)  { q.items = append(q.items, c) }
func (q *fifo) rest() []*outCopy { return q.items[q.first:] }

func (q *fifo) pop() {
	q.items[q.first] = nil
	q.first++
	if q.first == len(q.items) {
		q.items = q.items[:0]
		q.first = 0
	} else if q.first > 1024 && q.first > len(q.items)/2 {
		n := copy(q.items, q.items[q.first:])
		clear(q.items[n:])
		q.items = q.items[:n]
		q.first = 0
	}
}

// put queues a copy, and sends it at once if possible. It returns false if the send queue is retired, and
// the caller must then get a new send queue.
func (q *sendQueue) put(c *outCopy) bool {
	q.mu.Lock()
	if q.retired {
		q.mu.Unlock()
		return false
	}
	if q.gone {
		q.mu.Unlock()
		c.settle(Outcome{State: Released, Err: ErrClosed})
		return true
	}
	c.sendQueue = q
	q.m.unsent.Add(1)
	q.waiting.push(c)
	q.watch(c.expires)
	if q.ep != nil {
		q.ep.want()
	}
	q.pump()
	q.unlock()
	return true
}

// unlock releases the lock. If there is a connection, it does so through the connection, which then
// writes the pending frames.
func (q *sendQueue) unlock() {
	if q.c != nil {
		q.c.c.Release()
		return
	}
	q.mu.Unlock()
}

// pump sends as many queued copies as the link allows. The caller holds the lock.
func (q *sendQueue) pump() {
	if q.c == nil || q.waiting.len() == 0 || !q.c.c.Engine.IsOpen() {
		return
	}
	if q.l == nil {
		q.attach()
		return
	}
	now := time.Time{}
	for q.waiting.len() > 0 && q.l != nil && q.l.CanSend() {
		c := q.waiting.front()
		if now.IsZero() {
			now = time.Now()
		}
		if !now.Before(c.expires) {
			q.waiting.pop()
			q.giveUp(c, Outcome{State: Released, Err: causedBy(ErrNotSent, q.why())})
			continue
		}
		replyTo := ""
		if c.e.replies {
			address, ok, err := q.c.replyAddress()
			if err != nil {
				q.noReplies(err)
				continue
			}
			if !ok {
				return // replyGranted pumps the send queues when the address arrives.
			}
			replyTo = address
		}
		if !q.send(c, now, replyTo) {
			return
		}
	}
}

// send passes c, the first queued copy, to the link. It returns false if c stays in the queue.
func (q *sendQueue) send(c *outCopy, now time.Time, replyTo string) bool {
	head, body := c.e.parts(now, replyTo)
	if most := q.l.MaxMessage(); most > 0 && uint64(len(head)+len(body)) > most {
		q.waiting.pop()
		q.giveUp(c, Outcome{State: Rejected, Err: &Error{
			Condition: wire.CondMessageSizeExceeded, Description: fmt.Sprintf("the link takes messages of up to %d bytes", most),
		}})
		return true
	}
	settled := c.e.settled
	switch q.l.SenderMode() {
	case engine.SenderSettled:
		settled = true
	case engine.SenderUnsettled:
		settled = false
	}
	c.out.Context = c
	result := q.l.Send(&c.out, settled, 0, head, body)
	if result == engine.Refused {
		return false
	}
	q.waiting.pop()
	q.inFlight++
	q.used = true
	c.settled = settled
	if result == engine.Complete {
		q.wholeSent(c)
	}
	return true
}

// wholeSent is called when the last byte of a copy has been encoded.
func (q *sendQueue) wholeSent(c *outCopy) {
	c.isSent()
	if c.settled {
		q.finish(c, Outcome{State: Settled})
	}
}

// finish records the outcome of a copy that was in flight.
func (q *sendQueue) finish(c *outCopy, o Outcome) {
	q.inFlight--
	c.isSent() // The copy may have been settled or dropped before it was fully sent.
	c.settle(o)
}

// giveUp records the outcome of a copy that was never sent.
func (q *sendQueue) giveUp(c *outCopy, o Outcome) {
	c.isSent()
	c.settle(o)
}

// isSent removes the copy from the messenger's count of unsent copies, at most once.
func (c *outCopy) isSent() {
	if !c.sent {
		c.sent = true
		c.t.m.sent()
	}
}

// giveUpAll settles every queued copy with the outcome o.
func (q *sendQueue) giveUpAll(o Outcome) {
	for q.waiting.len() > 0 {
		c := q.waiting.front()
		q.waiting.pop()
		q.giveUp(c, o)
	}
}

// why returns the best known reason why the send queue cannot send.
func (q *sendQueue) why() error {
	switch {
	case q.ep != nil && q.c == nil && q.ep.lastErr != nil:
		return q.ep.lastErr
	case q.c == nil:
		return errors.New("not connected")
	case q.l == nil || q.since.IsZero():
		return errors.New("the peer has not answered")
	}
	return errors.New("the peer gives no credit")
}

// watch makes sure that the expiry timer fires no later than at.
func (q *sendQueue) watch(at time.Time) {
	if !q.earliest.IsZero() && !at.Before(q.earliest) {
		return
	}
	q.earliest = at
	if q.timer == nil {
		q.timer = time.AfterFunc(time.Until(at), q.expire)
		return
	}
	q.timer.Reset(time.Until(at))
}

// expire fails the queued copies that have expired. It runs on the send queue's timer.
func (q *sendQueue) expire() {
	if !q.m.start() {
		return
	}
	defer q.m.running.Done()
	q.mu.Lock()
	now := time.Now()
	q.earliest = time.Time{}
	next := time.Time{}
	kept := q.waiting.rest()[:0]
	for _, c := range q.waiting.rest() {
		if !now.Before(c.expires) {
			q.giveUp(c, Outcome{State: Released, Err: causedBy(ErrNotSent, q.why())})
			continue
		}
		kept = append(kept, c)
		if next.IsZero() || c.expires.Before(next) {
			next = c.expires
		}
	}
	clear(q.waiting.items[q.waiting.first+len(kept):])
	q.waiting.items = q.waiting.items[:q.waiting.first+len(kept)]
	if !next.IsZero() {
		q.watch(next)
	}
	q.unlock()
}

// attach attaches the send queue's link. The caller holds the lock, and q.c is not nil.
func (q *sendQueue) attach() {
	l, err := q.c.attach(engine.AttachOptions{
		Role:       engine.RoleSender,
		Source:     &wire.Source{Address: q.target, HasAddress: !q.noName},
		Target:     q.wireTarget(),
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Context: q,
	})
	if err != nil {
		q.giveUpAll(Outcome{State: Released, Err: public(err)})
		return
	}
	q.l = l
	q.since = time.Time{}
	q.used = false
}

// attached handles the peer's acceptance of the link.
func (q *sendQueue) attached() {
	q.since = time.Now()
	q.pump()
}

// drop records a copy that was in flight when the link ended. detached settles it later, when the
// reason is known.
func (q *sendQueue) drop(c *outCopy) { q.dropped = append(q.dropped, c) }

// detached handles the end of the link, and possibly of its connection. Copies in flight become in
// doubt. Queued copies wait for the next link, unless the peer refused this link or the send queue served
// a receiver that attached here.
func (q *sendQueue) detached(err error) {
	connected := q.c != nil && q.c.c.Engine.IsOpen()
	// Accepting a link and closing it at once also counts as a refusal.
	refused := connected && (q.since.IsZero() || (!q.used && time.Since(q.since) < time.Second))
	q.l = nil
	for _, c := range q.dropped {
		q.finish(c, Outcome{State: Modified, DeliveryFailed: true, Err: causedBy(ErrInDoubt, public(err))})
	}
	clear(q.dropped)
	q.dropped = q.dropped[:0]
	switch {
	case q.ep == nil:
		q.end(Outcome{State: Released, Err: causedBy(ErrClosed, errors.New("the receiver has detached"))})
	case refused:
		q.giveUpAll(Outcome{State: Released, Err: public(err)})
	case connected:
		q.c.again(q)
	}
}

// end settles every queued copy with the outcome o, and closes the send queue. The caller holds the lock.
func (q *sendQueue) end(o Outcome) {
	q.gone = true
	q.giveUpAll(o)
	if q.timer != nil {
		q.timer.Stop()
	}
}
