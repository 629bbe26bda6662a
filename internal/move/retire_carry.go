package move

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// This file has the step Carry of a retirement, up to the point where all queues look empty.
// retire_confirm.go has the rest of the step.

const (
	// stuckAfter is how long a carrier with messages to carry may make no progress, and how long
	// the left queues may go without shrinking, before the run stops with an error.
	stuckAfter = 30 * time.Second

	// maxAdded is how many carriers one poll adds. Each needs a request, and the counts must stay
	// fresh.
	maxAdded = 200
)

// carrying holds the state of a queue during the step Carry.
type carrying struct {
	last      Source    // the queue's carrier at the last poll
	changedAt time.Time // when the carrier last had a message, or began to run
	busySince time.Time // when the carrier's work stalled; zero if it has not
	// isDrained means that the broker gives no count, and the queue's carrier was deleted after it
	// had been idle for --quiet.
	isDrained bool

	count *uint64 // the latest count of a left queue; nil if it has had none
}

func (r *RetireRun) memoryOf(a *Address) *carrying {
	if r.queues[a.From.Address] == nil {
		r.queues[a.From.Address] = &carrying{}
	}
	return r.queues[a.From.Address]
}

// queueState says how far a queue has come in the step Carry.
type queueState int

const (
	withoutCarrier queueState = iota
	beingCarried
	fallingQuiet // nothing is due, but its carrier has had a message recently
	stuck
	onlyScheduled
	leftWithMessages
	emptied
)

// awaitedQueues returns the queues that must become empty. It omits queues without a carrier if the
// operator has accepted that. A left queue is always awaited if the broker counts it.
func (r *RetireRun) awaitedQueues(x *Retirement) []*Address {
	return slices.DeleteFunc(slices.Clone(x.Queues), func(a *Address) bool {
		isCountedLeft := a.Left != "" && (x.countOf(a) != nil || r.memoryOf(a).count != nil)
		obstacle := NoCarrier
		if a.NoCarrier == undescribedReason {
			obstacle = NodeDown
		}
		return !a.IsCarried() && !isCountedLeft && x.request.accepts(obstacle)
	})
}

// carry starts carriers for the queues that need one, and checks whether all queues are empty.
func (r *RetireRun) carry(x *Retirement, c *Change, awaited Wait, at time.Time) error {
	queues := r.awaitedQueues(x)
	byState := map[queueState][]*Address{}
	troubles := map[queueState][]Omission{}
	for _, a := range queues {
		judge := r.judgeQueue
		if a.Left != "" {
			judge = r.judgeLeftQueue
		}
		state, trouble := judge(x, a, at)
		byState[state] = append(byState[state], a)
		troubles[state] = append(troubles[state], Omission{a.Name, trouble})
	}
	has := func(state queueState) bool { return len(byState[state]) > 0 }
	r.status.Backlog = x.totalOf(queues)
	isMoving := slices.ContainsFunc(byState[fallingQuiet], x.mayHaveMessages) && r.status.Backlog != nil && !has(onlyScheduled)
	switch listing := x.Listings[x.Old]; {
	case !awaited.IsZero():
	case has(withoutCarrier), has(beingCarried), isMoving:
		awaited = wait(forCarriers)
	case has(fallingQuiet):
		awaited = wait(forAllQuiet, x.request.Quiet.String())
	case has(leftWithMessages) && at.Sub(r.leftShrankAt) < stuckAfter:
		awaited = wait(forLeftQueues)
	case r.isListed && listing.Reason != "":
		awaited = wait(forListing, listing.Reason)
	}
	r.addCarriers(x, c, byState[withoutCarrier], byState[emptied])

	switch {
	case has(stuck):
		return &Remains{Queues: troubles[stuck]}
	case !awaited.IsZero():
		r.confirmation = confirmation{}
		r.status.WaitsFor = awaited
		return nil
	case has(leftWithMessages), has(onlyScheduled):
		return &Remains{Queues: slices.Concat(troubles[leftWithMessages], troubles[onlyScheduled])}
	}
	return r.confirmEmpty(x, c, queues, at)
}

// totalOf returns the number of messages in the queues, or nil if any queue has no count.
func (x *Retirement) totalOf(queues []*Address) *uint64 {
	var total uint64
	for _, a := range queues {
		count := x.countOf(a)
		if count == nil {
			return nil
		}
		total += *count
	}
	return &total
}

// judgeLeftQueue is judgeQueue for a queue that is left.
func (r *RetireRun) judgeLeftQueue(x *Retirement, a *Address, at time.Time) (_ queueState, trouble string) {
	s := r.memoryOf(a)
	count := x.countOf(a)
	if count == nil {
		return leftWithMessages, "it is left, and the old broker gives no count: " + x.BacklogOf(a).Reason
	}
	if s.count != nil && *count < *s.count {
		r.leftShrankAt = at
	}
	s.count = new(*count)
	switch {
	case *count == 0:
		return emptied, ""
	case a.Left == Delay:
		return leftWithMessages, "it is a delay queue, whose messages are not due yet"
	}
	return leftWithMessages, fmt.Sprintf("it is left (%s), and its count has not fallen for %v", a.NoCarrier, stuckAfter)
}

