package admin

import (
	"cmp"
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Standing says what a route does for its name, and how well.
type Standing struct {
	Role          string  `json:"role,omitempty"` // see pick.Role
	Share         float64 `json:"share,omitempty"`
	DownReason    string  `json:"downReason,omitempty"`
	FailedShare   float64 `json:"failedShare,omitempty"`   // the part of its recent copies that were not accepted
	Outlier       bool    `json:"outlier,omitempty"`       // the route fails far more than its group
	OutcomeMillis float64 `json:"outcomeMillis,omitempty"` // the hop's recent mean time to an outcome
	Caused        Caused  `json:"caused,omitzero"`
}

// Caused counts the copies that a configured route has caused, also behind a name that it leads to.
// Only the member of a cluster that picks the route counts them.
//
// Invariant: copies without an outcome = Made - Ended().
type Caused struct {
	Made       uint64 `json:"made"`
	Accepted   uint64 `json:"accepted"`
	Failed     uint64 `json:"failed"` // rejected or modified
	Released   uint64 `json:"released"`
	PreSettled uint64 `json:"preSettled"` // handed on, for a sender that wants no outcome
}

// Ended returns the number of copies that are no longer in flight.
func (c Caused) Ended() uint64 { return c.Accepted + c.Failed + c.Released + c.PreSettled }

func (c Caused) isUnanswered() bool { return c.Made > 0 && c.Ended() == 0 }

func (c Caused) attribute() any {
	if c == (Caused{}) {
		return nil
	}
	return map[string]any{"made": c.Made, "accepted": c.Accepted, "failed": c.Failed, "released": c.Released, "preSettled": c.PreSettled}
}

func readCaused(value any) Caused {
	return Caused{
		Made:       countIn(value, "made"),
		Accepted:   countIn(value, "accepted"),
		Failed:     countIn(value, "failed"),
		Released:   countIn(value, "released"),
		PreSettled: countIn(value, "preSettled"),
	}
}

// StandingOf returns what a role alone says of a route.
func StandingOf(role pick.Role) Standing {
	return Standing{Role: role.String(), Share: role.Share, DownReason: role.DownReason}
}

var standingAttributes = attributeTable[Standing]{
	fieldUnlessZero("role", func(s *Standing) *string { return &s.Role }),
	fieldUnlessZero("share", func(s *Standing) *float64 { return &s.Share }),
	fieldUnlessZero("downReason", func(s *Standing) *string { return &s.DownReason }),
	fieldUnlessZero("failedShare", func(s *Standing) *float64 { return &s.FailedShare }),
	fieldUnlessZero("outlier", func(s *Standing) *bool { return &s.Outlier }),
	fieldUnlessZero("outcomeMillis", func(s *Standing) *float64 { return &s.OutcomeMillis }),
	{
		name: "caused",
		get:  func(s *Standing) any { return s.Caused.attribute() },
		set:  func(s *Standing, value any) { s.Caused = readCaused(value) },
	},
}

// StandingAttributes returns the names under which a route has the fields of Standing.
func StandingAttributes() []string { return standingAttributes.names() }

// SetAttribute sets one of the StandingAttributes from its value in an answer. It ignores any other name.
func (s *Standing) SetAttribute(name string, value any) { standingAttributes.set(s, name, value) }

// RouteObserver is what the node knows of routes besides their counters.
type RouteObserver interface {
	// Observe returns the present view of a table's routes, for one listing.
	Observe(*routetable.Snapshot) RouteView
	// Outliers returns a warning for each route that fails far more than its group.
	Outliers() []problem.Problem
	// FailingRoutes returns a problem for each route that fails most of its copies, the worst first.
	FailingRoutes() []problem.Problem
	// DegradedRoutes returns a warning for each required route, and for the receivers of each name, that
	// fail a tenth of their copies.
	DegradedRoutes() []problem.Problem
	// DownStandbys returns a warning for each next standby that cannot be reached.
	DownStandbys() []problem.Problem
	// DownRoutes returns a warning for each configured route that is down while messages come for it.
	DownRoutes() []problem.Problem
	// MissedRoutes returns a warning for each route of a fan-out that messages skip, or wait for.
	MissedRoutes() []problem.Problem
	// AbsentWorkers returns a warning for each name whose messages were or may be accepted without its competing consumers.
	AbsentWorkers() []problem.Problem
	// WarnOfAbsentWorkers returns a warning for each edited route that could cause that.
	WarnOfAbsentWorkers(edited []*routetable.Route, after *routetable.Snapshot) []routetable.Warning
	// UnroutedSenders returns the senders whose address has never had a route.
	UnroutedSenders() []UnroutedSender
	// CausedSeries returns the totals of the configured routes that have metrics of their own.
	CausedSeries() []CausedSeries
	// ReceiverFailures returns the copies that this router's receivers have not accepted, for a bounded
	// number of addresses.
	ReceiverFailures() map[string]Outcomes
}

// CausedSeries is a route's Caused, with its labels. Several routes may have the same labels.
type CausedSeries struct {
	Pattern, Address string
	Caused
}

// UnroutedSender is a sender whose address has never had a route.
type UnroutedSender struct {
	Address string
	Sender  string        // empty for an adapter's
	Waited  time.Duration // how long its message has waited for a route; 0 if that has ended
}

// RouteView is the result of RouteObserver.Observe. Use it from one goroutine.
type RouteView interface {
	Roles() *pick.Roles
	Failures(*routetable.Route) (share float64, isOutlier bool)
	Sample(*routetable.Route) failshare.Sample
	IsMatched(*routetable.Route) bool                         // whether messages have come for it in the last few seconds
	IsLastFailureOf(r *routetable.Route, address string) bool // false if that may be of another address
	Caused(*routetable.Route) Caused
	OutcomeTime(*routetable.Hop) time.Duration // 0 if it is not known
}

// RouteObserverOf returns the observer of the core's node, or nil.
func RouteObserverOf(c *Core) RouteObserver { return c.node().Observer }

// standings finds the standings of a table's routes, for one listing.
type standings struct {
	roles *pick.Roles
	view  RouteView // nil without a node

	gathered *GatheredRoutes // nil unless the listing covers a cluster
}

func (c *Core) standingsIn(table *routetable.Snapshot) standings {
	if c.node().Observer == nil {
		return standings{roles: pick.NewRoles(table, nil)}
	}
	view := c.node().Observer.Observe(table)
	return standings{roles: view.Roles(), view: view}
}

// StandingsIn returns a function that finds the standings of a table's routes. Use it for one
// listing, and from one goroutine.
func StandingsIn(c *Core, table *routetable.Snapshot) func(*routetable.Route) Standing {
	return c.standingsIn(table).of
}

func (x standings) of(r *routetable.Route) Standing {
	return x.complete(x.roles.Of(r), pick.WrittenMatch(r))
}

// reader adds the StandingAttributes to a function that reads the other attributes of a route.
func (x standings) reader(r *routetable.Route, other func(name string) any) func(name string) any {
	var role *pick.Role
	var standing *Standing
	return func(name string) any {
		if name == "role" { // A plain list needs no more than this and downReason.
			role = new(x.roles.Of(r))
			return role.String()
		}
		if name == "downReason" && role != nil && role.DownReason == "" {
			return nil
		}
		if value := other(name); value != nil {
			return value
		}
		a := standingAttributes.find(name)
		switch {
		case a == nil:
			return nil
		case standing == nil && role == nil:
			standing = new(x.of(r))
		case standing == nil:
			standing = new(x.complete(*role, pick.WrittenMatch(r)))
		}
		return a.get(standing)
	}
}

// complete adds to a role how the copies of its route fare.
func (x standings) complete(role pick.Role, m routetable.Match) Standing {
	s := StandingOf(role)
	if x.view == nil {
		return s
	}
	s.FailedShare, s.Outlier = x.view.Failures(m.Route)
	s.Caused = x.view.Caused(m.Route)
	if m.Hop != nil {
		s.OutcomeMillis = math.Ceil(float64(x.view.OutcomeTime(m.Hop))/float64(time.Microsecond)) / 1000
	}
	return s
}

// addStandings adds to the matches of an explanation's map their standing, rate and last failure.
// gathered may be nil.
func (c *Core) addStandings(matches []any, x *routetable.Explanation, gathered *GatheredRoutes) {
	table, _, _ := x.Lookup()
	all := c.standingsIn(table)
	all.gathered = gathered
	for i, role := range all.roles.OfExplanation(x) {
		m := x.Matches[i]
		one := matches[i].(map[string]any)
		hop, _ := routetable.ParseHop(m.Result) // An unusable address has no time.
		s := all.complete(role, routetable.Match{Route: m.Route, Hop: hop})
		for _, a := range standingAttributes {
			if value := a.get(&s); value != nil {
				one[a.name] = value
			}
		}
		if c.node().Traffic == nil {
			continue
		}
		if figures := c.clusterFiguresOf(all, m.Route); figures != nil {
			one[ClusterAttribute] = figures.attribute()
		}
		t := c.node().Traffic.RouteTraffic(m.Route.ID)
		if t.Rate > 0 {
			one["rate"] = t.Rate
		}
		if t.ReceiveRate > 0 {
			one["receiveRate"] = t.ReceiveRate
		}
		if t.LastError != "" && (all.view == nil || all.view.IsLastFailureOf(m.Route, cmp.Or(x.Routed, x.Address))) {
			one["lastError"] = t.LastError
			one["lastErrorAt"] = t.Attribute("lastErrorAt")
		}
	}
}
