package move

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

const (
	// emptyFor is how long a backlog must stay 0 before the queue counts as empty. A single count
	// may miss a message that is in transit.
	emptyFor = time.Second

	// heldFor is how long receivers may hold unsettled messages without progress before the
	// operator is told.
	heldFor = 30 * time.Second
)

// activity tracks the receivers at the old broker from one poll to the next.
type activity struct {
	last      survey.End
	polledAt  time.Time
	changedAt time.Time     // when the receivers last received or settled a message
	idle      time.Duration // how long they have had credit since changedAt
}

func (x *activity) update(e survey.End, at time.Time) {
	switch {
	case x.polledAt.IsZero(), e.Messages != x.last.Messages, e.Unsettled != x.last.Unsettled:
		x.changedAt = at
		x.idle = 0
	case e.WithoutCredit == 0 || e.Polls != x.last.Polls:
		x.idle += at.Sub(x.polledAt)
	}
	x.last = e
	x.polledAt = at
}

// emptying holds the state of an address during the step Empty.
type emptying struct {
	empty stopwatch // runs while the old queue looks empty
	// goal is the consumed count at which the receivers have taken the first counted backlog. It is
	// 0 if no backlog was counted.
	goal uint64
}

// judgeEmpty decides whether the receivers of an address may leave, and otherwise what they wait for.
func (r *Run) judgeEmpty(v view, a *Address, s *state, at time.Time) {
	if feeders := v.awaitFeeders(a); !feeders.IsZero() {
		s.emptying = emptying{}
		s.receivers.idle = 0
		s.status.WaitsFor = feeders
		return
	}
	count := s.status.Backlog
	hasBacklog := count != nil && *count > 0
	hasAbsentees := a.Kind == survey.Topic && (len(v.seen.absentSubscribers(a)) > 0 || len(r.unseenSubscribers(a)) > 0)
	isUnread := !a.IsCarried() && r.request.accepts(NoReceiver) && !v.seen.hasReceivers(a, r.request.Quiet)
	s.isAbandoned = hasBacklog && (isUnread || (hasAbsentees && r.request.accepts(AbsentSubscriber)))
	awaitedQuiet := wait(forQuiet, r.request.Quiet.String())

	switch {
	case a.Left == Delay, a.IsCarried() && r.skipsEmpty(v, a, s):
		s.isEmpty = true
		s.status.Step = Senders
		s.status.WaitsFor = Wait{}
	case a.IsCarried() && (count == nil || hasBacklog || !s.status.WaitsFor.IsZero()):
		s.empty = stopwatch{}
		s.isEmpty = s.hasTakenBacklog() || (s.receivers.idle >= r.request.Quiet && v.seen.hasReceivers(a, r.request.Quiet))
		s.status.WaitsFor = awaitedQuiet
		if hasBacklog && s.status.Scheduled < *count {
			s.status.WaitsFor = wait(forBacklog)
		}
	case s.isAbandoned, !a.IsCarried() && r.goesWithoutCount(a, s):
		s.status.WaitsFor = v.awaitSettled(a)
		s.waitUnchanged(at, r.request.Quiet, awaitedQuiet)
		s.isEmpty = s.isEmpty && at.Sub(s.receivers.changedAt) >= r.request.Quiet
	case count == nil:
		s.empty = stopwatch{}
		s.status.WaitsFor = wait(forCount, s.backlog.Reason)
	default:
		s.waitUnchanged(at, emptyFor, wait(forStayingEmpty))
	}
}

// waitUnchanged marks the address as empty once it has had no other reason to wait for the given
// period. Until then, its status shows awaited.
func (s *state) waitUnchanged(at time.Time, period time.Duration, awaited Wait) {
	if !s.status.WaitsFor.IsZero() {
		s.empty = stopwatch{}
		return
	}
	s.isEmpty = s.empty.elapsed(at) >= period
	s.status.WaitsFor = awaited
}

// hasTakenBacklog reports whether the receivers have consumed as many messages as were first
// counted. This test is needed because a queue that senders outside the move keep filling never
// becomes empty.
func (s *state) hasTakenBacklog() bool {
	return s.goal > 0 && s.receivers.last.Consumed() >= s.goal
}

// skipsEmpty reports whether the step Empty can be skipped, because waiting for an empty queue
// would not preserve message order anyway. That is so if the queue has no receiver, or if neither
// it nor its feeders have senders. After a restart of the router, skipsEmpty reports false until
// the router has had time to see its clients again.
func (r *Run) skipsEmpty(v view, a *Address, s *state) bool {
	patience := r.request.Quiet
	if !r.request.accepts(Young) {
		patience = max(patience, r.request.Observed)
	}
	if s.mayBeForgotten && v.seen.age() < patience {
		return false
	}
	return !v.seen.hasReceivers(a, r.request.Quiet) || !r.hasSenders(a)
}

// hasSenders reports whether an address or one of its feeders has had senders.
func (p *Plan) hasSenders(a *Address) bool {
	return slices.ContainsFunc(p.order.feedersOf(a), func(feeder *Address) bool { return len(p.seen.of(feeder.Name).Senders) > 0 })
}

// goesWithoutCount reports whether the move continues without a message count, because the operator
// has accepted that. If the broker has given a count before, the move waits for the next count.
func (r *Run) goesWithoutCount(a *Address, s *state) bool {
	isElsewhere := a.isInOtherVirtualHost && r.request.accepts(VirtualHost)
	isDown := r.isUndescribed(a) && r.request.accepts(NodeDown)
	isAccepted := r.request.accepts(NoCount) || isElsewhere || isDown
	return !s.hasCounted && isAccepted
}

// Holdup is a client's connection whose unsettled messages have long delayed the move of an
// address.
type Holdup struct {
	survey.Holder
	Address string
}

// Holdups returns the connections that the operator may close. Their messages then return to the old queue.
func (r *Run) Holdups() (all []Holdup) {
	for _, a := range r.Addresses {
		s := r.states[a]
		isWaiting := s.status.Step == Empty || s.status.Step == Receivers
		if x := &s.receivers; isWaiting && x.polledAt.Sub(x.changedAt) >= heldFor {
			for _, h := range x.last.Holders {
				all = append(all, Holdup{h, a.Name})
			}
		}
	}
	return all
}

// TimeToEmpty returns how long the consumers of an address need for its backlog, at their pace so far.
// It returns 0 if that is not known, or the move will not wait for it.
func (p *Plan) TimeToEmpty(a *Address) time.Duration {
	receivers := p.seen.receiversOf(a)
	count := p.seen.countOf(a, p.Backlogs[a.Name])
	isSkipped := a.Stays() || (a.IsCarried() && !p.hasSenders(a))
	if isSkipped || count == nil || receivers.Consumers() == 0 || receivers.Pace() == 0 {
		return 0
	}
	const longest = 1e9 // seconds; a Duration overflows at about nine times that
	return time.Duration(min(float64(*count)/receivers.Pace(), longest)+0.5) * time.Second
}
