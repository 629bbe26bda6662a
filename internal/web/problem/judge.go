package problem

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	stalledAfter = 5 * time.Second
	unroutedFor  = time.Minute // how long after its last message an address is a problem
	toleratedLag = 1000        // entries of the cluster's log, as in the alert
)

// unwellRoutes returns the routes that fail most of their copies, and then the others that are
// down, are skipped or are outliers.
func (f *Finder) unwellRoutes() (all []admin.Problem) {
	for _, r := range f.node.FailingRoutes() {
		pattern, address, _ := strings.Cut(r.Name, " --> ")
		p := admin.RouteProblem(pattern, address)
		p.Severity = admin.SeverityError
		p.State = "failing"
		p.Reason = r.Reason
		p.Needs = forwarder.HopName(address)
		if r.Optional {
			p.Severity = admin.SeverityWarning
		}
		all = append(all, p)
	}
	failing := all
	for _, p := range slices.Concat(foldMissed(f.routes.DownRoutes(), f.routes.MissedRoutes()), f.routes.Outliers()) {
		if !slices.ContainsFunc(failing, func(other admin.Problem) bool { return other.Name == p.Name }) {
			all = append(all, p)
		}
	}
	return all
}

// stalled returns the receivers that accept nothing although copies wait for them, the receivers that
// settle nothing or too little, and the senders whose messages have long waited for a route.
func (f *Finder) stalled() (all []admin.Problem) {
	for _, l := range f.node.Links() {
		p := admin.Problem{Type: admin.TypeReceiver, State: "stalled"}
		switch {
		case len(all) == maxOfType:
			return all
		case l.Silent > 0:
			p = admin.SilentProblem(admin.TypeReceiver, "", time.Now().Add(-l.Silent), "its copies wait unless a competing consumer answers")
		case l.Stalled >= stalledAfter:
			p.Severity = admin.SeverityError
			p.Reason = fmt.Sprintf("it has taken nothing for %v; copies waiting: %d", l.Stalled.Round(time.Second), l.Depth)
		case l.Overloaded:
			p = overloaded(admin.TypeReceiver, "")
		case l.Unanswered > 0: // It may be a worker with a long job.
			p.Severity = admin.SeverityWarning
			p.Reason = fmt.Sprintf("it has taken copies, and settled none for %v", l.Unanswered.Round(time.Second))
		case l.AwaitsRoute > 0:
			p = admin.Problem{Severity: admin.SeverityWarning, Type: admin.TypeUnrouted, Name: l.Address, State: "waiting"}
			p.Reason = fmt.Sprintf("a sender has waited %v for a route or a receiver; messages waiting: %d",
				l.AwaitsRoute.Round(time.Second), l.InFlight)
		default:
			continue
		}
		if p.Type == admin.TypeReceiver {
			p.Name = fmt.Sprintf("%s, on connection %d", l.Address, l.Connection)
		}
		all = append(all, p)
	}
	return all
}

// overloaded returns the problem of a receiver or a hop that works, but more slowly than its senders.
func overloaded(kind, name string) admin.Problem {
	return admin.Problem{
		Severity: admin.SeverityWarning, Type: kind, Name: name, State: "overloaded",
		Reason: "it works, but messages time out while they wait for it: " +
			"lower limits.linkCredit, raise limits.deliveryTimeout or the route's timeout, or add receivers",
	}
}

func attribute(e admin.Entity, name string) string {
	text, _ := e[name].(string)
	return text
}

func memberState(e admin.Entity) cluster.State { return cluster.State(attribute(e, "state")) }

func sourceState(e admin.Entity) admin.SourceState { return admin.SourceState(attribute(e, "state")) }

// memberWarning is the state in the problem of a member that works, but has a warning.
const memberWarning cluster.State = "warning"

func judgeMember(e admin.Entity) admin.Problem {
	if state := memberState(e); state != cluster.StateOK {
		return admin.Problem{Severity: admin.SeverityError, State: string(state), Reason: attribute(e, "reason")}
	}
	if warning := attribute(e, "warning"); warning != "" {
		return admin.Problem{Severity: admin.SeverityWarning, State: string(memberWarning), Reason: warning}
	}
	if lag, _ := e["lag"].(uint64); lag > toleratedLag {
		reason := fmt.Sprintf("it is %d entries behind the log, and routes by an older table: if that lasts, check its disk and its network", lag)
		return admin.Problem{Severity: admin.SeverityWarning, State: string(memberWarning), Reason: reason}
	}
	return admin.Problem{}
}

