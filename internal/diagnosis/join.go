package diagnosis

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// withJoin adds the problems of a site and of a hub. They replace the general problems of the same faults.
func (f *Finder) withJoin(all []problem.Problem) []problem.Problem {
	if hub, isSite := f.node.Hub(); isSite {
		all = withHub(all, hub)
	}
	return withSites(all, f.node.Sites())
}

// withHub adds what is wrong between a site and its hub.
func withHub(all []problem.Problem, hub dataplane.HubState) []problem.Problem {
	var refused []problem.Problem
	for _, x := range hub.Refused {
		refused = append(refused, describeRefusedName(x))
	}
	all = withRefusedNames(all, refused)
	isOfLine := func(p problem.Problem) bool {
		return p.Type == problem.TypeHop && p.Name == hub.Hop && (isOutage(p) || p.Silent > 0)
	}
	at := slices.IndexFunc(all, isOfLine)
	if !hub.IsAlone {
		if at >= 0 {
			all[at].AddDetail("it is this site's hub")
		}
		return all
	}
	var outage problem.Problem
	if at >= 0 {
		outage = all[at]
	}
	return append(slices.DeleteFunc(all, isOfLine), describeAlone(hub, outage))
}

// describeAlone returns the problem of a site that serves its own receivers. outage is that of the
// hub's hop, or zero.
func describeAlone(hub dataplane.HubState, outage problem.Problem) problem.Problem {
	p := outage
	p.Severity = problem.SeverityError
	p.Type = problem.TypeHub
	p.Name = hub.Hop
	p.Since = hub.Since
	if hub.Refusal == "" {
		p.State = problem.StateAlone
		p.Reason = "it does not answer, so shared names reach only this site's receivers"
		if p.Advice == "" {
			p.Advice = "check the hub, the network and this site's login: the site joins again by itself"
		}
		return p
	}
	p.State = problem.StateRefused
	p.Reason = "the join is refused, so no other router reaches this site's receivers"
	p.Error = hub.Refusal
	p.Advice = "remove the cause of that error: the site keeps asking"
	if outage.Reason != "" && outage.Error != "" && outage.Error != hub.Refusal {
		p.AddDetail("its connection has ended too: " + outage.Error)
	}
	return p
}

// withSites adds what is wrong between a hub and its sites.
func withSites(all []problem.Problem, sites []dataplane.SiteState) []problem.Problem {
	joinedAt := map[string]time.Time{}
	for _, s := range sites {
		if !s.IsLost && s.Since.After(joinedAt[s.Name]) {
			joinedAt[s.Name] = s.Since
		}
	}
	all = slices.DeleteFunc(all, func(p problem.Problem) bool { // A refusal is over once the site has joined.
		return p.Type == problem.TypeSite && joinedAt[p.Name].After(p.Since)
	})
	var refused []problem.Problem
	for _, s := range sites {
		hasReturned := joinedAt[s.Name].After(s.Since) // Without a state directory, it returns with another node id.
		if s.IsLost && (s.IsAwaited || !hasReturned) {
			all = append(all, describeLost(s))
		}
		for _, x := range s.Refused {
			refused = append(refused, problem.OfRefusedAtHub(x.Name, s.Name, x.Reason, x.At))
		}
	}
	return withRefusedNames(all, refused)
}

func describeLost(s dataplane.SiteState) problem.Problem {
	p := problem.Problem{
		Severity: problem.SeverityError, Type: problem.TypeSite, Name: s.Name, State: problem.StateLost, Since: s.Since,
		Reason: "its line has broken, so its receivers get no messages from here",
		Advice: "check that router and its network; if it is gone for good: routectl peers forget " + shellword.Quote(s.Name),
	}
	if s.IsAwaited {
		p.Severity = problem.SeverityWarning
		p.Reason = "its line has broken; messages for its subscribers wait up to 10 s"
	}
	return p
}

func describeRefusedName(x dataplane.NameRefusal) problem.Problem {
	return problem.Problem{
		Severity: problem.SeverityWarning, Type: problem.TypeReceiver, Name: x.Name, State: problem.StateRefused, Since: x.At,
		Reason: "it cannot be attached at the hub, so it was refused here", Error: x.Reason, Advice: problem.AdviceForRefusedName,
	}
}

func isRefusedReceiver(p problem.Problem) bool {
	return p.Type == problem.TypeReceiver && p.State == problem.StateRefused
}

// withRefusedNames adds the refusals of a join, in place of the problems that only count the same refusals.
func withRefusedNames(all, refused []problem.Problem) []problem.Problem {
	isRefused := map[string]bool{}
	for _, p := range refused {
		isRefused[p.Name] = true
	}
	all = slices.DeleteFunc(all, func(p problem.Problem) bool { return isRefusedReceiver(p) && isRefused[p.Name] })
	return append(all, refused...)
}
