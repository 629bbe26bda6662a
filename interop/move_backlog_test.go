//go:build heavy

package interop

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestBacklogAtArtemis(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	r, session := startAskingRouter(t, b.addr)
	r.ctl(t, "add", "alias", b.url("orders"), "--mode", "link")

	orders := attachSender(t, session, "alias")
	for _, delay := range []time.Duration{0, 0, time.Hour} {
		m := messageWithID("order")
		if delay > 0 {
			m.Annotations = amqp.Annotations{"x-opt-delivery-delay": delay.Milliseconds()}
		}
		wantOutcome(t, orders, m, "accepted")
	}
	holdOne(t, session, "alias")

	for range 2 {
		_, err := session.NewReceiver(within(t), "news", &amqp.ReceiverOptions{SourceCapabilities: []string{"topic"}, Credit: -1})
		if err != nil {
			t.Fatal(err)
		}
	}
	wantOutcome(t, attachSender(t, session, "news"), messageWithID("news"), "accepted")

	unrouted := messageWithID("lost")
	unrouted.Properties.To = new("missing.queue")
	attachSender(t, session, "").Send(within(t), unrouted, nil) // The broker may refuse it, but the survey has its address.

	management := b.queue(t, "orders")
	addresses := func() []string {
		names := slices.Sorted(slices.Values(artemisAttribute[[]string](t, management, "broker", "addressNames")))
		return slices.DeleteFunc(names, func(name string) bool { return name == "$sys.mqtt.sessions" }) // Artemis adds it some time after its start.
	}
	before := addresses()
	r.wantBacklogs(t, map[string]string{"alias": "3, 1 scheduled", "news": "2, 0 scheduled", "missing.queue": "none: may not exist"})
	defer func() { t.Logf("the addresses were %v, and are %v", before, addresses()) }()
	eventually(t, "the survey has left no address behind", func() bool { return slices.Equal(addresses(), before) })
}

func TestBacklogAtRabbitMQ(t *testing.T) {
	t.Parallel()
	b := sharedRabbit(t)
	r, session := startAskingRouter(t, b.addr)
	want := map[string]string{"/exchanges/amq.direct": "none: only the messages of queues"}
	attachSender(t, session, "/exchanges/amq.direct/key")
	for _, kind := range []string{"classic", "quorum"} {
		q := b.queue(t, kind)
		sender := attachSender(t, session, q.address())
		for range 3 {
			wantOutcome(t, sender, messageWithID("order"), "accepted")
		}
		holdOne(t, session, q.address())
		want[q.address()] = "2" // RabbitMQ leaves unacknowledged messages out.
	}
	r.wantBacklogs(t, want)
}

// startAskingRouter starts a router whose home has a user of its own, and connects a client to it.
func startAskingRouter(t *testing.T, broker string) (homeRouter, *amqp.Session) {
	t.Helper()
	front, control, dir := ports.Reserve(t), ports.Reserve(t), t.TempDir()
	writeTexts(t, dir, map[string]string{"password": brokers.Password, "router.yaml": fmt.Sprintf(`
listeners: [{url: "amqp://%s", home: MAIN}, {url: "amqp://%s"}]
hops: [{url: "amqp://%s", login: client, user: %s, passwordFile: "%s/password"}]`, front, control, broker, brokers.User, dir)})
	r := homeRouter{startRouterIn(t, dir, control), front}
	r.ctl(t, "add", "MAIN", "amqp://"+broker, "--mode", "link")
	conn, err := amqp.Dial(within(t), "amqp://"+front, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(brokers.User, brokers.Password)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	return r, session
}

// holdOne receives one message, and leaves it unacknowledged.
func holdOne(t *testing.T, session *amqp.Session, address string) {
	t.Helper()
	receiver, err := session.NewReceiver(within(t), address, &amqp.ReceiverOptions{Credit: -1})
	if err == nil {
		err = receiver.IssueCredit(1)
	}
	if err == nil {
		_, err = receiver.Receive(within(t), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// wantBacklogs compares each address's backlog and scheduled messages, or "none: " and a part of the reason.
func (r homeRouter) wantBacklogs(t *testing.T, want map[string]string) {
	t.Helper()
	t.Logf("routectl survey --backlog:\n%s", r.ctl(t, "survey", "--backlog"))
	var report survey.Report
	err := json.Unmarshal([]byte(r.ctl(t, "survey", "--backlog", "-o", "json")), &report)
	if err != nil || len(report.Addresses) != len(want) {
		t.Fatalf("got %d addresses, want %d: %v", len(report.Addresses), len(want), err)
	}
	for _, a := range report.Addresses {
		if a.Backlog == nil {
			reason, wantsNone := strings.CutPrefix(want[a.Address], "none: ")
			isMissing := strings.HasPrefix(a.Address, "missing.")
			if !wantsNone || !strings.Contains(a.BacklogReason, reason) || a.Backlogs[0].IsMissing != isMissing {
				t.Errorf("%s: got no backlog (%s), want %s", a.Address, a.BacklogReason, want[a.Address])
			}
			continue
		}
		got := fmt.Sprint(*a.Backlog)
		if scheduled := a.Backlogs[0].Scheduled; scheduled != nil {
			got += fmt.Sprint(", ", *scheduled, " scheduled")
		}
		if got != want[a.Address] {
			t.Errorf("%s: got %s, want %s", a.Address, got, want[a.Address])
		}
	}
}
