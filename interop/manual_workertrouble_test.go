//go:build heavy

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

func TestManualWorkersInTroubleAtArtemis(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	runWorkerTroubles(t, func(t *testing.T, name string) *workQueue {
		jobs, failed := "jobs-"+name, "failed-"+name
		queues := strings.NewReplacer(":5682/jobs", ":5682/"+jobs, ":5682/failed", ":5682/"+failed)
		return newWorkQueue(t, startWorkQueueAt(t, b.addr, queues), b.consumer(t, "queue", failed))
	})
}

func TestManualWorkersInTroubleAtRabbitMQ(t *testing.T) {
	t.Parallel()
	b := startRabbit(t)
	runWorkerTroubles(t, func(t *testing.T, _ string) *workQueue {
		jobs, failed := b.queue(t, "quorum"), b.queue(t, "quorum")
		queues := strings.NewReplacer(
			":5682/jobs", ":5682/"+jobs.address(),
			":5682/failed", ":5682/"+failed.address())
		return newWorkQueue(t, startWorkQueueAt(t, b.addr, queues), attachReceiver(t, b.session(t, "/"), failed.address()))
	})
}

// runWorkerTroubles runs the cases side by side. open gives each its own router and queues.
func runWorkerTroubles(t *testing.T, open func(t *testing.T, name string) *workQueue) {
	for name, run := range map[string]func(*testing.T, *workQueue){
		"slow":   slowJobsKeepTheirOrder,
		"stop":   anOrderlyStopCostsNoJob,
		"deadly": aDeadlyJobIsTheOnlyDeadLetter,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, open(t, name))
		})
	}
}

// The source takes four jobs ahead, so some wait for the worker longer than limits.deliveryTimeout.
// Six is the least number with which a later job can overtake those.
func slowJobsKeepTheirOrder(t *testing.T, q *workQueue) {
	q.send(distinctJobs(12000, 6)...)
	worker := prepareGuideWorker(t, "rhea", portOf(q.router.addr))()
	for !q.isFinished() {
		q.advance(worker)
		if begun := q.printedAs("begun"); len(begun) > len(q.jobs) || !slices.Equal(begun, q.jobs[:len(begun)]) {
			t.Fatalf("the worker has begun %q, want the order %q", begun, q.jobs)
		}
	}
	q.finish(worker)
	if begun := q.printedAs("begun"); !slices.Equal(begun, q.jobs) {
		t.Errorf("the worker has begun %q, want %q", begun, q.jobs)
	}
}

// Quick jobs make the worker prefetch. It is stopped inside a long one, and releases the others.
func anOrderlyStopCostsNoJob(t *testing.T, q *workQueue) {
	const longJob = "5000"
	q.send(slices.Insert(distinctJobs(50, 60), 30, longJob)...)
	startWorker := prepareGuideWorker(t, "Go", portOf(q.router.addr))

	first := startWorker()
	for !slices.Contains(q.printedAs("begun"), longJob) {
		q.advance(first)
	}
	eventually(t, "the worker has prefetched a job", func() bool { return q.sentToWorker() > len(q.printedAs("begun")) })
	first.stop()
	q.readRest(first)
	if status := first.wait(); status != 0 {
		t.Fatalf("the worker has ended with the status %d, want 0", status)
	}

	second := startWorker()
	for !q.isFinished() {
		q.advance(second)
	}
	q.finish(second)
	if begun := len(q.printedAs("begun")); begun != len(q.jobs) {
		t.Errorf("the workers have begun %d jobs, want each of %d once", begun, len(q.jobs))
	}
}

// Workers that crash at every job have an outage. So the deadly job may be blamed only after another
// job has been done since its first crash.
func aDeadlyJobIsTheOnlyDeadLetter(t *testing.T, q *workQueue) {
	const (
		deadlyJob  = "3600000" // It is never done before the kill.
		minCrashes = 10
		maxCrashes = 14
	)
	q.send(slices.Insert(distinctJobs(10, 20), 0, deadlyJob)...)
	startWorker := prepareGuideWorker(t, "rhea", portOf(q.router.addr))

	var doneAtCrash []int // for each crash, how many jobs were done before it
	worker := startWorker()
	for !q.isFinished() {
		if q.advance(worker) != "begun "+deadlyJob {
			continue
		}
		worker.kill()
		doneAtCrash = append(doneAtCrash, len(q.printedAs("done")))
		if len(doneAtCrash) > maxCrashes {
			t.Fatalf("the job %s has killed %d workers, want it to be a dead letter after %d to %d",
				deadlyJob, len(doneAtCrash), minCrashes, maxCrashes)
		}
		worker = startWorker()
	}
	q.finish(worker, deadlyJob)
	if crashes := len(doneAtCrash); crashes < minCrashes {
		t.Errorf("the job %s is a dead letter after %d crashes, want at least %d", deadlyJob, crashes, minCrashes)
	} else if doneAtCrash[crashes-1] == doneAtCrash[0] {
		t.Errorf("no job was done between the first and the last of %d crashes, want one before the job %s is blamed", crashes, deadlyJob)
	}
}

