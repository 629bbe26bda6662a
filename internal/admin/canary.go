package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// The operation CANARY gives routectl canary one reading of a name, for the whole cluster. The router
// keeps nothing between two readings. canary_plan.go has what only the first reading needs.

// CanaryReading is the answer to CANARY.
type CanaryReading struct {
	Revision uint64 `json:"revision"`
	// Routes describes the name's configured routes. It differs after any edit of them.
	Routes string `json:"routes"`
	// Old is the address of the one required route besides the new one, or "" if there is none such.
	Old string `json:"old"`
	// Share is the part of the messages that the table gives the new address, from 0 to 1.
	Share   float64        `json:"share"`
	Members []CanaryMember `json:"members"`
	Plan    *CanaryPlan    `json:"plan,omitempty"` // nil unless the request has asked for it
}

// CanaryMember is what one router knows of the two routes. Outside a cluster its name is empty.
type CanaryMember struct {
	Name    string  `json:"name"`
	Absence Absence `json:"absence,omitempty"`
	Process string  `json:"process"` // an id that differs after a restart

	Old      CanaryRoute `json:"old"`
	New      CanaryRoute `json:"new"`
	Paused   []string    `json:"paused,omitempty"`   // the paused sources whose messages reach the name
	Refusals []string    `json:"refusals,omitempty"` // the refusals that concern routes which only this router has
}

// CanaryRoute says how the copies of one route fare at one router.
type CanaryRoute struct {
	Caused
	Rejected    uint64        `json:"rejected"`   // the part of Failed that was not modified
	Recalled    uint64        `json:"recalled"`   // the part of Released that the router itself took back
	Unanswered  time.Duration `json:"unanswered"` // the age of the oldest message whose copy has no outcome
	DownReason  string        `json:"downReason,omitempty"`
	LastError   string        `json:"lastError,omitempty"`
	LastErrorAt time.Time     `json:"lastErrorAt,omitzero"`
}

// CanaryNode is what a reading needs of the node, besides its RouteObserver and TrafficSource.
type CanaryNode interface {
	Process() string
	Unanswered(route uint64) time.Duration
	Failures(route uint64) (rejected, recalled uint64)
	PausedSources(route uint64) []string
	Probe(*routetable.Hop) error // returns nil if an AMQP server answers at a dialled hop
}

const canarySubject = "canary"

// canaryQuestion names the new route by its address, since its id differs between members.
type canaryQuestion struct{ Pattern, Address string }

// handleCanary takes the arguments pattern and address, and answers with one CanaryReading. With sync,
// the table first catches up with its cluster. With plan, the reading has a CanaryPlan.
func (c *Core) handleCanary(caller Caller, a args) (answer, error) {
	pattern, address, err := a.patternAndAddress()
	if err != nil {
		return answer{}, err
	}
	wantsSync, err := a.Flag("sync")
	if err != nil {
		return answer{}, err
	}
	wantsPlan, err := a.Flag("plan")
	switch {
	case err != nil:
		return answer{}, err
	case c.node().Canary == nil:
		return answer{}, unsupported("CANARY", tableType)
	case caller.Scope != nil && !caller.Scope.Covers(pattern):
		return answer{}, refuse(StatusForbidden, "the pattern %.200q is not on this user's edit list", pattern)
	case wantsSync:
		if err := c.Sync(); err != nil {
			return answer{}, err
		}
	}
	address = caller.Scope.UnmaskAddress(pattern, address, c.table.Snapshot())
	members, err := c.readCanary(canaryQuestion{pattern, address})
	if err != nil {
		return answer{}, err
	}
	table := c.table.Snapshot() // A silent member takes seconds, after which an earlier revision might be stale.
	name := findCanaryRoutes(table, pattern, address)
	reading := CanaryReading{Revision: table.Revision(), Routes: name.describe(caller), Share: name.share(), Members: members}
	if name.old != nil {
		reading.Old = caller.ShownAddress(name.old.Address)
	}
	if wantsPlan {
		if reading.Plan, err = c.planCanary(caller, table, name, members); err != nil {
			return answer{}, err
		}
	}
	return answerWithJSON("answers", []CanaryReading{reading})
}

