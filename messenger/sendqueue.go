package messenger

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sendQueue holds the copies that wait for one sending link, in order, and that link. A queue for a
// target at an endpoint outlives the endpoint's connections. A queue for a receiver that attached
// here has no endpoint, and ends with its link.
type sendQueue struct {
	// Set at construction, never changed.
	messenger *Messenger
	endpoint  *endpoint
	queueKey
	mu *sync.Mutex // the connection's lock; guards the fields below

	conn        *conn // nil while disconnected
	link        *engine.Link
	isAttaching bool
	since       time.Time // when the peer accepted the link; zero until then
	used        bool      // a copy has been sent on the current link
	gone        bool      // the send queue accepts no more copies
	retired     bool      // the send queue was idle, and its endpoint has dropped it
	name        string    // the name of the send queue's "link:" hop; set by addLink, only if endpoint is nil

	waiting  fifo[*outCopy]
	inFlight []*outCopy  // copies sent or partly sent that have no outcome yet
	dropped  []*outCopy  // copies that were in flight when the link ended; see drop
	timer    *time.Timer // fires at the earliest expiry of a copy; nil until first needed
	earliest time.Time   // when timer fires; zero if it is not set
	work     hopWork

	optionalCopies int // those that wait or are in flight
	optionalBytes  int
}

// A queue drops further optional copies at the router's default limits, or at MaxOutgoing copies if
// that is more.
const (
	maxOptionalCopies = 5000
	maxOptionalBytes  = 64 << 20
)

func (q *sendQueue) length() int { return q.waiting.len() + len(q.inFlight) }

// count records that a copy has come (1) or gone (-1).
func (q *sendQueue) count(c *outCopy, change int) {
	if q.endpoint != nil {
		q.endpoint.copies.Add(int64(change))
	}
	if c.to.optional {
		q.optionalCopies += change
		q.optionalBytes += change * len(c.encoded.payload)
	}
}

// admit returns the reason why the queue does not take a copy, or nil.
func (q *sendQueue) admit(c *outCopy) error {
	maxOutgoing := q.messenger.options.MaxOutgoing
	hasTooManyOptional := q.optionalCopies >= max(maxOptionalCopies, maxOutgoing) || q.optionalBytes >= maxOptionalBytes
	isSurplusOptional := c.to.optional && hasTooManyOptional
	// Forwarded messages for one dead hop must leave slots for those of other hops.
	mayHoldUpOthers := c.tracker.forwarded != nil && c.tracker.forwarded.delivery.isMixed && q.isDown()
	isSurplusForward := mayHoldUpOthers && q.length() > maxOutgoing/4
	switch {
	case q.gone:
		return ErrClosed
	case c.isWithdrawn():
		return errWithdrawn
	case isSurplusOptional, isSurplusForward:
		return causedBy(ErrNotSent, errors.New("too many copies wait for the hop"))
	}
	return nil
}

func (q *sendQueue) isDown() bool { return q.endpoint != nil && q.endpoint.down.Load() }

// put queues a copy, and sends it at once if possible. It returns false if the send queue is retired, and
// the caller must then get a new send queue.
func (q *sendQueue) put(c *outCopy) bool {
	q.mu.Lock()
	if q.retired {
		q.mu.Unlock()
		return false
	}
	if q.needsLinkPerAddress() && !q.gone {
		q = q.queueOfAddress(c) // It has the same lock.
	}
	if err := q.admit(c); err != nil {
		refusal := Outcome{State: Released, Err: err}
		q.countOutcome(refusal)
		q.mu.Unlock()
		c.giveUp(refusal)
		return true
	}
	if q.isDown() {
		q.messenger.mayMove.Store(true) // The hop may have gone down since the lookup.
	}
	q.enqueue(c)
	if q.endpoint != nil {
		q.endpoint.want()
	}
	hasMore := q.length() > 1 || c.encoded.settled // Only the pace shows a burst of pre-settled messages.
	q.pump()
	if q.conn == nil {
		q.mu.Unlock()
	} else {
		q.conn.release(hasMore)
	}
	return true
}

