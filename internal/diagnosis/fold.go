package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// maxConsequences bounds the problems that the reason of an outage names.
const maxConsequences = 2

func isOutage(p problem.Problem) bool {
	health := problem.HopState(p.State)
	return p.Type == problem.TypeHop && (health == problem.HopAway || health == problem.HopFailed || health == problem.HopUnreachable)
}

// foldOutages merges the problem of a hop that is down with the problems of the moves, sources and
// routes that need the hop.
func foldOutages(all []problem.Problem) (folded []problem.Problem) {
	outages := map[string]problem.Problem{}
	consequences := map[string][]string{}
	for _, p := range all {
		// A later problem says how clients are affected.
		if first, ok := outages[p.Name]; ok && isOutage(p) {
			first.Reason = p.Reason
			first.Error = cmp.Or(p.Error, first.Error)
			outages[p.Name] = first
		} else if isOutage(p) {
			outages[p.Name] = p
		}
	}
	for _, p := range all {
		if outage, isDown := outages[p.Name]; isDown && p.Type == problem.TypeHop && p.Silent > outage.Silent {
			p.Error = outage.Error // The silence is the cause of the failed dials.
			outages[p.Name] = p
		}
		if _, isDown := outages[p.Needs]; isDown {
			consequences[p.Needs] = append(consequences[p.Needs], fmt.Sprintf("%s %s is %s", p.Type, p.Name, p.State))
		}
	}
	isListed := map[string]bool{}
	for _, p := range all {
		outage, isDown := outages[p.Name]
		switch {
		case consequences[p.Needs] != nil:
		case p.Type != problem.TypeHop || !isDown, p.State == admin.CertificateWithheld: // That may be why the hop refuses.
			folded = append(folded, p)
		case !isListed[p.Name]:
			isListed[p.Name] = true
			if effects := consequences[p.Name]; effects != nil {
				outage.AddDetail("because of it, " + listConsequences(effects))
			}
			folded = append(folded, outage)
		}
	}
	return folded
}

func listConsequences(all []string) string {
	text := strings.Join(all[:min(len(all), maxConsequences)], ", ")
	if len(all) > maxConsequences {
		text += fmt.Sprintf(" and %d more", len(all)-maxConsequences)
	}
	return text
}

// withoutHopsOf removes from others the problems of the hops that lead to absent members.
func withoutHopsOf(members, others []problem.Problem) []problem.Problem {
	return slices.DeleteFunc(others, func(p problem.Problem) bool {
		return p.Type == problem.TypeHop && slices.ContainsFunc(members, func(m problem.Problem) bool {
			return problem.MemberState(m.State).IsAbsent() && p.Name == "member:"+m.Name
		})
	})
}

// foldMissed leaves one problem for each route that is down or that a fan-out misses. The fan-out's reason
// says more exactly what becomes of the messages, and the state down outranks skipped.
func foldMissed(down, missed []problem.Problem) (all []problem.Problem) {
	at := map[string]int{}
	for i, p := range slices.Concat(missed, down) {
		first, isListed := at[p.Name]
		if !isListed {
			at[p.Name] = len(all)
			all = append(all, p)
			continue
		}
		if p.State == problem.StateDown {
			all[first].State = p.State
			all[first].Since = p.Since
		}
		if i < len(missed) {
			all[first].AddDetail(p.Reason)
		}
	}
	return all
}

// withoutUnroutedOfDown removes the problems of names that are unrouted because their routes are down.
func withoutUnroutedOfDown(all []problem.Problem) []problem.Problem {
	isDown := map[string]bool{}
	for _, p := range all {
		if name, isLiteral := pattern.LiteralOf(p.Pattern); isLiteral && p.Type == problem.TypeRoute && p.State == problem.StateDown {
			isDown[name] = true
		}
	}
	return slices.DeleteFunc(all, func(p problem.Problem) bool { return p.Type == problem.TypeUnrouted && isDown[p.Name] })
}

// withoutRepeats removes from members the warnings that this router lists as problems of its own.
func withoutRepeats(members, own []problem.Problem) []problem.Problem {
	return slices.DeleteFunc(members, func(m problem.Problem) bool {
		isRepeat := func(p problem.Problem) bool { return p.Reason == m.Reason }
		return problem.MemberState(m.State) == memberWarning && slices.ContainsFunc(own, isRepeat)
	})
}

// foldMembers leaves one problem for each absent member. It drops the resulting problems of
// the other members, which warn of lost connections and replicas and may lack a majority. A warning
// that several members report is listed once.
func foldMembers(all []problem.Problem) (folded []problem.Problem) {
	has := func(state problem.MemberState) bool {
		return slices.ContainsFunc(all, func(p problem.Problem) bool { return problem.MemberState(p.State) == state })
	}
	hasAbsent := has(problem.MemberUnreachable) || has(problem.MemberShutDown)
	lacksMajority := has(problem.MemberNoQuorum)
	for _, p := range all {
		state := problem.MemberState(p.State)
		isConsequence := hasAbsent && (state == memberWarning || state == problem.MemberNoQuorum)
		isRepeat := !state.IsAbsent() && state != problem.MemberStopping && slices.ContainsFunc(folded, func(earlier problem.Problem) bool {
			return earlier.State == p.State && earlier.Statement() == p.Statement()
		})
		if state.IsAbsent() && lacksMajority {
			p.AddDetail("without it there is no majority (no-quorum), so edits are refused")
		}
		if !isConsequence && !isRepeat {
			folded = append(folded, p)
		}
	}
	return folded
}
