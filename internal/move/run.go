package move

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// emptyFor is how long a backlog must stay 0. A message may be on its way during one count.
const emptyFor = time.Second

// maxBatch is how many ops fill one edit. The ends of one unit stay together, whatever their number.
const maxBatch = 5000

// Look is what a run sees at one moment. Its parts are read in this order, so that a count comes
// after the news that the senders have left.
type Look struct {
	Table    *routetable.Snapshot
	Revision uint64 // of Table at the router
	Survey   *survey.Report
	Backlogs map[string]survey.HopBacklog // of Run.Counted, by name
	At       time.Time                    // by any clock
}

// Run takes the steps of a plan. What it remembers only makes it wait longer if it is lost.
type Run struct {
	*Plan
	states map[*Address]*state

	isChecked bool       // the new broker has taken every link
	added     []*Address // whose standby routes the run has added
}

// state is what a run remembers of an address.
type state struct {
	status  Status
	backlog survey.HopBacklog // the latest answer
	routes  string            // describeRoutes after the run's latest edit

	hasCounted  bool // the old broker has given a count
	isAbandoned bool // Request.Force has accepted a backlog that nobody takes
	isStranded  bool // messages were left at the old broker, and nothing more can be done

	idleSince time.Time // zero unless the old queue looks empty
	received  uint64    // by the old broker's receivers, at the last look
	isEmpty   bool
}

// Start returns a run of the plan. The answers are those that its obstacles were found by.
func (p *Plan) Start(answers Answers) *Run {
	r := &Run{Plan: p, states: map[*Address]*state{}}
	v := view{order: p.order, seen: p.seen}
	for _, a := range p.Addresses {
		backlog := answers.Backlogs[a.Name]
		r.states[a] = &state{status: v.statusOf(a, backlog), backlog: backlog, routes: a.describeRoutes(p.table)}
	}
	return r
}

