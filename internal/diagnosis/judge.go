package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	stalledAfter = 5 * time.Second
	unroutedFor  = time.Minute // how long after its last message an address is a problem
	toleratedLag = 1000        // entries of the cluster's log, as in the alert
)

const (
	stateStalled    = "stalled"
	stateOverloaded = "overloaded"
)

// unwellRoutes returns the first problem of each route: it fails most of its copies, is down or skipped,
// is an outlier, or is degraded.
func (f *Finder) unwellRoutes() (all []problem.Problem) {
	isListed := map[string]bool{}
	downOrOutliers := slices.Concat(foldMissed(f.routes.DownRoutes(), f.routes.MissedRoutes()), f.routes.Outliers())
	for _, found := range [][]problem.Problem{f.routes.FailingRoutes(), downOrOutliers, f.routes.DegradedRoutes()} {
		found = slices.DeleteFunc(found, func(p problem.Problem) bool { return isListed[p.Name] })
		for _, p := range found {
			isListed[p.Name] = true
		}
		all = append(all, found...)
	}
	return all
}

// stalled returns the receivers that accept nothing although copies wait for them, the receivers that
// settle nothing or too little, and the senders whose messages have long waited for a route.
func stalled(table *routetable.Snapshot, links []dataplane.Link) (all []problem.Problem) {
	for _, l := range links {
		p := problem.Problem{Type: problem.TypeReceiver, State: stateStalled}
		switch {
		case l.Silent > 0:
			p = problem.OfSilentPeer(problem.TypeReceiver, "", time.Now().Add(-l.Silent), "its copies wait unless a competing consumer answers")
		case l.UnreadReplies > 0:
			p.Severity = problem.SeverityError
			p.Reason = fmt.Sprintf("this caller has not read or settled %d replies, so further ones are refused", l.UnreadReplies)
		case l.Stalled >= stalledAfter:
			p.Severity = problem.SeverityError
			p.Reason = fmt.Sprintf("it has taken nothing for %v; copies waiting: %d", l.Stalled.Round(time.Second), l.Depth)
		case l.Unanswered > 0: // It may be a worker with a long job.
			p.Severity = problem.SeverityWarning
			p.Reason = fmt.Sprintf("it has taken copies, and settled none for %v", l.Unanswered.Round(time.Second))
		case l.Overloaded:
			p = overloaded(problem.TypeReceiver, "")
		case l.Paused >= stalledAfter: // A source's messages are safe in their queue.
			p.Severity = problem.SeverityWarning
			p.Reason = fmt.Sprintf("it has taken nothing for %v; copies waiting: %d", l.Paused.Round(time.Second), l.Depth)
		case l.AwaitsRoute > 0:
			p = problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeUnrouted, Name: l.Address, State: "waiting"}
			p.Reason = fmt.Sprintf("%s; messages waiting: %d", describeRouteWait(table, l), l.InFlight)
			if l.InFlight == 0 { // They were handed back, or have taken other routes.
				p.Reason = describeRouteWait(table, l) + "; its messages wait at an earlier router, or take other routes"
			}
			p.HasRoute = hasRoute(table, l.Address)
			p.Error = l.Lack
		default:
			continue
		}
		if p.Type == problem.TypeReceiver {
			p.Name = receiverName(l)
			p.NameParts = problem.NameParts{Addresses: []string{l.Address}, Connection: l.Connection}
			p.Awaits.Name = l.Address
		}
		p.Since = time.Now().Add(-max(l.Silent, l.Stalled, l.Paused, l.Unanswered, l.AwaitsRoute))
		all = append(all, p)
	}
	return all
}

// describeRouteWait names the service that a sender waits for, if its address leads to another name.
func describeRouteWait(table *routetable.Snapshot, l dataplane.Link) string {
	if l.Lack != "" {
		return "a later router cannot deliver its messages"
	}
	for _, end := range endsOf(table, l.Address) {
		if end.End == routetable.EndEmpty && end.Name != l.Address {
			return fmt.Sprintf("its routes lead to %q, which has no receiver", end.Name)
		}
	}
	return fmt.Sprintf("a sender has waited %v for a route or a receiver", l.AwaitsRoute.Round(time.Second))
}

func receiverName(l dataplane.Link) string {
	return fmt.Sprintf("%s, on connection %d", l.Address, l.Connection)
}

