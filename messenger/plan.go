package messenger

import (
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// A plan saves the puts to one address their lookup, the search for their send queues, and the
// memory of their destinations. It is kept only if the table and the states of the hops alone have
// decided it. Each tick outdates all plans, so that lookups keep asking for the hops in use.
type plan struct {
	address      string
	generation   uint64 // the table's
	epoch        uint64
	destinations []destination // shared by the copies, and never changed
}

// planCache holds the plans of recent addresses. A new plan replaces the one in its slot.
type planCache struct {
	seed  maphash.Seed
	epoch atomic.Uint64
	slots [256]atomic.Pointer[plan]
}

// outdate is called after the state of a hop has changed.
func (c *planCache) outdate() { c.epoch.Add(1) }

// plan returns a destination for each copy of a message that is put. request is nil except for a
// reply. With an error, it returns only optional destinations.
func (x *lookup) plan(request *Delivery) ([]destination, error) {
	m := x.messenger
	table := m.routes.Snapshot()
	epoch := m.plans.epoch.Load()
	slot := &m.plans.slots[maphash.String(m.plans.seed, x.address)%uint64(len(m.plans.slots))]
	isOrdinary := !x.isPeersChoice && x.message.sections.HasTo
	if p := slot.Load(); isOrdinary && p.isFor(x.address, table.Generation(), epoch) {
		return p.destinations, nil
	}
	found, mayVary := x.resolve(pick.Resolver{Table: table})
	if request != nil && request.isReplyDiverted(found) {
		found = slices.DeleteFunc(found, destination.isRequired)
	}
	if !slices.ContainsFunc(found, destination.isRequired) {
		to, err := x.withoutRoute(request)
		if err != nil {
			return forCopies(found), err
		}
		found = append(found, to)
	}
	found = forCopies(found)
	if isOrdinary && !mayVary {
		for i := range found {
			found[i].queue, _ = m.queueOf(&found[i], x) // After an error, each copy asks again.
		}
		slot.Store(&plan{x.address, table.Generation(), epoch, found})
	}
	return found, nil
}

func (p *plan) isFor(address string, generation, epoch uint64) bool {
	isCurrent := p != nil && p.generation == generation && p.epoch == epoch
	return isCurrent && p.address == address
}

// withoutRoute returns the destination of a message that no required route matches.
func (x *lookup) withoutRoute(request *Delivery) (destination, error) {
	if request != nil && request.link.conn.endpoint != nil {
		return request.link.conn.endpoint.anonymousDestination(), nil
	}
	return x.itself()
}

// forCopies keeps, in place, the destinations that get a copy.
func forCopies(found []destination) []destination {
	return distinct(slices.DeleteFunc(found, destination.isNull))
}
