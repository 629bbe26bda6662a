package dataplane

import (
	"container/list"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// receiver is a link on which a client receives messages. It is the outlet of the hop link:ID. Its
// attach adds a route, which is removed with the link.
type receiver struct {
	sendQueue
	id               uint64
	address          string
	private          bool // it receives only replies
	isDynamic        bool // the node generated the address
	isPattern        bool
	isTap            bool // the receiver only watches, so its route is optional
	pick             routetable.Pick
	selector         string
	isAnswered       bool // the client accepted a link that the node attached
	isContainerReply bool // the node attached it: see reply_container.go
	hasRoute         bool // addRoute was called
	wantsNotice      bool // the client has asked for announceBacklog

	wantsAwaitedKey bool // see capTellsFailures
	ready           readySignal
	share           consumerShare
	asked           askedAttach
	defaultState    *wire.State                  // the source's default outcome, or nil
	join            atomic.Pointer[receiverJoin] // nil unless the node is a site or a hub
	// paths lists the *replyPath values that use this link. replyRoutes.mu guards it.
	paths *list.List
}

func (r *receiver) origin() string { return "link:" + strconv.FormatUint(r.id, 10) }

// capQueue is the source capability of competing consumers.
const capQueue = wire.Symbol(product.Queue)

// capTopic is the source capability of receivers that each get a copy, which is the default.
const capTopic = wire.Symbol(product.Topic)

// capPattern is the source capability of a receiver whose address is a pattern.
const capPattern = wire.Symbol("fingerpost:pattern")

// capTap is the source capability of receivers that only watch. The answer also has it as a link
// property, which more client libraries can read.
const capTap = wire.Symbol("fingerpost:tap")

// defaultOutcome returns the source's default-outcome, or nil if it has no valid one.
func defaultOutcome(src *wire.Source) *wire.State {
	s := &wire.State{}
	if src.DefaultOutcome == nil || s.Parse(src.DefaultOutcome) != nil {
		return nil
	}
	isOutcome := wire.Accepted <= s.Kind && s.Kind <= wire.Modified
	if !isOutcome {
		return nil
	}
	return s
}

// defaultOutcome returns the outcome that applies if the receiver settles a copy without an
// outcome. It is nil unless the receiver's source names a default (AMQP 1.0 part 3, 3.5.3). The
// caller holds the lock.
func (q *sendQueue) defaultOutcome() *wire.State {
	if q.link != nil {
		if r, ok := q.link.Context.(*receiver); ok {
			return r.defaultState
		}
	}
	return nil
}

// pattern returns the pattern of the receiver's route, or "" if none matches just its address.
func (r *receiver) pattern() string {
	if r.isPattern {
		return r.address
	}
	if pattern, ok := routetable.QuotePattern(r.address); ok {
		return pattern
	}
	return ""
}

// subscription returns the command that adds the receiver's route.
func (r *receiver) subscription() admin.Subscribe {
	return admin.Subscribe{
		Origin:   r.origin(),
		Pattern:  r.pattern(),
		Address:  r.origin(),
		Pick:     r.pick,
		Optional: r.isTap,
		Selector: r.selector,
	}
}

// addRoute registers the receiver and queues the addition of its route. The answer to its attach is
// sent only after the route is added: see conn.Defer. The caller holds the lock.
func (r *receiver) addRoute(command admin.Subscribe) {
	r.hasRoute = true
	r.node.mu.Lock()
	r.node.receivers[r.id] = r
	isDrained := r.markDrained()
	r.node.mu.Unlock()
	if isDrained {
		r.followDrain()
	}
	r.conn.editTable(command, func(err error) {
		if err != nil && r.link != nil {
			r.link.Detach(&engine.LinkError{Condition: wire.CondNotAllowed, Text: err.Error()})
		}
	})
}

// newReceiver makes the outlet of a link for replies. The caller holds the lock, and adds the route.
func (c *conn) newReceiver(l *engine.Link, address string) *receiver {
	return &receiver{
		id:        c.node.nextID.Add(1),
		address:   address,
		private:   true,
		sendQueue: sendQueue{node: c.node, mu: c.transport.Mutex(), conn: c, link: l},
	}
}

// pickOf returns how a receiver shares its address: it gets every message unless it asks for a queue.
func pickOf(src *wire.Source) routetable.Pick {
	if src.DistributionMode == modeMove || slices.Contains(src.Capabilities, capQueue) {
		return routetable.PickAny
	}
	return routetable.PickAll
}

// close returns the copies that the receiver did not get, and queues the withdrawal of its route.
func (r *receiver) close() {
	if r.cursor != nil {
		r.cursor.leave()
	}
	r.sendQueue.close()
	switch {
	case r.toRouter():
		r.node.replies.release(r)
	case r.isContainerReply:
		r.conn.containerLinkEnded(r)
	case r.isDynamic:
		r.node.dynamic.remove(r.address)
	case r.toSite():
		r.node.sites.unsubscribe(r)
	}
	r.node.sites.noteLeaving(r)
	// Unregister the receiver only after its route is gone, so that no route lacks its receiver.
	r.conn.editTable(admin.Withdraw{Origin: r.origin()}, func(error) {
		r.node.mu.Lock()
		delete(r.node.receivers, r.id)
		r.node.mu.Unlock()
		if r.toSite() {
			r.node.sites.forgetOrigin(r.origin())
		}
	})
	if r.joinedName() != nil {
		r.node.hub.Load().removeName(r)
	}
}
