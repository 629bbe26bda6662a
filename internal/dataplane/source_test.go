package dataplane_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// hasty times copies out at once, so that a short outage is a long one.
var hasty = dataplane.Options{DeliveryTimeout: 20 * time.Millisecond}

func (a *arrival) text() string { return string(a.message.Data[0]) }

func TestASourceAcceptsOnlyWhatItsReceiverHasAccepted(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("OWN", "x")), start(t, patient, "OWN --> null")
	h := r.recv("NAME")
	h.credit(1)
	r.pull(dataplane.Source{URL: b.url, To: "NAME", Capabilities: []string{"queue"}})
	a := h.message(0)
	if s := b.state(); a.message.Properties.To != "OWN" || s.unsettled != 1 || !slices.Equal(s.terminus.Capabilities, []wire.Symbol{"queue"}) {
		t.Errorf("got to %q, and at the broker %+v", a.message.Properties.To, s)
	}
	h.accept(a)
	r.awaitAccepted(b, 1)
	switch s := r.source(); {
	case s.State != "running":
		t.Errorf("the source is %s, want running", s.State)
	case s.Received != 1 || s.Accepted != 1 || s.Held+s.InFlight != 0:
		t.Errorf("the source has received %d, accepted %d and still has %d, want 1, 1 and 0", s.Received, s.Accepted, s.Held+s.InFlight)
	}
}

func TestASourcesToOutranksTheMessagesAtTheNextRouter(t *testing.T) {
	if rerunSimulated(t, TestASourcesToOutranksTheMessagesAtTheNextRouter) {
		return
	}
	b, next := startQueueBroker(t, text("OWN", "x")), start(t, patient, "OWN --> null")
	h := next.accepting("NAME")
	r := start(t, patient, "NAME --> "+next.url)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	h.message(0)
	r.awaitAccepted(b, 1)
}

func TestWithoutToEachMessageFindsItsOwnRoute(t *testing.T) {
	if rerunSimulated(t, TestWithoutToEachMessageFindsItsOwnRoute) {
		return
	}
	b, r := startQueueBroker(t, text("LATE", "1"), text("A", "2"), text("LATE", "3")), start(t, hasty)
	a := r.accepting("A")
	r.pull(dataplane.Source{URL: b.url})
	r.awaitAccepted(b, 1)
	r.awaitSource("waiting", `"LATE"`)
	late := r.accepting("LATE")
	r.awaitAccepted(b, 3)
	if got := a.message(0).text() + late.message(0).text() + late.message(1).text(); got != "213" {
		t.Errorf("got %s, want 213", got)
	}
	b.put(numberedTexts("NOWHERE", 2000)...)
	r.until("no credit", func() bool { return r.source().Held >= 100 && b.credit() == 0 })
	if s := b.state(); s.unsettled > 1000 || len(s.others) > 0 {
		t.Errorf("%d messages are held, and the broker got %v", s.unsettled, s.others)
	}
}

func TestASourceTakesNothingWithoutAReceiver(t *testing.T) {
	t.Parallel()
	for _, to := range []string{"NAME", "topic:name", "ALIAS"} {
		b, r := startQueueBroker(t, numberedTexts("", 300)...), start(t, patient, "ALIAS --> topic:name")
		r.pull(dataplane.Source{URL: b.url, To: to})
		r.awaitSource("waiting", to)
		if s := b.state(); s.unsettled+s.accepted+b.credit() != 0 {
			t.Errorf("%s: got %+v", to, s)
		}
		h := r.accepting(strings.Replace(to, "ALIAS", "topic:name", 1))
		r.awaitAccepted(b, 300)
		h.close()
		r.until("the credit is withdrawn", func() bool { return b.credit() == 0 })
	}
}

