package linkroute_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func (w surveyed) call(operation string, arguments map[string]any) (warnings []string) {
	w.Helper()
	synctest.Wait()
	body := must(admin.Call(w.core, admin.Caller{Role: access.RoleAdmin}, admin.Request{Operation: operation, Arguments: arguments}))
	list, _ := body.(map[string]any)["warnings"].([]any)
	for _, text := range list {
		warnings = append(warnings, w.shorten(fmt.Sprint(text)))
	}
	return warnings
}

// wantWarnings checks that there is one warning for each of the parts.
func (w surveyed) wantWarnings(warnings []string, parts ...string) {
	w.Helper()
	if len(warnings) != len(parts) {
		w.Fatalf("the warnings are %q, want %q", warnings, parts)
	}
	for i, part := range parts {
		w.wantContains("the warning", warnings[i], part)
	}
}

func (w surveyed) rehearse(pattern, address, mode string) []string {
	return w.call("REPLACE", map[string]any{"pattern": pattern, "address": address, "mode": mode, "dryRun": true})
}

// use tells the survey of links that have ended.
func (w surveyed) use(address string, traits survey.Traits, isSender bool, at *broker, messages uint64) {
	link := survey.Link{Home: "MAIN", Address: address, Name: address, Traits: traits, IsSender: isSender, Hop: at.url}
	admin.SurveyOf(w.core).Join(link, time.Now()).Add(messages, time.Now())
}

func TestAnEditWarnsIfItPartsATopic(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		plain := receiver("r", "news")
		plain.Source.Capabilities = []wire.Symbol{"topic"}
		passed(client, old, 0, plain)
		passed(client, old, 1, sender("s", "news"))
		const subscribers, durable = `topic "news" would be at new and its subscribers at old`, `the durable subscription "audit" at old`
		w.wantWarnings(w.rehearse("n*", w.new.url, "link-senders"), subscribers)
		w.wantWarnings(w.rehearse("MAIN", w.new.url, "link"))

		passed(client, old, 2, durableSubscriber("audit", "news"))
		w.wantWarnings(w.rehearse("MAIN", w.new.url, "link"), durable)
		w.wantWarnings(w.call("ADD", map[string]any{"pattern": "news", "address": w.new.url, "mode": "link-senders"}), subscribers, durable)
	})
}

func TestAnEditWarnsIfItPartsATransaction(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		w.pipeline(w.atHome())
		w.new.port.Close()
		w.wantWarnings(w.rehearse("out", w.new.url, "link-senders"), `receives from "in" and sends to "out" would span`)
		w.wantWarnings(w.rehearse("in", w.new.url, "link-senders"))
		w.wantWarnings(w.rehearse("MAIN", w.new.url, "link"))
		w.wantWarnings(w.rehearse("MAIN", w.old.url, "link"))
	})
}

func TestAnEditWarnsOfAQueueOnlyIfMessagesWouldStayBehind(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		passed(client, old, 0, receiver("r", "idle"))
		w.wantWarnings(w.rehearse("idle", w.new.url, "link"))
		passed(client, old, 1, sender("s", "idle"))
		w.wantWarnings(w.rehearse("idle", w.new.url, "link"), `receivers of "idle" would leave old, where it has senders`)

		w.use("orders", survey.Traits{}, true, w.old, 9)
		w.use("orders", survey.Traits{}, false, w.old, 2)
		w.wantWarnings(w.rehearse("orders", w.new.url, "link"), "fewer messages than were sent")
		revision := w.table.Revision()
		w.wantWarnings(w.call("ADD", map[string]any{"pattern": "orders", "address": w.new.url, "mode": "link-senders"}))
		w.wantWarnings(w.rehearse("orders", w.new.url, "link"))

		report := must(admin.Survey(w.core, admin.Caller{Role: access.RoleViewer}, survey.Query{Pattern: "orders"}))
		admin.SurveyOf(w.core).NoteBacklog(report.Addresses[0], w.old.url, 7, time.Now())
		w.use("orders", survey.Traits{}, false, w.old, 3)
		w.wantWarnings(w.rehearse("orders", w.new.url, "link"), "a backlog of 4")
		w.use("orders", survey.Traits{}, false, w.old, 4)
		w.wantWarnings(w.rehearse("orders", w.new.url, "link"))

		w.use("/exchanges/shop/eu", survey.Traits{}, true, w.old, 1)
		w.wantWarnings(w.rehearse("orders", w.new.url, "link"), `the exchange "/exchanges/shop" has senders`)

		w.use("orders", survey.Traits{}, true, w.new, 5)
		w.wantWarnings(w.call("ROLLBACK", map[string]any{"revision": revision}), `sent to "orders" at new would stay there`)
	})
}

