package dataplane

import (
	"cmp"
	"strconv"
)

// A carrier is a source that sends the messages of a moved queue from the old broker to the new
// broker. It has one rule: a message leaves the old queue only when another broker has accepted it.
// The router therefore makes no decision about a carried message. It detects no loop, makes no dead
// letter, and lets no message expire.
//
// Without loop detection, nothing would stop a message that returns to its queue. A carrier
// therefore has a link only while its name (Source.To) leads to another broker. At other times the
// queue's own consumers get the messages.

// isCarrier reports whether the link belongs to a carrier.
func (l *inboundLink) isCarrier() bool {
	s := l.source()
	return s != nil && s.config.Carry
}

// missingForCarrier returns what a plan lacks for a carrier to use it, or "". Every path through
// the plan must require a broker. A fallback route does not qualify, since it is meant for
// unforeseen names.
func (s *source) missingForCarrier(p *plan) string {
	needsBroker := false
	mayAvoidBroker := false
	for _, t := range p.targets {
		isBroker := t.hop.IsDialled()
		switch {
		case isBroker && t.hop.HasServerOf(&s.peer.endpoint):
			return "a route that leads " + strconv.Quote(s.config.To) + " away from its own broker"
		case t.optional, t.outlet == nil:
		case isBroker:
			needsBroker = true
		case t.inPickOneGroup:
			mayAvoidBroker = true
		}
	}
	if !needsBroker || mayAvoidBroker || p.hasFallback || p.isRefused() {
		return "a route from " + strconv.Quote(s.config.To) + " to another broker"
	}
	return ""
}

// missingForLink returns what a carrier lacks in order to have a link now. It returns "" if nothing
// is lacking, and for any other source. The caller holds the lock.
func (s *source) missingForLink() string {
	if !s.config.Carry {
		return ""
	}
	return s.missingForCarrier(s.node.plans.find(cmp.Or(s.link, s.idleLink), &s.blank))
}

// checkCarrier attaches or detaches a carrier's link, as the table demands. The detach waits for the
// outcomes of the copies that were sent, as a retired source does. The caller holds the lock.
func (s *source) checkCarrier(at int64) {
	if s.isRetired() || (!s.attached && s.idleLink == nil) {
		return
	}
	missing := s.missingForLink()
	if s.idleLink != nil {
		if missing == "" && !s.peer.isRenewing {
			s.attach(s.idleLink.conn)
		}
		return
	}
	if missing == "" {
		s.strandedAt.Store(0)
		return
	}
	if s.strandedAt.CompareAndSwap(0, at) {
		s.node.clock.scheduleWithdrawal()
	}
	if !s.awaitsOutcomes() || at-s.strandedAt.Load() > int64(retireGrace) {
		s.node.log.Info("carrier detached", "source", s.config.Name, "waitingFor", missing)
		s.detachUntilNeeded()
	}
}
