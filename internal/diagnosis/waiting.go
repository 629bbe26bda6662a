package diagnosis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
)

const waitingEvery = 2 * time.Second

// afterAllAddresses sorts after any valid UTF-8, so a survey that begins there has no addresses.
const afterAllAddresses = "\xff"

// waitingMoves describes the moves that have begun, but that no routectl is running.
type waitingMoves struct {
	addresses int
	problems  []problem.Problem
}

// moveWatch remembers the addresses whose move has begun.
type moveWatch struct {
	core     *admin.Core
	revision uint64
	begun    []*move.Address

	// steeredAt holds the last time at which a routectl is known to have run each move, or else the
	// time at which the move was first seen. This gives routectl time to reconnect after the router
	// restarts.
	steeredAt map[site]time.Time
}

func (f *Finder) watchWaitingMoves(ctx context.Context) {
	w := moveWatch{core: f.core}
	for {
		f.waiting.Store(new(w.look()))
		if !wake.After(ctx.Done(), waitingEvery) {
			return
		}
	}
}

// look returns the moves that are waiting for routectl. It asks the members only if an address may
// have waited for too long.
func (w *moveWatch) look() (found waitingMoves) {
	now := time.Now()
	w.readTable(now)
	isWaiting := func(a *move.Address) bool { return now.Sub(w.steeredAt[site{a.Name, a.To.Hop}]) >= survey.SteeredFor }
	if !slices.ContainsFunc(w.begun, isWaiting) {
		return found
	}
	report, _ := admin.Survey(w.core, admin.Caller{Role: access.RoleViewer}, survey.Query{After: afterAllAddresses}) // Only a pattern can be refused.
	steerers := report.Steerers()
	var waiting []*move.Address
	for _, a := range w.begun {
		if x := steerers.Of(a.Name, a.To.Hop); x != nil && x.IsRunning() {
			w.steeredAt[site{a.Name, a.To.Hop}] = now.Add(-x.Age)
		} else if isWaiting(a) {
			waiting = append(waiting, a)
		}
	}
	found.addresses = len(waiting)
	names := move.GroupByCommand(waiting, steerers, admin.HistoryOf(w.core))
	for _, command := range slices.Sorted(maps.Keys(names)) {
		found.problems = append(found.problems, problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeMove, State: "waiting",
			Reason: fmt.Sprintf("it is not finished, and no routectl has steered it for %v", survey.SteeredFor),
			Advice: "to go on: " + command,
		}.NamedAfter(names[command]))
	}
	return found
}

func (w *moveWatch) readTable(now time.Time) {
	table := w.core.Table().Snapshot()
	if w.steeredAt != nil && table.Revision() == w.revision {
		return
	}
	w.revision = table.Revision()
	w.begun = move.Begun(table)
	steeredAt := map[site]time.Time{}
	for _, a := range w.begun {
		at := site{a.Name, a.To.Hop}
		steeredAt[at] = now
		if known, isKnown := w.steeredAt[at]; isKnown {
			steeredAt[at] = known
		}
	}
	w.steeredAt = steeredAt
}
