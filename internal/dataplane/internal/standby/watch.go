package standby

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// checkTimeout keeps the pause between two checks and one check below 15 s together.
const checkTimeout = 7 * time.Second

// Watch checks standbys. It is safe for concurrent use.
type Watch struct {
	dialled *failover.Tracker // the node's own, which knows the hops that are in use or have failed
	checked *failover.Tracker
	hopOf   func(*routetable.Hop) failover.Hop

	next atomic.Pointer[map[string]*routetable.Route] // by hop, the oldest route that needs it; never nil
}

// NewWatch returns a watch without standbys. hopOf says how to dial a hop. Its owner calls Follow
// and Tick.
func NewWatch(log *slog.Logger, dialled *failover.Tracker, hopOf func(*routetable.Hop) failover.Hop) *Watch {
	w := &Watch{dialled: dialled, hopOf: hopOf}
	w.next.Store(new(map[string]*routetable.Route))
	w.checked = failover.NewTracker(failover.Options{Log: log, Wanted: w.needChecks, CheckTimeout: checkTimeout})
	return w
}

// Follow finds the next standby of each group that has one of the used routes, and has it checked.
// Call it every few seconds.
func (w *Watch) Follow(table *routetable.Snapshot, roles *pick.Roles, used map[uint64]bool) {
	patterns := map[string]bool{}
	for id := range used {
		if r := table.Row(id); r != nil {
			patterns[r.Pattern] = true
		}
	}
	isUsed := func(m routetable.Match) bool { return used[m.Route.ID] }
	next := map[string]*routetable.Route{}
	hops := map[string]failover.Hop{}
	for pattern := range patterns {
		for _, g := range pick.GroupsOf(table, pattern) {
			if g.Pick != routetable.PickFirst || !slices.ContainsFunc(g.Matches, isUsed) {
				continue
			}
			if m, ok := nextStandby(&g, roles); ok {
				hop := w.hopOf(m.Hop)
				if other := next[hop.Name]; other == nil || m.Route.ID < other.ID {
					next[hop.Name] = m.Route
					hops[hop.Name] = hop
				}
			}
		}
	}
	w.next.Store(&next)
	for name, hop := range hops {
		if w.needsCheck(name) {
			w.checked.Add(hop)
		}
	}
}

// nextStandby returns the first route after the active one that is not drained, if its hop is one
// that the router dials and the table names.
func nextStandby(g *pick.PatternGroup, roles *pick.Roles) (_ routetable.Match, ok bool) {
	isBehindActive := false
	for _, m := range g.Matches {
		switch role := roles.Of(m.Route); {
		case !isBehindActive:
			isBehindActive = role.Share > 0
		case role.DownReason == pick.DownDrained:
		case m.Hop == nil:
			return m, false
		default:
			_, isDialled := pick.EndpointOf(m.Hop)
			return m, isDialled
		}
	}
	return routetable.Match{}, false
}

// needsCheck reports whether a hop is a next standby whose health the node does not know already.
func (w *Watch) needsCheck(hop string) bool {
	return (*w.next.Load())[hop] != nil && !w.dialled.IsInUse(hop) && w.dialled.Failure(hop) == nil
}

func (w *Watch) needChecks(hops []string) map[string]bool {
	needs := map[string]bool{}
	for _, hop := range hops {
		needs[hop] = w.needsCheck(hop)
	}
	return needs
}

// Tick starts the checks that are due, as [failover.Tracker.Tick] does.
func (w *Watch) Tick(ctx context.Context, start func(func()) bool) { w.checked.Tick(ctx, start) }

// Failure returns why a hop that is a next standby cannot be reached. It is nil for any other hop.
func (w *Watch) Failure(hop string) error {
	if (*w.next.Load())[hop] == nil || w.dialled.IsInUse(hop) {
		return nil
	}
	return cmp.Or(w.dialled.Failure(hop), w.checked.Failure(hop))
}

// Problems returns a warning for each standby that cannot be reached, sorted by hop.
func (w *Watch) Problems() (all []problem.Problem) {
	next := *w.next.Load()
	for _, hop := range slices.Sorted(maps.Keys(next)) {
		if err := w.Failure(hop); err != nil {
			r := next[hop]
			all = append(all, problem.Problem{
				Severity: problem.SeverityWarning, Type: problem.TypeHop, Name: hop, State: problem.StateStandbyDown,
				Pattern: r.Pattern, Address: routetable.MaskUserinfo(r.Address),
				Reason: fmt.Sprintf("it is the next standby of %s, and cannot be reached", r.Pattern),
				Error:  err.Error(),
				Advice: "start it or correct the route; a backup that is passive by design belongs under failover, in the first broker's entry of hops",
			})
		}
	}
	return all
}
