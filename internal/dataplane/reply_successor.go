package dataplane

import (
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A reply link with the right key may come from another process than the node's earlier links. That is
// usually a restart, and the earlier connections are dead. But a clone of the router's disk has the key too.
// So the new link gets the replies at once, and the other process is asked for an echo (AMQP 1.0 part 2,
// 2.7.4). If it answers, two routers have one id. That is reported, and the one that has been connected
// for longer goes first again. The other still gets those of its own replies that the first one rejects.

// isOfOtherProcess reports whether two reply links of one node id lead to different processes.
func (r *receiver) isOfOtherProcess(other *receiver) bool {
	return r.conn.router.Load().process != other.conn.router.Load().process
}

// askOtherProcesses asks for an echo on each link that r's process does not have. The caller holds
// replyRoutes.mu.
func (h *replyHolder) askOtherProcesses(r *receiver) {
	for _, old := range h.own {
		if old.isOfOtherProcess(r) {
			r.node.clock.schedule(old.askForEcho)
		}
	}
}

// askForEcho asks the other end of a reply link for a flow frame. The caller holds no lock.
func (r *receiver) askForEcho() {
	c := r.conn
	c.lock()
	defer c.release()
	if c.replies.link == r {
		c.replies.awaitsEcho = true
		r.link.SendFlow(&wire.Flow{Echo: true})
	}
}

// handleEcho handles a flow frame for a receiver. It may show that a process which seemed to have a
// successor still runs. The caller holds the lock.
func (c *conn) handleEcho(r *receiver) {
	if !c.replies.awaitsEcho || c.replies.link != r {
		return
	}
	c.replies.awaitsEcho = false
	x := &c.node.replies
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.isOwnLink(r, c.peerID) {
		return
	}
	h := x.nodes[c.peerID]
	for _, other := range h.own {
		if other.isOfOtherProcess(r) { // The newest is noted last, and stays. An older one may be dead.
			c.node.noteSameID(c.router.Load(), other.conn.router.Load())
		}
	}
	at := slices.Index(h.own, r)
	isYounger := func(other *receiver) bool { return h.earliestLinkOf(other) > h.earliestLinkOf(r) }
	if slices.ContainsFunc(h.own[at+1:], isYounger) {
		h.own = slices.Delete(h.own, at, at+1)
		c.withdraw(r.origin())
		x.putFirst(h, r)
	}
}

// earliestLinkOf returns the lowest id among the links of r's process. Ids rise with time.
func (h *replyHolder) earliestLinkOf(r *receiver) uint64 {
	id := uint64(math.MaxUint64)
	for _, other := range h.own {
		if !other.isOfOtherProcess(r) {
			id = min(id, other.id)
		}
	}
	return id
}
