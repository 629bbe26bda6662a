package linkroute_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestTheSurveyKnowsWhatEachBrokerCallsAnAddress(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		_, far := passed(client, old, 0, sender("s", "orders"))
		passed(client, old, 1, receiver("r", "orders"))
		w.add("orders", w.old.url+"/renamed", asSenders)
		old.accept(2)
		far.detached()
		pass(0)

		report := must(admin.Survey(w.core, admin.Caller{Role: access.RoleViewer}, survey.Query{}))
		w.wantEqual("the sites", report.Addresses[0].Sites(), []survey.Site{{Hop: w.old.url, Nodes: []string{"renamed", "orders"}}})
	})
}

func TestAHopWithoutAUserOfItsOwnIsNotAskedForABacklog(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		passed(client, old, 0, sender("s", "orders"))
		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: {ClientLogin: true}}})

		report := must(admin.Survey(w.core, admin.Caller{Role: access.RoleViewer}, survey.Query{Backlog: true}))
		w.wantContains("the reason", report.Addresses[0].BacklogReason, "no user of its own")
		w.old.isNotDialled()
	})
}
