package interop

import (
	"regexp"
	"testing"

	"github.com/Azure/go-amqp"
)

// Another router stands in for the broker, behind a link route, so that the source takes it for one. The worker's route has no dead letter.
func TestStatusTellsAnOutageFromBadJobs(t *testing.T) {
	t.Parallel()
	const waits = `\(waiting\): it waits for a worker that does not fail; `
	for name, c := range map[string]struct {
		jobs           []string
		reason, advice string
	}{
		"an outage": {
			[]string{"fails", "fails", "fails"},
			waits + `3 jobs have met \d+ failures, and no later one was done`, "looks like an outage, which makes no dead letters",
		},
		"a lone failing job": {
			[]string{"works", "fails"},
			waits + `one job has met \d+ failures, and no later one was done`, "have its worker reject it",
		},
		"bad jobs": {
			[]string{"fails", "fails", "works"},
			`\(set-aside\): 2 jobs are set aside, and stay in their queue.*10 attempts have failed`, "routectl source resume jobs",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, r := startRouter(t, "broker", ""), startRouter(t, "router", "")
			front := startRouter(t, "front", rows("jobs", broker.url()+"/jobs ; mode=link"))
			r.ctl(t, "source", "add", "jobs", front.url()+"/jobs", "--to", "workers")
			startFailingWorker(t, r)
			sender := senderTo(t, broker, "jobs")
			for _, job := range c.jobs {
				if _, err := sender.SendWithReceipt(within(t), amqp.NewMessage([]byte(job)), nil); err != nil {
					t.Fatal(err)
				}
			}

			problem := regexp.MustCompile(`(?m)^(error: source jobs ` + c.reason + `.*)((?:\n  .*)*)`)
			var status string
			t.Cleanup(func() {
				if t.Failed() {
					t.Log(status)
				}
			})
			eventually(t, "status has the line "+c.reason, func() bool {
				status, _, _ = r.tryCtl(t, "status")
				return problem.MatchString(status)
			})
			found := problem.FindStringSubmatch(status)
			wantContainsAll(t, "the advice", found[2], c.advice)
		})
	}
}

// startFailingWorker answers the jobs "fails" with modified, and accepts the others, until the test ends.
func startFailingWorker(t *testing.T, r *router) {
	worker, err := dialGo(t, r.url()).NewReceiver(within(t), "workers", &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, ended := t.Context(), make(chan struct{})
	t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		for m, err := worker.Receive(ctx, nil); err == nil; m, err = worker.Receive(ctx, nil) {
			if string(m.GetData()) == "fails" {
				worker.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true})
			} else {
				worker.AcceptMessage(ctx, m)
			}
		}
	}()
}