func (q *sendQueue) enqueue(c *outCopy) {
	c.queue = q
	q.count(c, 1)
	q.waiting.push(c)
	q.watch(c.expires)
}

// unlock releases the lock. If there is a connection, it does so through the connection, which then
// writes the pending frames.
func (q *sendQueue) unlock() {
	if q.conn != nil {
		q.conn.transport.Release()
		return
	}
	q.mu.Unlock()
}

// pump sends as many queued copies as the link allows. The caller holds the lock.
func (q *sendQueue) pump() {
	if q.conn == nil || q.waiting.len() == 0 || !q.conn.transport.Engine.IsOpen() {
		return
	}
	if q.needsLinkPerAddress() {
		q.spreadByAddress()
		return
	}
	if q.link == nil {
		q.attach()
		return
	}
	now := time.Time{}
	for q.waiting.len() > 0 && q.link != nil && q.link.CanSend() {
		c := q.waiting.front()
		if c.isWithdrawn() {
			q.waiting.pop()
			q.giveUp(c, Outcome{State: Released, Err: errWithdrawn})
			continue
		}
		if now.IsZero() {
			now = time.Now()
		}
		if q.isOverdue(c, now) {
			q.waiting.pop()
			q.giveUp(c, Outcome{State: Released, Err: causedBy(ErrNotSent, q.why())})
			continue
		}
		replyTo := ""
		if c.encoded.replies != noReplies {
			replyTo = q.conn.replyAddress(c.encoded.replies)
			if replyTo == "" {
				return // replyGranted pumps the queues when the address arrives.
			}
		}
		if !q.send(c, now, replyTo) {
			return
		}
	}
}

// send passes c, the first queued copy, to the link. It returns false if c stays in the queue.
func (q *sendQueue) send(c *outCopy, now time.Time, replyTo string) bool {
	head, body := q.forLink(c.encoded).parts(now, replyTo)
	if err := q.checkMessage(c.encoded, len(head)+len(body)); err != nil {
		q.waiting.pop()
		q.giveUp(c, Outcome{State: Rejected, Err: err})
		return true
	}
	settled := c.encoded.settled
	switch q.link.SenderMode() {
	case engine.SenderSettled:
		settled = true
	case engine.SenderUnsettled:
		settled = false
	}
	c.out.Context = c
	result := q.link.Send(&c.out, settled, 0, head, body)
	if result == engine.Refused {
		return false
	}
	q.waiting.pop()
	c.position = len(q.inFlight)
	q.inFlight = append(q.inFlight, c)
	if c.encoded.replies == repliesForRequest {
		c.replyLink.Store(q.conn.replyLinks[repliesForRequest])
	}
	if q.endpoint != nil {
		q.endpoint.status.Sent++
	}
	q.used = true
	q.work.noteSent(now)
	c.settled = settled
	if result == engine.Complete {
		q.wholeSent(c)
	}
	return true
}

// checkMessage returns an error if the peer would end the link for a message, and so fail others too.
func (q *sendQueue) checkMessage(e *encoded, size int) error {
	if most := q.link.MaxMessage(); most > 0 && uint64(size) > most {
		return &Error{Condition: wire.CondMessageSizeExceeded, Description: fmt.Sprintf("the link takes messages of up to %d bytes", most)}
	}
	if !q.conn.isAtRabbitMQ {
		return nil
	}
	var entries wire.Entries
	for _, section := range []wire.Span{e.sections.DeliveryAnnotations, e.sections.MessageAnnotations} {
		entries.Reset(section.Of(e.payload))
		for entries.Next() {
			if key := entries.Key(); !bytes.HasPrefix(key, []byte("x-")) {
				return badKeyAtRabbitMQ(string(key))
			}
		}
	}
	return nil
}

// wholeSent is called when the last byte of a copy has been encoded.
func (q *sendQueue) wholeSent(c *outCopy) {
	c.markSent()
	if c.settled {
		q.finish(c, Outcome{State: Settled})
	}
}

