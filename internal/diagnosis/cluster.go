package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Only the members that a failing message has passed know of it. So a member joins the problems of all
// members into one list, which is the same wherever it is made.

const subjectProblems = "problems"

// answerMember returns this member's problems for another member. That one asks for the members' status
// itself, so the problems of members are left out.
func (f *Finder) answerMember(g admin.Gathering) []problem.Problem {
	return f.answered.Get(g.MaxAge, func() []problem.Problem {
		return slices.DeleteFunc(listOf(f.find(f.lastMembers()), maxOfTypeForMembers), func(p problem.Problem) bool { return p.Type == problem.TypeMember })
	})
}

// Gather implements admin.ProblemFinder. It asks its three questions at once, so that a silent member
// delays it only once.
func (f *Finder) Gather(g admin.Gathering) problem.Report {
	self := admin.MemberName(f.core)
	switch {
	case self == "":
		return problem.Report{Own: append([]problem.Problem{}, f.list()...)}
	case g.IsLocal:
		return problem.Report{Own: listOf(f.find(f.lastMembers()), maxOfType)}
	}
	var members []admin.Entity
	var routes *admin.GatheredRoutes
	var asking sync.WaitGroup
	asking.Go(func() { members = f.askMembers(g.MaxAge) })
	asking.Go(func() { routes = admin.GatherRoutes(f.core, g) })
	others := f.others.Get(g.MaxAge, func() []admin.MemberAnswer[[]problem.Problem] {
		return admin.AskMembers[admin.Gathering, []problem.Problem](f.core, subjectProblems, g)
	})
	asking.Wait()
	own := f.find(members)
	answers := slices.Concat(others, []admin.MemberAnswer[[]problem.Problem]{{Member: self, Answer: listOf(own, maxOfTypeForMembers)}})
	omitted := map[string]uint64{}
	for i, x := range answers {
		if x.Absence == "" && routes.Absent[x.Member] != "" {
			answers[i].Absence = absenceLate
		}
		for _, p := range x.Answer {
			omitted[p.Type] = max(omitted[p.Type], p.Omitted) // The members may have left out the same ones.
		}
	}
	causes := causesOf(time.Now(), f.core.Table().Snapshot(), joinMembers(answers, admin.SummedProblems(f.core, routes)), nil)
	causes = f.withoutTraces(g, causes)
	f.sightings.note(time.Now(), causes)
	return problem.Report{Own: listOf(own, maxOfType), Cluster: worstOf(causes, maxOfType, omitted)}
}

// absenceLate marks a member whose problems have come in time, but not its figures.
const absenceLate admin.Absence = "late"

// joinMembers returns the problems of all members, each once. The verdicts of the sums replace those of
// the members whose figures they include.
func joinMembers(answers []admin.MemberAnswer[[]problem.Problem], summed []problem.ClusterProblem) []problem.ClusterProblem {
	slices.SortFunc(answers, func(a, b admin.MemberAnswer[[]problem.Problem]) int { return cmp.Compare(a.Member, b.Member) })
	var groups []sameProblems
	for _, x := range answers {
		for _, p := range x.Answer {
			p.Omitted = 0
			isInSums := x.Absence == "" && (p.State == problem.StateOutlier || p.State == problem.StateDegraded)
			sum := slices.IndexFunc(summed, func(other problem.ClusterProblem) bool { return other.Name == p.Name })
			switch {
			case p.Type == problem.TypeMember:
				groups = append(groups, sameProblems{{Problem: p, Members: []string{p.Name}}})
			case isInSums && sum >= 0:
				summed[sum].Since = earlier(summed[sum].Since, p.Since)
			case !isInSums || p.State == problem.StateDegraded: // A hop may fail for one member alone.
				groups = addTo(groups, problem.ClusterProblem{Problem: p, Members: []string{x.Member}})
			}
		}
	}
	for _, p := range summed {
		groups = addTo(groups, p)
	}
	all := []problem.ClusterProblem{}
	for _, g := range groups {
		all = append(all, g.joined())
	}
	for _, x := range answers {
		if x.Absence != "" && !hasMemberError(all, x.Member) {
			all = append(all, absenceOf(x.Member, x.Absence))
		}
	}
	causes := slices.Clone(all)
	return slices.DeleteFunc(all, func(p problem.ClusterProblem) bool { return isConsequence(p.Problem, causes) })
}

