package move

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// The steps of a retirement, between Check and Done.
const (
	Home      Step = "home"      // the members learn that the homes lead to the new broker
	Reconnect Step = "reconnect" // the clients leave the old broker
	Carry     Step = "carry"     // carriers empty the old queues
)

const (
	// followFor is how long connections may take to leave the old broker by themselves.
	followFor = 10 * time.Second

	// stuckAfter is how long a carrier may have work and do none.
	stuckAfter = 30 * time.Second
)

// RetireRun takes the steps of a retirement. What it remembers only makes it wait longer if it is lost.
type RetireRun struct {
	status   Status
	isListed bool // the old broker has listed its queues, and must go on doing so

	isOver     bool
	beganAt    time.Time            // of the step Reconnect
	emptySince time.Time            // zero unless all queues look empty
	queues     map[string]*carrying // by the queue's address
}

// carrying is what a run remembers of a queue.
type carrying struct {
	last      Source    // its carrier
	changedAt time.Time // when that last had a message, or began to run
	busySince time.Time // since when it has had work and done none; zero otherwise
	isDrained bool      // the broker gives no count, and its carrier was deleted after a quiet time
}

// Start returns a run that begins with the check.
func (x *Retirement) Start() *RetireRun {
	return &RetireRun{
		status:   Status{Address: x.Old, Step: Check, From: x.Old, To: x.New},
		isListed: x.Listings[x.Old].IsComplete, queues: map[string]*carrying{},
	}
}

// Status says how far the run has come. Its address is the old broker.
func (r *RetireRun) Status() Status { return r.status }

// IsOver reports whether the old broker can be stopped.
func (r *RetireRun) IsOver() bool { return r.isOver }

// NeedsCounts reports whether the next look needs new answers from the old broker.
func (r *RetireRun) NeedsCounts() bool { return r.status.Step == Carry }

// Closing returns which of the old broker's clients the router is to close at a time. Each member
// begins once it has the edit of the homes.
func (r *RetireRun) Closing(at time.Time) survey.Closing {
	switch {
	case r.status.Step == Check:
		return survey.CloseNone
	case r.status.Step == Home, at.Sub(r.beganAt) < followFor:
		return survey.CloseBound
	}
	return survey.CloseAll
}

// Remains is the error of a run that cannot empty some queues. Their carriers stay.
type Remains struct {
	IsScheduled bool // nothing is wrong, and the messages are not due yet
	Queues      []Omission
}

func (*Remains) Error() string { return "messages are left at the old broker" }

// Advance takes a plan that was just made, at a revision of the router's table, with the clients that the
// old broker has. It returns the next edit, or a *Remains.
func (r *RetireRun) Advance(x *Retirement, revision uint64, clients survey.Clients, at time.Time) (*Change, error) {
	c := &Change{stages: map[*Address]stage{}}
	v := view{seen: x.seen, revision: revision}
	r.status.WaitsFor = ""
	switch r.status.Step {
	case Check:
		r.check(x, v, c)
	case Home:
		r.leadHomesAway(x, v, c, at)
	case Reconnect:
		r.status.WaitsFor = awaitClients(clients)
		if r.status.WaitsFor == "" {
			r.status.Step = Carry
		}
	case Carry:
		if err := r.carry(x, c, awaitClients(clients), at); err != nil {
			return nil, err
		}
	default:
		r.cleanUp(x, c)
	}
	if len(x.Homes) > 0 && r.status.Step != Check && r.status.Step != Home {
		return nil, fmt.Errorf("somebody else has led the home %q back to %s", x.Homes[0], x.Old)
	}
	return c, nil
}

// check gives each address that has links at the old broker a standby route, and waits for the answers.
func (r *RetireRun) check(x *Retirement, v view, c *Change) {
	refusals := &review{index: map[string]int{}}
	r.status.WaitsFor = v.awaitMembers(nil)
	for _, a := range x.Addresses {
		if !x.isChecked(a) {
			continue
		}
		isOwn := func(route *routetable.Route) bool { return x.isOwn(route, routetable.ModeLinkStandby) }
		if !slices.ContainsFunc(linkRoutesOf(x.Table, a.patterns[0]), isOwn) && len(c.Ops) < maxBatch {
			c.Ops = append(c.Ops, a.opsFor(x.Table, routetable.ModeLinkStandby)...)
		}
		if h := v.holdupOf(a); h.Refusal != "" {
			refusals.refuse(fmt.Sprintf("%s refuses a link: %s", x.New, h.Refusal), "", a.Name)
		}
		r.status.WaitsFor = cmp.Or(r.status.WaitsFor, v.awaitStandbys(a))
	}
	switch {
	case len(refusals.found) > 0:
		c.Ops = x.opsToDeleteOwn(routetable.ModeLinkStandby)
		c.Failure = &CheckFailure{Refusals: refusals.found, Withdrawn: x.Addresses}
		for _, a := range x.Addresses {
			c.Failure.noteCreated(a, x.seen)
		}
	case len(c.Ops) == 0 && r.status.WaitsFor == "":
		r.status.Step = Home
	}
}