func TestHeldMessagesKeepTheirOrderWhenTheReceiverReturns(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, numberedTexts("", 1500)...), start(t, patient)
	first := r.recv("NAME")
	first.credit(5)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	first.message(4)
	first.cut()
	r.until("all are held", func() bool { s := r.source(); return s.State == "waiting" && s.InFlight == 0 })
	second := r.accepting("NAME")
	r.awaitAccepted(b, 1500)
	for i := range 1500 {
		a := second.message(i)
		if seen := a.message.Header != nil && a.message.Header.DeliveryCount == 1; a.text() != fmt.Sprint(i) || seen != (i < 5) {
			t.Fatalf("message %d is %s, with the header %+v", i, a.text(), a.message.Header)
		}
	}
	if n := b.state().returned; n != 0 {
		t.Errorf("%d redeliveries", n)
	}
}

func TestFailedAttemptsNeverReachTheBroker(t *testing.T) {
	for name, answer := range map[string]*wire.State{"released": isReleased, "modified": isModified} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, text("", "x")), start(t, hasty)
			bad := r.answering("NAME", answer)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			r.until("several attempts", func() bool { return r.source().Retries >= 3 })
			bad.close()
			r.accepting("NAME")
			r.awaitAccepted(b, 1)
			if s := b.state(); s.attaches != 1 {
				t.Errorf("got %+v, want attaches 1", s)
			}
		})
	}
}

func TestARetryGoesOnlyToTheHopsThatLackTheMessage(t *testing.T) {
	t.Parallel()
	for _, then := range []string{"accepts", "leaves"} {
		b, r := startQueueBroker(t, text("", "x")), start(t, patient)
		good, bad := r.accepting("NAME"), r.recv("NAME")
		bad.credit(10)
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		bad.answer(bad.message(0), isModified)
		if again := bad.message(1); then == "accepts" {
			bad.accept(again)
		} else {
			bad.close()
		}
		r.awaitAccepted(b, 1)
		if n := good.arrived(); n != 1 {
			t.Errorf("the other %s: the good receiver got %d copies", then, n)
		}
	}
}

func TestASourceWaitsForAReceiverAtTheNextRouter(t *testing.T) {
	if rerunSimulated(t, TestASourceWaitsForAReceiverAtTheNextRouter) {
		return
	}
	b, next := startQueueBroker(t, text("", "x")), start(t, patient)
	r := start(t, hasty, "NAME --> "+next.url+"/NAME")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.until("an attempt has failed", func() bool { return r.source().Retries > 0 })
	next.accepting("NAME")
	r.awaitAccepted(b, 1)
}

func TestASourceWaitsForAHopThatIsDown(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("", "x")), start(t, dataplane.Options{DeliveryTimeout: time.Second}, "NAME --> amqp://127.0.0.1:1/x")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.awaitSource("waiting", "the hop amqp://127.0.0.1:1/x")
	if _, err := r.table.Replace("NAME", "null"); err != nil {
		t.Fatal(err)
	}
	r.awaitAccepted(b, 1)
}

func TestARejectionPausesTheSource(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("", "bad")), start(t, patient)
	h := r.answering("NAME", isRejected)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.awaitSource("paused", "x:no: not me")
	r.until("the credit is withdrawn", func() bool { return b.credit() == 0 })
	b.put(text("", "next"))

	r.recv("UNRELATED")
	b.disconnect()
	r.until("the next link", func() bool { return b.state().attaches == 2 })
	r.awaitSource("paused", "x:no: not me")
	if s := b.state(); s.unsettled+len(s.others) != 0 || h.arrived() != 1 {
		t.Errorf("the receiver got %d messages, and the broker has %+v", h.arrived(), s)
	}

	h.close()
	r.accepting("NAME")
	r.awaitAccepted(b, 2)
	r.awaitSource("running", "")
}

func TestAMessageWithoutAnyAddressPausesTheSource(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("", "x")), start(t, patient)
	r.pull(dataplane.Source{URL: b.url})
	r.awaitSource("paused", "has no to")
	r.accepting("NAME")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.awaitAccepted(b, 1)
}

func TestAnExpiredMessageDoesNotStopASource(t *testing.T) {
	t.Parallel()
	old := text("", "old")
	old.Properties = &wire.Properties{AbsoluteExpiryTime: 1, HasAbsoluteExpiryTime: true}
	b, r := startQueueBroker(t, old, text("", "new")), start(t, patient)
	h := r.accepting("NAME")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.until("both are settled", func() bool { s := b.state(); return s.accepted == 1 && len(s.others) == 1 })
	if s := r.source(); h.message(0).text() != "new" || s.Expired != 1 || s.State != "running" {
		t.Errorf("got %+v", s)
	}
}

