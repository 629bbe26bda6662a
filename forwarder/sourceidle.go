package forwarder

import "time"

// A broker may give a queue to one consumer at a time, and a link without credit keeps that place. With
// Source.DetachWhenIdle, a source that has no receiver gives up its link and keeps its connection.
const (
	// detachAfter spares the link a receiver that only reconnects.
	detachAfter = 2 * time.Second

	// detachHoldingAfter applies while messages are held, since the detach costs each a redelivery.
	detachHoldingAfter = 30 * time.Second
)

// checkIdle detaches the link of a source that has no receiver, and attaches it again when there is one.
// The caller holds the lock.
func (s *source) checkIdle(at int64) {
	if !s.config.DetachWhenIdle || s.isRetired() || !s.attached && s.idleLink == nil {
		s.idleSince = 0
		return
	}
	if s.pause != nil || !s.lacksReceiver() {
		if l := s.idleLink; l != nil {
			s.attach(l.c)
		}
		s.idleSince = 0
		return
	}
	if s.idleSince == 0 {
		s.idleSince = at
	}
	idle := time.Duration(at - s.idleSince)
	if l := s.link; l != nil && l.credit.inFlight == len(s.held()) && (idle >= detachHoldingAfter || idle >= detachAfter && len(s.held()) == 0) {
		s.n.log.Info("source detached until it has a receiver", "source", s.config.Name, "held", len(s.held()))
		s.idleLink = l
		l.l.Detach(nil)
	}
}