// isChecked reports whether an address has links that will follow the home. A queue that ends with its
// clients is not at the new broker yet.
func (x *Retirement) isChecked(a *Address) bool {
	isLasting := a.Kind != survey.Temporary && !x.listingAt(x.Old).queueOf(a.site).IsTransient
	return len(x.Homes) > 0 && isLasting && a.patterns != nil && len(a.Name) < survey.MaxText && x.seen.linksAt(a.Name, x.Old) > 0
}

func (x *Retirement) isOwn(r *routetable.Route, mode routetable.Mode) bool {
	return r.Note == x.note() && r.Mode == mode
}

func (x *Retirement) opsToDeleteOwn(mode routetable.Mode) (ops []routetable.Op) {
	for r := range x.Table.Routes() {
		if x.isOwn(r, mode) {
			ops = append(ops, deletionOf(r))
		}
	}
	return ops
}

// leadHomesAway makes one edit, and waits until all members have it.
func (r *RetireRun) leadHomesAway(x *Retirement, v view, c *Change, at time.Time) {
	for _, home := range x.Homes {
		c.Ops = append(c.Ops, x.opsToLeadAway(linkRoutesOf(x.Table, homePattern(home)))...)
	}
	c.Ops = append(c.Ops, x.opsToDeleteOwn(routetable.ModeLinkStandby)...)
	if len(c.Ops) > 0 {
		return
	}
	r.status.WaitsFor = v.awaitMembers(nil)
	if r.status.WaitsFor == "" {
		r.status.Step = Reconnect
		r.beganAt = at
	}
}

// opsToLeadAway writes the routes of a home anew, so that the new broker gets the old one's place in a group.
// Its note keeps a load or a rollback from leading the home back.
func (x *Retirement) opsToLeadAway(routes []*routetable.Route) (ops []routetable.Op) {
	for _, r := range routes {
		ops = append(ops, deletionOf(r))
	}
	isAdded := map[string]bool{}
	for _, r := range routes {
		next := *r
		if x.leadsToOld(r) {
			next.Address = survey.WithoutPath(x.asked.URL)
		}
		if hopNameOf(next.Address) == x.New {
			next.Note = guard.RetiredNote(r.Note, x.Old)
		}
		if key := next.Mode.String() + hopNameOf(next.Address); !isAdded[key] {
			isAdded[key] = true
			ops = append(ops, routetable.Op{Verb: routetable.VerbAdd, Route: next})
		}
	}
	return ops
}

func awaitClients(clients survey.Clients) string {
	switch {
	case len(clients.Silent) > 0:
		return awaitAnswer(clients.Silent[0])
	case clients.Count == 1:
		return "1 client connection to leave the old broker"
	case clients.Count > 1:
		return fmt.Sprintf("%d client connections to leave the old broker", clients.Count)
	}
	return ""
}

// carry gives carriers to the queues that need one, and finds out whether all are empty.
func (r *RetireRun) carry(x *Retirement, c *Change, awaited string, at time.Time) error {
	var backlog uint64
	var stuck, scheduled []Omission
	var needy, spare []*Address
	has := map[queueState]bool{}
	isCounted := true
	for _, a := range x.Queues {
		if !a.IsCarried() && x.request.accepts(NoCarrier) {
			continue
		}
		count := x.countOf(a)
		isCounted = isCounted && count != nil
		if count != nil {
			backlog += *count
		}
		state, trouble := r.judgeQueue(x, a, at)
		has[state] = true
		switch state {
		case isEmptied:
			spare = append(spare, a)
		case isStuck:
			stuck = append(stuck, Omission{a.Name, trouble})
		case hasOnlyScheduled:
			scheduled = append(scheduled, Omission{a.Name, trouble})
		case lacksCarrier:
			needy = append(needy, a)
		}
	}
	switch {
	case awaited != "":
	case has[lacksCarrier], has[isBeingCarried], has[isFallingQuiet] && backlog > 0 && !has[hasOnlyScheduled]:
		awaited = "the old queues' messages to reach the new broker"
	case has[isFallingQuiet]:
		awaited = fmt.Sprintf("the old queues to deliver no message for %v (--quiet)", x.request.Quiet)
	}
	r.status.Backlog = nil
	if isCounted {
		r.status.Backlog = &backlog
	}
	if listing := x.Listings[x.Old]; r.isListed && !listing.IsComplete {
		awaited = cmp.Or(awaited, "the old broker to list its queues: "+listing.Reason)
	}
	r.addCarriers(x, c, needy, spare)

	switch {
	case len(stuck) > 0:
		return &Remains{Queues: stuck}
	case awaited != "":
		r.emptySince = time.Time{}
		r.status.WaitsFor = awaited
	case len(scheduled) > 0:
		return &Remains{IsScheduled: true, Queues: scheduled}
	default:
		r.emptySince = cmp.Or(r.emptySince, at)
		r.status.WaitsFor = "the old queues to stay empty for a second"
		if at.Sub(r.emptySince) >= emptyFor {
			r.status.Step = Done
			r.status.WaitsFor = ""
		}
	}
	return nil
}