func TestASourceThatFeedsItsOwnQueueIsStopped(t *testing.T) {
	if rerunSimulated(t, TestASourceThatFeedsItsOwnQueueIsStopped) {
		return
	}
	b := startQueueBroker(t, text("", "x"))
	r := start(t, patient, "NAME --> "+b.url)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.until("paused", func() bool { b.change(func() {}); return r.source().State == "paused" })
	r.awaitSource("paused", "fingerpost:loop")
	r.awaitAccepted(b, 1)

	h := r.accepting("OUT")
	if _, err := r.table.Replace("NAME", "route:OUT"); err != nil {
		t.Fatal(err)
	}
	h.message(0)
	r.awaitAccepted(b, 2)
}

func TestALoopThroughAnotherRouterIsStopped(t *testing.T) {
	if rerunSimulated(t, TestALoopThroughAnotherRouterIsStopped) {
		return
	}
	other := start(t, patient)
	r := start(t, patient, "NAME --> "+other.url+"/q")
	r.pull(dataplane.Source{URL: other.url + "/q", To: "NAME"})
	r.awaitSource("running", "")
	other.send("q").put(text("", "x"), false)
	r.awaitSource("waiting", `a route or a receiver for "NAME"`)
}

func TestAMessageMayLeaveAQueueByTheNameThatItEnteredBy(t *testing.T) {
	if rerunSimulated(t, TestAMessageMayLeaveAQueueByTheNameThatItEnteredBy) {
		return
	}
	old, moved := startQueueBroker(t), startQueueBroker(t)
	r := start(t, patient, "JOBS --> "+old.url)
	s := r.send("JOBS")
	if got := s.outcome(s.put(text("JOBS", "x"), false)); got != "accepted" {
		t.Fatalf("got %v, want accepted", got)
	}
	if _, err := r.table.Replace("JOBS", moved.url); err != nil {
		t.Fatal(err)
	}
	r.pull(dataplane.Source{URL: old.url, To: "JOBS"})
	r.awaitAccepted(old, 1)
	if n := len(moved.state().ready); n != 1 {
		t.Errorf("the new queue has %d messages", n)
	}
}

func TestASourceHealsByItself(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("", "x")), start(t, patient, "NAME --> null")
	b.change(func() { b.missing = true })
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.awaitSource("refused", "amqp:not-found: no such queue")
	b.change(func() { b.missing = false })
	r.awaitAccepted(b, 1)
	b.disconnect()
	b.put(text("", "y"))
	r.awaitAccepted(b, 2)
	r.awaitSource("running", "restart")
}

func TestASourceUsesTheFailoverOfItsHop(t *testing.T) {
	t.Parallel()
	b := startQueueBroker(t, text("", "x"))
	standby, err := routetable.ParseHop(strings.TrimSuffix(b.url, "/q"))
	if err != nil {
		t.Fatal(err)
	}
	o := patient
	o.Hops.By = map[string]*dataplane.Hop{"amqp://127.0.0.1:1": {Failover: []*routetable.Hop{standby}}}
	r := start(t, o, "NAME --> null")
	r.pull(dataplane.Source{URL: "amqp://127.0.0.1:1/q", To: "NAME"})
	r.awaitAccepted(b, 1)
}

func TestALinkThatKeepsEndingDoesNotUseUpRedeliveries(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("NOWHERE", "x")), start(t, patient)
	r.pull(dataplane.Source{URL: b.url})
	for range 5 {
		r.until("the message is held", func() bool { r.node.SetHops(dataplane.Hops{}); return b.state().unsettled == 1 && r.source().Held == 1 })
		b.disconnect()
	}
	r.until("the pause", func() bool {
		r.node.SetHops(dataplane.Hops{})
		return strings.Contains(r.source().LastError, "5 times in a row")
	})
}

