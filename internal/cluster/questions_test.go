package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestAQuestionTellsAnAnswerFromAnOlderAndASilentMember(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c", "d")
	all[0].expectPeers("a", "b", "c", "d")
	const size = 3 * pieceBytes
	admin.AnswerMembers(all[1].core, "echo", func(text string) string { return strings.Repeat(text, size) })
	all[3].stop()
	eventually(t, "b answers in pieces, c does not know the question, and d is silent", func() bool {
		var got []string
		for _, x := range admin.AskMembers[string, string](all[0].core, "echo", "\xff") {
			got = append(got, fmt.Sprint(x.Member, " ", x.Absence, strings.Count(x.Answer, "\xff")))
		}
		return strings.Join(got, ", ") == fmt.Sprintf("b %d, c older0, d silent0", size)
	})
}

func TestTheSurveyAndTheClientsAreAnsweredAsQuestionsToo(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	all[0].expectPeers("a", "b")
	eventually(t, "b answers both", func() bool {
		surveys := admin.AskMembers[addressQuestion, survey.Report](all[0].core, topicAddresses, addressQuestion{})
		clients := admin.AskMembers[clientsQuestion, survey.Clients](all[0].core, topicClients, clientsQuestion{Hop: "amqp://h:1"})
		return len(surveys[0].Answer.Members) == 1 && clients[0].Absence == ""
	})
}

func TestASlowSurveyIsAwaitedAndDelaysNoOtherQuestion(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	all[0].expectPeers("a", "b")
	admin.AnswerMembers(all[1].core, topicAddresses, func(q addressQuestion) *survey.Report {
		if silent := all[0].Clients("amqp://h:1", survey.CloseNone).Silent; silent != nil {
			t.Errorf("asking for clients during a survey: %v are silent, want none", silent)
		}
		time.Sleep(surveyTimeout + surveyTimeout/10)
		return all[1].localSurvey(q)
	})
	report, err := admin.Survey(all[0].core, admin.Caller{Role: access.RoleViewer}, survey.Query{})
	check(t, err)
	if silent := report.Silent(); len(silent) > 0 {
		t.Errorf("the survey calls %v silent, want none", silent)
	}
}
