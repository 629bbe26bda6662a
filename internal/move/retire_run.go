package move

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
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

// followFor is how long connections get to leave the old broker by themselves, before the router
// closes all of them.
const followFor = 10 * time.Second

// RetireRun takes the steps of a retirement. Its state need not survive: a new RetireRun only
// repeats some waits.
type RetireRun struct {
	status Status

	// These are decided by the first plan.
	verdicts         map[string]verdict // keyed by queue address
	isListed         bool               // the old broker has listed its queues, and must keep doing so
	acceptsOutsiders bool

	isOver         bool
	reconnectBegan time.Time
	queues         map[string]*carrying // keyed by queue address
	leftShrankAt   time.Time            // when the count of a left queue last fell, or the step Carry began
	tidied         Tidying
	confirmation   confirmation
}

// Start returns a run that begins with the check.
func (x *Retirement) Start() *RetireRun {
	listing := x.Listings[x.Old]
	isOfOutsiders := func(o Obstacle) bool { return o.Name == Outsiders && o.AcceptedBy != "" }
	r := &RetireRun{
		status:   Status{Address: x.Old, Step: Check, From: x.Old, To: x.New},
		verdicts: map[string]verdict{}, queues: map[string]*carrying{},
		isListed:         listing.Reason == "",
		acceptsOutsiders: slices.Contains(x.request.Accept, Outsiders) || slices.ContainsFunc(x.Obstacles(), isOfOutsiders),
	}
	for _, a := range x.Queues {
		r.verdicts[a.From.Address] = verdict{a.Name, a.Left, a.NoCarrier}
	}
	return r
}

// NextFacts returns the facts for the next poll, based on the last ones. In the step Carry it drops
// the old broker's answers, so that the broker is asked again.
func (r *RetireRun) NextFacts(last Facts) Facts {
	last.verdicts = r.verdicts
	if r.status.Step == Carry {
		last.Listings = map[string]survey.Listing{}
		last.Backlogs = map[string]survey.HopBacklog{}
	}
	return last
}

// Status says how far the run has come. Its address is the old broker.
func (r *RetireRun) Status() Status { return r.status }

// Tidied says what a run that is over has done with the routes of moves.
func (r *RetireRun) Tidied() Tidying { return r.tidied }

// IsOver reports whether the old broker can be stopped.
func (r *RetireRun) IsOver() bool { return r.isOver }

// Closing returns which of the old broker's clients the router should close at the given time. Each
// cluster member begins to close them once it has the edit that points the homes at the new broker.
func (r *RetireRun) Closing(at time.Time) survey.Closing {
	switch {
	case r.status.Step == Check:
		return survey.CloseNone
	case r.status.Step == Home, at.Sub(r.reconnectBegan) < followFor:
		return survey.CloseBound
	}
	return survey.CloseAll
}

// Remains is the error of a run that cannot empty some queues.
type Remains struct {
	// the queues count 0, and their carriers are deleted; if false, the carriers stay
	IsUncertain bool
	Queues      []Omission
}

func (e *Remains) Error() string {
	if e.IsUncertain {
		return "messages may be left at the old broker"
	}
	return "messages are left at the old broker"
}