// finish records the outcome of a copy that was in flight.
func (q *sendQueue) finish(c *outCopy, o Outcome) {
	q.removeInFlight(c)
	if o.State == Released {
		isRetried := q.retryReleased(c)
		if isRetried {
			return
		}
	}
	q.count(c, -1)
	q.countOutcome(o)
	if c.isUnsent.Load() && o.Err != nil {
		c.giveUp(o) // Only a part of it was sent.
		return
	}
	c.markSent()
	c.settle(o)
}

func (q *sendQueue) removeInFlight(c *outCopy) {
	end := len(q.inFlight) - 1
	last := q.inFlight[end]
	last.position = c.position
	q.inFlight[c.position] = last
	q.inFlight[end] = nil
	q.inFlight = q.inFlight[:end]
}

// giveUp records the outcome of a queued copy that cannot be sent.
func (q *sendQueue) giveUp(c *outCopy, o Outcome) {
	q.count(c, -1)
	q.countOutcome(o)
	c.giveUp(o)
}

// giveUpIf releases the queued copies that pass a test, with the reason err.
func (q *sendQueue) giveUpIf(test func(*outCopy) bool, err error) {
	q.waiting.removeIf(func(c *outCopy) bool {
		passes := test(c)
		if passes {
			q.giveUp(c, Outcome{State: Released, Err: err})
		}
		return passes
	})
}

func everyCopy(*outCopy) bool { return true }

// why returns the best known reason why the send queue cannot send.
func (q *sendQueue) why() error {
	switch {
	case q.endpoint != nil && q.conn == nil && q.endpoint.lastErr != nil:
		return q.endpoint.lastErr
	case q.conn == nil:
		return errors.New("not connected")
	case q.isDown():
		return errSilent
	case q.link == nil || q.since.IsZero():
		return errors.New("the peer has not answered")
	}
	return errors.New("the peer gives no credit")
}

// attach asks for the send queue's link. The caller holds the lock, and q.conn is not nil.
func (q *sendQueue) attach() {
	if q.isAttaching {
		return
	}
	if q.capabilities == "" && q.conn.impliesQueue(q.target) {
		kindProbe{q}.attach()
	} else {
		q.attachLink()
	}
	q.isAttaching = true
	q.since = time.Time{}
	q.used = false
}

func (q *sendQueue) attachLink() {
	source := wire.SendersSource(q.target, !q.noName)
	q.conn.attach(engine.AttachOptions{Role: engine.RoleSender, Source: source, Target: q.wireTarget()}, q)
}

// attached handles the peer's acceptance of the link.
func (q *sendQueue) attached(l *engine.Link) {
	if q.retired {
		l.Detach(nil)
		return
	}
	q.link = l
	q.isAttaching = false
	q.since = time.Now()
	q.pump()
}

// drop records a copy that was in flight when the link ended. detached settles it later, when the
// reason is known.
func (q *sendQueue) drop(c *outCopy) { q.dropped = append(q.dropped, c) }

// detached handles the end of the link, and possibly of its connection. Copies in flight become in
// doubt. Queued copies wait for the next link, unless the peer refused this link or the send queue served
// a receiver that attached here.
func (q *sendQueue) detached(err error, isBystander bool) {
	connected := q.conn != nil && q.conn.transport.Engine.IsOpen()
	// Accepting a link and closing it at once also counts as a refusal.
	wasNeverUsable := q.since.IsZero() || (!q.used && time.Since(q.since) < time.Second)
	refused := connected && !isBystander && wasNeverUsable
	q.link = nil
	q.isAttaching = false
	q.retryDropped(public(err))
	switch {
	case q.endpoint == nil:
		q.end(causedBy(ErrClosed, errors.New("the receiver has detached")))
	case q.retired:
	case refused:
		q.endpoint.refusedNames.Store(q.target, true)
		q.messenger.plans.outdate()
		q.refuse(public(err))
	case connected:
		q.conn.again(q)
	}
}

// end releases every queued copy with err, and closes the send queue. The caller holds the lock.
func (q *sendQueue) end(err error) {
	q.gone = true
	q.giveUpIf(everyCopy, err)
	if q.timer != nil {
		q.timer.Stop()
	}
}
