package messenger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// Request sends a message as [Messenger.Put] does, and returns the first reply, which it has
// accepted. Many requests may run at once. Give ctx a deadline, since a service may never answer.
//
// The request is sent with a reply address and a correlation id of its own. That id is also its
// message id, unless msg has one. The reply's correlation id must be one of the two, as
// [Delivery.Reply] ensures, so concurrent requests should not share a message id. If msg has a
// correlation id, the returned message gets it back.
//
// Request fails at once if every required copy has failed, with the error that its tracker would
// give, or has lost its reply address, with [ErrReplyLost]. A failed request that is still queued
// is not sent. Late and further replies are dropped, and never appear in [Messenger.Get].
func (m *Messenger) Request(ctx context.Context, msg *Message) (*Message, error) {
	if msg.Raw != nil || (msg.ReplyTo != "" && msg.ReplyTo != "~") {
		return nil, errors.New("request: Request sets the reply address: leave Raw and ReplyTo empty, or use Put")
	}
	sent := *msg
	sent.ReplyTo = "~"
	sent.CorrelationID = m.id + "-" + strconv.FormatUint(m.nextID.Add(1), 10)
	if sent.MessageID == nil {
		sent.MessageID = sent.CorrelationID
	}
	r := &request{
		ids:   slices.Compact([]string{idKey(sent.CorrelationID), idKey(sent.MessageID)}),
		reply: make(chan *Message, 1), linkLost: make(chan struct{}, 1),
	}
	m.requests.add(r)
	defer m.requests.remove(r)
	t, err := m.put(ctx, &sent, nil, repliesForRequest)
	if err != nil {
		return nil, fmt.Errorf("request: %w", err)
	}
	reply, err := r.await(ctx, t)
	if err != nil {
		t.withdraw()
		return nil, fmt.Errorf("request: %w", err)
	}
	if msg.CorrelationID != nil {
		reply.CorrelationID = msg.CorrelationID
	}
	return reply, nil
}

// request is one call of Request.
type request struct {
	ids      []string
	reply    chan *Message // takes only the first
	linkLost chan struct{} // signalled when any link for replies has ended
}

// idKey returns a message id in a form that can be compared.
func idKey(id any) string { return fmt.Sprintf("%T %v", id, id) }

func (r *request) await(ctx context.Context, t *Tracker) (*Message, error) {
	var err error
	for done := t.Done(); err == nil; err = cmp.Or(ctx.Err(), t.whyUnanswerable()) {
		select {
		case reply := <-r.reply:
			return reply, nil
		case <-done:
			done = nil
		case <-r.linkLost:
		case <-ctx.Done():
		}
	}
	if len(r.reply) > 0 {
		return <-r.reply, nil
	}
	if t.messenger.ctx.Err() != nil {
		return nil, ErrClosed
	}
	return nil, err
}

// whyUnanswerable returns nil while a required copy of a request may still get a reply.
func (t *Tracker) whyUnanswerable() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs []error
	for _, c := range t.copies {
		switch link := c.replyLink.Load(); {
		case c.to.optional || c.to.isNull():
		case link != nil && link.hasEnded.Load():
			errs = append(errs, &HopError{Hop: c.to.text, Err: ErrReplyLost})
		case c.outcome.Err != nil:
			errs = append(errs, c.outcome.Err)
		default:
			return nil
		}
	}
	return cmp.Or(errors.Join(errs...), errDiscarded)
}

var errWithdrawn = errors.New("the message is withdrawn")

// sweepAfter is how long a withdrawn copy may stay in its send queue, so that one scan removes many.
const sweepAfter = 10 * time.Millisecond

func (c *outCopy) isWithdrawn() bool { return c.tracker.isWithdrawn.Load() }

// withdraw keeps the waiting copies from being sent, and has them ended soon. Those that are moving
// to another hop, or pause before a retry, end when they reach their send queue. The caller holds no
// lock.
func (t *Tracker) withdraw() {
	t.isWithdrawn.Store(true)
	t.mu.Lock()
	copies := t.copies
	t.mu.Unlock()
	for _, c := range copies {
		if ep := t.messenger.known(c.to.endpoint); ep != nil {
			ep.mu.Lock()
			for _, q := range ep.queues {
				if q.waiting.len() > 0 {
					q.watch(time.Now().Add(sweepAfter))
				}
			}
			ep.mu.Unlock()
		}
	}
}

// pendingRequests finds the request that a reply answers.
type pendingRequests struct {
	mu   sync.Mutex            // a leaf lock
	byID map[string][]*request // several only if the program repeats a message id
}

func (p *pendingRequests) add(r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range r.ids {
		p.byID[id] = append(p.byID[id], r)
	}
}

func (p *pendingRequests) remove(r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range r.ids {
		p.byID[id] = slices.DeleteFunc(p.byID[id], func(other *request) bool { return other == r })
		if len(p.byID[id]) == 0 {
			delete(p.byID, id)
		}
	}
}

// answer settles a reply, and gives it to its request if that still waits. The caller holds the
// lock of the reply's connection.
func (p *pendingRequests) answer(d *Delivery) {
	if err := d.decode(); err != nil {
		d.settleLocked(rejection(err))
		return
	}
	d.Message.Settled = d.settled
	d.settleLocked(&wire.State{Kind: wire.Accepted})
	p.mu.Lock()
	defer p.mu.Unlock()
	if waiting := p.byID[idKey(d.Message.CorrelationID)]; len(waiting) == 1 && len(waiting[0].reply) == 0 {
		waiting[0].reply <- d.Message
	}
}

// reportLostLink makes each request check its reply addresses.
func (p *pendingRequests) reportLostLink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, waiting := range p.byID {
		wake.Signal(waiting[0].linkLost) // Each request is alone under its correlation id.
	}
}