func TestAMessageOverTheLimitPausesTheSource(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, body("", 2000)), start(t, dataplane.Options{MaxMessage: 1000}, "NAME --> null")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.awaitSource("paused", "limits.maxMessage")
	if n := b.state().returned; n != 1 {
		t.Errorf("%d redeliveries", n)
	}
}

func TestASourcesSelector(t *testing.T) {
	if rerunSimulated(t, TestASourcesSelector) {
		return
	}
	coloured := func(colour string) *wire.Message {
		m := text("", colour)
		m.ApplicationProperties = wire.Map{{Key: "colour", Value: colour}}
		return m
	}
	for _, applied := range []bool{true, false} {
		b, r := startQueueBroker(t, coloured("red"), coloured("blue")), start(t, patient, "NAME --> null")
		b.change(func() { b.echoesFilters = applied })
		r.pull(dataplane.Source{URL: b.url, To: "NAME", Selector: "colour = 'red'"})
		if applied {
			r.awaitAccepted(b, 2) // The broker's word counts.
		} else {
			r.awaitSource("paused", "does not apply the selector")
			r.awaitAccepted(b, 1)
		}
		if v, _ := wire.SelectorValue(b.state().terminus.Filter[0]); v != "colour = 'red'" {
			t.Errorf("the broker got the selector %v", v)
		}
	}
}

func TestARemovedSourceFinishesWhatIsInFlight(t *testing.T) {
	if rerunSimulated(t, TestARemovedSourceFinishesWhatIsInFlight) {
		return
	}
	b, r := startQueueBroker(t, text("", "x")), start(t, patient)
	h := r.recv("NAME")
	h.credit(10)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	a := h.message(0)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"}) // An unchanged source keeps its link.
	if err := r.node.SetSources(nil); err != nil {
		t.Fatal(err)
	}
	b.put(text("", "too late"))
	h.accept(a)
	r.until("the connection has ended", func() bool { return len(r.node.Connections()) == 1 && b.state().unsettled == 0 })
	switch s := b.state(); {
	case s.accepted != 1 || len(s.ready) != 1 || s.attaches != 1:
		t.Errorf("the broker has %d accepted, %d ready and %d attaches, want 1 of each", s.accepted, len(s.ready), s.attaches)
	case h.arrived() != 1:
		t.Errorf("the receiver got %d messages, want 1", h.arrived())
	}
}

func TestBadSourcesAreRefused(t *testing.T) {
	t.Parallel()
	const url = "amqp://127.0.0.1:1/q"
	for _, c := range []struct {
		source dataplane.Source
		key    string
	}{
		{dataplane.Source{URL: url}, "name"},
		{dataplane.Source{Name: "a/b", URL: url}, "name"},
		{dataplane.Source{Name: "a"}, "url"},
		{dataplane.Source{Name: "a", URL: "u:secret@127.0.0.1:1/q"}, "url"},
		{dataplane.Source{Name: "a", URL: "http://u:secret@127.0.0.1:1/q"}, "url"},
		{dataplane.Source{Name: "a", URL: "amqp://u:secret@127.0.0.1:1/q"}, "url"},
		{dataplane.Source{Name: "a", URL: "amqp://u:secret@127.0.0.1:x/q"}, "url"},
		{dataplane.Source{Name: "a", URL: "amqp://127.0.0.1:1"}, "url"},
		{dataplane.Source{Name: "a", URL: url, To: "$management"}, "to"},
		{dataplane.Source{Name: "a", URL: url, To: "a\nb"}, "to"},
		{dataplane.Source{Name: "a", URL: url, To: "amqp://u:secret@127.0.0.1:1/q"}, "to"},
		{dataplane.Source{Name: "a", URL: url, Selector: "a = "}, "selector"},
		{dataplane.Source{Name: "a", URL: url, Capabilities: []string{"a b"}}, "capabilities"},
		{dataplane.Source{Name: "a", URL: url, Prefetch: -1}, "prefetch"},
		{dataplane.Source{Name: "a", URL: url, DetachWhenIdle: true}, "detachWhenIdle"},
		{dataplane.Source{Name: "a", URL: url, Carry: true}, "carry"},
	} {
		if key, err := c.source.Check(); key != c.key || err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v: got %s: %v, want a fault of %s", c.source, key, err, c.key)
		}
	}
}

