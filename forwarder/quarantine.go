package forwarder

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/forwarder/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Some brokers answer one bad message by ending the link, the session or the connection. All copies
// in flight are then in doubt, and to send them again together would repeat the failure and store
// the good ones once more each time. So they go into quarantine: probers (probe.go) send them one at
// a time on connections of their own, while other senders go on by the usual link.
//
// An outage looks like a bad message, and must not become a rejection. A copy is therefore rejected
// only if, alone in flight, it draws an error twice, and the target accepted another message right
// before the second time. Where there is no other message to compare with, time stands in for it.
// A user-id that the hop denies needs no comparison.
//
// The peer's lock guards everything here.

const (
	// maxProbers bounds the extra connections to one peer.
	maxProbers = 4

	// retestAfter is when a copy that failed is sent again, unless another message succeeds sooner.
	retestAfter = 2 * time.Second

	// loneAfter is how long the only copy in doubt has to keep failing to be rejected. It is
	// longer than a short outage, and within the patience of a sender that waits for each outcome.
	loneAfter = 8 * time.Second

	// outageFrom is the number of failures in a row from which a target is taken to be out of order.
	outageFrom = 4
)

// peerQuarantine is a peer's copies in doubt. It exists while there are any.
type peerQuarantine struct {
	p       *peer
	dial    amqp.DialOptions
	groups  []*suspects // in the order of their turns
	targets map[string]*targetRecord
	probers int
	last    quarantine.Refusal // the hop's latest error, for operators
}

// targetRecord is what has lately become of the messages for one target.
type targetRecord struct {
	accepted int   // messages
	failures int   // since the last accepted message
	probeAt  int64 // no probe begins before this time
}

// suspects are the copies in doubt that came by one link and go to one send queue. They still count
// as making that queue busy.
type suspects struct {
	queue  *sendQueue
	from   *inboundLink
	target *targetRecord

	list   []*suspect // in order of arrival
	parked []*Copy    // later copies from the link, which wait so that the order holds

	probing     *suspect // the one that a prober has, or nil
	unreachable int      // probes in a row that got no link
	movedAt     int64    // when the hop last answered one; the others time out from then
}

// suspect is one copy in doubt.
type suspect struct {
	cp        *Copy
	failedAt  int64       // when it last failed alone, or 0
	accepted  int         // targetRecord.accepted at that time
	condition wire.Symbol // of that failure
	errors    int         // failures in a row that a message may be blamed for
	firstAt   int64       // when the first of these was
	compared  bool        // the target accepted another message between its last failure and this probe
}

// leadsToBroker reports whether the node dialled the connection, and not to a Fingerpost router, which
// rejects a bad message instead of ending its link.
func (c *conn) leadsToBroker() bool { return c.peerID == "" && c.dialledBy != nil }

// suspectsMessage reports whether a copy that was in flight or just released may be why the queue's
// link ended by err: the hop said so, or ended the link without a word while the connection stays,
// or a copy is lost for the second time.
func (q *sendQueue) suspectsMessage(session *engine.Session, err error) bool {
	p, c := q.peer, q.c
	if len(q.resend)+len(q.released) == 0 || !c.leadsToBroker() || p.n.draining.Load() {
		return false
	}
	lostTwice := slices.ContainsFunc(q.resend, func(cp *Copy) bool { return cp.extras().attempts > 1 })
	why, wordless := quarantine.RefusalOf(err), err == nil && c.c.Engine.IsOpen()
	return lostTwice || wordless || why.MayBeMessage() && !p.endedForLink(session, why)
}

// isolate takes the copies of a link that has ended into quarantine.
func (q *sendQueue) isolate(copies []*Copy, why quarantine.Refusal) {
	p, c := q.peer, q.c
	if len(copies) == 0 {
		return
	}
	if p.quarantine == nil {
		p.quarantine = &peerQuarantine{p: p, targets: map[string]*targetRecord{}}
	}
	qu := p.quarantine
	qu.dial, qu.last = *c.dialledBy, why
	for _, cp := range copies {
		cp.noteQuarantined()
		s := qu.groupOf(q, cp.in.link)
		s.list = append(s.list, &suspect{cp: cp})
	}
	for qu.probers < min(len(qu.groups), maxProbers) && p.n.start() {
		qu.probers++
		go (&prober{q: qu}).run()
	}
}

