package dataplane

import "github.com/fingerpost/fingerpost/internal/net/silence"

// A silent peer may only be pausing, so a copy leaves it only for a hop that answers now. Such a standby
// is usually idle, and may not even be connected. The first search then only dials it, and finds it
// late. A search at a later tick finds it answering, or dead.

// standbySearch asks hops whether they answer now, each at most once.
type standbySearch struct {
	answers   map[Outlet]bool
	standby   *planTarget     // the first hop that has answered, or nil
	verdict   silence.Verdict // the verdict on that hop
	isPending bool            // a hop may answer soon, for example because it is being dialled
}

// first returns the first of the targets that answers, or nil. The caller holds no lock.
func (s *standbySearch) first(targets []*planTarget) *planTarget {
	for _, t := range targets {
		answers, isKnown := s.answers[t.outlet]
		if !isKnown {
			v := t.probe()
			answers = v.State == silence.Answering
			s.answers[t.outlet] = answers
			s.isPending = s.isPending || v.State == silence.Late
			if answers && s.standby == nil {
				s.standby = t
				s.verdict = v
			}
		}
		if answers {
			return t
		}
	}
	return nil
}

// probe returns the verdict on a hop, and dials it if necessary. A hop that is down counts as dead,
// and one that is being dialled as late. The caller holds no lock.
func (t *planTarget) probe() silence.Verdict {
	q := t.queue
	if q == nil {
		if !t.present() {
			return silence.Verdict{State: silence.Dead}
		}
		return silence.Verdict{State: silence.Answering}
	}
	isHop := q.peer != nil && q.peer.isHop()
	if isHop { // The plan's queue may have been retired, since a standby is idle.
		q = q.node.hops.queueFor(q.hop, q.queueKey)
	}
	q.mu.Lock()
	defer q.unlock()
	c := q.conn
	if q.peer != nil {
		c = q.peer.conn
	}
	if isHop && !q.isDrained() {
		q.used = true
		q.peer.lastUse = now()
		q.attach()
		q.peer.ensureConnected()
	}
	if !q.Present() {
		return silence.Verdict{State: silence.Dead}
	}
	if c == nil {
		return silence.Verdict{State: silence.Late}
	}
	v := c.transport.Judge()
	if isHop && (q.attachment.askedIn != nil || q.peer.held) {
		v.State = max(v.State, silence.Late)
	}
	return v
}
