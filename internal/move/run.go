package move

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// silentFor is how long the move of a queue with a carrier waits for a cluster member that does not
// answer.
const silentFor = 10 * time.Second

// maxBatch is the number of ops at which an edit is considered full. The ends of one edit group
// always stay in the same edit, even if that exceeds maxBatch.
const maxBatch = 5000

// Look is the result of one poll of the router. Its fields are fetched in this order, so that a
// count is newer than the report that the senders have left.
type Look struct {
	Table    *routetable.Snapshot
	Revision uint64 // the revision of Table at the router
	Survey   *survey.Report
	Backlogs map[string]survey.HopBacklog // the counts for Run.Counted, by name
	At       time.Time                    // the time of the poll; all polls must use the same clock
}

// Run takes the steps of a plan. Its state need not survive: a new Run only repeats some waits.
type Run struct {
	*Plan
	states map[*Address]*state

	isChecked    bool                 // the new broker has accepted every link
	added        []*Address           // the addresses whose standby routes this run has added
	silentSince  map[string]time.Time // keyed by member
	isReconciled bool                 // the carriers of addresses that an earlier run finished need no change
}

// state holds a run's state for one address.
type state struct {
	status  Status
	backlog survey.HopBacklog // the latest answer
	routes  string            // describeRoutes after the run's latest edit

	hasCounted     bool // the old broker has given a count
	mayBeForgotten bool // the survey may have begun after the address's move
	isAbandoned    bool // the operator has accepted a backlog that no receiver will take
	isStranded     bool // messages were left at the old broker, and nothing more can be done
	isEmpty        bool // the receivers may leave

	receivers activity
	emptying
}

// Start returns a run of the plan.
func (p *Plan) Start() *Run {
	r := &Run{Plan: p, states: map[*Address]*state{}, silentSince: map[string]time.Time{}}
	v := view{order: p.order, seen: p.seen}
	for _, a := range p.Addresses {
		backlog := p.Backlogs[a.Name]
		r.states[a] = &state{
			status:         v.statusOf(a, backlog),
			backlog:        backlog,
			routes:         a.describeRoutes(p.Table),
			mayBeForgotten: a.HasBegun(),
		}
	}
	return r
}

// Counted returns the addresses whose backlog at the old broker the next poll must fetch.
func (r *Run) Counted() (nodes []survey.Node) {
	for _, a := range r.Addresses {
		if a.HoldsMessages() && (a.stage == sendersMoved || a.stage == receiversMoved) && !r.states[a].isStranded {
			nodes = append(nodes, a.Old())
		}
	}
	return nodes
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
	hasStep := func(a *Address) bool { return a.stage < finished && !r.states[a].isStranded }
	return r.isReconciled && len(r.abandoned) == 0 && !slices.ContainsFunc(r.Addresses, hasStep)
}

// Change is one edit of the table or of the sources. Once it is made, pass it to [Run.Commit]. It
// is valid only at the revision of the poll that produced it.
type Change struct {
	Ops []routetable.Op

	// Add and Delete change sources, and the additions are made first. Such a change has no Ops.
	Add    []Source
	Delete []string

	// Probes are links to try at the old broker. Pass the answers to [RetireRun.NoteProbes].
	Probes []survey.Trial

	// Failure is set if the edit undoes a failed check. The run then ends.
	Failure *CheckFailure

	stages map[*Address]stage
}

// IsEmpty reports whether the caller has nothing to do except wait.
func (c *Change) IsEmpty() bool {
	return len(c.Ops)+len(c.Add)+len(c.Delete)+len(c.Probes)+len(c.stages) == 0 && c.Failure == nil
}

func (c *Change) add(a *Address, to stage, ops []routetable.Op) {
	c.Ops = append(c.Ops, ops...)
	c.stages[a] = to
}

// CheckFailure says why the new broker has refused links.
type CheckFailure struct {
	Refusals   []Obstacle
	Withdrawn  []*Address // the addresses whose standby routes are deleted
	Created    []string   // addresses that the check may have created at the new broker
	Subscribed []string   // durable subscriptions that the check may have created there
}

// Advance returns the next edit, given the result of a poll. It returns an error if somebody else
// has changed a route of the move.
func (r *Run) Advance(poll Look) (*Change, error) {
	hasRestarted := poll.Survey.Since.After(r.seen.Since)
	r.seen = observe(poll.Survey, poll.Table)
	if poll.Table != r.Table {
		for _, a := range r.Addresses {
			if a.stage < finished && a.describeRoutes(poll.Table) != r.states[a].routes {
				return nil, fmt.Errorf("somebody else has changed the routes of %q", a.Name)
			}
		}
		r.Table = poll.Table
	}
	v := view{order: r.order, seen: r.seen, revision: poll.Revision, givenUp: r.giveUpMembers(poll.At)}
	v.isAllCarried = !slices.ContainsFunc(r.Addresses, func(a *Address) bool { return a.NoCarrier != "" })
	for _, a := range r.Addresses {
		if s := r.states[a]; hasRestarted {
			s.mayBeForgotten = true
			s.goal = 0
		}
		r.update(v, a, poll)
	}
	c := &Change{stages: map[*Address]stage{}}
	r.dropUnwantedCarriers(c)
	if c.IsEmpty() {
		r.reconcileAllCarriers(v, c)
	}
	if !c.IsEmpty() {
		return c, nil
	}
	r.addStandbys(c)
	if c.IsEmpty() && !r.isChecked {
		r.judgeCheck(v, c)
	}
	if r.isChecked {
		r.moveGroups(v, c)
	}
	if c.Failure == nil {
		r.finish(v, c)
	}
	return c, nil
}

