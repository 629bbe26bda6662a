package forwarder

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A refused link is reported for as long as its send queue exists, and an idle queue stays for a
// minute. An operator who deletes the route expects the warning to end, so that queue is no longer
// reported, and is retired once it is empty.
// If another route leads to the same target, its next message brings the warning back.

// noteRemovals has the clock abandon the refused queues to which removed routes have led. The caller
// may hold a connection's lock.
func (hs *hopSet) noteRemovals(removed routetable.RouteList) {
	if removed.Len() == 0 {
		return
	}
	var hops []*routetable.Hop
	for r := range removed.All() {
		if !routetable.Configured(r.Origin) || len(hops) == maxForgotten {
			break
		}
		if hop := pick.WrittenMatch(r).Hop; hop != nil {
			hops = append(hops, hop)
		}
	}
	if hops != nil {
		hs.node.clock.schedule(func() { hs.abandonRefused(hops) })
	}
}

// maxForgotten bounds the work for one change. The queues of further routes wait for their idle limit.
const maxForgotten = 1000

func (hs *hopSet) abandonRefused(hops []*routetable.Hop) {
	for _, q := range hs.node.busyQueues() {
		if q.peer == nil || !q.refused.Load() || !slices.ContainsFunc(hops, q.isAt) {
			continue
		}
		q.peer.mu.Lock()
		q.used = false
		q.isAbandoned = true
		q.peer.mu.Unlock()
	}
}

// isAt reports whether a route's address, which may have captures, can lead to a peer's queue.
func (q *sendQueue) isAt(hop *routetable.Hop) bool {
	prefix, _, hasCapture := strings.Cut(hop.Name, "$")
	isTarget := !hop.HasName || hop.Name == q.target || (hasCapture && strings.HasPrefix(q.target, prefix))
	return isTarget && peerKey(hop) == q.peer.key
}
