package admin

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Each member counts the messages that arrive there. To show a route as one router would, a member asks
// the others for the figures of their routes that have had traffic, and adds its own.

const subjectRoutes = "routes"

// ConsolePause is how long the console waits between two requests. With that MaxAge, several consoles
// cost the members no more than one does.
const ConsolePause = 2 * time.Second

// Gathering says how an answer covers the other members of a cluster. It is also the question to them.
type Gathering struct {
	// IsLocal is set if no other member is to be asked.
	IsLocal bool
	// MaxAge is how long the answers that an earlier caller has got may serve again.
	MaxAge time.Duration
}

// routeFigures is what one member knows of a route's recent traffic.
type routeFigures struct {
	Pattern string
	Key     uint64 // see routeKey

	Traffic          Traffic
	Role, DownReason string
	Caused           Caused
	Sample           failshare.Sample

	// IsMatched is set if messages have come for the route lately, even if its group has picked another.
	IsMatched bool

	member string // the name of the member that has answered; the asker sets it
}

// routeKey identifies a route at all members, whose ids for it differ. It is 0 for a route that only this
// member has.
func routeKey(r *routetable.Route, self string) uint64 {
	switch {
	case routetable.Configured(r.Origin):
		return hashOf(r.Pattern, addressKey(routetable.MaskUserinfo(r.Address)), r.Mode, r.When, r.Selector)
	case strings.HasPrefix(r.Pattern, "$"): // a reply address
		return 0
	case strings.HasPrefix(r.Origin, routetable.OriginMember):
		return hashOf(r.Pattern, r.Address)
	case strings.HasPrefix(r.Origin, "link:"):
		return poolKey(r, self)
	}
	return 0
}

// poolKey is the key of a member's receivers of one kind, for which each other member has a single route.
func poolKey(r *routetable.Route, member string) uint64 {
	return hashOf(r.Pattern, r.Pick, r.Optional, r.Selector, member)
}

func hashOf(parts ...any) uint64 {
	h := fnv.New64a()
	for _, part := range parts {
		fmt.Fprint(h, part, "\x00")
	}
	return h.Sum64()
}

func (c *Core) figuresOf(x standings, r *routetable.Route) routeFigures {
	role := x.roles.Of(r)
	return routeFigures{
		Traffic:    c.node().Traffic.RouteTraffic(r.ID),
		Role:       role.String(),
		DownReason: role.DownReason,
		Caused:     x.view.Caused(r),
		Sample:     x.view.Sample(r),
		IsMatched:  x.view.IsMatched(r),
	}
}

// answerRoutes returns the figures of this member's active routes.
func (c *Core) answerRoutes(g Gathering) []routeFigures {
	return c.ownFigures.Get(g.MaxAge, func() (all []routeFigures) {
		if c.node().Traffic == nil || c.node().Observer == nil {
			return nil
		}
		self := MemberName(c)
		table := c.table.Snapshot()
		standings := c.standingsIn(table)
		for _, active := range c.node().Traffic.ActiveRoutes() {
			r := table.Row(active.ID)
			if r == nil {
				continue
			}
			if key := routeKey(r, self); key != 0 {
				f := c.figuresOf(standings, r)
				f.Pattern = r.Pattern
				f.Key = key
				all = append(all, f)
			}
		}
		return all
	})
}

// GatheredRoutes holds the other members' figures. It is never changed.
type GatheredRoutes struct {
	byID map[uint64][]routeFigures // by this member's Route.ID

	// Missing lists the members whose figures are not among them, as in "c is silent".
	Missing []string
	// Absent has the same members by name.
	Absent map[string]Absence
}

// GatherRoutes asks the other members for their figures. It returns nil outside a cluster, and if the
// gathering is local.
func GatherRoutes(c *Core, g Gathering) *GatheredRoutes {
	self := MemberName(c)
	if g.IsLocal || self == "" || c.node().Traffic == nil || c.node().Observer == nil {
		return nil
	}
	return c.gathered.Get(g.MaxAge, func() *GatheredRoutes {
		gathered := &GatheredRoutes{byID: map[uint64][]routeFigures{}, Absent: map[string]Absence{}}
		byKey := map[uint64][]routeFigures{}
		patterns := map[string]bool{}
		for _, x := range AskMembers[Gathering, []routeFigures](c, subjectRoutes, g) {
			if x.Absence != "" {
				gathered.Missing = append(gathered.Missing, x.Member+" "+x.Absence.Phrase())
				gathered.Absent[x.Member] = x.Absence
			}
			for _, f := range x.Answer {
				f.member = x.Member
				byKey[f.Key] = append(byKey[f.Key], f)
				patterns[f.Pattern] = true
			}
		}
		table := c.table.Snapshot()
		for pattern := range patterns {
			routes, _ := table.RowsOf(pattern, math.MaxInt)
			for _, r := range routes {
				if figures := findFigures(byKey, r, self); figures != nil {
					gathered.byID[r.ID] = figures
				}
			}
		}
		return gathered
	})
}

// findFigures returns the other members' figures for a route. Only the member that has some receivers knows
// all their messages. If it gives no figures, those of the senders' members serve.
func findFigures(byKey map[uint64][]routeFigures, r *routetable.Route, self string) []routeFigures {
	if holder := problem.HolderOf(r.Address); holder != "" && byKey[poolKey(r, holder)] != nil {
		return byKey[poolKey(r, holder)]
	}
	return byKey[routeKey(r, self)]
}

