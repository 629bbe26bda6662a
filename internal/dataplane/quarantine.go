package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
)

// Some brokers answer one bad message by ending the link, the session or the connection. All copies
// in flight are then in doubt. Resending them together would repeat the failure, and would store
// the good messages once more each time. They therefore go into quarantine: probers
// (quarantine_probe.go) send them one at a time on separate connections, while other senders keep
// using the usual link.
//
// For example, the broker detaches the link with an error while A, B and C are in flight. Sent alone,
// A is accepted, B ends the probe's link, and C is accepted. B is probed again, fails again, and is
// rejected. Had all three failed, it would have been an outage, and none would have been rejected.
//
// Package quarantine chooses the copy to probe, and gives the verdict.
//
// The peer's lock guards everything here.

// maxProbers bounds the extra connections to one peer.
const maxProbers = 4

// peerQuarantine is a peer's copies in doubt. It exists while there are any.
type peerQuarantine struct {
	peer    *peer
	dial    amqp.DialOptions
	groups  []*suspects // kept in round-robin order
	targets map[string]*quarantine.Target
	probers int
	last    quarantine.Refusal // the hop's latest error, for operators
}

// suspects are the copies in doubt that arrived on one link and go to one send queue. They still
// count toward that queue's busy count.
type suspects struct {
	quarantine.Group[*Copy]
	queue  *sendQueue
	from   *inboundLink
	parked []*Copy // later copies from the link, which wait so that the order holds
}

type suspect = quarantine.Suspect[*Copy]

// leadsToBroker reports whether the node dialled the connection, and the peer is not a Fingerpost
// router. A router rejects a bad message instead of ending its link.
func (c *conn) leadsToBroker() bool { return !c.claimsRouter() && c.dialledBy != nil }

// suspectsMessage reports whether a copy that was in flight or just released may be why the queue's
// link ended with err. That is so if the hop's error suggests it, if the hop ended the link without
// an error while the connection stays open, or if a copy is lost for the second time.
func (q *sendQueue) suspectsMessage(session *engine.Session, err error) bool {
	p := q.peer
	c := q.conn
	if len(q.resend)+len(q.released) == 0 || !c.leadsToBroker() || p.node.draining.Load() {
		return false
	}
	lostTwice := slices.ContainsFunc(q.resend, func(cp *Copy) bool { return cp.extras().attempts > 1 })
	why := quarantine.RefusalOf(err)
	wordless := err == nil && c.transport.Engine.IsOpen()
	return lostTwice || wordless || (why.MayBeMessage() && !p.endedForLink(session, why))
}

// isolate takes the copies of a link that has ended into quarantine.
func (q *sendQueue) isolate(copies []*Copy, why quarantine.Refusal) {
	p := q.peer
	c := q.conn
	if len(copies) == 0 {
		return
	}
	if p.quarantine == nil {
		p.quarantine = &peerQuarantine{peer: p, targets: map[string]*quarantine.Target{}}
	}
	qu := p.quarantine
	qu.dial = *c.dialledBy
	qu.last = why
	for _, cp := range copies {
		cp.noteQuarantined()
		s := qu.groupOf(q, cp.delivery.link)
		s.List = append(s.List, &suspect{Copy: cp})
	}
	for qu.probers < min(len(qu.groups), maxProbers) && p.node.start((&prober{quarantine: qu}).run) {
		qu.probers++
	}
}

func (qu *peerQuarantine) record(q *sendQueue) *quarantine.Target {
	if qu.targets[q.target] == nil {
		qu.targets[q.target] = &quarantine.Target{}
	}
	return qu.targets[q.target]
}

func (qu *peerQuarantine) groupOf(q *sendQueue, from *inboundLink) *suspects {
	s := q.suspects[from]
	if s == nil {
		s = &suspects{queue: q, from: from, Group: quarantine.Group[*Copy]{Target: qu.record(q)}}
		if q.suspects == nil {
			q.suspects = map[*inboundLink]*suspects{}
		}
		q.suspects[from] = s
		qu.groups = append(qu.groups, s)
	}
	return s
}

// noteAccepted records that the hop accepted a message for the target of a send queue.
func (p *peer) noteAccepted(q *sendQueue) {
	if p.recovery.unexplained != "" {
		p.recovery.unexplained = ""
	}
	if p.quarantine == nil {
		return
	}
	if t := p.quarantine.targets[q.target]; t != nil {
		t.NoteAccepted()
	}
}

// keepsOrder reports whether the link's later copies wait for the suspects. They stop waiting once
// every suspect has failed, because the later copies' outcomes are needed to judge the suspects.
// They also do not wait during an outage, because they may have a standby to go to. They never wait
// for a suspect that the hop has released, since a release already breaks the order.
func (s *suspects) keepsOrder() bool {
	return !s.IsOutage() && slices.ContainsFunc(s.List, func(x *suspect) bool { return !x.HasFailed() && x.Copy.extras().inDoubt })
}

// failOver ends the suspects that another route of their group should take, and appends them to over.
// There are two cases:
//
//   - The target has an outage. The suspects that the hop has released move, since it does not have them.
//   - A suspect has failed over to this hop, which is now unreachable too. Every suspect that may leave
//     while in doubt then moves, since the earlier hop may be back.
func (s *suspects) failOver(over []*Copy) []*Copy {
	hasFailedInTurn := s.queue.peer.isUnreachable() && slices.ContainsFunc(s.List, wasLostOnceAtEachHop)
	for _, x := range slices.Clone(s.List) {
		switch c := x.Copy; {
		case x == s.Probing:
		case s.IsOutage() && !c.extras().inDoubt && c.hasAlternative():
			over = append(over, s.end(x, cause.Released, nil)...)
		case hasFailedInTurn && c.mayLeaveInDoubt(hopIsUnreachable) && c.hasAlternative():
			over = append(over, s.end(x, cause.Returned, nil)...)
		}
	}
	return over
}