func (qu *peerQuarantine) record(q *sendQueue) *targetRecord {
	if qu.targets[q.target] == nil {
		qu.targets[q.target] = &targetRecord{}
	}
	return qu.targets[q.target]
}

func (qu *peerQuarantine) groupOf(q *sendQueue, from *inboundLink) *suspects {
	s := q.suspects[from]
	if s == nil {
		s = &suspects{queue: q, from: from, target: qu.record(q)}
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
		*t = targetRecord{accepted: t.accepted + 1}
	}
}

// keepsOrder reports whether the link's later copies wait for the suspects. They do not once every
// suspect has failed, as it takes their outcomes to judge those, nor during an outage, as they may
// have a standby to go to. A copy that the hop has released has lost its place anyway.
func (s *suspects) keepsOrder() bool {
	return !s.isOutage() && slices.ContainsFunc(s.list, func(x *suspect) bool { return x.failedAt == 0 && x.cp.inDoubt })
}

// isOutage reports whether the target seems to be out of order.
func (s *suspects) isOutage() bool { return s.unreachable > 0 || s.target.failures >= outageFrom }

// failOver ends, during an outage, the copies that the hop has released and another route can take.
func (s *suspects) failOver(over []*Copy) []*Copy {
	if !s.isOutage() {
		return over
	}
	for _, x := range slices.Clone(s.list) {
		if x != s.probing && !x.cp.inDoubt && x.cp.hasAlternative() {
			over = append(over, s.end(x, cause.Released, nil)...)
		}
	}
	return over
}

// holdsBack reports whether a later copy has to wait. One that no credit bounds does not.
func (s *suspects) holdsBack(cp *Copy) bool { return !cp.droppable && s.keepsOrder() }

// park takes a copy that has to wait.
func (s *suspects) park(cp *Copy) {
	cp.in.retainPayload()
	s.parked = append(s.parked, cp)
}