// distinctJobs returns n jobs of about the same length. Their fractions of a millisecond number them.
func distinctJobs(milliseconds, n int) (jobs []string) {
	for i := range n {
		jobs = append(jobs, fmt.Sprintf("%d.%02d", milliseconds, i))
	}
	return jobs
}

// workQueue is the setup of the guide to work queues, and a record of what becomes of its jobs.
type workQueue struct {
	t      *testing.T
	router *router
	failed *amqp.Receiver // reads the dead letters directly at the broker

	jobs    []string // in the queue's order
	printed []string // by all workers
	dead    []string
}

// newWorkQueue returns a workQueue whose record is shown if the test fails.
func newWorkQueue(t *testing.T, r *guideRouter, failed *amqp.Receiver) *workQueue {
	q := &workQueue{t: t, router: r.router, failed: failed, jobs: []string{guidesJob}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the workers printed: %s\ndead letters: %q\nneither done nor dead: %q", strings.Join(q.printed, ", "), q.dead, q.unfinished())
		}
	})
	return q
}

func (q *workQueue) send(jobs ...string) {
	q.t.Helper()
	sender := senderTo(q.t, q.router, "JOBS")
	for _, job := range jobs {
		wantOutcome(q.t, sender, messageWithID(job), "accepted")
	}
	q.jobs = append(q.jobs, jobs...)
}

// sentToWorker returns how many jobs the router has sent to the worker that is attached.
func (q *workQueue) sentToWorker() int {
	q.t.Helper()
	var links []struct {
		Address  string
		Messages int
	}
	q.router.ctlJSON(q.t, &links, "links")
	for _, link := range links {
		if link.Address == "workers" {
			return link.Messages
		}
	}
	return 0
}

// printedAs returns the jobs that workers have printed after a word, "begun" or "done".
func (q *workQueue) printedAs(word string) (jobs []string) {
	for _, line := range q.printed {
		if job, ok := strings.CutPrefix(line, word+" "); ok {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// unfinished returns the jobs that are neither done nor dead letters.
func (q *workQueue) unfinished() []string {
	finished := append(q.printedAs("done"), q.dead...)
	return slices.DeleteFunc(slices.Clone(q.jobs), func(job string) bool { return slices.Contains(finished, job) })
}

func (q *workQueue) isFinished() bool { return len(q.unfinished()) == 0 }

// advance waits for the worker's next line or the next dead letter, and records it. It returns the
// line, or "" after a dead letter.
func (q *workQueue) advance(worker *process) string {
	q.t.Helper()
	tick := time.NewTicker(50 * time.Millisecond) // go-amqp has no channel of messages.
	defer tick.Stop()
	deadline := time.After(patience)
	for {
		select {
		case line, ok := <-worker.lines:
			if !ok {
				q.t.Fatalf("the worker has ended by itself, with the status %d", worker.wait())
			}
			q.printed = append(q.printed, line)
			return line
		case <-tick.C:
			if m := q.failed.Prefetched(); m != nil {
				q.dead = append(q.dead, string(m.GetData()))
				return ""
			}
		case <-deadline:
			q.t.Fatalf("no job was begun, done or given up for %v; the source: %+v", patience, q.router.source(q.t))
		}
	}
}

// readRest records the last lines of a worker that has ended.
func (q *workQueue) readRest(worker *process) {
	for line := range worker.lines {
		q.printed = append(q.printed, line)
	}
}

// finish waits until all jobs have left the queue, ends the worker, and checks the dead letters.
func (q *workQueue) finish(worker *process, wantDead ...string) {
	t := q.t
	t.Helper()
	eventually(t, fmt.Sprint("the source has accepted all ", len(q.jobs), " jobs"), func() bool {
		return q.router.source(t).Accepted >= len(q.jobs)
	})
	worker.kill()
	q.readRest(worker)

	wantOutcome(t, senderTo(t, q.router, "FAILED"), messageWithID(lastLetter), "accepted")
	q.readLetters()
	if !slices.Equal(q.dead, wantDead) {
		t.Errorf("the dead letters are %q, want %q", q.dead, wantDead)
	}
}

// lastLetter marks the end of the dead letters, so that reading them waits for no time-out.
const lastLetter = "end of the dead letters"

// readLetters records the dead letters before lastLetter.
func (q *workQueue) readLetters() {
	q.t.Helper()
	for m := acceptNext(q.t, q.failed); gotOf(m).id != lastLetter; m = acceptNext(q.t, q.failed) {
		q.dead = append(q.dead, string(m.GetData()))
	}
}
