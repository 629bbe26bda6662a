package downroute

import (
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// What a down route's messages do depends on its group, and on why it is down:
//
//	the route                            its message                counts as missed
//	leads to a name without a receiver   goes on without it         at once
//	is in a group that picks another     takes that other route     at once
//	leads to a hop that may return       waits for that hop         when its copy fails

// verdict describes a route that is down.
type verdict struct {
	reason      string // a pick.Role's DownReason
	consequence string // what becomes of its messages, after their number
	advice      string

	// isPassedBy reports that messages go on without the route, instead of waiting for it.
	isPassedBy bool
}

func (v verdict) isDrained() bool { return v.reason == pick.DownDrained }

// countMissed reports whether the route has missed messages between two readings of its counts, and how
// many that adds at least. wasActive is false if there was no earlier reading.
func (v verdict) countMissed(before, present Counts, wasActive bool) (hasMissed bool, messages int64) {
	if v.isDrained() { // The other messages still wait, and may see the drain end.
		timedOut := int64(present.TimedOut - before.TimedOut)
		return timedOut > 0, timedOut
	}
	failed := int64(present.Failed - before.Failed)
	matched := int64(present.Matched - before.Matched)
	hasMissed = failed > 0 || (v.isPassedBy && matched > 0)
	switch {
	case !wasActive: // The total may include messages from before the outage.
		return hasMissed, 0
	case v.isPassedBy: // The backlog of a worker that keeps crashing matches again at each restart.
		return hasMissed, matched - failed
	}
	return hasMissed, matched
}

// judge gives the verdicts for one table. It reads each pattern's routes once.
type judge struct {
	table    *routetable.Snapshot
	roles    *pick.Roles
	patterns map[string]*siblings
}

// siblings sums up the required routes of a pattern.
type siblings struct {
	isUp        map[routetable.Pick]bool
	isBehindUp  map[uint64]bool // the routes that follow an active one in a failover group
	hasWaitable bool            // one is down, and its messages wait for it

	hasOwnReceivers bool // receivers are attached to the name itself, or behind one of its aliases
}

// verdictOn returns false unless a route is down, and the operator should hear of that. r may be nil.
func (j *judge) verdictOn(r *routetable.Route) (v verdict, isDown bool) {
	if r == nil || r.Optional || r.Mode != routetable.ModeMessage || !routetable.Configured(r.Origin) {
		return v, false
	}
	v.reason = j.roles.Of(r).DownReason
	if v.reason == "" || j.leadsToTopic(r) {
		return v, false
	}
	others := j.siblingsOf(r.Pattern)
	isPickedAround := r.Pick != routetable.PickAll && others.isUp[r.Pick]
	isServed := len(others.isUp) > 0
	v.isPassedBy = isPickedAround || (v.reason == pick.DownNoReceiver && (isServed || !others.hasWaitable))
	switch {
	case others.isBehindUp[r.ID], others.hasOwnReceivers && isAlias(r), v.isDrained() && isPickedAround:
		return v, false
	case v.reason == pick.DownNoReceiver && !isPickedAround && j.leadsToHost(r):
		return v, false // Its messages wait or fail, and their problem has the later router's reason.
	case v.isDrained():
		v.consequence = "failed"
		v.advice = "give the name another route, or end the drain with routectl undrain"
	case isPickedAround && r.Pick == routetable.PickFirst:
		v.consequence = "went to a standby"
	case isPickedAround:
		v.consequence = "went to the rest of its group"
	case isServed:
		v.consequence = "reached only the other routes"
		v.advice = "set --optional if it may miss messages, or delete it if it is gone for good"
	default:
		v.consequence = "undelivered"
	}
	return v, true
}

func (j *judge) siblingsOf(pattern string) *siblings {
	if s := j.patterns[pattern]; s != nil {
		return s
	}
	s := &siblings{isUp: map[routetable.Pick]bool{}, isBehindUp: map[uint64]bool{}}
	j.patterns[pattern] = s
	routes, _ := j.table.RowsOf(pattern, math.MaxInt)
	hasRegular := slices.ContainsFunc(routes, func(r *routetable.Route) bool { return !r.Optional && !r.Fallback })
	for _, r := range routes {
		switch role := j.roles.Of(r); {
		case r.Optional:
		case r.Fallback && hasRegular: // It takes nothing that another route matches, even if that is down.
		case role.Share > 0:
			s.isUp[r.Pick] = true
			s.hasOwnReceivers = s.hasOwnReceivers || !routetable.Configured(r.Origin) || isAlias(r)
		case r.Pick == routetable.PickFirst && s.isUp[r.Pick]:
			s.isBehindUp[r.ID] = true
		case role.Kind == pick.RoleDown && role.DownReason != pick.DownNoReceiver:
			s.hasWaitable = true
		}
	}
	return s
}

func isAlias(r *routetable.Route) bool {
	name, isLiteral := pattern.LiteralOf(r.Pattern)
	return isLiteral && pick.IsAlias(name, pick.WrittenMatch(r).Hop)
}

// endsOf returns the hops and the empty names to which a route leads.
func (j *judge) endsOf(r *routetable.Route) []routetable.Candidate {
	start := routetable.Group{Matches: []routetable.Match{pick.WrittenMatch(r)}}
	return j.table.Resolve(nil, []routetable.Group{start}, nil, nil)
}

// leadsToHost reports whether a route leads to a required hop that is dialled.
func (j *judge) leadsToHost(r *routetable.Route) bool {
	return slices.ContainsFunc(j.endsOf(r), func(end routetable.Candidate) bool {
		return !end.Optional && end.Hop != nil && end.Hop.IsDialled()
	})
}

// leadsToTopic reports whether a route leads only to topics or event names, which need no subscriber.
func (j *judge) leadsToTopic(r *routetable.Route) bool {
	hasTopic := false
	for _, end := range j.endsOf(r) {
		switch {
		case address.IsTopic(end.Name) && (end.End == routetable.EndEmpty || end.Optional):
			hasTopic = true
		case !end.Optional:
			return false
		}
	}
	return hasTopic
}