// giveUpMembers returns the members that have been silent for long.
func (r *Run) giveUpMembers(at time.Time) map[string]bool {
	since := map[string]time.Time{}
	givenUp := map[string]bool{}
	for _, name := range r.seen.Silent() {
		since[name] = cmp.Or(r.silentSince[name], at)
		givenUp[name] = at.Sub(since[name]) >= silentFor
	}
	r.silentSince = since
	return givenUp
}

// Commit records that the router has made a change. after is the resulting table.
func (r *Run) Commit(c *Change, after *routetable.Snapshot) {
	r.noteSources(c)
	if len(c.Add)+len(c.Delete) > 0 {
		return
	}
	r.Table = after
	r.abandoned = nil
	steps := [...]Step{planned: Check, checking: Check, sendersMoved: Senders, receiversMoved: Receivers, finished: Done}
	for a, to := range c.stages {
		s := r.states[a]
		a.stage = to
		s.routes = a.describeRoutes(after)
		s.status.Step = steps[to]
		s.status.WaitsFor = Wait{}
		if to == checking {
			r.added = append(r.added, a)
		}
	}
}

// FindMade determines which change the router applied although its response was lost. It returns
// the largest of the unanswered changes that table contains, or nil.
func (r *Run) FindMade(unanswered []*Change, table *routetable.Snapshot) (made *Change) {
	for _, c := range unanswered {
		if r.isIn(c, table) && (made == nil || len(c.Ops) > len(made.Ops)) {
			made = c
		}
	}
	return made
}

func (r *Run) isIn(c *Change, table *routetable.Snapshot) bool {
	after, err := r.Table.After(c.Ops...)
	for a := range c.stages {
		if err != nil || a.describeRoutes(table) != a.describeRoutes(after) {
			return false
		}
	}
	return len(c.stages) > 0
}

// update sets the status of an address, and determines whether its receivers may leave.
func (r *Run) update(v view, a *Address, poll Look) {
	s := r.states[a]
	if backlog, isFresh := poll.Backlogs[a.Name]; isFresh {
		s.backlog = backlog
	}
	if a.stage >= finished || s.isStranded {
		return
	}
	s.status = v.statusOf(a, s.backlog)
	s.hasCounted = s.hasCounted || s.status.Backlog != nil
	// An address that stays in the step Senders with nothing to wait for has no queue to empty.
	s.isEmpty = s.status.Step == Senders && s.status.WaitsFor.IsZero()
	if s.status.Step == Check || s.status.Step == Senders {
		s.receivers = activity{}
		s.emptying = emptying{}
		return
	}
	s.receivers.update(v.seen.receiversOf(a), poll.At)
	if s.status.Step != Empty {
		return
	}
	if count := s.status.Backlog; s.goal == 0 && count != nil && *count > 0 {
		// Unsettled messages are added, because not every broker includes them in its count.
		s.goal = s.receivers.last.Messages + *count
	}
	r.judgeEmpty(v, a, s, poll.At)
}

// reconcileAllCarriers reconciles the carriers of each address whose links have all switched.
func (r *Run) reconcileAllCarriers(v view, c *Change) {
	isCarried := r.carriedPlaces()
	for _, a := range r.Addresses {
		if (a.stage == finished && !r.isReconciled) || (a.stage == receiversMoved && v.awaitSwitch(a).IsZero()) {
			r.reconcileCarriers(a, isCarried, c)
		}
	}
	r.isReconciled = r.isReconciled || c.IsEmpty()
}

// addStandbys begins the check by adding standby routes. Addresses whose receivers are already at
// the new broker need no standby.
func (r *Run) addStandbys(c *Change) {
	for _, a := range r.abandoned {
		c.Ops = append(c.Ops, a.opsToWithdraw(r.Table)...)
	}
	for _, a := range r.Addresses {
		if a.stage == planned && !a.hasReceiversAhead && len(c.Ops) < maxBatch {
			c.add(a, checking, a.opsFor(r.Table, routetable.ModeLinkStandby))
		}
	}
}

