package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

func TestADrainPausesTheWorkersOfAName(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	broker := startRouter(t, "broker", "")
	r := startRouter(t, "router", "", "--state", state)
	table := filepath.Join(t.TempDir(), "shop.routes")
	routes := "WORK --> route:workers\nSPLIT --> route:workers ; pick=any\nSPLIT --> route:canary ; pick=any\n"
	if err := os.WriteFile(table, []byte(routes), 0o600); err != nil {
		t.Fatal(err)
	}
	r.ctl(t, "load", table)
	x := &selectorRig{r, t, dialGo(t, r.url())}
	worker, err := x.session.NewReceiver(within(t), "workers", nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := x.session.NewSender(within(t), "WORK", nil)
	if err != nil {
		t.Fatal(err)
	}
	inFlight := x.post(sender, "", 1)
	job, err := worker.Receive(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}

	r.wantFailure(t, 2, "run routectl drain route:workers", "drain", "workers")
	r.wantFailure(t, 2, `no route leads to a host "WORK"`, "drain", "WORK")
	r.wantFailure(t, 2, "WORK --> route:workers would go on", "drain", "route:WORK")
	r.wantFailure(t, 2, "cannot be drained", "drain", "route:topic:news")
	x.consume("all.*", &amqp.ReceiverOptions{SourceCapabilities: []string{"fingerpost:pattern"}})
	r.wantFailure(t, 2, "all.* --> link:", "drain", "route:all.eu")
	wantContainsAll(t, "completion", r.ctl(t, "__complete", "drain", "route:w"), "route:workers\n")

	r.wantFailure(t, 1, "still has copies in flight", "drain", "route:workers", "--timeout", "1ms")
	if err := worker.AcceptMessage(within(t), job); err != nil || x.outcome(inFlight) != "accepted" {
		t.Fatalf("the job in flight is not accepted: %v", err)
	}
	wantContainsAll(t, "drain", r.ctl(t, "drain", "route:workers"), "the drain leaves SPLIT, WORK, workers without a route", "route:workers is drained")

	r.ctl(t, "load", table)
	r.ctl(t, "source", "add", "jobs", broker.url()+"/jobs", "--to", "WORK")
	r.kill()
	r = startRouter(t, "router", "", "--state", state)
	wantContainsAll(t, "list without workers", r.ctl(t, "list"), "drained")
	x = &selectorRig{r, t, dialGo(t, r.url())}
	successor := x.consume("workers", nil)
	eventually(t, "the source waits", func() bool { return strings.Contains(r.ctl(t, "source", "list"), "route:workers is drained") })
	atBroker := &selectorRig{broker, t, dialGo(t, broker.url())}
	if sender, err = atBroker.session.NewSender(within(t), "jobs", nil); err != nil {
		t.Fatal(err)
	}
	waiting := atBroker.post(sender, "", 2)
	status, _, _ := r.tryCtl(t, "status")
	wantContainsAll(t, "status", status, "warning: hop route:workers (drained)", "also source jobs (waiting)", "routectl undrain route:workers")
	wantContainsAll(t, "list", r.ctl(t, "list", "workers"), "drained")
	wantContainsAll(t, "explain", r.ctl(t, "explain", "WORK"), "drained: route:workers")
	wantContainsAll(t, "undrain", r.ctl(t, "undrain", "workers"), "route:workers is still drained")
	if len(successor.got) > 0 {
		t.Fatal("the worker has got a job during the pause")
	}

	r.ctl(t, "undrain", "route:workers")
	successor.expect("2")
	if got := atBroker.outcome(waiting); got != "accepted" {
		t.Errorf("after undrain: %s", got)
	}
}