// judgeQueue returns the state of a queue, and why it cannot be emptied now, if that is so.
func (r *RetireRun) judgeQueue(x *Retirement, a *Address, at time.Time) (_ queueState, trouble string) {
	s := r.memoryOf(a)
	carrier := x.carriers()[a.From]
	answer := x.BacklogOf(a)
	if carrier.Name != s.last.Name || carrier.Received != s.last.Received || carrier.Unsettled < s.last.Unsettled {
		s.busySince = time.Time{}
		s.changedAt = at
	}
	s.last = carrier
	count := x.countOf(a)
	due := uint64(0)
	if count != nil {
		due = *count - min(*count, *cmp.Or(answer.Scheduled, new(uint64)))
	}

	state := beingCarried
	trouble = "its carrier gets none of its messages"
	_, isRouted := x.routeOf(a.Name)
	switch {
	case carrier.Name == "" && (!x.mayHaveMessages(a) || s.isDrained):
		return emptied, ""
	case carrier.Name == "", carrier.Member != x.Member, !isRouted:
		state = withoutCarrier
		trouble = cmp.Or(a.NoCarrier, "it gets no carrier, or no route: too many sources are stored, or a message route has its name")
	case !carrier.IsRunning:
		s.changedAt = at
		trouble = fmt.Sprintf("the carrier %s is %s: %s", carrier.Name, carrier.State, carrier.Trouble)
	case carrier.Unsettled > 0:
		trouble = "the new broker does not settle its messages"
	case answer.IsLate:
		trouble = "the old broker does not count it in time"
	case due > 0:
	case at.Sub(s.changedAt) < x.request.Quiet:
		s.busySince = time.Time{}
		return fallingQuiet, ""
	case count != nil && *count > 0:
		return onlyScheduled, "its messages are scheduled for later"
	default:
		s.busySince = time.Time{}
		return emptied, ""
	}
	s.busySince = cmp.Or(s.busySince, at)
	if at.Sub(s.busySince) >= stuckAfter {
		return stuck, trouble
	}
	return state, ""
}

// addCarriers serves the queues in needy, which lack a carrier. It adds their missing routes or,
// once the routes exist, their carriers. If the limit on sources is reached, it deletes the
// carriers of the queues in spare, which are empty.
func (r *RetireRun) addCarriers(x *Retirement, c *Change, needy, spare []*Address) {
	needy = slices.DeleteFunc(needy, func(a *Address) bool { return !a.IsCarried() })
	for _, a := range needy {
		_, isRouted := x.routeOf(a.Name)
		if !isRouted && len(linkRoutesOf(x.Table, a.patterns[0])) == 0 && len(c.Ops) < maxBatch {
			c.Ops = append(c.Ops, routetable.Op{Verb: routetable.VerbAdd, Route: a.newRoute(x.Table, a.patterns[0], routetable.ModeLink)})
		}
	}
	lacksSpace := len(c.Ops) == 0 && !x.addSources(c, needy)
	if lacksSpace {
		r.deleteCarriers(x, c, spare)
	}
	// A queue does not count as stuck while it waits to be given a carrier.
	if !c.IsEmpty() || (lacksSpace && len(x.carriers()) > 0) {
		for _, a := range needy {
			r.memoryOf(a).busySince = time.Time{}
		}
	}
}

// addSources adds the next carriers to a change, and reports whether there is space for all.
func (x *Retirement) addSources(c *Change, needy []*Address) (hasSpace bool) {
	space := MaxSources - countStored(x.Sources)
	for _, a := range needy {
		switch carrier := x.carriers()[a.From]; {
		case len(c.Add) == maxAdded:
		// Only this member's carriers report their state.
		case carrier.Name != "" && carrier.Member != x.Member:
			c.Add = append(c.Add, carrier.runBy(x.Member))
			c.Delete = append(c.Delete, carrier.Name)
		case carrier.Name != "":
		case space > 0:
			c.Add = append(c.Add, a.carrierSpecs[0].carrierAt(x.Member))
			space--
		default:
			return false
		}
	}
	return true
}

// deleteCarriers deletes the carriers of the given queues.
func (r *RetireRun) deleteCarriers(x *Retirement, c *Change, queues []*Address) {
	for _, a := range queues {
		if carrier := x.carriers()[a.From]; carrier.Name != "" {
			c.Delete = append(c.Delete, carrier.Name)
			r.memoryOf(a).isDrained = x.countOf(a) == nil
		}
	}
}
