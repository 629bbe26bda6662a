package admin

import (
	"encoding/json"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// SurveyLog is a Log that can ask the members for their surveys.
type SurveyLog interface {
	// Surveys returns own, and the LocalSurvey of each other member. The report of a member that
	// does not answer has only the field Members.
	Surveys(q survey.Query, own *survey.Report) []*survey.Report
}

// SurveyOf returns the survey that the node's links feed.
func SurveyOf(c *Core) *survey.Survey { return c.survey }

// LocalSurvey returns this router's part of the survey.
func LocalSurvey(c *Core, q survey.Query) (*survey.Report, error) {
	matches := func(string) bool { return true }
	if q.Pattern != "" {
		var err error
		if matches, err = pattern.CompileMatch(q.Pattern); err != nil {
			return nil, refuse(StatusBadRequest, "pattern: %v", err)
		}
	}
	var forgotten []string
	if q.Forgets {
		forgotten = c.survey.Forget(matches, c.retell)
	}
	// Read the revision before counting the links, so that they reflect at least this revision.
	revision := c.table.Revision()
	part := c.survey.Report(c.node().Census(), q.After, matches)
	part.Forgotten = forgotten
	part.Steerings = c.survey.Steerings(c.options.Now())
	part.Members = []survey.Member{{Name: c.options.Name, Answered: true, Revision: revision}}
	return part, nil
}

// Survey returns the survey of the router, or of all members of its cluster, as a caller may see it.
func Survey(c *Core, caller Caller, q survey.Query) (*survey.Report, error) {
	if err := caller.may(access.RoleViewer, "SURVEY"); err != nil {
		return nil, err
	}
	report, err := c.gatherSurvey(q)
	if err == nil && q.Backlog {
		err = FillBacklogs(c, report.Addresses)
	}
	if err != nil {
		return nil, err
	}
	report.At = c.options.Now().UTC().Truncate(time.Millisecond)
	report.Drained = pick.ListDrains(c.table.Snapshot())
	report.Mask(caller.ShownText)
	return report, nil
}

func (c *Core) gatherSurvey(q survey.Query) (*survey.Report, error) {
	own, err := LocalSurvey(c, q)
	if err != nil {
		return nil, err
	}
	if log, ok := c.log.(SurveyLog); ok {
		return survey.Merge(log.Surveys(q, own)...), nil
	}
	return survey.Merge(own), nil
}

// handleSurvey answers one page of the survey: report, which is JSON, and next if there is another
// page. That is asked for with next as the argument after.
func (c *Core) handleSurvey(caller Caller, a args) (answer, error) {
	var q survey.Query
	var err error
	if q.Pattern, err = a.Text("pattern"); err != nil {
		return answer{}, err
	}
	if q.After, err = a.Text("after"); err != nil {
		return answer{}, err
	}
	wantsBacklog, err := a.Flag("backlog")
	if err != nil {
		return answer{}, err
	}
	if err := c.noteSteering(caller, a); err != nil {
		return answer{}, err
	}
	report, err := Survey(c, caller, q)
	// Count only what can be on this page. The counts may shorten it.
	if err == nil && wantsBacklog {
		err = FillBacklogs(c, report.Addresses[:countSurveyPage(report.Addresses)])
	}
	if err != nil {
		return answer{}, err
	}
	body := map[string]any{}
	if n := countSurveyPage(report.Addresses); n < len(report.Addresses) {
		report.Addresses, body["next"] = report.Addresses[:n], report.Addresses[n-1].Address
	}
	text, err := json.Marshal(report)
	body["report"] = string(text)
	return answer{status: StatusOK, body: body}, err
}

// maxSteeringBytes bounds the argument steering. The digests of a full survey take half of it.
const maxSteeringBytes = 1 << 20

// noteSteering records that a move or a retirement is running, as the argument steering describes
// it. The argument is the JSON of a survey.Steering. It is ignored if the caller is only a viewer.
func (c *Core) noteSteering(caller Caller, a args) error {
	text, err := a.Text("steering")
	if err != nil || text == "" || caller.Role < access.RoleOperator {
		return err
	}
	if len(text) > maxSteeringBytes {
		return refuse(StatusBadRequest, "steering: %d bytes: at most %d", len(text), maxSteeringBytes)
	}
	var x survey.Steering
	if err := json.Unmarshal([]byte(text), &x); err != nil || x.Command == "" {
		return refuse(StatusBadRequest, "steering: give a JSON object with a command")
	}
	if x.Retirement != nil {
		if err := caller.may(access.RoleAdmin, "retiring a broker"); err != nil {
			return err
		}
	}
	c.survey.NoteSteering(x, c.options.Now())
	return nil
}

// HistoryOf returns the revisions of the operator's routes, the latest first.
func HistoryOf(c *Core) []routetable.Revision { return c.shared.History(0, 0) }

// countSurveyPage returns how many of the addresses fill one page.
func countSurveyPage(addresses []*survey.Address) (n int) {
	for size := 0; n < len(addresses) && size < maxPageBytes; n++ {
		text, _ := json.Marshal(addresses[n]) // The report is encoded next, which returns any error.
		size += len(text)
	}
	return n
}
