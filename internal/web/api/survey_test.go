package api

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestAViewerGetsTheSurveyWithoutReplyAddresses(t *testing.T) {
	r := newRouter(t)
	const secret = "0123456789abcdef0123456789abcdef"
	for _, address := range []string{"orders", "$reply/east/" + secret} {
		link := survey.Link{Address: address, Name: address, Hop: "amqp://old", Client: "$reply/east/" + secret}
		admin.SurveyOf(r.api.core).Join(link, time.Now())
	}
	r.want(200, "GET survey", "", as("viewer")).wantContains(`"address":"orders"`, `"kind":"temporary"`, `"backlog":null`).wantAbsent(secret)
	r.want(200, "GET survey?pattern=ord*", "").wantContains("orders").wantAbsent("temporary")
	r.want(200, "GET survey?pattern=$reply/east/0*", "").wantContains(`"addresses":[]`)
}

func TestTheBrokersAreAskedForBacklogsOnlyOnRequest(t *testing.T) {
	r := newRouter(t)
	admin.SurveyOf(r.api.core).Join(survey.Link{Address: "orders", Name: "orders", Hop: "amqp://old"}, time.Now())
	managed := admin.NodeOf(r.api.core)
	managed.Brokers = counter{fill: func(addresses []*survey.Address) {
		addresses[0].SetBacklogs([]survey.HopBacklog{{Hop: "amqp://old", Backlog: new(uint64(12))}})
	}}
	admin.SetNode(r.api.core, managed)
	r.want(200, "GET survey?backlog", "", as("viewer")).wantContains(`"backlog":12,"backlogs":[{"hop":"amqp://old","backlog":12,`)
	r.want(200, "GET survey?backlog=false", "").wantContains(`"backlog":null`)
	r.want(400, "GET survey?backlog=soon", "")
}

func TestAddressesHaveTheirMovesAndOnlyTheseAreCounted(t *testing.T) {
	r := newRouter(t)
	for _, name := range []string{"done", "orders", "other"} {
		admin.SurveyOf(r.api.core).Join(survey.Link{Address: name, Name: name, Hop: "amqp://old:5672"}, time.Now())
	}
	managed := admin.NodeOf(r.api.core)
	managed.Brokers = counter{fill: func(addresses []*survey.Address) {
		for _, a := range addresses {
			a.SetBacklogs([]survey.HopBacklog{{Hop: a.Sites()[0].Hop, Backlog: new(uint64(12))}})
		}
	}}
	admin.SetNode(r.api.core, managed)
	r.want(201, "POST routes", `[
		{"pattern": "orders", "address": "amqp://ann:secret@new:5672", "mode": "link-senders", "note": "move {\"from\":\"amqp://old:5672\",\"kind\":\"queue\"}"},
		{"pattern": "done", "address": "amqp://ann:secret@new:5672", "mode": "link", "note": "moved from amqp://old:5672"}]`)
	r.want(200, "GET addresses", "").wantContains(`"steps":{"empty":1}`) // An earlier move has finished the other.
	steering := survey.Steering{Command: "move '*' amqp://new:5672"}
	steering.Add("orders", "amqp://***@new")
	steering.Add("done", "amqp://***@new")
	admin.SurveyOf(r.api.core).NoteSteering(steering, time.Now())
	r.want(200, "GET addresses", "", as("viewer")).
		wantContains(`{"hop":"amqp://***@new","backlog":12`, `"steps":{"done":1,"empty":1}`, `"step":"empty","backlog":12,"waitsFor":"a receiver for the backlog"`).wantAbsent("secret")
	r.want(200, "GET addresses?search=other", "").wantContains(`"surveyed":3`, `"backlog":null`).wantAbsent(`"backlog":12`)
	r.want(200, "GET addresses?address=other", "").wantContains(`"backlog":12`)
	r.want(200, "GET addresses?search=other&backlog", "").wantContains(`"backlog":12`)
	r.want(400, "GET addresses?backlog=soon", "")
}

func TestAddressesHaveTheRetirementsThatAreRunning(t *testing.T) {
	r := newRouter(t)
	for from, age := range map[string]time.Duration{"amqp://old": 0, "amqp://stopped": time.Hour} {
		x := &survey.Retirement{From: from, To: "amqp://new", Step: "carry", WaitsFor: "orders"}
		admin.SurveyOf(r.api.core).NoteSteering(survey.Steering{Command: "retire " + from, Retirement: x}, time.Now().Add(-age))
	}
	r.want(200, "GET addresses", "", as("viewer")).wantContains(`"retirements":[{"from":"amqp://old","to":"amqp://new","step":"carry","waitsFor":"orders"}]`)
}

// counter is brokers that can only count.
type counter struct {
	admin.Brokers
	fill func([]*survey.Address)
}

func (c counter) Fill(addresses []*survey.Address) { c.fill(addresses) }
