package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// reasonOfOutage stands before the error of a hop's connection.
const reasonOfOutage = "no connection"

func (f *Finder) unwellHops() (all []problem.Problem) {
	standbys := f.routes.DownStandbys()
	for _, h := range f.node.Hops() {
		i := slices.IndexFunc(standbys, func(p problem.Problem) bool { return p.Name == h.Hop })
		if i >= 0 && problem.HopState(h.State) == problem.HopIdle { // Otherwise messages have needed the hop.
			all = append(all, standbys[i])
		} else if p := describeHop(&h, dataplane.FindingOf(&h)); p.Severity != "" {
			all = append(all, p)
		}
	}
	return all
}

// describeHop returns the problem of a hop. The severity is empty if the hop is healthy.
func describeHop(h *dataplane.HopState, found problem.Finding) problem.Problem {
	health := dataplane.HealthOf(h)
	p := problem.Problem{Type: problem.TypeHop, Name: h.Hop, State: string(health), Silent: h.Silent}.With(found)
	if p.Error != "" && health.IsDown() {
		p.Reason = cmp.Or(p.Reason, reasonOfOutage)
	} else if p.Error != "" {
		p.Reason = cmp.Or(p.Reason, "a connection has failed")
	}
	switch {
	case health.IsDown():
		p.Severity = problem.SeverityError
		p.Reason = cmp.Or(p.Reason, "the router is connecting")
	case health.IsError():
		p.Severity = problem.SeverityError
	case health == problem.HopDraining || health == problem.HopDrained:
		p.Severity = problem.SeverityWarning
		p.Error = ""
		p.Reason = "an operator has drained it, so it gets no new messages"
		if strings.HasPrefix(h.Hop, "route:") {
			p.Reason = "an operator has drained it, so its receivers get no new messages"
			p.Advice = "to end the pause: routectl undrain " + shellword.Quote(h.Hop)
		} else if h.PassedLinks > 0 {
			p.Reason = "an operator has drained it, but passed links that have not moved still use it"
			p.Advice = "give them another link route, or close their clients with routectl drain --close"
		}
	case p.Reason != "":
		p.Severity = problem.SeverityWarning
	case h.Overloaded:
		p = overloaded(problem.TypeHop, h.Hop)
	}
	if p.Severity == problem.SeverityError && health != problem.HopFailing && h.Waiting > 0 {
		p.AddDetail(fmt.Sprintf("copies waiting: %d", h.Waiting))
	}
	return p
}