// tidy lets parked copies go on when they may, and forgets a group that is empty.
func (s *suspects) tidy() {
	q := s.queue
	if len(s.list) == 0 {
		if delete(q.suspects, s.from); len(q.suspects) == 0 {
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

// next returns the group whose turn it is, with the copy to probe in its field probing. It returns
// nil if no copy is due.
func (qu *peerQuarantine) next(at int64) *suspects {
	for i, s := range qu.groups {
		if s.probing != nil || at < s.target.probeAt {
			continue
		}
		if s.probing = s.due(at); s.probing != nil {
			qu.groups = append(slices.Delete(qu.groups, i, i+1), s)
			return s
		}
	}
	return nil
}

// due returns the first copy that is untried or can be compared with a success, else the first
// whose pause is over.
func (s *suspects) due(at int64) (retest *suspect) {
	for _, x := range s.list {
		if ready, _ := x.cp.probeState(); !ready {
			continue
		}
		x.compared = x.errors > 0 && s.target.failures == 0 && s.target.accepted > x.accepted
		if x.failedAt == 0 || x.compared {
			return x
		}
		if retest == nil && at-x.failedAt >= int64(retestAfter) {
			retest = x
		}
	}
	return retest
}

// judge takes the result of a probe. It returns the copy if that has its outcome now.
func (qu *peerQuarantine) judge(s *suspects, r probeResult, at int64) (over []*Copy) {
	x, t := s.probing, s.target
	s.probing = nil
	defer s.tidy()
	if !r.sent {
		s.noteUnreachable(at)
		return s.failOver(nil)
	}
	s.unreachable = 0
	switch r.outcome.Kind {
	case wire.StateNone:
		x.cp.inDoubt = true
	case wire.Released:
		if !r.refusal.ByFrame {
			return s.end(x, r.cause, r.outcome.State)
		}
	case wire.Accepted:
		qu.p.noteAccepted(s.queue)
		fallthrough
	default:
		s.movedAt = at
		return s.end(x, r.cause, r.outcome.State)
	}
	qu.last = r.refusal
	if r.refusal.Condition == wire.CondUnauthorizedAccess && x.cp.in.claimsOtherUser(qu.dial.User) {
		s.movedAt = at
		return s.reject(x, r.refusal)
	}
	t.failures++
	t.probeAt = at + int64(min(time.Duration(t.failures-1)*100*time.Millisecond, time.Second))
	x.noteFailure(r.refusal, t, at)
	if x.errors >= 2 && (x.compared || qu.convictsAlone(x, r.refusal, at)) {
		return s.reject(x, r.refusal)
	}
	if !x.cp.hasAttemptLeft() {
		qu.p.recovery.unexplained = x.condition
		return s.end(x, cause.InDoubt, nil)
	}
	x.cp.ensureExtras().attempts++
	return s.failOver(nil)
}

// reject ends a copy that is to blame for the hop's error.
func (s *suspects) reject(x *suspect, why quarantine.Refusal) []*Copy {
	s.queue.n.log.Warn("a message is rejected: it makes its hop end the link", "hop", s.queue.hop.Text, "error", why.Reason)
	return s.end(x, cause.Rejected, cause.Rejection(why.Condition, why.Text))
}

// claimsOtherUser reports whether the message has a user-id that is not the given login. If a broker
// grants the link and then denies access to such a message, the login works and the message is wrong.
func (m *Message) claimsOtherUser(login string) bool {
	raw, ok, err := wire.LookupProperty(m.scan.Properties.Of(m.Payload), "user-id")
	if !ok || err != nil {
		return false
	}
	value, _, _ := wire.ParseValue(raw, nil)
	user, _ := value.([]byte)
	return len(user) > 0 && string(user) != login
}

func (x *suspect) noteFailure(why quarantine.Refusal, t *targetRecord, at int64) {
	x.failedAt, x.accepted, x.condition = at, t.accepted, why.Condition
	if !why.MayBlame() {
		x.errors = 0
	} else if x.errors++; x.errors == 1 {
		x.firstAt = at
	}
}

// convictsAlone reports whether a copy is rejected although no other message shows that the hop
// works. It must be the only copy that waits for the peer and have failed for Node.loneAfter, and
// the message before it must not have failed alike.
func (qu *peerQuarantine) convictsAlone(x *suspect, why quarantine.Refusal, at int64) bool {
	p, s := qu.p, qu.groups[0]
	if len(qu.groups) > 1 || len(s.list) > 1 || s.queue.Busy() > 1 {
		return false
	}
	if at-x.firstAt < int64(p.n.loneAfter) || p.recovery.unexplained == why.Condition || why.SuggestsOutage() {
		return false
	}
	p.recovery.unexplained = why.Condition
	return true
}

// noteUnreachable takes a probe that got no link. A peer that keeps refusing the second connection
// while the first one works gets the copies by that one.
func (s *suspects) noteUnreachable(at int64) {
	s.unreachable++
	s.target.probeAt = at + int64(min(time.Duration(s.unreachable)*250*time.Millisecond, time.Second))
	q := s.queue
	if q.attach(); s.unreachable < 3 || q.l == nil || q.l.Credit() == 0 {
		return
	}
	var copies []*Copy
	for _, x := range s.list {
		copies = append(copies, x.cp)
	}
	s.list, s.parked = nil, append(copies, s.parked...)
}

// end takes a copy out of quarantine with its outcome.
func (s *suspects) end(x *suspect, why cause.Cause, state *wire.State) []*Copy {
	s.list = slices.DeleteFunc(s.list, func(y *suspect) bool { return y == x })
	s.queue.decBusy()
	x.cp.end(why, state)
	return []*Copy{x.cp}
}

// checkSuspects ends the copies in quarantine whose time is over, and adds them to over.
func (q *sendQueue) checkSuspects(at int64, over []*Copy) []*Copy {
	if q.peer == nil {
		return over
	}
	for _, s := range q.suspects {
		s.list = slices.DeleteFunc(s.list, func(x *suspect) bool {
			_, lost := x.cp.probeState()
			if !lost && (x == s.probing || !x.cp.isLate(at, s.movedAt)) {
				return false
			}
			if !lost && x.errors > 0 {
				q.peer.recovery.unexplained = x.condition
			}
			q.decBusy()
			x.cp.timeOut(at)
			over = append(over, x.cp)
			return true
		})
		s.parked, over = q.expire(s.parked, at, s.movedAt, over)
		s.tidy()
	}
	return over
}
