package dataplane_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

func TestEachRefusedLinkIsCountedAndLoggedAtABoundedRate(t *testing.T) {
	if rerunSimulated(t, TestEachRefusedLinkIsCountedAndLoggedAtABoundedRate) {
		return
	}
	var log journal.Journal
	r := start(t, dataplane.Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	durable := func(o *engine.AttachOptions) {
		o.Source.Durable = 2
		o.Source.ExpiryPolicy = wire.ExpireNever
	}
	waypoint := func(o *engine.AttachOptions) { o.Target.Capabilities = []wire.Symbol{"qd.waypoint"} }
	want := func(refused, lines, problems int) {
		t.Helper()
		got := fmt.Sprint(r.counter("linksRefused"), strings.Count(log.String(), "link refused"), len(r.node.RefusedReceivers()))
		if got != fmt.Sprint(refused, lines, problems) {
			t.Fatalf("got %s refusals, lines and problems, want %d %d %d:\n%s", got, refused, lines, problems, &log)
		}
	}
	r.recv("prices", durable).refusal()
	want(1, 1, 0)
	for range 5 {
		r.recv("prices", durable).refusal()
		r.send("amqp://user:secret@host/q", waypoint).refusal()
	}
	want(11, 2, 1)
	if p := r.node.RefusedReceivers()[0]; p.Name != "prices" || !strings.Contains(p.Error, "durable subscription") {
		t.Errorf("got %+v", p)
	}
	if !log.Has("role=receiver address=prices") || log.Has("secret") {
		t.Errorf("the log has:\n%s", &log)
	}
	time.Sleep(61 * time.Second)
	want(11, 2, 0)
	for i := range 150 {
		r.recv(fmt.Sprint("name", i), durable).refusal()
	}
	want(161, 102, 0)
}