// queueState says how far a queue has come in the step Carry.
type queueState int

const (
	lacksCarrier queueState = iota
	isBeingCarried
	isFallingQuiet // nothing is due, but its carrier has had a message lately
	isStuck
	hasOnlyScheduled
	isEmptied
)

// judgeQueue returns the state of a queue, and why it cannot be emptied now, if that is so.
func (r *RetireRun) judgeQueue(x *Retirement, a *Address, at time.Time) (_ queueState, trouble string) {
	s := r.queues[a.From.Address]
	if s == nil {
		s = &carrying{}
		r.queues[a.From.Address] = s
	}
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

	state := isBeingCarried
	trouble = "its carrier gets none of its messages"
	_, isRouted := x.routeOf(a.Name)
	switch {
	case carrier.Name == "" && (!x.mayHaveMessages(a) || s.isDrained):
		return isEmptied, ""
	case carrier.Name == "", carrier.Member != x.Member, !isRouted:
		state = lacksCarrier
		trouble = cmp.Or(a.NoCarrier, "it gets no carrier, or no route: too many sources are stored, or a message route has its name")
	case carrier.State != "running":
		s.changedAt = at
		trouble = fmt.Sprintf("the carrier %s is %s: %s", carrier.Name, carrier.State, carrier.Trouble)
	case carrier.Unsettled > 0:
		trouble = "the new broker does not settle its messages"
	case answer.IsLate:
		trouble = "the old broker does not count it in time"
	case due > 0:
	case at.Sub(s.changedAt) < x.request.Quiet:
		s.busySince = time.Time{}
		return isFallingQuiet, ""
	case count != nil && *count > 0:
		return hasOnlyScheduled, "its messages are scheduled for later"
	default:
		s.busySince = time.Time{}
		return isEmptied, ""
	}
	s.busySince = cmp.Or(s.busySince, at)
	if at.Sub(s.busySince) >= stuckAfter {
		return isStuck, trouble
	}
	return state, ""
}

// addCarriers gives queues their routes, or else their carriers. If there is no space for those, it
// deletes the carriers of queues that are empty.
func (r *RetireRun) addCarriers(x *Retirement, c *Change, needy, spare []*Address) {
	needy = slices.DeleteFunc(needy, func(a *Address) bool { return !a.IsCarried() })
	for _, a := range needy {
		_, isRouted := x.routeOf(a.Name)
		if !isRouted && len(linkRoutesOf(x.Table, a.patterns[0])) == 0 && len(c.Ops) < maxBatch {
			c.Ops = append(c.Ops, routetable.Op{Verb: routetable.VerbAdd, Route: a.newRoute(x.Table, a.patterns[0], routetable.ModeLink)})
		}
	}
	if len(c.Ops) > 0 {
		return
	}
	space := MaxSources - countStored(x.Sources)
	waiting := 0
	for _, a := range needy {
		switch carrier := x.carriers()[a.From]; {
		case carrier.Name != "" && carrier.Member != x.Member: // Only this member can say how it does.
			c.Add = append(c.Add, carrier.runBy(x.Member))
			c.Delete = append(c.Delete, carrier.Name)
		case carrier.Name != "":
		case space > 0:
			c.Add = append(c.Add, a.carriages[0].carrierAt(x.Member))
			space--
		default:
			waiting++
			if len(x.carriers()) > 0 { // It is their turn first.
				r.queues[a.From.Address].busySince = time.Time{}
			}
		}
	}
	for _, a := range spare {
		if carrier := x.carriers()[a.From]; carrier.Name != "" && waiting > 0 {
			c.Delete = append(c.Delete, carrier.Name)
			r.queues[a.From.Address].isDrained = x.countOf(a) == nil
		}
	}
}

// cleanUp deletes the old broker's carriers, and then the routes that they have used.
func (r *RetireRun) cleanUp(x *Retirement, c *Change) {
	for _, s := range x.Sources {
		if s.IsCarrier && s.Place().Hop == x.Old {
			c.Delete = append(c.Delete, s.Name)
		}
	}
	if len(c.Delete) == 0 {
		c.Ops = x.opsToDeleteOwn(routetable.ModeLink)
		c.Ops = c.Ops[:min(len(c.Ops), maxBatch)]
	}
	r.isOver = c.IsEmpty()
}
