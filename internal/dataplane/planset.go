package dataplane

import (
	"strconv"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable"
)

// planSet finds the plan of a message, and has the caches that all links share.
//
// A plan is cached in one place: in its link, in shared or in byAnswers. It stays valid until the
// routes of a name that it has looked up change, or one of its send queues is replaced. The next
// message then makes a new one, and the clock sweeps the old one out.
//
// A large plan is the exception. The link that has made it also puts it in byAnswers, from where
// other links take it into their own caches. The question that finds it there reads all its routes,
// which would be too slow for every message.
//
// A message's path calls find once, from inboundLink.route. Only a miss reaches makePlan.
type planSet struct {
	node       *Node
	management *plan         // the plan of all management requests
	shared     sharedPlans   // plans by address, for anonymous links except at direct listeners
	byAnswers  sharedPlans   // the decision tree: see plan_questions.go
	branches   atomic.Uint64 // the id of the tree's latest branch
	inLinks    atomic.Int64  // counts the plans in the caches of links

	// changedSince is routetable.Snapshot.ChangedSince; tests replace it.
	changedSince func(s *routetable.Snapshot, generation uint64, name string) bool
}

func (ps *planSet) init(n *Node) {
	ps.node = n
	ps.management = newManagementPlan(n.management)
	ps.changedSince = (*routetable.Snapshot).ChangedSince
}

// find returns the plan for a message's own address or, failing that, for its link's target. It
// makes a new plan only if no cache has one. The caller holds the lock.
func (ps *planSet) find(l *inboundLink, m *Message) *plan {
	return ps.findWithin(ps.node.table.Snapshot(), l, m, maxPlanAttempts)
}

// maxPlanAttempts bounds how often a plan is made again because the table changed meanwhile.
const maxPlanAttempts = 4

// findWithin is find in the latest table, s, with a bound on the number of plans that it makes.
func (ps *planSet) findWithin(s *routetable.Snapshot, l *inboundLink, m *Message, attempts int) *plan {
	if p := ps.findCached(s, l, m); p != nil {
		return p
	}
	return ps.makeAndCache(s, l, m, attempts)
}

func (ps *planSet) makeAndCache(s *routetable.Snapshot, l *inboundLink, m *Message, attempts int) *plan {
	to, hasTo := m.lookupName()
	x := l.conn.inquire(s, m)
	p, depends := ps.makePlan(x, l, string(to), hasTo)
	if attempts > 1 && p.mayHaveLostHop(ps.node, s) {
		return ps.findWithin(ps.node.table.Snapshot(), l, m, attempts-1)
	}
	switch {
	case p.temporary: // It has met a limit, which the next message may not meet.
	case !p.anyName && len(to) > maxPlanName: // Its address is too long to be kept.
	case p.isByAnswers():
		ps.keepByAnswers(x, l, view(to), hasTo, depends.questions, p)
	case hasTo && l.sharesByAddress() && p.isFound(): // Unmatched addresses stay in their link's cache.
		p.isShared = true
		ps.shared.put(l.planScope(), p.name, p)
	default:
		p.isInLink = true
		if p.isLarge {
			ps.keepByAnswers(x, l, view(to), hasTo, depends.questions, p)
		}
		l.cachePlan(p, hasTo)
	}
	return p
}

// mayHaveLostHop reports whether a receiver may have left, with its route, while the plan was made from s.
func (p *plan) mayHaveLostHop(n *Node, s *routetable.Snapshot) bool {
	return p.problem.absentHop != "" && n.table.Snapshot().Generation() != s.Generation()
}

// findCached returns a cached plan that is valid in s or in a later table, or nil.
//
//go:noinline
func (ps *planSet) findCached(s *routetable.Snapshot, l *inboundLink, m *Message) *plan {
	if s.Generation() != l.plans.generation {
		l.handleTableChange(s)
	}
	to, hasTo := m.lookupName()
	if l.repeatsLast(to, hasTo) && l.plans.last.isValid(ps.node, s) {
		return l.plans.last
	}
	return ps.searchCaches(s, l, m, to, hasTo)
}

// searchCaches is findCached for a message that does not repeat the link's previous one.
func (ps *planSet) searchCaches(s *routetable.Snapshot, l *inboundLink, m *Message, to []byte, hasTo bool) *plan {
	if p := l.conn.reader.ahead.planFor(s, m, to, hasTo); p != nil && p.isValid(ps.node, s) {
		return p // plan_prefetch.go has already found it.
	}

	// The next message of a link is usually found in the same way as the one before. So that way is
	// tried first, and the other way second.
	answersFirst := l.plans.last != nil && l.plans.last.isByAnswers()
	if !answersFirst {
		if p := ps.findByAddress(s, l, to, hasTo); p != nil {
			return p
		}
	}
	if p := ps.findByAnswers(l.conn.inquire(s, m), l, view(to), hasTo); p != nil {
		if !p.isByAnswers() { // It is a large plan that another link has made.
			l.cachePlan(p, hasTo)
		}
		return p
	}
	if answersFirst {
		return ps.findByAddress(s, l, to, hasTo)
	}
	return nil
}

// sharesByAddress reports whether the link uses planSet.shared.
func (l *inboundLink) sharesByAddress() bool {
	return !l.hasTarget && !l.conn.client.direct && l.inlet.sharesPlans()
}

// planScope is the same for the links that may share a plan in planSet.shared. Each depth has its own send queues.
func (l *inboundLink) planScope() string {
	if depth := l.handBack.depth; depth > 0 {
		return strconv.Itoa(int(depth))
	}
	return l.inlet.own
}

// findByAddress returns a valid plan that is cached by the address, or nil. It tries the shared cache, and
// then the link's.
func (ps *planSet) findByAddress(s *routetable.Snapshot, l *inboundLink, to []byte, hasTo bool) *plan {
	if hasTo && l.sharesByAddress() {
		if p := ps.shared.get(ps.node, s, l.planScope(), to); p != nil {
			return p
		}
	}
	p := l.plans.noTo
	if hasTo {
		p = l.plans.byTo[string(to)]
	}
	if p == nil || !p.isValid(ps.node, s) {
		return nil
	}
	return p
}

// lookupName returns the address by which a message is looked up before its link's target.
func (m *Message) lookupName() (name []byte, ok bool) {
	if m.extra == nil {
		return m.To()
	}
	if as := m.extra.naming.lookupAs; as != "" {
		return bytesOf(as), true
	}
	return m.routedTo()
}

// planOfAddress returns a plan that becomes invalid if the routes of a pulled message have changed
// since its attempt began. The message's own plan may not be suitable: a plan that serves many
// addresses stays valid when one of those addresses gets its own route. The caller holds the lock.
func (d *delivery) planOfAddress() *plan {
	if d.plan == nil || !d.plan.anyName {
		return d.plan
	}
	c := d.conn
	to, hasTo := d.lookupName()
	p, _ := c.node.plans.makePlan(c.inquire(c.node.table.Snapshot(), &d.Message), d.link, string(to), hasTo)
	p.generation.Store(d.extras().pull.attempt.generation)
	return p
}