// Counted returns the addresses whose old backlog the next look needs.
func (r *Run) Counted() (addresses []*Address) {
	for _, a := range r.Addresses {
		if a.HoldsMessages() && (a.stage == sendersMoved || a.stage == receiversMoved) && !r.states[a].isStranded {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// Statuses returns the status of each address, in the order of Addresses.
func (r *Run) Statuses() []Status {
	all := make([]Status, len(r.Addresses))
	for i, a := range r.Addresses {
		all[i] = r.states[a].status
	}
	return all
}

// IsOver reports whether no address has a step left.
func (r *Run) IsOver() bool {
	hasStep := func(a *Address) bool { return a.stage != finished && !r.states[a].isStranded }
	return len(r.abandoned) == 0 && !slices.ContainsFunc(r.Addresses, hasStep)
}

// Change is one edit of the table, which [Run.Commit] has to be told of. It is valid only at the
// revision of its look.
type Change struct {
	Ops []routetable.Op

	// Failure is set if the edit takes a failed check back. The run is then over.
	Failure *CheckFailure

	stages map[*Address]stage
}

// IsEmpty reports whether there is nothing to do but to wait.
func (c *Change) IsEmpty() bool { return len(c.Ops) == 0 && len(c.stages) == 0 && c.Failure == nil }

func (c *Change) add(a *Address, to stage, ops []routetable.Op) {
	c.Ops, c.stages[a] = append(c.Ops, ops...), to
}

// CheckFailure says why the new broker has refused links.
type CheckFailure struct {
	Refusals  []Obstacle
	Withdrawn []*Address // whose standby routes are deleted
	Created   []string   // what the check may have made at the new broker
}

// Advance takes a look, and returns the next edit. It returns an error if somebody else has changed
// a route of the move.
func (r *Run) Advance(look Look) (*Change, error) {
	r.seen = observe(look.Survey)
	if look.Table != r.table {
		for _, a := range r.Addresses {
			if a.stage != finished && a.describeRoutes(look.Table) != r.states[a].routes {
				return nil, fmt.Errorf("somebody else has changed the routes of %q", a.Name)
			}
		}
		r.table = look.Table
	}
	v := view{order: r.order, seen: r.seen, revision: look.Revision}
	for _, a := range r.Addresses {
		r.update(v, a, look)
	}
	c := &Change{stages: map[*Address]stage{}}
	r.addStandbys(c)
	if c.IsEmpty() && !r.isChecked {
		r.judgeCheck(v, c)
	}
	if r.isChecked {
		r.moveUnits(v, c)
	}
	if c.Failure == nil {
		r.finish(v, c)
	}
	return c, nil
}

// Commit notes that the router has made a change. after is the table that has resulted.
func (r *Run) Commit(c *Change, after *routetable.Snapshot) {
	r.table, r.abandoned = after, nil
	steps := [...]Step{planned: Check, checking: Check, sendersMoved: Senders, receiversMoved: Receivers, finished: Done}
	for a, to := range c.stages {
		s := r.states[a]
		a.stage, s.routes = to, a.describeRoutes(after)
		s.status.Step, s.status.WaitsFor = steps[to], ""
		if to == checking {
			r.added = append(r.added, a)
		}
	}
}

// update gives an address its status, and finds out whether its old queue is empty.
func (r *Run) update(v view, a *Address, look Look) {
	s := r.states[a]
	backlog, isFresh := look.Backlogs[a.Name]
	if isFresh {
		s.backlog = backlog
	}
	if a.stage == finished || s.isStranded {
		return
	}
	s.status = v.statusOf(a, s.backlog)
	s.hasCounted = s.hasCounted || s.status.Backlog != nil
	s.isEmpty = s.status.Step == Senders && s.status.WaitsFor == "" // An exchange holds nothing.
	if s.status.Step != Empty {
		s.idleSince = time.Time{}
		return
	}

	seen := v.seen.of(a.Name)
	hasAbsentees := a.Kind == survey.Topic && len(absentSubscriptions(a, seen)) > 0
	hasBacklog := s.status.Backlog != nil && *s.status.Backlog > 0
	s.isAbandoned = r.request.Force && hasBacklog && (hasAbsentees || !v.seen.hasReceivers(a, r.request.Quiet))
	received := survey.EndAt(seen.Receivers, a.From.Hop).Messages
	awaited, period, thenAwaited := s.status.WaitsFor, emptyFor, "a second count of 0"
	switch {
	case s.isAbandoned, r.goesWithoutCount(s):
		awaited, period = cmp.Or(v.awaitExchanges(a), v.awaitSettled(a)), r.request.Quiet
		thenAwaited = fmt.Sprintf("its receivers to have no message for %v", period)
		if received != s.received {
			s.idleSince = time.Time{}
		}
	case s.status.Backlog == nil:
		awaited = awaitCount(s.backlog)
	}
	s.received = received
	if awaited != "" {
		s.idleSince, s.status.WaitsFor = time.Time{}, awaited
		return
	}
	if s.idleSince.IsZero() {
		s.idleSince = look.At
	}
	s.isEmpty = look.At.Sub(s.idleSince) >= period
	s.status.WaitsFor = thenAwaited
}

// goesWithoutCount reports whether the operator has accepted that the old broker cannot count. One
// that has counted before is waited for.
func (r *Run) goesWithoutCount(s *state) bool { return r.request.Force && !s.hasCounted }

func awaitCount(backlog survey.HopBacklog) string {
	return "a count from the old broker: " + backlog.Reason
}

// addStandbys begins the check. Addresses whose receivers are at the new broker need none.
func (r *Run) addStandbys(c *Change) {
	for _, a := range r.abandoned {
		c.Ops = append(c.Ops, a.opsToWithdraw(r.table)...)
	}
	for _, a := range r.Addresses {
		if a.stage == planned && !a.hasReceiversAhead && len(c.Ops) < maxBatch {
			c.add(a, checking, a.opsFor(r.table, routetable.ModeLinkStandby))
		}
	}
}

// judgeCheck ends the check once every link is ready, or one is refused.
func (r *Run) judgeCheck(v view, c *Change) {
	refusals := &review{index: map[string]int{}}
	isReady, hasMoved := v.awaitMembers() == "", false
	for _, a := range r.Addresses {
		hasMoved = hasMoved || a.stage == sendersMoved || a.stage == receiversMoved
		if a.stage != checking {
			continue
		}
		h := v.holdupOf(a)
		isReady = isReady && h.Preparing == 0
		if h.Refusal != "" {
			refusals.refuse(fmt.Sprintf("%s refuses a link: %s", a.To.Hop, h.Refusal), "", a.Name)
		}
	}
	r.isChecked = isReady
	if len(refusals.found) == 0 {
		return
	}
	c.Failure = &CheckFailure{Refusals: refusals.found}
	for _, a := range r.Addresses {
		// The routes of an earlier run stay if that has got further, since others may wait for them.
		if a.stage == checking && (!hasMoved || slices.Contains(r.added, a)) {
			c.add(a, planned, a.opsToWithdraw(r.table))
			c.Failure.Withdrawn = append(c.Failure.Withdrawn, a)
			c.Failure.Created = append(c.Failure.Created, listCreated(a, v.seen.of(a.Name))...)
		}
	}
}

// moveUnits moves each unit whose ends are all due.
func (r *Run) moveUnits(v view, c *Change) {
	if v.awaitMembers() != "" {
		return
	}
	for _, u := range r.order.units {
		ends := slices.DeleteFunc(slices.Clone(u.ends), end.hasMoved)
		if len(c.Ops) >= maxBatch || !r.areDue(v, ends) {
			continue
		}
		for _, e := range ends {
			if e.isSenders && !e.hasReceiversAhead {
				c.add(e.Address, sendersMoved, e.opsFor(r.table, routetable.ModeLinkSenders))
			} else {
				c.add(e.Address, receiversMoved, e.opsFor(r.table, routetable.ModeLink))
			}
		}
	}
}

// areDue reports whether some ends may move now. If not, it tells those that are due what they wait for.
func (r *Run) areDue(v view, ends []end) bool {
	var late *Address
	for _, e := range ends {
		s := r.states[e.Address]
		if !e.isSenders && !s.isEmpty {
			late = e.Address
			continue
		}
		if awaited := cmp.Or(v.awaitStandbys(e.Address), r.awaitSubscribers(v, e)); awaited != "" {
			late, s.status.WaitsFor = e.Address, awaited
		}
	}
	for _, e := range ends {
		if s := r.states[e.Address]; late != nil && late != e.Address && !e.isSenders && s.isEmpty {
			s.status.WaitsFor = fmt.Sprintf("%q, with which it shares a transaction", late.Name)
		}
	}
	return late == nil
}

// awaitSubscribers keeps a topic's publishers while a subscriber may lack its standby, and would miss
// messages: it has left since the plan, or has not had the time to return after the router's restart.
func (r *Run) awaitSubscribers(v view, e end) string {
	if !e.isSenders || e.Kind != survey.Topic || r.request.Force {
		return ""
	}
	if absent := absentSubscriptions(e.Address, v.seen.of(e.Name)); len(absent) > 0 {
		return "the durable subscriber " + describeSubscription(absent[0])
	}
	if v.seen.age() < r.request.Observed {
		return fmt.Sprintf("the survey to be %v old, so that all subscribers have returned", r.request.Observed)
	}
	return ""
}

// finish ends the move of each address whose links have all switched.
func (r *Run) finish(v view, c *Change) {
	for _, a := range r.Addresses {
		s := r.states[a]
		if a.stage != receiversMoved || s.isStranded || len(c.Ops) >= maxBatch || v.awaitSwitch(a) != "" {
			continue
		}
		// The queue of receivers that are ahead had none to empty it, and the plan has said so.
		isAccepted := s.isAbandoned || r.request.Force && a.hasReceiversAhead
		switch count := s.status.Backlog; {
		case count == nil && a.HoldsMessages() && !r.goesWithoutCount(s):
			s.status.WaitsFor = awaitCount(s.backlog)
		case count != nil && *count > 0 && !isAccepted:
			s.isStranded = true
		default:
			c.add(a, finished, a.opsToFinish(r.table))
		}
	}
}
