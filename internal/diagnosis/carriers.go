package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A move can leave up to 900 carriers running. A cause that stops them all is reported as one
// problem.

// carriersBy groups the carriers among the sources by a key, and leaves out carriers whose key is
// empty.
func carriersBy(sources []admin.Entity, keyOf func(admin.Entity) string) map[string][]admin.Entity {
	groups := map[string][]admin.Entity{}
	for _, e := range sources {
		if key := keyOf(e); e["carry"] == true && key != "" {
			groups[key] = append(groups[key], e)
		}
	}
	return groups
}

// nameCarriers returns the name of the first carrier and the number of the others.
func nameCarriers(carriers []admin.Entity) string {
	first := attribute(carriers[0], "name")
	if len(carriers) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(carriers)-1)
}

// orphanedCarriers returns a problem for each member that should run carriers, and is down or removed.
func orphanedCarriers(sources, members []admin.Entity) (all []problem.Problem) {
	groups := carriersBy(sources, func(e admin.Entity) string {
		if sourceState(e) != problem.SourceElsewhere {
			return ""
		}
		return attribute(e, "member")
	})
	maps.DeleteFunc(groups, func(member string, _ []admin.Entity) bool { return isPresent(members, member) })
	for _, member := range slices.Sorted(maps.Keys(groups)) {
		all = append(all, problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeSource, Name: nameCarriers(groups[member]), State: string(problem.SourceWaiting),
			Reason: "the member " + member + " is down; the messages of its carriers wait at the old broker",
			Advice: "the same routectl move gives them to a member that is up",
		})
	}
	return all
}

// cutOffCarriers returns the carriers of each broker to which none of this router's carriers is
// connected, keyed by hop.
func cutOffCarriers(sources []admin.Entity) map[string][]admin.Entity {
	groups := carriersBy(sources, func(e admin.Entity) string {
		if state := sourceState(e); state == problem.SourceElsewhere || state == problem.SourceUnused || state == problem.SourceConnecting {
			return ""
		}
		return dataplane.HopName(attribute(e, "url"))
	})
	maps.DeleteFunc(groups, func(_ string, carriers []admin.Entity) bool {
		return slices.ContainsFunc(carriers, func(e admin.Entity) bool { return sourceState(e) != problem.SourceReconnecting })
	})
	return groups
}

// foldWithCarriers is like foldOutages, but also replaces the problems of a hop's disconnected
// carriers with one problem for the hop.
func foldWithCarriers(all []problem.Problem, sources []admin.Entity) []problem.Problem {
	groups := cutOffCarriers(sources)
	isCutOff := map[string]bool{}
	var outages []problem.Problem
	for _, hop := range slices.Sorted(maps.Keys(groups)) {
		for _, e := range groups[hop] {
			isCutOff[attribute(e, "name")] = true
		}
		if !slices.ContainsFunc(all, func(p problem.Problem) bool { return isOutage(p) && p.Name == hop }) {
			outages = append(outages, problem.Problem{
				Severity: problem.SeverityError, Type: problem.TypeHop, Name: hop, State: string(problem.HopUnreachable),
				Reason: reasonOfOutage, Error: attribute(groups[hop][0], "lastError"),
			})
		}
	}
	all = slices.DeleteFunc(slices.Concat(outages, all), func(p problem.Problem) bool { return p.Type == problem.TypeSource && isCutOff[p.Name] })
	all = foldOutages(all)
	for i, p := range all {
		if carriers := groups[p.Name]; isOutage(p) && carriers != nil {
			all[i].AddDetail("it has carriers (" + nameCarriers(carriers) + ")")
			all[i].Advice = "start the broker, or if it is gone for good, delete its carriers with routectl source delete"
		}
	}
	return all
}
