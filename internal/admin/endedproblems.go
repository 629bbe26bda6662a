package admin

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// GatherEndedProblems returns the problems that have ended, as a caller may see them. The argument since is
// a duration. Without it, they are all that the routers remember.
func GatherEndedProblems(c *Core, caller Caller, g Gathering, a Arguments) (problem.EndedProblems, error) {
	if err := caller.may(access.RoleViewer, "ENDED-PROBLEMS"); err != nil {
		return problem.EndedProblems{}, err
	}
	if c.problems == nil {
		return problem.EndedProblems{}, refuse(StatusNotImplemented, "ENDED-PROBLEMS: this router lists no problems")
	}
	period, err := periodIn(a)
	if err != nil {
		return problem.EndedProblems{}, err
	}
	ended := c.problems.GatherEnded(g, period)
	for i, p := range ended.Problems {
		ended.Problems[i].Problem = ShownProblem(caller, p.Problem)
		ended.Problems[i].Ended = p.Ended.UTC().Truncate(time.Second)
	}
	return ended, nil
}

func periodIn(a Arguments) (time.Duration, error) {
	text, err := a.Text("since")
	if err != nil || text == "" {
		return math.MaxInt64, err
	}
	period, err := ParsePeriod(text)
	if err != nil || period <= 0 {
		return 0, refuse(StatusBadRequest, "since: %q is not a positive duration: give one such as 12h or 2d", text)
	}
	return period, nil
}

// ParsePeriod is like time.ParseDuration, but also takes a number of days, such as 2d.
func ParsePeriod(text string) (time.Duration, error) {
	if number, isDays := strings.CutSuffix(text, "d"); isDays {
		days, err := strconv.ParseUint(number, 10, 16)
		return time.Duration(days) * 24 * time.Hour, err
	}
	return time.ParseDuration(text)
}

// handleEndedProblems is like handleProblems, but its report is the JSON of EndedProblems.
func (c *Core) handleEndedProblems(caller Caller, a args) (answer, error) {
	isLocal, err := a.Flag("local")
	if err != nil {
		return answer{}, err
	}
	report, err := GatherEndedProblems(c, caller, Gathering{IsLocal: isLocal}, a)
	if err != nil {
		return answer{}, err
	}
	return answerWithJSON("report", report)
}

// TimeText returns a time as people read it in lists and messages.
func TimeText(t time.Time) string { return t.UTC().Format(time.DateTime) + "Z" }