// readCanary asks every member. It fails if so many are silent that the cluster takes no edit.
func (c *Core) readCanary(q canaryQuestion) ([]CanaryMember, error) {
	var members []CanaryMember
	silent := 0
	for _, x := range AskMembers[canaryQuestion, CanaryMember](c, canarySubject, q) {
		x.Answer.Name = x.Member
		x.Answer.Absence = x.Absence
		members = append(members, x.Answer)
		if x.Absence == AbsenceSilent || x.Absence == AbsenceShutDown {
			silent++
		}
	}
	members = append(members, c.readCanaryHere(q))
	if 2*silent >= len(members) {
		return members, c.Sync()
	}
	return members, nil
}

func (c *Core) readCanaryHere(q canaryQuestion) CanaryMember {
	table := c.table.Snapshot()
	name := findCanaryRoutes(table, q.Pattern, q.Address)
	m := CanaryMember{Name: MemberName(c), Process: c.node().Canary.Process(), Refusals: name.localRefusals()}
	for _, r := range name.required { // This comes first, so that the counts have the failure behind a pause.
		m.Paused = append(m.Paused, c.node().Canary.PausedSources(r.ID)...)
	}
	slices.Sort(m.Paused)
	m.Paused = slices.Compact(m.Paused)
	view := c.node().Observer.Observe(table)
	if name.old != nil {
		m.Old = c.readCanaryRoute(view, name.old)
	}
	if name.new != nil { // An optional route has counts before the first step.
		m.New = c.readCanaryRoute(view, name.new)
	}
	return m
}

func (c *Core) readCanaryRoute(view RouteView, r *routetable.Route) CanaryRoute {
	// A copy that fails between these two reads is then in both, and not in neither.
	unanswered := c.node().Canary.Unanswered(r.ID)
	caused := view.Caused(r)
	rejected, recalled := c.node().Canary.Failures(r.ID)
	traffic := c.node().Traffic.RouteTraffic(r.ID)
	return CanaryRoute{caused, rejected, recalled, unanswered, view.Roles().Of(r).DownReason, traffic.LastError, traffic.LastErrorAt}
}

// canaryRoutes sorts the routes of a name by their part in a canary.
type canaryRoutes struct {
	pattern, address string

	all      []*routetable.Route
	required []*routetable.Route // the configured ones
	new      *routetable.Route   // the configured route to address, required or not; may be nil
	old      *routetable.Route   // nil unless the name has it alone, or splits its messages between it and new
}

func findCanaryRoutes(table *routetable.Snapshot, pattern, address string) canaryRoutes {
	x := canaryRoutes{pattern: pattern, address: address}
	x.all, _ = table.RowsOf(pattern, maxPatternRoutes) // With more, the name is refused for having none.
	for _, r := range x.all {
		if !routetable.Configured(r.Origin) {
			continue
		}
		if isRequired(r) {
			x.required = append(x.required, r)
		}
		if addressKey(r.Address) == addressKey(address) {
			x.new = r
		}
	}
	others := slices.DeleteFunc(slices.Clone(x.required), func(r *routetable.Route) bool { return r == x.new })
	if len(others) == 1 && (len(x.required) == 1 || isSplit(others[0], x.new)) {
		x.old = others[0]
	}
	return x
}

// isSplit reports whether two required routes share the same messages by weight.
func isSplit(a, b *routetable.Route) bool {
	hasWeights := a.Balance == routetable.Weighted || (hashesMessages(a) && a.Weight > 0)
	hasSameMessages := a.Order == b.Order && a.When == b.When && a.Selector == b.Selector
	return a.Pick == routetable.PickAny && b.Pick == routetable.PickAny && hasWeights && hasSameMessages
}

func (x canaryRoutes) share() float64 {
	switch {
	case !slices.Contains(x.required, x.new):
		return 0
	case len(x.required) == 1:
		return 1
	case x.old == nil:
		return 0
	}
	weight := float64(max(x.new.Weight, 1))
	return weight / (weight + float64(max(x.old.Weight, 1)))
}

func (x canaryRoutes) describe(caller Caller) string {
	var text strings.Builder
	for _, r := range x.all {
		if !routetable.Configured(r.Origin) || fileOf(r) != "" { // The next reading may come from another member.
			continue
		}
		text.WriteString(caller.ShownAddress(r.Address))
		for _, column := range routetable.FormatColumns(r) {
			text.WriteString(" ; " + column.Key + "=" + column.Value)
		}
		text.WriteByte('\n')
	}
	return text.String()
}