func TestAnEditWarnsOfWhatTheNewBrokerLacks(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		w.atHome()
		w.use("orders", survey.Traits{Uses: survey.Groups | survey.Delays}, true, w.old, 1)
		const lacks = `"orders" uses groups and delays, which new lacks`
		w.wantWarnings(w.rehearse("orders", w.new.url+"//queues/orders", "link-senders"), lacks)
		w.new.isNotDialled()

		for product, want := range map[string][]string{"RabbitMQ": {lacks}, "apache-activemq-artemis": nil} {
			answered := make(chan []string)
			go func() {
				arguments := map[string]any{"pattern": "MAIN", "address": w.new.url, "mode": "link", "dryRun": true}
				body := must(admin.Call(w.core, admin.Caller{Role: access.RoleAdmin}, admin.Request{Operation: "REPLACE", Arguments: arguments}))
				answered <- []string{w.shorten(fmt.Sprint(body.(map[string]any)["warnings"]))}
			}()
			w.new.accept(&wire.Open{ContainerID: "broker", Properties: wire.Map{{Key: wire.Symbol("product"), Value: product}}}).closed()
			w.wantEqual(product, <-answered, []string{"[" + strings.Join(want, "") + "]"})
		}
	})
}

func TestALinkRouteWithoutAnAddressIsToldOfANearOne(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		w.atHome()
		w.wantWarnings(w.rehearse("orders", w.new.url, "link"))
		w.use("/queues/orders", survey.Traits{}, true, w.old, 0)
		w.use("/exchanges/shop/eu", survey.Traits{}, true, w.old, 0)
		for _, pattern := range []string{"orders", "Ord*", "/queues/ordres"} {
			w.wantWarnings(w.rehearse(pattern, w.new.url, "link"), `matches no address in the survey: clients use "/queues/orders"`)
		}
		w.wantWarnings(w.rehearse("invoices", w.new.url, "link"), "matches no address")
		for _, pattern := range []string{"/queues/*", "/exchanges/shop/us", "MAIN"} {
			w.wantWarnings(w.rehearse(pattern, w.new.url, "link"))
		}
	})
}

func TestAnEditWarnsIfSubscribersWouldMissMessagesThatAreToCome(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		passed(client, old, 0, declared("r", "news", "topic"))
		w.call("ADD", map[string]any{"pattern": "news", "address": w.new.url, "mode": "link-standby"})
		removeStandby := map[string]any{"pattern": "news", "address": w.new.url, "mode": "link-standby", "dryRun": true}
		w.wantWarnings(w.call("DELETE-ROUTE", removeStandby))
		w.use("news", survey.Traits{}, true, w.new, 3)
		w.wantWarnings(w.call("DELETE-ROUTE", removeStandby), "would miss what their standbys have collected at new")

		out, target := passed(client, old, 1, sender("s", "news"))
		passCredit(target, out, 1)
		out.transfer(wire.Transfer{State: within(client.coordinator().declare(), nil), Settled: true}, message("", "open"))
		old.acceptCoordinator().declares("t1")
		target.awaitMessage("open")
		w.wantWarnings(w.rehearse("MAIN", w.new.url, "link"), "where a publisher has an open transaction")
	})
}

func TestAnEditWarnsIfARouteForACopyTakesTheQueueOrGetsNothing(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		passed(client, old, 0, receiver("r", "orders"))
		edit := func(operation, pattern, queue string, columns map[string]any, want ...string) {
			w.Helper()
			for _, isDryRun := range []bool{true, false} {
				arguments := map[string]any{"pattern": pattern, "address": w.old.url + "/" + queue, "dryRun": isDryRun}
				maps.Copy(arguments, columns)
				w.wantWarnings(w.call(operation, arguments), want...)
			}
		}
		optional := map[string]any{"optional": true}
		edit("ADD", "orders", "audit", nil, "none of their messages: to keep the queue, add a message route to the queue: routectl add orders old/orders")
		edit("SET", "orders", "audit", map[string]any{"selector": "amount > 1000"}, "would be rejected")
		edit("ADD", "orders", "orders", map[string]any{"fallback": true})
		edit("REPLACE", "orders", "audit", optional, "gets no copy")
		edit("SET", "orders", "orders", map[string]any{"fallback": false})
		edit("ADD", "orders", "archive", nil)
		edit("ADD", "unused", "audit", nil)
		advice := w.call("ADD", map[string]any{"pattern": "later", "address": w.old.url + "/audit", "optional": true, "dryRun": true})
		if len(advice) != 1 || !strings.HasSuffix(advice[0], "routectl add later old/later") {
			w.Errorf("the warnings are %q, want one whose route to the queue has no options", advice)
		}
		edit("ADD", "later", "audit", optional, "routectl add later old/later")
		edit("ADD", "linked", "linked", map[string]any{"mode": "link"}, "matches no address")
		edit("ADD", "linked", "audit", optional, "let the broker make it")
	})
}
