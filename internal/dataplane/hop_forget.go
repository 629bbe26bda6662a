package dataplane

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

// noteRemovals has the clock abandon the refused queues to which removed or replaced routes have led.
// The caller may hold a connection's lock.
func (hs *hopSet) noteRemovals(change routetable.ChangeLists) {
	table := hs.node.table.Snapshot()
	var hops []*routetable.Hop
	for _, routes := range []routetable.RouteList{change.Removed, change.Before} {
		if routes.Len() == 0 || routes.Len() > maxForgotten {
			continue
		}
		for r := range routes.All() {
			if !routetable.Configured(r.Origin) {
				continue
			}
			successor := table.Row(r.ID)
			if hop := pick.WrittenMatch(r).Hop; hop != nil && (successor == nil || successor.Address != r.Address) {
				hops = append(hops, hop)
			}
		}
	}
	if hops != nil {
		hs.node.clock.schedule(func() { hs.abandonRefused(hops) })
	}
}

// maxForgotten bounds the work for one change. The queues of a larger one wait for their idle limit.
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
