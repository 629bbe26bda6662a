package events

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// An event whose sender wants an answer goes to amqp: hops unsettled and durable, and the answer
// waits for the node's receipt. The sequencer does not wait, so the other subscribers get the event
// at once.
//
// The event stays marked as durable in the ring and on links, and handover.go covers the hops of
// linked routers. A link carries the events of all senders, so a router whose outbox is full keeps
// reading the link. Instead, that router lists the event's type as full in its demands, and the
// other routers make the senders of that type wait.

// backlogWait is how long a component's event waits for a hop whose outbox is full. It is well
// below pongWait, because the connection is not read meanwhile.
const backlogWait = 20 * time.Second

var errHopBacklog = &websocket.CloseError{
	Code: closeTryAgain,
	Text: "too many events wait for an AMQP hop: come back and send the unanswered ones again",
}

// typeKey is a type of events in one direction.
type typeKey struct {
	typ      string
	response bool
}

// sendToNode gives the inlet an event's message, and adds to e.receipts if the answer has to wait. The caller holds r.mu.
func (r *Router) sendToNode(inlet *dataplane.Inlet, k *kind, e *event, payload []byte) error {
	if !e.wantsAnswer || e.isRouted {
		return inlet.SendAs(k.address, payload, nil)
	}
	if e.isFromLink() && r.node.MayHaveToWait() && inlet.MustWait(k.address, payload) {
		r.noteFull(k, payload)
	}
	receipt, err := inlet.SendDurable(k.address, payload, e.retry)
	if receipt != nil {
		e.receipts = append(e.receipts, receipt)
	}
	return err
}

// awaitHops holds an event back while the outbox of one of its hops is full. After backlogWait it
// closes the connection and returns false. It refuses an event that would wait for an unreachable
// router, because that router may never return and the sender's other events must not be blocked.
func (c *conn) awaitHops(e *event) bool {
	if !c.router.mustWait(e) {
		return true
	}
	if _, isUnreachable := c.router.fullTaker(e); isUnreachable && !e.isFromLink() {
		c.refuse(&c.dirty, c.frame.ref, "try_again", dataplane.PostponedText)
		return false
	}
	c.dirty.flush()
	for end := time.Now().Add(backlogWait); time.Now().Before(end); {
		if !wake.After(c.router.stop, memory.RetryEvery) {
			c.done = true
			return false
		}
		if !c.router.mustWait(e) {
			return true
		}
	}
	c.done = true
	c.ws.Abort(errHopBacklog)
	return false
}

// mustWait reports whether an event that wants an answer cannot be accepted yet.
func (r *Router) mustWait(e *event) bool {
	// Events already in flight when the type became full may exceed the outbox's limit, but not the
	// budget.
	if e.isFromLink() {
		return r.options.Memory.Tight() && r.mustWaitHere(e)
	}
	if full := r.fullAhead.Load(); full != nil && (*full)[typeKey{string(e.typ), e.response}] {
		return true
	}
	if e.retry == dataplane.RetryBackPressure { // An AMQP sender's credit bounds its events.
		return false
	}
	isFull, _ := r.fullTaker(e)
	return isFull || r.mustWaitHere(e)
}

func (e *event) isFromLink() bool { return e.sender != nil && e.sender.link != nil }

func (r *Router) mustWaitHere(e *event) bool {
	if r.node == nil || !r.node.MayHaveToWait() || e.isRouted {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	k := newKind(string(e.typ), e.response)
	return r.inlet.MustWait(k.address, r.message(k, e, r.last))
}

// noteFull records that a message has found the outbox full, and schedules a notice to the linked
// routers. The caller holds r.mu.
func (r *Router) noteFull(k *kind, payload []byte) {
	if key := (typeKey{k.typ, k.response}); r.full[key] == nil {
		r.full[key] = slices.Clone(payload)
		r.scheduleDemands()
	}
}

// recheckFull clears the types whose hops have caught up, and schedules a notice to the linked
// routers. The caller holds r.mu.
func (r *Router) recheckFull() {
	for key, payload := range r.full {
		if !r.inlet.MustWait(addressOf(key.typ, key.response), payload) {
			delete(r.full, key)
			r.scheduleDemands()
		}
	}
}

// updateFullAhead sets r.fullAhead to the shareable types for which a router behind a link has a
// full outbox. The caller holds r.mu.
func (r *Router) updateFullAhead() {
	full := map[typeKey]bool{}
	for _, c := range r.conns {
		for dir := 0; c.link != nil && dir < directions; dir++ {
			for typ := range c.link.demands.full[dir] {
				if r.shareable[typ] {
					full[typeKey{typ, dir == 1}] = true
				}
			}
		}
	}
	if len(full) == 0 {
		r.fullAhead.Store(nil)
	} else {
		r.fullAhead.Store(&full)
	}
}

// thenAll calls f once. It waits for the receipts in order, and passes f the first outcome that is
// not accepted, or else the last outcome.
func thenAll(receipts []*dataplane.Receipt, f func(dataplane.Outcome)) {
	receipts[0].Then(func(o dataplane.Outcome) {
		if o.Kind == wire.Accepted && len(receipts) > 1 {
			thenAll(receipts[1:], f)
		} else {
			f(o)
		}
	})
}

// answerLater answers an event when its receipts have an outcome. at is the event's time.
func (c *conn) answerLater(receipts []*dataplane.Receipt, ref []byte, at int64) {
	thenAll(receipts, func(o dataplane.Outcome) {
		var d dirty
		defer d.flush()
		if o.Kind == wire.Accepted {
			c.accept(&d, ref, at)
			return
		}
		reason := "an AMQP hop has not accepted the event"
		if o.State != nil && o.State.Error != nil {
			reason += ": " + cmp.Or(o.State.Error.Description, string(o.State.Error.Condition))
		}
		c.refuse(&d, ref, "rejected", reason)
	})
}

// accept queues the answer to an event.
func (c *conn) accept(d *dirty, ref []byte, at int64) {
	c.say(d, func(b []byte) []byte {
		return append(appendTime(append(appendAnswer(b, "accepted", ref), `,"time":`...), at), '}')
	})
}