// locateReceivers adds the host and the port to the problems of one receiver, or of its route.
func (f *Finder) locateReceivers(all []problem.Problem, links []dataplane.Link) {
	if !slices.ContainsFunc(all, isOfReceivers) {
		return
	}
	remotes := map[uint64]string{}
	for _, c := range f.node.Connections() {
		remotes[c.ID] = c.Remote
	}
	places := map[string]string{}
	for _, l := range links {
		if l.Origin != "" {
			places[receiverName(l)] = remotes[l.Connection]
			places[l.Origin] = fmt.Sprintf("%s, connection %d", remotes[l.Connection], l.Connection)
		}
	}
	for i, p := range all {
		if place := places[cmp.Or(p.Address, p.Name)]; place != "" && isOfReceivers(p) {
			all[i].Client = place
		}
	}
}

// overloaded returns the problem of a receiver or a hop that works, but more slowly than its senders.
func overloaded(kind, name string) problem.Problem {
	return problem.Problem{
		Severity: problem.SeverityWarning, Type: kind, Name: name, State: stateOverloaded,
		Reason: "it works, but its backlog is older than the delivery timeout",
		Advice: "add receivers, or slow the senders",
	}
}

func attribute(e admin.Entity, name string) string {
	text, _ := e[name].(string)
	return text
}

func memberState(e admin.Entity) problem.MemberState {
	return problem.MemberState(attribute(e, "state"))
}

func sourceState(e admin.Entity) problem.SourceState {
	return problem.SourceState(attribute(e, "state"))
}

// memberWarning is the state in the problem of a member that works, but has a warning.
const memberWarning problem.MemberState = "warning"

func judgeMember(e admin.Entity) problem.Problem {
	switch state, findings := memberState(e), admin.FindingsOf(e); {
	case state == problem.MemberStopping:
		return problem.Problem{Severity: problem.SeverityWarning, State: string(state)}.With(findings...)
	case state != problem.MemberOK:
		return problem.Problem{Severity: problem.SeverityError, State: string(state)}.With(findings...)
	case findings != nil:
		return problem.Problem{Severity: problem.SeverityWarning, State: string(memberWarning)}.With(findings...)
	}
	if lag, _ := e["lag"].(uint64); lag > toleratedLag {
		reason := fmt.Sprintf("it is %d entries behind the log, and routes by an older table", lag)
		return problem.Problem{Severity: problem.SeverityWarning, State: string(memberWarning), Reason: reason, Advice: "if that lasts, check its disk and its network"}
	}
	return problem.Problem{}
}

func judgeSource(e admin.Entity) problem.Problem {
	if seconds, _ := e["silentSeconds"].(uint64); seconds > 0 {
		since := time.Now().Add(-time.Duration(seconds) * time.Second)
		hop := dataplane.HopName(attribute(e, "url"))
		p := problem.OfSilentPeer(problem.TypeSource, "", since, "it gets no messages from "+hop)
		p.Awaits.Hop = hop
		return p
	}
	state := sourceState(e)
	findings := admin.FindingsOf(e)
	if mayBeRestart, _ := e["mayBeRestart"].(bool); findings == nil || mayBeRestart {
		return problem.Problem{}
	}
	p := problem.Problem{Severity: problem.SeverityWarning, State: string(state)}
	awaits := problem.Destination{Name: cmp.Or(attribute(e, "waitingForName"), attribute(e, "to")), Hop: attribute(e, "waitingForHop")}
	switch state {
	case problem.SourceElsewhere, problem.SourceDetached:
		return problem.Problem{}
	case problem.SourceRunning, problem.SourceConnecting:
	case problem.SourceWaiting:
		seconds, _ := e["waitingSeconds"].(uint64)
		p.Since = time.Now().Add(-time.Duration(seconds) * time.Second)
		p.Awaits = awaits
		if attribute(e, "failure") != "" { // As an error, it speaks for the missing receivers too.
			p.Severity = problem.SeverityError
		}
	default:
		p.Severity = problem.SeverityError
		p.Reason = "it has no link to its queue"
		p.Needs = dataplane.HopName(attribute(e, "url"))
		p.Awaits = awaits
	}
	return p.With(findings...)
}