func judgeSource(e admin.Entity) admin.Problem {
	if seconds, _ := e["silentSeconds"].(uint64); seconds > 0 {
		since := time.Now().Add(-time.Duration(seconds) * time.Second)
		return admin.SilentProblem(admin.TypeSource, "", since, "it gets no messages from "+forwarder.HopName(attribute(e, "url")))
	}
	state := sourceState(e)
	switch state {
	case admin.SourceRunning, admin.SourceConnecting:
		if warning := attribute(e, "warning"); warning != "" {
			return admin.Problem{Severity: admin.SeverityWarning, State: string(state), Reason: warning}
		}
		return admin.Problem{}
	case admin.SourceElsewhere, admin.SourceDetached:
		return admin.Problem{}
	case admin.SourceWaiting:
		reason := attribute(e, "waitingFor")
		if detaches, _ := e["detachWhenIdle"].(bool); !detaches && strings.HasPrefix(reason, admin.WaitingForReceiver) {
			reason += "; it keeps what it has prefetched: to give that back to the queue, use --detach-when-idle, or detachWhenIdle in the configuration"
		}
		return admin.Problem{Severity: admin.SeverityWarning, State: string(state), Reason: reason}
	default:
		return admin.Problem{
			Severity: admin.SeverityError,
			State:    string(state),
			Reason:   attribute(e, "lastError"),
			Needs:    forwarder.HopName(attribute(e, "url")),
		}
	}
}

func judgeFile(e admin.Entity) admin.Problem {
	if reason := attribute(e, "error"); reason != "" {
		return admin.Problem{Severity: admin.SeverityError, State: "refused", Reason: reason}
	}
	if reason := attribute(e, "warning"); reason != "" {
		return admin.Problem{Severity: admin.SeverityWarning, State: "failing", Reason: reason}
	}
	return admin.Problem{}
}

func judgeDrift(e admin.Entity) admin.Problem {
	if reason := attribute(e, "drift"); reason != "" {
		return admin.Problem{Severity: admin.SeverityWarning, State: "drifted", Reason: reason}
	}
	return admin.Problem{}
}

// unroutedJudge returns the verdict function for unrouted addresses. It ignores addresses whose
// messages are accepted, because a topic may have no subscribers, and those that have got a route since.
func (f *Finder) unroutedJudge() func(admin.Entity) admin.Problem {
	table := f.core.Table().Snapshot()
	isHarmless := map[string]bool{}
	for _, x := range f.node.Unrouted() {
		isHarmless[x.Address] = x.Accepted || (time.Since(x.Last) <= unroutedFor && isMended(table, x))
	}
	return func(e admin.Entity) admin.Problem {
		if isHarmless[attribute(e, "address")] {
			return admin.Problem{}
		}
		p := judgeUnrouted(e)
		if rest, lacksRoute := strings.CutPrefix(p.Reason, "no route "); lacksRoute && hasRoute(table, attribute(e, "address")) {
			p.Reason = "its routes lead to no receiver " + rest
		}
		return p
	}
}

// isMended reports whether an address lacked a route, and now leads to a hop.
func isMended(table *routetable.Snapshot, x forwarder.Lost) bool {
	if x.Reason != "not wired" && x.Reason != "handler gone" {
		return false
	}
	groups, _, _ := table.Route(nil, x.Address, true, "", false, nil)
	isHop := func(c routetable.Candidate) bool { return c.End == routetable.EndHop && !c.Optional }
	return slices.ContainsFunc(table.Resolve(nil, groups, nil, nil), isHop)
}

func judgeUnrouted(e admin.Entity) admin.Problem {
	if last, _ := time.Parse(time.RFC3339, attribute(e, "last")); time.Since(last) > unroutedFor {
		return admin.Problem{}
	}
	return admin.Problem{
		Severity: admin.SeverityWarning,
		State:    "unrouted",
		Reason:   fmt.Sprintf("%s (%d so far)", admin.UnroutedReason(attribute(e, "reason")), e["count"]),
	}
}
