//go:build heavy

package interop

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// differences is the section of sources.md whose commands continue the guide to work queues.
const differences = "## Differences from a broker"

// replayOnce is the section that sends that guide's dead letters again.
const replayOnce = "## Replay a queue once"

func TestManualDifferencesFromABroker(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	for name, run := range map[string]func(*testing.T, *ownQueues){
		"hash":    aHashGroupKeepsEachKeysOrder,
		"letters": deadLettersAreSentAgain,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, startOwnQueues(t, b, name))
		})
	}
}

// ownQueues is the setup of the guide to work queues, with queues that no other case uses.
type ownQueues struct {
	*guideRouter
	broker       *artemis
	jobs, failed string
	rename       *strings.Replacer
}

func startOwnQueues(t *testing.T, b *artemis, suffix string) *ownQueues {
	q := &ownQueues{broker: b, jobs: "jobs-" + suffix, failed: "failed-" + suffix}
	q.rename = strings.NewReplacer(":5682/jobs", ":5682/"+q.jobs, ":5682/failed", ":5682/"+q.failed)
	q.guideRouter = startWorkQueueAt(t, b.addr, q.rename)
	start(t, "first worker", routectlProgram, "--url", q.url(), "recv", "workers").wantLine(guidesJob)
	q.awaitLength(t, q.jobs, 0)
	return q
}

func (q *ownQueues) followBlock(t *testing.T, section string) {
	t.Helper()
	q.follow(q.rename.Replace(scripts(t, "sources.md", section)[0]))
}

func (q *ownQueues) awaitLength(t *testing.T, queue string, want int) {
	t.Helper()
	counters := q.broker.queue(t, queue)
	eventually(t, fmt.Sprintf("%s has %d messages", queue, want), func() bool { return counters.length(t) == want })
}

// attachWorker attaches a receiver that has no credit yet. The guide's configuration must make it compete.
func (q *ownQueues) attachWorker(t *testing.T, name string) *amqp.Receiver {
	t.Helper()
	worker, err := dialGo(t, q.url()).NewReceiver(within(t), name, &amqp.ReceiverOptions{Credit: -1})
	if err != nil {
		t.Fatal(err)
	}
	if routes := q.ctl(t, "list", name); !slices.Contains(strings.Fields(routes), "any") {
		t.Fatalf("the receiver of %s has this route, want one with the pick any:\n%s", name, routes)
	}
	return worker
}

// takeJob asks for one job, and waits for it.
func takeJob(ctx context.Context, worker *amqp.Receiver) (*amqp.Message, error) {
	if err := worker.IssueCredit(1); err != nil {
		return nil, err
	}
	return worker.Receive(ctx, nil)
}

// keyedJobs returns the same number of jobs for each key. A job's id is its number within its key.
func keyedJobs(keys, each int) (jobs []*amqp.Message) {
	for i := range keys * each {
		m := messageWithID(fmt.Sprintf("%03d", i/keys))
		m.Properties.GroupID = new(fmt.Sprint("customer-", i%keys))
		jobs = append(jobs, m)
	}
	return jobs
}

// One worker is much slower than the other, so competing consumers of one name would mix the keys.
func aHashGroupKeepsEachKeysOrder(t *testing.T, q *ownQueues) {
	const keys, each = 16, 10
	q.followBlock(t, differences)

	var mu sync.Mutex
	done := map[string][]string{} // the ids, by key
	workerOf := map[string]string{}
	var workers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer workers.Wait()
	defer stop()
	for name, pause := range map[string]time.Duration{"workers-1": 30 * time.Millisecond, "workers-2": 0} {
		worker := q.attachWorker(t, name)
		workers.Go(func() {
			for m, err := takeJob(ctx, worker); err == nil; m, err = takeJob(ctx, worker) {
				time.Sleep(pause)
				key := *m.Properties.GroupID
				mu.Lock()
				if earlier := workerOf[key]; earlier != "" && earlier != name {
					t.Errorf("%s has gone to %s and to %s", key, earlier, name)
				}
				workerOf[key] = name
				done[key] = append(done[key], gotOf(m).id)
				mu.Unlock()
				if err := worker.AcceptMessage(ctx, m); err != nil {
					return
				}
			}
		})
	}
	q.broker.put(t, q.jobs, keyedJobs(keys, each)...)
	q.awaitLength(t, q.jobs, 0)
	stop()
	workers.Wait()

	keysAt := map[string]int{}
	for key, ids := range done {
		keysAt[workerOf[key]]++
		if len(ids) != each || !slices.IsSorted(ids) {
			t.Errorf("the jobs of %s were done as %q, want %d in their order", key, ids, each)
		}
	}
	if len(done) != keys || len(keysAt) != 2 {
		t.Errorf("the workers have had %v keys, want %d shared by both", keysAt, keys)
	}
}

// Two jobs become dead letters. Sent again, one is done, and the other fails again and stays in its queue.
func deadLettersAreSentAgain(t *testing.T, q *ownQueues) {
	worker := q.attachWorker(t, "workers")
	answer := func(want string, accepts bool) {
		t.Helper()
		m, err := takeJob(within(t), worker)
		if err != nil || gotOf(m).id != want {
			t.Fatalf("the worker got %v, %v, want the job %s", m, err, want)
		}
		if accepts {
			err = worker.AcceptMessage(within(t), m)
		} else {
			err = worker.RejectMessage(within(t), m, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i, job := range []string{"mended", "broken"} {
		q.broker.put(t, q.jobs, messageWithID(job))
		answer(job, false)
		q.awaitLength(t, q.failed, i+1)
	}

	command := strings.Fields(strings.Replace(q.rename.Replace(scripts(t, "sources.md", replayOnce)[0]), "127.0.0.1:5682", q.broker.addr, 1))
	replay := start(t, "replay", routectlProgram, append([]string{"--url", q.url()}, command[1:]...)...)
	answer("mended", true)
	answer("broken", false)
	q.broker.put(t, q.jobs, messageWithID("new"))
	answer("new", true)

	replay.wantLine("source again is deleted: 1 job done, 1 left")
	q.awaitLength(t, q.jobs, 0)
	eventually(t, "the source has left the dead letters", func() bool { return q.broker.queue(t, q.failed).consumers(t) == 0 })
	q.broker.wantHeld(t, q.failed, "broken")
}
