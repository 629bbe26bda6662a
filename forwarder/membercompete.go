package forwarder

import (
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// Competing consumers may be attached at several members. A message should go to one that can take
// it at once, and preferably without crossing to another member. So least-busy adds penalties to
// their loads:
//
//	consumer                  load
//	here, with credit         its copies
//	elsewhere, with credit    its copies + elsewhereLoad
//	anywhere, without credit  its copies + elsewhereLoad + noCreditLoad
//
// A local consumer with credit therefore always wins. The penalty for having no credit is small
// because members announce their credit only at each tick, and a consumer that asks for one message
// at a time is without credit most of the time.

// These are the penalties.
const (
	elsewhereLoad = 1 << 24
	noCreditLoad  = 32
)

// loadInCluster returns the load by which a target is chosen, if its group has byCredit set. b may
// be nil.
func (t *planTarget) loadInCluster(b *batch) int {
	if t.member != nil {
		return t.member.first.load()
	}
	chosen := b.count(t)
	if t.consumer != nil {
		return t.consumer.load(chosen)
	}
	return elsewhereLoad + t.busy() + chosen
}

func (in *remoteInterest) load() int {
	if in.hasCredit.Load() {
		return elsewhereLoad + in.Busy()
	}
	return elsewhereLoad + noCreditLoad + in.Busy()
}

// load returns the load of a competing consumer. coming is the number of copies already chosen for
// it.
func (r *receiver) load(coming int) int {
	if int(r.spareCredit.Load()) > coming {
		return r.Busy() + coming
	}
	return elsewhereLoad + noCreditLoad + r.Busy() + coming
}

// isIdle reports whether a target would send a copy at once. Any goroutine may call it.
func (t *planTarget) isIdle() bool {
	if t.member != nil {
		return t.member.first.Present() && t.member.first.hasCredit.Load()
	}
	return t.queue != nil && t.queue.isIdle()
}

// maxRivalRoutes bounds the routes of one pattern that hasRivalElsewhere reads.
const maxRivalRoutes = 1024

// hasRivalElsewhere reports whether another member may have a consumer with credit that competes
// with this queue's consumer. The caller holds the lock.
func (q *sendQueue) hasRivalElsewhere() bool {
	if !q.competes || q.link == nil || q.node.cluster.membership.Load() == nil {
		return false
	}
	routes, ok := q.node.table.Snapshot().RowsOf(q.link.Context.(*receiver).pattern(), maxRivalRoutes)
	for _, r := range routes {
		if name, isRemote := strings.CutPrefix(r.Origin, routetable.OriginMember); isRemote {
			if in := q.node.cluster.remoteInterest(name); in != nil && in.hasCredit.Load() {
				return true
			}
		}
	}
	return !ok
}

// mayHandBack reports whether the copy came from a member that has other consumers for it, and that
// awaits its outcome.
func (c *Copy) mayHandBack() bool { return c.delivery.plan.hasRivals && !c.delivery.wantsNoOutcome() }
