package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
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
		link := survey.Link{Address: address, Name: address, IsSender: true, Hop: "amqp://old"}
		admin.SurveyOf(r.core).Join(link, time.Now()).Add(1, time.Now())
	}
	const many = 2000 // Their names take several pieces.
	for i := range many {
		send(all[1], fmt.Sprint("z", strings.Repeat("x", 400), i))
	}
	send(all[0], "orders")
	send(all[1], "orders")
	all[2].stop()

	report, err := admin.Survey(all[0].core, admin.Caller{Role: access.RoleViewer}, survey.Query{})
	check(t, err)
	revision := all[0].shared.Revision()
	want := []survey.Member{{Name: "a", Answered: true, Revision: revision}, {Name: "b", Answered: true, Revision: revision}}
	if got := report.Members[:2]; !slices.Equal(got, want) {
		t.Errorf("the survey has the running members %+v, want %+v", got, want)
	}
	if c := report.Members[2]; c.Answered {
		t.Errorf("the survey has the stopped member %+v, want it silent", c)
	}
	if got := len(report.Addresses); got != many+1 {
		t.Fatalf("the survey has %d addresses, want %d", got, many+1)
	}
	if got := report.Addresses[0].Senders[0].Messages; got != 2 {
		t.Errorf("the survey counts %d messages to orders, want 2: one from each running member", got)
	}
}

func TestAllMembersForgetAndKnowWhoSteers(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c")
	all[0].expectPeers("a", "b", "c")
	for _, address := range []string{"orders", "other"} {
		link := survey.Link{Address: address, Name: address, Hop: "amqp://old"}
		admin.SurveyOf(all[1].core).Join(link, time.Now())
	}
	steering := survey.Steering{Command: "move other amqp://new"}
	steering.Add("other", "amqp://new")
	admin.SurveyOf(all[1].core).NoteSteering(steering, time.Now())
	all[2].stop()

	report, err := admin.Survey(all[0].core, admin.Caller{Role: access.RoleOperator}, survey.Query{Pattern: "ord*", Forgets: true})
	check(t, err)
	if got, want := report.Forgotten, []string{"orders"}; !slices.Equal(got, want) {
		t.Errorf("the survey forgot %q, want %q", got, want)
	}
	if got, want := report.Silent(), []string{"c"}; !slices.Equal(got, want) {
		t.Errorf("the silent members are %q, want %q", got, want)
	}
	if rest := admin.SurveyOf(all[1].core); rest.Has("orders") || !rest.Has("other") {
		t.Errorf("b has orders: %v, and other: %v; want only other", rest.Has("orders"), rest.Has("other"))
	}
	if got := report.Steerers().Of("other", "amqp://new"); !got.IsRunning() {
		t.Errorf("the move of other is steered by %+v, want a running command", got)
	}
}