// isOfHolder reports whether some figures are those of the receivers behind a route to another member.
func isOfHolder(figures []routeFigures, r *routetable.Route) bool {
	return len(figures) > 0 && figures[0].member == problem.HolderOf(r.Address)
}

// allFigures returns the figures of a route at this member, unless the others include them, and then at
// the others.
func (c *Core) allFigures(x standings, r *routetable.Route) []routeFigures {
	others := x.gathered.byID[r.ID]
	if isOfHolder(others, r) {
		return others
	}
	own := c.figuresOf(x, r)
	own.member = MemberName(c)
	return append([]routeFigures{own}, others...)
}

// clusterFiguresOf returns a route's figures at all members, or nil if nothing was gathered.
func (c *Core) clusterFiguresOf(x standings, r *routetable.Route) *ClusterFigures {
	if x.gathered == nil {
		return nil
	}
	sum := sumFigures(r, c.allFigures(x, r))
	sum.Missing = x.gathered.Missing
	sum.Absent = x.gathered.Absent
	return &sum
}

// clusterAttributeOf returns the ClusterAttribute of a route.
func (c *Core) clusterAttributeOf(x standings, r *routetable.Route) any {
	if x.gathered == nil || x.gathered.byID[r.ID] == nil {
		return nil
	}
	return c.clusterFiguresOf(x, r).attribute()
}

// ClusterFiguresIn returns a function that finds a route's figures at all members, or nil if gathered is
// nil. Use it for one listing, and from one goroutine.
func ClusterFiguresIn(c *Core, table *routetable.Snapshot, gathered *GatheredRoutes) func(*routetable.Route) *ClusterFigures {
	x := c.standingsIn(table)
	x.gathered = gathered
	return func(r *routetable.Route) *ClusterFigures { return c.clusterFiguresOf(x, r) }
}

// ActiveRoutes returns the routes that are active at any member, with their summed rates. If x is nil,
// they are this router's.
func ActiveRoutes(c *Core, x *GatheredRoutes) []ActiveRoute {
	if c.node().Traffic == nil {
		return nil
	}
	own := c.node().Traffic.ActiveRoutes()
	if x == nil {
		return own
	}
	byID := map[uint64]ActiveRoute{}
	for _, r := range own {
		byID[r.ID] = r
	}
	table := c.table.Snapshot()
	for id, figures := range x.byID {
		r := table.Row(id)
		if r == nil {
			continue
		}
		sum := byID[id]
		if isOfHolder(figures, r) { // They include this member's.
			sum = ActiveRoute{}
		}
		others := sumFigures(r, figures)
		sum.ID = id
		sum.Rate += others.Rate
		sum.ReceiveRate += others.ReceiveRate
		sum.FailureRate += others.FailureRate
		sum.Failing = sum.Failing || others.Failing
		for _, f := range figures {
			sum.Failed += f.Traffic.Outcomes.Failed()
		}
		byID[id] = sum
	}
	return slices.Collect(maps.Values(byID))
}

// SummedProblems returns a warning for each configured route that is an outlier or degraded by the sums of
// all members. Its members are those at which the route has failed.
func SummedProblems(c *Core, gathered *GatheredRoutes) (all []problem.ClusterProblem) {
	table := c.table.Snapshot()
	x := c.standingsIn(table)
	x.gathered = gathered
	active := ActiveRoutes(c, gathered)
	slices.SortFunc(active, func(a, b ActiveRoute) int { return cmp.Compare(a.ID, b.ID) })
	for _, a := range active {
		r := table.Row(a.ID)
		if r == nil || !routetable.Configured(r.Origin) {
			continue
		}
		hasFailed := func(f routeFigures) bool { return f.Sample.Own.Failed > 0 }
		if share, _ := x.view.Failures(r); share == 0 && !slices.ContainsFunc(gathered.byID[r.ID], hasFailed) {
			continue // Reading its figures would cost far more.
		}
		figures := c.allFigures(x, r)
		sum := failshare.SumOf(r, samplesOf(figures))
		var p problem.ClusterProblem
		switch {
		case sum.IsOutlier:
			p.Problem = OutlierProblem(r, sum, sumFigures(r, figures).LastError)
		case sum.IsDegraded && problem.MayBeDegraded(r) && failshare.IsInUse(x.roles.Of(r)):
			p.Problem = problem.OfRoute(r.Pattern, r.Address).AsDegraded(sum.Copies, sum.FaultShare, sumFigures(r, figures).LastError)
		default:
			continue
		}
		for _, f := range figures {
			if hasFailed(f) {
				p.Members = append(p.Members, f.member)
			}
		}
		slices.Sort(p.Members)
		all = append(all, p)
	}
	return all
}

// OutlierProblem returns the warning of a route that fails far more than its group.
func OutlierProblem(r *routetable.Route, sum failshare.Sum, lastError string) problem.Problem {
	p := problem.OfRoute(r.Pattern, r.Address)
	p.Severity = problem.SeverityWarning
	p.State = problem.StateOutlier
	p.Extent = sum.Share
	p.Reason = fmt.Sprintf("%.0f%% of its last %d copies failed, against %.0f%% for the others",
		100*sum.Share, sum.Copies, 100*sum.CompetitorsShare)
	p.Error = lastError
	return p
}