// judgeCheck ends the check once every link is ready, or any link is refused.
func (r *Run) judgeCheck(v view, c *Change) {
	refusals := &review{index: map[string]int{}}
	isReady := v.awaitMembers(nil).IsZero()
	hasMoved := false
	for _, a := range r.Addresses {
		hasMoved = hasMoved || a.stage == sendersMoved || a.stage == receiversMoved
		if a.stage != checking {
			continue
		}
		h := v.blockersOf(a)
		isReady = isReady && h.Preparing == 0
		if h.Refusal != "" {
			refusals.addUnacceptable(fmt.Sprintf("%s refuses a link: %s", a.To.Hop, h.Refusal), "", a.Name)
		}
	}
	r.isChecked = isReady
	if len(refusals.found) == 0 {
		return
	}
	c.Failure = &CheckFailure{Refusals: refusals.found}
	for _, a := range r.Addresses {
		// An earlier run's routes stay if that run got past the check, since other addresses may
		// wait for them.
		if a.stage == checking && (!hasMoved || slices.Contains(r.added, a)) {
			c.add(a, planned, a.opsToWithdraw(r.Table))
			c.Failure.Withdrawn = append(c.Failure.Withdrawn, a)
			c.Failure.noteCreated(a, v.seen)
		}
	}
}

// moveGroups moves each edit group whose ends are all ready.
func (r *Run) moveGroups(v view, c *Change) {
	for _, u := range r.order.groups {
		ends := slices.DeleteFunc(slices.Clone(u.ends), end.hasMoved)
		if len(c.Ops) >= maxBatch {
			return
		}
		if !r.areDue(v, ends) {
			r.noteWaits(v, ends)
			continue
		}
		for _, e := range ends {
			if e.isSenders && !e.hasReceiversAhead {
				c.add(e.Address, sendersMoved, e.opsFor(r.Table, routetable.ModeLinkSenders))
			} else {
				c.add(e.Address, receiversMoved, e.opsFor(r.Table, routetable.ModeLink))
			}
		}
	}
}

// areDue reports whether some ends may move now.
func (r *Run) areDue(v view, ends []end) bool {
	return !slices.ContainsFunc(ends, func(e end) bool { return r.isEmptying(e) || !r.awaitReadiness(v, e).IsZero() })
}

// isEmptying reports whether e is a receiving end that may not leave its old queue yet.
func (r *Run) isEmptying(e end) bool { return !e.isSenders && !r.states[e.Address].isEmpty }

func (r *Run) awaitReadiness(v view, e end) Wait {
	return cmp.Or(v.awaitMembers(e.Address), v.awaitStandbys(e.Address), r.awaitSubscribers(v, e))
}

// noteWaits records in the statuses what each end of a group that is not ready waits for.
func (r *Run) noteWaits(v view, ends []end) {
	var late *Address
	for _, e := range ends {
		if r.isEmptying(e) {
			late = e.Address
		} else if awaited := r.awaitReadiness(v, e); !awaited.IsZero() {
			late = e.Address
			r.states[e.Address].status.WaitsFor = awaited
		}
	}
	for _, e := range ends {
		if s := r.states[e.Address]; late != e.Address && !e.isSenders && s.isEmpty {
			s.status.WaitsFor = wait(forJoinedToBeReady, late.Name)
		}
	}
}

// awaitSubscribers holds back a topic's publishers while a subscriber may lack its standby, and
// would miss messages. That is so if the subscriber has left since the plan was made, or has not
// had time to reconnect after the router's restart.
func (r *Run) awaitSubscribers(v view, e end) Wait {
	if !e.isSenders || e.Kind != survey.Topic {
		return Wait{}
	}
	for _, a := range r.Addresses {
		if a != e.Address && !slices.Contains(a.feeders, e.Address) {
			continue
		}
		if absent := v.seen.absentSubscribers(a); len(absent) > 0 && !r.request.accepts(AbsentSubscriber) {
			return wait(forSubscriber, absent[0])
		}
	}
	if v.seen.age() < r.request.Observed && !r.request.accepts(Young) {
		return wait(forSubscribersToReturn, r.request.Observed.String())
	}
	return Wait{}
}

// finish ends the move of each address whose links have all switched.
func (r *Run) finish(v view, c *Change) {
	for _, a := range r.Addresses {
		s := r.states[a]
		if a.stage != receiversMoved || s.isStranded || len(c.Ops) >= maxBatch || !v.awaitSwitch(a).IsZero() {
			continue
		}
		// If the receivers were at the new broker already, no receiver could empty the old queue.
		// The plan has reported that as an obstacle.
		isAccepted := s.isAbandoned || (r.request.accepts(NoReceiver) && a.hasReceiversAhead)
		switch count := s.status.Backlog; {
		case a.IsCarried(), a.Left == Delay:
			c.add(a, finished, a.opsToFinish(r.Table))
		case count == nil && a.HoldsMessages() && !r.goesWithoutCount(a, s):
			s.status.WaitsFor = wait(forCount, s.backlog.Reason)
		case count != nil && *count > 0 && !isAccepted:
			s.isStranded = true
		default:
			c.add(a, finished, a.opsToFinish(r.Table))
		}
	}
}
