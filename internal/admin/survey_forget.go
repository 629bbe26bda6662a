package admin

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// handleForgetSurvey has all members forget the addresses of a pattern. It answers with report, which
// is the JSON of a survey.Forgetting.
func (c *Core) handleForgetSurvey(caller Caller, a args) (answer, error) {
	if err := caller.mayAffectAll("forgetting a part of the survey"); err != nil {
		return answer{}, err
	}
	pattern, err := a.required("pattern")
	if err != nil {
		return answer{}, err
	}
	switch isDryRun, err := a.Flag("dryRun"); {
	case err != nil:
		return answer{}, err
	case isDryRun:
		return answer{}, refuse(StatusBadRequest, "dryRun: SURVEY with the same pattern shows what would be forgotten")
	case pattern == "":
		return answer{}, refuse(StatusBadRequest, "pattern: it is empty: give * to forget all addresses")
	}
	report, err := c.gatherSurvey(survey.Query{Pattern: pattern, Forgets: true})
	if err != nil {
		return answer{}, err
	}
	names := append([]string{}, report.Forgotten...)
	slices.Sort(names)
	return answerWithJSON("report", survey.Forgetting{
		Forgotten: len(names),
		Addresses: names,
		InUse:     len(report.Addresses),
		Members:   report.Members,
	})
}

// retell has the passed links, if there are any, report themselves to the survey again. It is the
// callback of survey.Survey.Forget.
func (c *Core) retell(isForgotten func(*survey.Tally) bool) {
	if links := c.node().Passed; links != nil {
		links.Retell(isForgotten)
	}
}