// wasLostOnceAtEachHop reports whether two hops in turn have failed with the copy. They may have a common
// cause, and only the first may return. After a third loss the copy stays, so that probes can judge it.
func wasLostOnceAtEachHop(x *suspect) bool {
	return x.Copy.extras().hasMoved && x.Copy.extras().attempts == 2
}

// holdsBack reports whether a later copy has to wait. A copy that no credit covers does not.
func (s *suspects) holdsBack(cp *Copy) bool { return !cp.droppable && s.keepsOrder() }

// park holds a later copy until the suspects are resolved.
func (s *suspects) park(cp *Copy) {
	cp.delivery.copyPayload()
	s.parked = append(s.parked, cp)
}

// tidy requeues the parked copies once they need not wait, and removes the group if it is empty.
func (s *suspects) tidy() {
	q := s.queue
	if len(s.List) == 0 {
		delete(q.suspects, s.from)
		if len(q.suspects) == 0 {
			q.suspects = nil
		}
		qu := q.peer.quarantine
		qu.groups = slices.DeleteFunc(qu.groups, func(x *suspects) bool { return x == s })
	}
	if !s.keepsOrder() {
		q.requeue(s.parked)
		s.parked = nil
		q.attach()
		q.sendWaiting()
	}
}

// next returns the group whose turn it is, with the copy to probe in its field Probing. It returns
// nil if no copy is due.
func (qu *peerQuarantine) next(at int64) *suspects {
	for i, s := range qu.groups {
		if s.Pick(at, func(cp *Copy) bool { ready, _ := cp.probeState(); return ready }) {
			qu.groups = append(slices.Delete(qu.groups, i, i+1), s)
			return s
		}
	}
	return nil
}

// judge handles the result of a probe, and returns the copies that now have their outcome.
func (qu *peerQuarantine) judge(s *suspects, r probeResult, at int64) (over []*Copy) {
	p := qu.peer
	q := s.queue
	x := s.Probing
	defer s.tidy()
	if r.sent && r.outcome.Kind == wire.StateNone {
		x.Copy.ensureExtras().inDoubt = true
	}
	verdict := s.Judge(quarantine.Probe{
		Sent: r.sent, Outcome: r.outcome.Kind, Refusal: r.refusal,
		OtherUser:   x.Copy.delivery.claimsOtherUser(qu.dial.User),
		LastAttempt: !x.Copy.hasAttemptLeft(),
		Alone:       len(qu.groups) == 1 && len(s.List) == 1 && q.Busy() <= 1,
	}, &p.recovery.unexplained, at)
	if r.sent && verdict != quarantine.Answered {
		qu.last = r.refusal
	}
	switch verdict {
	case quarantine.Answered:
		if r.outcome.Kind == wire.Accepted {
			p.noteAccepted(q)
		}
		return s.end(x, r.cause, r.outcome.State)
	case quarantine.Guilty:
		p.node.log.Warn("poison message rejected: it makes its hop close the link", "hop", q.hop.Text, "error", r.refusal.Reason)
		return s.end(x, cause.Rejected, cause.Rejection(r.refusal.Condition, r.refusal.Text))
	case quarantine.GiveUp:
		return s.end(x, cause.InDoubt, nil)
	case quarantine.Retry:
		x.Copy.ensureExtras().attempts++
	case quarantine.Unsent, quarantine.Unreachable:
		q.attach()
		if verdict == quarantine.Unreachable && q.link != nil && q.link.Credit() > 0 {
			s.useUsualLink()
		}
	}
	return s.failOver(nil)
}

// claimsOtherUser reports whether the message has a user-id that is not the given login.
func (m *Message) claimsOtherUser(login string) bool {
	raw, _, _ := wire.LookupProperty(m.scan.Properties.Of(m.Payload), "user-id")
	user, _ := textOf(raw)
	return len(user) > 0 && string(user) != login
}

// useUsualLink parks the suspects, so that tidy queues them again. It is for a peer that keeps
// refusing a probe connection while the main connection works.
func (s *suspects) useUsualLink() {
	var copies []*Copy
	for _, x := range s.List {
		copies = append(copies, x.Copy)
	}
	s.List = nil
	s.parked = append(copies, s.parked...)
}

// end takes a copy out of quarantine with its outcome.
func (s *suspects) end(x *suspect, why cause.Cause, state *wire.State) []*Copy {
	s.List = slices.DeleteFunc(s.List, func(y *suspect) bool { return y == x })
	s.queue.decBusy()
	x.Copy.end(why, state)
	return []*Copy{x.Copy}
}

// checkSuspects ends the copies in quarantine that have timed out, and appends them to over.
func (q *sendQueue) checkSuspects(at int64, over []*Copy) []*Copy {
	if q.peer == nil {
		return over
	}
	for _, s := range q.suspects {
		s.List = slices.DeleteFunc(s.List, func(x *suspect) bool {
			_, lost := x.Copy.probeState()
			if x == s.Probing || (!lost && !q.isLateAside(x.Copy, at, s.MovedAt)) {
				return false
			}
			if condition, ok := x.Accusation(); ok && !lost {
				q.peer.recovery.unexplained = condition
			}
			q.decBusy()
			q.timeOut(x.Copy, at)
			over = append(over, x.Copy)
			return true
		})
		s.parked, over = q.expire(s.parked, at, s.MovedAt, over)
		s.tidy()
	}
	return over
}