// Advance returns the next edit, or a *Remains error. x is a plan that was just made, revision is
// the revision of the router's table, and clients are the old broker's current clients.
func (r *RetireRun) Advance(x *Retirement, revision uint64, clients survey.Clients, at time.Time) (*Change, error) {
	c := &Change{stages: map[*Address]stage{}}
	v := view{seen: x.seen, revision: revision}
	r.status.WaitsFor = Wait{}
	r.deleteCarriers(x, c, slices.DeleteFunc(slices.Clone(x.Queues), func(a *Address) bool { return a.Left == "" }))
	if !c.IsEmpty() {
		return c, nil
	}
	switch r.status.Step {
	case Check:
		r.check(x, v, c)
	case Home:
		r.leadHomesAway(x, v, c, at)
	case Reconnect:
		r.status.WaitsFor = awaitClients(clients)
		if r.status.WaitsFor.IsZero() {
			r.status.Step = Carry
			r.leftShrankAt = at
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
		if h := v.blockersOf(a); h.Refusal != "" {
			refusals.addUnacceptable(fmt.Sprintf("%s refuses a link: %s", x.New, h.Refusal), "", a.Name)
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
	case len(c.Ops) == 0 && r.status.WaitsFor.IsZero():
		r.status.Step = Home
	}
}

// isChecked reports whether the check applies to an address, because it has links that will follow
// the home. Transient queues are skipped, since the new broker does not have them yet.
func (x *Retirement) isChecked(a *Address) bool {
	isLasting := a.Kind != survey.Temporary && !x.listingAt(x.Old).queueOf(a.brokerNode).IsTransient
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

// leadHomesAway points the homes at the new broker in one edit, and waits until all members have
// it.
func (r *RetireRun) leadHomesAway(x *Retirement, v view, c *Change, at time.Time) {
	c.Ops = append(c.Ops, x.opsToLeadHomesAway()...)
	c.Ops = append(c.Ops, x.opsToDeleteOwn(routetable.ModeLinkStandby)...)
	if len(c.Ops) > 0 {
		return
	}
	r.status.WaitsFor = v.awaitMembers(nil)
	if r.status.WaitsFor.IsZero() {
		r.status.Step = Reconnect
		r.reconnectBegan = at
	}
}

func (x *Retirement) opsToLeadHomesAway() (ops []routetable.Op) {
	for _, home := range x.Homes {
		ops = append(ops, x.opsToLeadAway(linkRoutesOf(x.Table, homePattern(home)))...)
	}
	return ops
}

// opsToLeadAway replaces the old broker with the new one among the routes of a home, at the same
// position in the table. The note keeps a load or a rollback from pointing the home back.
func (x *Retirement) opsToLeadAway(routes []*routetable.Route) []routetable.Op {
	// The deletions come first, because a deletion may free the new address.
	var deletions, edits []routetable.Op
	isKept := map[string]bool{}
	for _, r := range routes {
		next := *r
		if x.leadsToOld(r) {
			next.Address = survey.WithoutPath(x.asked.URL)
		}
		next.Note = guard.RetiredNote(x.keepPrefixes(r.Note, routes), x.Old)
		key := next.Mode.String() + hopNameOf(next.Address)
		switch {
		case isKept[key]:
			deletions = append(deletions, deletionOf(r))
		case x.leadsToOld(r):
			insertion := routetable.Op{Verb: routetable.VerbInsert, Route: next, Before: true, Anchor: r.Pattern, AnchorAddress: r.Address}
			edits = append(edits, insertion, deletionOf(r))
		case hopNameOf(r.Address) == x.New:
			edits = append(edits, routetable.Op{Verb: routetable.VerbSet, Route: next})
		}
		isKept[key] = true
	}
	return append(deletions, edits...)
}

func awaitClients(clients survey.Clients) Wait {
	switch {
	case len(clients.Silent) > 0:
		return wait(forMemberAnswer, clients.Silent[0])
	case clients.Count == 1:
		return wait(forOneClient)
	case clients.Count > 1:
		return wait(forClients, strconv.Itoa(clients.Count))
	}
	return Wait{}
}

// cleanUp deletes the old broker's carriers, then the routes that they have used, and then the routes
// of moves that the homes now cover.
func (r *RetireRun) cleanUp(x *Retirement, c *Change) {
	for _, s := range x.Sources {
		if s.IsCarrier && s.Place().Hop == x.Old {
			c.Delete = append(c.Delete, s.Name)
		}
	}
	if c.IsEmpty() {
		c.Ops = x.opsToDeleteOwn(routetable.ModeLink)
	}
	if c.IsEmpty() {
		tidying := x.Tidying()
		c.Ops = tidying.ops
		r.tidied.Kept = tidying.Kept
		if len(tidying.Deleted) > len(r.tidied.Deleted) { // Later batches list only the rest.
			r.tidied.Deleted = tidying.Deleted
		}
	}
	c.Ops = c.Ops[:min(len(c.Ops), maxBatch)]
	r.isOver = c.IsEmpty()
}