// judgeSetAside returns the problem of a source that has set jobs aside. It lasts whatever the source's state.
func judgeSetAside(e admin.Entity) problem.Problem {
	count, _ := e["setAside"].(uint64)
	if count == 0 {
		return problem.Problem{}
	}
	jobs := fmt.Sprintf("%d jobs are set aside, and stay in their queue", count)
	if count == 1 {
		jobs = "1 job is set aside, and stays in its queue"
	}
	return problem.Problem{Severity: problem.SeverityError, State: problem.StateSetAside}.With(problem.Finding{
		Reason: jobs,
		Error:  attribute(e, "setAsideFor"),
		Advice: "mend the worker or the dead letter, and run routectl source resume " + shellword.Quote(attribute(e, "name")),
	})
}

// orphanedSources returns a problem for each source whose member is absent, or is none any more.
func orphanedSources(sources, members []admin.Entity) (all []problem.Problem) {
	for _, e := range sources {
		member := attribute(e, "member")
		if len(members) == 0 || member == "" || e["carry"] == true || sourceState(e) != problem.SourceElsewhere || isPresent(members, member) {
			continue
		}
		all = append(all, problem.Problem{
			Severity: problem.SeverityError, Type: problem.TypeSource, Name: attribute(e, "name"), State: problem.StateDown,
			Reason: "it runs nowhere, because its member " + member + " is down",
			Advice: "start that member, or add the source again without a member, so that any can run it",
		})
	}
	return all
}

// isPresent reports whether a member of that name answers.
func isPresent(members []admin.Entity, name string) bool {
	return slices.ContainsFunc(members, func(m admin.Entity) bool { return attribute(m, "name") == name && !memberState(m).IsAbsent() })
}

func judgeFile(e admin.Entity) problem.Problem {
	switch {
	case attribute(e, "error") != "":
		return problem.Problem{Severity: problem.SeverityError, State: "refused"}.With(admin.FindingsOf(e)[0])
	case attribute(e, "warning") != "":
		return problem.Problem{Severity: problem.SeverityWarning, State: "failing"}.With(admin.FindingsOf(e)[0])
	}
	return problem.Problem{}
}

func judgeDrift(e admin.Entity) problem.Problem {
	if attribute(e, "drift") == "" {
		return problem.Problem{}
	}
	findings := admin.FindingsOf(e)
	return problem.Problem{Severity: problem.SeverityWarning, State: "drifted"}.With(findings[len(findings)-1])
}

// unroutedJudge returns the verdict function for unrouted addresses. It ignores addresses whose
// messages are accepted, because a topic may have no subscribers, and those that have got a route since.
func (f *Finder) unroutedJudge() func(admin.Entity) problem.Problem {
	table := f.core.Table().Snapshot()
	isHarmless := map[string]bool{}
	since := map[string]time.Time{}
	for _, x := range f.node.Unrouted() {
		isHarmless[x.Address] = x.Accepted || (time.Since(x.Last) <= unroutedFor && isMended(table, x))
		since[x.Address] = x.Since
	}
	return func(e admin.Entity) problem.Problem {
		if isHarmless[attribute(e, "address")] {
			return problem.Problem{}
		}
		p := judgeUnrouted(table, e)
		p.Since = since[attribute(e, "address")]
		return p
	}
}

// isMended reports whether an address lacked a route, and now leads to a hop.
func isMended(table *routetable.Snapshot, x dataplane.Lost) bool {
	if x.Reason != problem.UnroutedNotWired && x.Reason != problem.UnroutedHandlerGone {
		return false
	}
	groups, _, _ := table.Route(nil, routetable.Envelope{To: x.Address, HasTo: true})
	isHop := func(c routetable.Candidate) bool { return c.End == routetable.EndHop && !c.Optional }
	return slices.ContainsFunc(table.Resolve(nil, groups, nil, nil), isHop)
}

func judgeUnrouted(table *routetable.Snapshot, e admin.Entity) problem.Problem {
	if last, _ := time.Parse(time.RFC3339, attribute(e, "last")); time.Since(last) > unroutedFor {
		return problem.Problem{}
	}
	isRouted := hasRoute(table, attribute(e, "address"))
	reason := admin.UnroutedReason(attribute(e, "reason"))
	if attribute(e, "reason") == problem.UnroutedNotWired && isRouted {
		reason = "its routes lead to no receiver"
	} else if attribute(e, "reason") == problem.UnroutedHandlerGone {
		reason = "its last receiver or route is gone"
	}
	return problem.Problem{
		Severity: problem.SeverityWarning,
		State:    "unrouted",
		Reason:   fmt.Sprintf("%s (%d in all)", reason, e["count"]),

		NameParts: problem.NameParts{HasRoute: isRouted},
	}
}
