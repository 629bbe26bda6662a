package compat

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/fxamacker/cbor/v2"
)

// The stored route leads nowhere, so a shutdown would wait for the outbox for all of its grace.
const outboxConfig = `{state: state, users: users.yaml, shutdownGrace: 10ms, listeners: [{url: "amqp://127.0.0.1:0", sasl: [SCRAM-SHA-256, ANONYMOUS]}]}`

// outboxReleases each stored an outbox and a users file with an edit list.
var outboxReleases = []release{v0_2_0, v0_3_0, v0_4_0, v0_5_0, v0_7_0, v0_11_0, v0_12_0, v0_13_0}

func TestReleasedOutboxIsDelivered(t *testing.T) {
	t.Parallel()
	for _, r := range outboxReleases {
		t.Run(string(r), r.expectOutboxDelivered)
	}
}

func (r release) expectOutboxDelivered(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	broker := startConfigured(t, t.TempDir(), `{listeners: [{url: "amqp://127.0.0.1:0"}]}`)
	conn, err := amqp.Dial(ctx, broker.urls["amqp"], nil)
	must(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	must(t, err)
	queue, err := session.NewReceiver(ctx, "q", &amqp.ReceiverOptions{Credit: 10})
	must(t, err)

	dir := t.TempDir()
	unpack(t, r.stored("outbox.tar.gz"), dir)
	t.Run("change the route", func(t *testing.T) {
		startConfigured(t, dir, outboxConfig).query("replace", "topic:temp", broker.urls["amqp"]+"/q")
	})
	// Without a restart the messages would first wait half a minute for the former hop.
	startRouter(t, dir)

	var got []string
	for range 3 {
		m, err := queue.Receive(ctx, nil)
		must(t, err)
		must(t, queue.AcceptMessage(ctx, m))
		var arguments []string
		must(t, cbor.Unmarshal(m.GetData(), &arguments))
		got = append(got, arguments...)
	}
	if want := []string{"reading-0", "reading-1", "reading-2"}; !slices.Equal(got, want) {
		t.Errorf("the broker got %q, want %q", got, want)
	}
}

func TestReleasedOperatorEditsOnlyItsOwnNames(t *testing.T) {
	t.Parallel()
	for _, r := range outboxReleases {
		t.Run(string(r), r.expectEditList)
	}
}

func (r release) expectEditList(t *testing.T) {
	dir := t.TempDir()
	unpack(t, r.stored("outbox.tar.gz"), dir)
	router := startConfigured(t, dir, outboxConfig)
	for _, c := range []struct {
		password, pattern string
		isAllowed         bool
	}{
		{"pw", "team-a/orders", true},
		{"pw", "team-b/orders", false},
		{"wrong", "team-a/invoices", false},
	} {
		status := router.statusAs("team-a", c.password, "add", c.pattern, "null")
		if (status == 0) != c.isAllowed {
			t.Errorf("add %s with the password %q: status %d", c.pattern, c.password, status)
		}
	}
}
