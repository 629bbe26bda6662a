//go:build heavy

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

const (
	trialJobs = 60
	fatalJob  = "deadly"

	// trialOutage counts from the first failure. A plain count of ten attempts would make dead letters in it.
	trialOutage = 30 * time.Second
)

// workerTrial is a row of the table in the guide to work queues.
type workerTrial struct {
	worker   string // go-amqp, or a kind of Failing.java
	options  string // of the JMS URL
	isOutage bool   // otherwise one job is deadly
	rejects  bool   // the client itself rejects a job that keeps failing
}

func (w workerTrial) name() string {
	if w.isOutage {
		return w.worker + "-outage"
	}
	return w.worker + "-deadly"
}

// Each worker meets its trouble behind a source, and directly at the broker. The test logs both results,
// and judges the first.
func TestFailingWorkers(t *testing.T) {
	needsACore(t)
	_, guideOptions, _ := strings.Cut(strings.TrimSpace(block(t, "jms.md", jmsJobs, "text")), "?")
	withoutPolicy, _, _ := strings.Cut(guideOptions, "&jms.redeliveryPolicy")
	trials := []workerTrial{
		{worker: goAMQP, isOutage: true},
		{worker: goAMQP},
		{worker: "listener", isOutage: true},
		{worker: "listener"},
		{worker: "spring", options: guideOptions, isOutage: true, rejects: true},
		{worker: "spring-modified", options: withoutPolicy, isOutage: true},
	}
	java := compileJMS(t)
	goWorker := filepath.Join(t.TempDir(), "worker")
	compileIn(t, "worker", "go", "build", "-o", goWorker, ".")

	for broker, startBroker := range map[string]func(*testing.T) openTrialQueue{"RabbitMQ": trialsAtRabbitMQ, "Artemis": trialsAtArtemis} {
		t.Run(broker, func(t *testing.T) {
			open := startBroker(t)
			cases := &together{t: t}
			for _, w := range trials {
				for _, way := range []string{"routed", "direct"} {
					name := w.name() + "-" + way
					cases.run(name, func(t *testing.T) {
						q := open(t, name, way == "routed")
						w.run(t, q, w.command(q, goWorker, java))
					})
				}
			}
			cases.wait()
		})
	}
}

// command returns the worker's command line, apart from its outage file.
func (w workerTrial) command(q *trialQueue, goWorker string, java []string) []string {
	host, address := q.broker, q.address
	userInfo := brokers.User + ":" + brokers.Password + "@"
	login := "jms.username=" + brokers.User + "&jms.password=" + brokers.Password
	if q.router != nil {
		host, address = q.router.addr, "workers"
		userInfo, login = "", ""
	}
	if w.worker == goAMQP {
		return []string{goWorker, "amqp://" + userInfo + host, address}
	}
	url := "amqp://" + host + "?" + strings.Trim(login+"&"+w.options, "&")
	return slices.Concat(java, []string{"Failing", w.worker, url, address})
}

// run queues the jobs, and restarts the worker until each is done or a dead letter.
func (w workerTrial) run(t *testing.T, q *trialQueue, command []string) {
	const (
		minCrashes, maxCrashes = 10, 14 // behind a source
		crashLimit             = 100    // only bounds the test
	)
	outageDir := t.TempDir()
	outageFile := filepath.Join(outageDir, "outage")
	jobs := distinctJobs(10, trialJobs-len(q.jobs))
	var wantDead []string
	if w.isOutage {
		writeTexts(t, outageDir, map[string]string{"outage": ""})
	} else {
		jobs[5] = fatalJob
		wantDead = []string{fatalJob}
	}
	q.put(q.address, jobs...)
	q.jobs = append(q.jobs, jobs...)
	if w.rejects {
		wantDead = q.jobs
	}

	command = append(command, outageFile)
	worker := startCommand(t, w.worker, command)
	var outageEnd *time.Timer
	crashes := 0
	for !q.isFinished() {
		switch event, _, _ := strings.Cut(q.advance(worker), " "); {
		case event == "failed" && outageEnd == nil:
			outageEnd = time.AfterFunc(trialOutage, func() { os.Remove(outageFile) })
			defer outageEnd.Stop()
		case event == "crashed" && crashes == crashLimit:
			t.Fatalf("the job is no dead letter after %d crashes", crashes)
		case event == "crashed":
			crashes++
			worker.wait()
			worker = startCommand(t, w.worker, command)
		}
	}

	if q.router == nil {
		worker.kill()
		q.put(q.deadAddress, lastLetter)
		q.readLetters()
	} else {
		q.finish(worker, wantDead...)
		if !w.isOutage && (crashes < minCrashes || crashes > maxCrashes) {
			t.Errorf("the job has caused %d crashes, want %d to %d", crashes, minCrashes, maxCrashes)
		}
	}
	t.Logf("%s: %d dead letters of %d jobs, %d crashes, %d failed attempts",
		t.Name(), len(q.dead), len(q.jobs), crashes, len(q.printedAs("failed")))
}