func TestAPausedSourceResumesWhenADeadLetterTakesItsMessage(t *testing.T) {
	if rerunSimulated(t, TestAPausedSourceResumesWhenADeadLetterTakesItsMessage) {
		return
	}
	for _, last := range []string{"the setting", "its receiver"} {
		b, r := startQueueBroker(t, text("", "bad")), start(t, patient)
		r.answering("NAME", isRejected)
		var dead *manualClient
		steps := []func(){func() { dead = r.accepting("DEAD") }, func() { r.setDeadLetter("DEAD") }}
		if last == "its receiver" {
			slices.Reverse(steps)
		}
		steps[0]()
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		r.awaitSource("paused", "x:no")
		steps[1]()
		r.awaitAccepted(b, 1)
		r.awaitSource("running", "")
		annotations := dead.message(0).message.MessageAnnotations
		reason, _ := annotations.Get("x-opt-dead-letter-reason")
		address, _ := annotations.Get("x-opt-dead-letter-address")
		if s := r.source(); reason != "rejected" || address != "NAME" || s.DeadLettered != 1 {
			t.Errorf("%s comes last: got %v and %+v", last, annotations, s)
		}
	}
}

func TestAPulledMessageThatNoConsumerSelectsWaitsOrIsADeadLetter(t *testing.T) {
	if rerunSimulated(t, TestAPulledMessageThatNoConsumerSelectsWaitsOrIsADeadLetter) {
		return
	}
	b, r := startQueueBroker(t, text("", "x")), start(t, patient)
	r.recv("NAME", selecting("a = 1"), func(o *engine.AttachOptions) { o.Source.DistributionMode = "move" })
	r.until("the receiver has a route", func() bool { return r.table.Snapshot().HasWhen() })
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.until("the message is held", func() bool { return strings.Contains(r.source().WaitingFor, "whose selector takes") })
	dead := r.accepting("DEAD")
	r.setDeadLetter("DEAD")
	r.until("the dead letter", func() bool { return dead.arrived() == 1 })
	r.awaitAccepted(b, 1)
}

func TestAPulledMessageInALoopGoesToTheDeadLetter(t *testing.T) {
	if rerunSimulated(t, TestAPulledMessageInALoopGoesToTheDeadLetter) {
		return
	}
	b := startQueueBroker(t, text("", "x"))
	r := start(t, patient, "NAME --> "+b.url)
	r.setDeadLetter("DEAD")
	dead := r.accepting("DEAD")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.until("the dead letter", func() bool { b.change(func() {}); return dead.arrived() == 1 })
	r.awaitAccepted(b, 2)
}

func TestAnOutageSendsNoPulledMessageToTheDeadLetter(t *testing.T) {
	for name, address := range map[string]string{
		"a hop that is down": "amqp://127.0.0.1:1/x", "no route at the next router": "NEXT/x",
	} {
		runSimulated(t, name, func(t *testing.T) {
			address := strings.Replace(address, "NEXT", start(t, hasty).url, 1)
			b, r := startQueueBroker(t, text("NAME", "x")), start(t, dataplane.Options{DeliveryTimeout: 200 * time.Millisecond}, "NAME --> "+address, "DEAD --> null")
			r.setDeadLetter("DEAD")
			r.pull(dataplane.Source{URL: b.url})
			r.until("two attempts", func() bool { s := r.source(); return s.Retries >= 2 || s.Accepted > 0 })
			if s := r.source(); s.Accepted != 0 || s.State == "paused" {
				t.Errorf("got %+v", s)
			}
		})
	}
}

func TestAPulledMessageCostsNoAllocation(t *testing.T) {
	const n = 2 * countedMessages
	next := start(t, patient, "NAME --> null")
	b, r := startQueueBroker(t, numberedTexts("", n)...), start(t, patient, "NAME --> "+next.url+"/NAME")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.awaitAccepted(b, n)
	runtime.ReadMemStats(&after)
	if per := float64(after.Mallocs-before.Mallocs) / n; per > 2*allocationsAllowed { // Two routers make their first deliveries.
		t.Errorf("%.2f allocations a message", per)
	}
}
