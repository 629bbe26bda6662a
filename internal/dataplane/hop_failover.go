package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"

// When a hop goes down, its unsent copies take their groups' next routes at once. A copy in doubt was
// in flight when the link broke, so moving it may double it. It waits for one dial: a hop that has only
// lost its connection gets the copy again, and one that has crashed loses it to the standby.

// outage says why a hop takes no copies.
type outage uint8

const (
	hopIsInterrupted outage = iota // the hop has lost its connection, refuses the link, or is blocked
	hopIsUnreachable               // the latest dial has failed at all the hop's addresses
	hopIsSilent                    // the hop's own idle timeout has closed the connection
)

// failOver is called for a hop that is down or blocked. It removes from the queue each copy that
// another route of its group could deliver now. The other copies wait for the hop to recover, and
// their unreachable standbys are dialled, since one may have returned after its last check. The
// caller holds no lock.
func (q *sendQueue) failOver(why outage) {
	standbys := map[*peer]*planTarget{}
	q.mu.Lock()
	moved := q.removeIf(nil, func(cp *Copy) bool {
		if cp.extras().inDoubt && !cp.mayLeaveInDoubt(why) {
			return false
		}
		if cp.hasAlternative() {
			cp.end(cause.Returned, nil)
			return true
		}
		for t := range cp.alternatives {
			if t.queue != nil && t.queue.peer != nil {
				standbys[t.queue.peer] = t
			}
		}
		return false
	})
	q.unlock()
	q.node.settle(moved)
	for p, t := range standbys {
		if p.isUnreachable() {
			p.hurryRedial()
			t.probe()
		}
	}
}

// mayLeaveInDoubt reports whether a copy that its hop may have goes to another route now.
func (c *Copy) mayLeaveInDoubt(why outage) bool {
	switch why {
	case hopIsSilent:
		return true
	case hopIsUnreachable:
		return c.delivery.link.source() == nil // A source loses nothing by waiting.
	}
	return false // The hop may answer on its next link.
}
