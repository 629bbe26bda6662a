package events

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// An event whose sender wants an answer goes to amqp: hops unsettled and durable, and the answer waits for the
// node's receipt. The sequencer does not, so the other subscribers get the event at once. Linked routers are
// told that it is durable, but the answer does not wait for their hops.

// backlogWait is how long a component's event waits for a hop that has too many. It is well below pongWait,
// since the connection is not read meanwhile.
const backlogWait = 20 * time.Second

var errHopBacklog = &websocket.CloseError{Code: closeTryAgain, Text: "too many events wait for an AMQP hop: come back and send the unanswered ones again"}

// sendToNode gives the inlet an event's message, and sets e.receipt if the answer has to wait. The caller holds r.mu.
func (r *Router) sendToNode(k *kind, e *event, payload []byte) (err error) {
	if !e.wantsAnswer || e.retry == forwarder.RetryAll && r.node.HasBacklog() && r.inlet.IsBacklogged(k.address, payload) {
		return r.inlet.SendAs(k.address, payload, nil) // A link carries everybody's events, so it cannot wait.
	}
	e.receipt, err = r.inlet.SendDurable(k.address, payload, e.retry)
	return err
}

// awaitHops holds an event back while too many wait for one of its hops. If that lasts, it closes the
// connection and returns false.
func (c *conn) awaitHops(e *event) bool {
	if !c.r.isBacklogged(e) {
		return true
	}
	c.dirty.flush()
	for end := time.Now().Add(backlogWait); time.Now().Before(end); {
		select {
		case <-c.r.stop:
			c.done = true
			return false
		case <-time.After(memory.RetryEvery):
		}
		if !c.r.isBacklogged(e) {
			return true
		}
	}
	c.done = true
	c.ws.Abort(errHopBacklog)
	return false
}

func (r *Router) isBacklogged(e *event) bool {
	if r.node == nil || !r.node.HasBacklog() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	k := newKind(string(e.typ), e.response)
	return r.inlet.IsBacklogged(k.address, r.message(k, e, r.last))
}

// answerLater answers an event when its receipt has an outcome. at is the event's time.
func (c *conn) answerLater(receipt *forwarder.Receipt, ref []byte, at int64) {
	receipt.Then(func(o forwarder.Outcome) {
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
