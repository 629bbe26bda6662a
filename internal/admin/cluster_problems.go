package admin

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// ProblemFinder finds the problems of a router and its cluster.
type ProblemFinder interface {
	// Gather returns a report that the caller owns, and that is not masked.
	Gather(Gathering) problem.Report
	// GatherEnded is like Gather for the problems that have ended within a period.
	GatherEnded(Gathering, time.Duration) problem.EndedProblems
}

// SetProblemFinder must be called before the Core serves requests.
func SetProblemFinder(c *Core, finder ProblemFinder) { c.problems = finder }

// GatherProblems returns what is wrong now, as a caller may see it.
func GatherProblems(c *Core, caller Caller, g Gathering) (problem.Report, error) {
	if err := caller.may(access.RoleViewer, "PROBLEMS"); err != nil || c.problems == nil {
		return problem.Report{}, err
	}
	report := c.problems.Gather(g)
	for i, p := range report.Own {
		report.Own[i] = ShownProblem(caller, p)
	}
	for i, p := range report.Cluster {
		report.Cluster[i].Problem = ShownProblem(caller, p.Problem)
	}
	return report, nil
}

// ShownProblem returns a problem as a caller may see it.
func ShownProblem(c Caller, p problem.Problem) problem.Problem {
	e := entityOfProblem(p)
	c.hideQuotations(e)
	c.mask(e)
	return ProblemOf(e)
}

// handleProblems answers with report, which is the JSON of a problem.Report. With the argument local, it
// asks no other member.
func (c *Core) handleProblems(caller Caller, a args) (answer, error) {
	if c.problems == nil {
		return answer{}, refuse(StatusNotImplemented, "PROBLEMS: this router lists no problems")
	}
	isLocal, err := a.Flag("local")
	if err != nil {
		return answer{}, err
	}
	report, err := GatherProblems(c, caller, Gathering{IsLocal: isLocal})
	if err != nil {
		return answer{}, err
	}
	return answerWithJSON("report", report)
}
