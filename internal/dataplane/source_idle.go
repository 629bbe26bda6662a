package dataplane

import "time"

// A broker may give a queue to one consumer at a time, and a link without credit still occupies
// that place. With Source.DetachWhenIdle, a source that has no receiver detaches its link and keeps
// its connection.
//
// For example, two routers pull from a queue with a single active consumer, and the last receiver at
// the active router leaves. After 2 s that router detaches, and the broker turns to the other one.
// When a receiver is back, the first router attaches again.

const (
	// detachAfter is how long the link stays attached without a receiver, so that a receiver that
	// merely reconnects causes no detach.
	detachAfter = 2 * time.Second

	// detachHoldingAfter applies while a broker's messages are held, since the detach costs each a redelivery.
	detachHoldingAfter = 30 * time.Second
)

// checkIdle detaches the link of a source that has no receiver, and attaches it again when there is one.
// The caller holds the lock.
func (s *source) checkIdle(at int64) {
	if !s.config.DetachWhenIdle || s.isRetired() || (!s.attached && s.idleLink == nil) {
		s.idleSince = 0
		return
	}
	if s.pause != nil || !s.lacksReceiver() {
		if l := s.idleLink; l != nil {
			s.attach(l.conn)
		}
		s.idleSince = 0
		return
	}
	if s.idleSince == 0 {
		s.idleSince = at
	}
	idle := time.Duration(at - s.idleSince)
	if s.link == nil || s.awaitsOutcomes() {
		return
	}
	costsRedelivery := len(s.held()) > 0 && !s.peer.isRouter.Load()
	if idle >= detachHoldingAfter || (idle >= detachAfter && !costsRedelivery) {
		s.node.log.Info("source detached until it has a receiver", "source", s.config.Name, "held", len(s.held()))
		s.detachUntilNeeded()
	}
}
