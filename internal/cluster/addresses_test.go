package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestTheSurveyCoversAllMembersAndNamesASilentOne(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c")
	all[0].expectPeers("a", "b", "c")
	all[0].add("x")
	awaitAgreement(t, all...)
	send := func(r *router, address string) {
		link := survey.Link{Way: survey.Way{Address: address, Name: address}, IsSender: true, Hop: "amqp://old"}
		admin.SurveyOf(r.core).Join(link, time.Now()).Add(1, time.Now())
	}
	const many = 2000 // Their names take several pieces.
	for i := range many {
		send(all[1], fmt.Sprint("z", strings.Repeat("x", 400), i))
	}
	send(all[0], "orders")
	send(all[1], "orders")
	all[2].stop()

	report, err := admin.Survey(all[0].core, admin.Caller{Role: admin.RoleViewer}, survey.Query{})
	check(t, err)
	got := fmt.Sprint(report.Members[:2], report.Members[2].Answered, len(report.Addresses), report.Addresses[0].Senders[0].Messages)
	revision := all[0].shared.Revision()
	if want := fmt.Sprintf("[{a true %d} {b true %d}] false %d 2", revision, revision, many+1); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAllMembersForgetAndKnowWhoSteers(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c")
	all[0].expectPeers("a", "b", "c")
	for _, address := range []string{"orders", "other"} {
		link := survey.Link{Way: survey.Way{Address: address, Name: address}, Hop: "amqp://old"}
		admin.SurveyOf(all[1].core).Join(link, time.Now())
	}
	steering := survey.Steering{Command: "move other amqp://new"}
	steering.Add("other", "amqp://new")
	admin.SurveyOf(all[1].core).NoteSteering(steering, time.Now())
	all[2].stop()

	report, err := admin.Survey(all[0].core, admin.Caller{Role: admin.RoleOperator}, survey.Query{Pattern: "ord*", Forgets: true})
	check(t, err)
	rest := admin.SurveyOf(all[1].core)
	got := fmt.Sprint(report.Forgotten, report.Silent(), rest.Has("orders"), rest.Has("other"), report.Steerers().Of("other", "amqp://new").IsRunning())
	if want := "[orders] [c] false true true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