// trialQueue is a workQueue that has no router if its worker attaches to the broker.
type trialQueue struct {
	*workQueue
	broker               string // host and port
	address, deadAddress string // at the broker
	put                  func(address string, jobs ...string)
}

// openTrialQueue returns new queues, with the job that the guide's commands send.
type openTrialQueue func(t *testing.T, name string, isRouted bool) *trialQueue

// begin starts the guide's router if the worker needs one. failed reads the dead letters.
func (q *trialQueue) begin(t *testing.T, isRouted bool, failed *amqp.Receiver) *trialQueue {
	r := &guideRouter{}
	if isRouted {
		r = startWorkQueueAt(t, q.broker, strings.NewReplacer(":5682/jobs", ":5682/"+q.address, ":5682/failed", ":5682/"+q.deadAddress))
	} else {
		q.put(q.address, guidesJob)
	}
	q.workQueue = newWorkQueue(t, r, failed)
	return q
}

// trialsAtRabbitMQ keeps a quorum queue's default limit of deliveries.
func trialsAtRabbitMQ(t *testing.T) openTrialQueue {
	b := sharedRabbit(t)
	return func(t *testing.T, _ string, isRouted bool) *trialQueue {
		failed := b.queue(t, "quorum")
		jobs := b.queueWith(t, map[string]any{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": failed.name})
		q := &trialQueue{broker: b.addr, address: jobs.address(), deadAddress: failed.address()}
		q.put = func(address string, jobs ...string) {
			sender := attachSender(t, b.session(t, "/"), address)
			wantAllOutcomes(t, "straight to the queue", inWords(sendAll(t, sender, jobsOfTrial("", jobs)...)()), "accepted")
		}
		return q.begin(t, isRouted, attachReceiver(t, b.session(t, "/"), q.deadAddress))
	}
}

// trialsAtArtemis keeps the default limit of deliveries. The broker moves the dead letters of all queues
// below "app." to DLQ, so a selector tells the trials apart there.
func trialsAtArtemis(t *testing.T) openTrialQueue {
	b := startArtemis(t)
	return func(t *testing.T, name string, isRouted bool) *trialQueue {
		q := &trialQueue{broker: b.addr, address: "app." + name, deadAddress: "failed-" + name}
		q.put = func(address string, jobs ...string) { b.put(t, address, jobsOfTrial(name, jobs)...) }
		if isRouted {
			return q.begin(t, isRouted, b.consumer(t, "queue", q.deadAddress))
		}
		q.deadAddress = "DLQ"
		selector := amqp.NewSelectorFilter(fmt.Sprintf("trial = '%s'", name))
		failed, err := b.session(t).NewReceiver(within(t), q.deadAddress, &amqp.ReceiverOptions{Credit: 200, Filters: []amqp.LinkFilter{selector}})
		if err != nil {
			t.Fatal(err)
		}
		return q.begin(t, isRouted, failed)
	}
}

func jobsOfTrial(trial string, jobs []string) (messages []*amqp.Message) {
	for _, job := range jobs {
		m := messageWithID(job)
		m.ApplicationProperties = map[string]any{"trial": trial}
		messages = append(messages, m)
	}
	return messages
}
