package dataplane

import (
	"math"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// idleConsumers remembers, for one tick, which consumers are idle. In a pool with a backlog every queue
// looks for a competitor, and few find one. If each of them read the whole pool, a tick would cost the square
// of its size. A consumer that becomes idle during the tick is found at the next.
type idleConsumers struct {
	pools  map[string]poolCredit        // by the consumers' pattern
	groups map[*planGroup][]*planTarget // the idle targets
}

// poolCredit describes the consumers of a pattern in the present table.
type poolCredit struct {
	withCredit []*routetable.Route // in table order
	hubRoute   uint64              // the id of the route by which the hub of this site competes, or 0
	elsewhere  bool                // another member may have a consumer with credit
}

func newIdleConsumers() *idleConsumers {
	return &idleConsumers{pools: map[string]poolCredit{}, groups: map[*planGroup][]*planTarget{}}
}

// poolOf describes the pool of a queue's consumer. The caller holds the queue's lock.
func (s *idleConsumers) poolOf(q *sendQueue) poolCredit {
	if !q.competes || q.link == nil {
		return poolCredit{}
	}
	pattern := q.link.Context.(*receiver).pattern()
	pool, isKnown := s.pools[pattern]
	if isKnown {
		return pool
	}
	routes, _ := q.node.table.Snapshot().RowsOf(pattern, math.MaxInt)
	for _, r := range routes {
		if t := q.consumerAt(r); t.isIdleWithCredit() {
			pool.withCredit = append(pool.withCredit, r)
		}
		if r.IsOfJoin() && r.Pick == routetable.PickAny {
			pool.hubRoute = r.ID
		}
		if name, isRemote := strings.CutPrefix(r.Origin, routetable.OriginMember); isRemote {
			in := q.node.cluster.remoteInterest(name)
			pool.elsewhere = pool.elsewhere || (in != nil && in.hasCredit.Load())
		}
	}
	s.pools[pattern] = pool
	return pool
}

// isIdleWithCredit reports whether a target is idle and, if it is a consumer here, has credit to spare.
func (t *planTarget) isIdleWithCredit() bool {
	return t.isIdle() && (t.consumer == nil || t.consumer.spareCredit.Load() > 0)
}

// hasIdleTarget reports whether a search of a group could find a competitor.
func (s *idleConsumers) hasIdleTarget(g *planGroup) bool {
	idle, isKnown := s.groups[g]
	if !isKnown {
		for i := range g.targets {
			if t := &g.targets[i]; t.isIdle() {
				idle = append(idle, t)
			}
		}
	}
	for len(idle) > 0 && !idle[0].isIdle() { // It has got a copy since.
		idle = idle[1:]
	}
	s.groups[g] = idle
	return len(idle) > 0
}
