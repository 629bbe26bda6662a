//go:build heavy

package interop

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"
)

const auditedJobs = "WORK --> route:jobs\nWORK --> route:audit\n"

func wantJobsAndAudit(t *testing.T, book *ledger, want int) {
	t.Helper()
	for _, name := range []string{"jobs", "audit"} {
		if got := book.arrivedAt(name); got != want {
			t.Errorf("%s has %d of %d messages", name, got, want)
		}
	}
}

// A source does not empty its queue into the audit while the worker is away.
func TestAQueuesJobsWaitForTheWorkerOfAFanOut(t *testing.T) {
	t.Parallel()
	const jobs = 2000
	b := sharedArtemis(t, 0)
	for name, count := range map[string]int{"one router": 1, "three routers": 3} {
		t.Run(name, func(t *testing.T) {
			queue := "audited." + rand.Text()
			b.put(t, queue, numberedMessages(jobs)...)
			site := startLedgerRouters(t, count, auditedJobs, ledgerSource(b, queue))
			book := newLedger()
			// The first worker is slow, so that most jobs are left when it stops.
			worker := site.startWorker(book, workerPlan{name: "jobs", competes: true, member: 1, credit: 10, work: 20 * time.Millisecond})
			site.startWorker(book, workerPlan{name: "audit", credit: 100})
			eventually(t, "some jobs are done", func() bool { return book.arrivedAt("jobs") >= 40 })

			worker.stop()
			pause(t.Context(), 5*time.Second)
			site.startWorker(book, workerPlan{name: "jobs", competes: true, member: 2, credit: 10})
			site.awaitEmpty(b.queue(t, queue))
			wantJobsAndAudit(t, book, jobs)
		})
	}
}

// At a strict router, Qpid JMS sees no error while the worker is away, and loses nothing.
func TestJMSWaitsForTheWorkerOfAFanOut(t *testing.T) {
	t.Parallel()
	java := compileJMS(t)
	site := startLedgerRouters(t, 1, auditedJobs, "")
	book := newLedger()
	site.startWorker(book, workerPlan{name: "audit", credit: 100})
	worker := site.startWorker(book, workerPlan{name: "jobs", competes: true, credit: 10})
	app := jmsParties{destinations{startCommand(t, "Parties", append(java, "Parties", "", ""))}}
	send := "send " + site.urls[0] + " queue WORK"
	app.do(t, send)

	// The worker leaves between two messages, since one that is on its way there would end modified.
	worker.stop()
	eventually(t, "only the audit is attached", func() bool { return !strings.Contains(site.routers[0].ctl(t, "list", "jobs"), "link:") })
	fmt.Fprintln(app.stdin, send)
	pause(t.Context(), 2*time.Second)
	site.startWorker(book, worker.workerPlan)
	if answer := app.line(); answer != "ok" {
		t.Fatalf("the application reports %s", answer)
	}
	wantJobsAndAudit(t, book, app.count(t, "sent"))
}