// sameProblems holds the members' descriptions of one problem. It is not empty.
type sameProblems []problem.ClusterProblem

func addTo(groups []sameProblems, p problem.ClusterProblem) []sameProblems {
	for i, g := range groups {
		if !slices.ContainsFunc(g, func(other problem.ClusterProblem) bool { return !isSame(other, p) }) {
			groups[i] = append(g, p)
			return groups
		}
	}
	return append(groups, sameProblems{p})
}

// joined returns the worst description, with all members. Among equals it takes the longest one, which
// has the most detail or the largest count. Counts are not added, since two members may count one message.
func (g sameProblems) joined() problem.ClusterProblem {
	worst := slices.MinFunc(g, func(a, b problem.ClusterProblem) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(speakingOrder(a.Problem), speakingOrder(b.Problem)),
			cmp.Compare(len(b.Statement()), len(a.Statement())), cmp.Compare(b.Statement(), a.Statement()))
	})
	p := problem.ClusterProblem{Problem: worst.Problem}
	for _, x := range g {
		p.Members = append(p.Members, x.Members...)
		p.Since = earlier(p.Since, x.Since)
		p.Names = max(p.Names, x.Names)
	}
	slices.Sort(p.Members)
	p.Members = slices.Compact(p.Members)
	differs := slices.ContainsFunc(g, func(x problem.ClusterProblem) bool { return x.Statement() != worst.Statement() })
	if differs && len(p.Members) > len(worst.Members) {
		p.Reason = problem.ListSome(worst.Members) + " reports " + p.Reason
	}
	return p
}

// isSame reports whether two members describe one problem. Their states for a route, a hop or an address
// can differ, since each sees other messages.
func isSame(a, b problem.ClusterProblem) bool {
	switch {
	case a.Type != b.Type || a.Name != b.Name:
		return false
	case a.Type == problem.TypeRoute, a.Type == problem.TypeUnrouted:
		return true
	case slices.Contains(a.Members, b.Members[0]): // One member lists them as two.
		return false
	case a.Type == problem.TypeHop:
		return (a.State == admin.CertificateWithheld) == (b.State == admin.CertificateWithheld)
	}
	return a.State == b.State
}

// isConsequence reports whether a problem only repeats another member's. If a receiver at b fails, the
// member a reports its route or its hop to b, and b reports the receiver. Only b's problem is kept.
// Likewise, a hop to an unreachable member is left out, since that member's own problem explains it.
func isConsequence(p problem.Problem, all []problem.ClusterProblem) bool {
	return slices.ContainsFunc(all, func(cause problem.ClusterProblem) bool {
		member, isWayToMember := strings.CutPrefix(p.Name, routetable.OriginMember)
		switch {
		case p.Type != problem.TypeHop || !isWayToMember:
			return p.Holder() != "" && cause.Pattern == p.Pattern && isOfReceiverAt(cause, p.Holder())
		case isOutage(p):
			return cause.Type == problem.TypeMember && cause.Name == member && cause.Severity == problem.SeverityError
		}
		return isOfReceiverAt(cause, member)
	})
}

// isOfReceiverAt reports whether a member has a problem with one of its own receivers.
func isOfReceiverAt(p problem.ClusterProblem, member string) bool {
	return isOfReceivers(p.Problem) && p.Holder() == "" && p.State != problem.StateDegraded && slices.Contains(p.Members, member)
}

func hasMemberError(all []problem.ClusterProblem, member string) bool {
	return slices.ContainsFunc(all, func(p problem.ClusterProblem) bool {
		return p.Type == problem.TypeMember && p.Name == member && p.Severity == problem.SeverityError
	})
}

// absenceOf returns the warning that a member's problems and figures are missing.
func absenceOf(member string, absence admin.Absence) problem.ClusterProblem {
	p := problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeMember, Name: member, State: string(absence)}
	switch absence {
	case absenceLate:
		p.State = string(admin.AbsenceSilent)
		p.Reason = "its figures have not come in time, so the sums here lack them; its own problems are listed"
	case admin.AbsenceShutDown:
		p.Reason = problem.ReasonShutDown
	case admin.AbsenceOlder:
		p.Reason = "it runs an older release, so its problems and figures are missing here"
		p.Advice = "ask it directly, or upgrade it"
	default:
		p.Reason = "it has not answered in time, so its problems and figures are missing here"
		p.Advice = "ask it directly"
	}
	return problem.ClusterProblem{Problem: p, Members: []string{member}}
}
