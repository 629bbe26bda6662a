package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// letterOf returns a dead letter of a job to WORK, which names a source.
func letterOf(source string) *wire.Message {
	m := text("", "x")
	m.MessageAnnotations = wire.Map{
		{Key: wire.Symbol(deadletter.ReasonKey), Value: "rejected"},
		{Key: wire.Symbol(deadletter.AddressKey), Value: "WORK"},
		{Key: wire.Symbol(deadletter.SourceKey), Value: source},
	}
	return m
}

// The letters return with the marks of their way to the delay queue, and more often than a loop may.
func TestAJobReturnsFromADelayQueueUntilItIsDone(t *testing.T) {
	const rounds = 9
	o := patient
	o.DeadLetter = "FAILED"
	for _, members := range []int{1, 3} {
		runSimulated(t, fmt.Sprint(members, " members"), func(t *testing.T) {
			jobs := startQueueBroker(t, text("", "x"))
			delay := startBroker(t, brokerScript{})
			c := startCluster(t, members, o, "WORK --> route:workers", "FAILED --> "+delay.url+"/delay")
			worker := c[members-1].recv("workers", asQueue)
			worker.credit(100)
			c.awaitAgreement()
			c[0].pull(dataplane.Source{URL: jobs.url, To: "WORK"})
			for i := range rounds {
				worker.answer(worker.message(i), isRejected)
				r := c[i%members]
				r.awaitAccepted(jobs, i+1)
				var letter *wire.Message
				delay.do(func() { letter = delay.stored[i].message })
				if source, _ := letter.MessageAnnotations.Get(deadletter.SourceKey); source != "in" {
					t.Fatalf("letter %d names the source %v, want in", i, source)
				}
				if members > 1 { // Another member takes the source over.
					if err := r.node.SetSources(nil); err != nil {
						t.Fatal(err)
					}
					r.until("the source has left", func() bool { return jobs.attached() == 0 })
					c[(i+1)%members].pull(dataplane.Source{URL: jobs.url, To: "WORK"})
				}
				jobs.put(letter)
			}
			worker.accept(worker.message(rounds))
			c[0].awaitAccepted(jobs, rounds+1)
			if got := len(delay.bodies()); got != rounds {
				t.Errorf("got %d dead letters, want %d", got, rounds)
			}
		})
	}
}

func TestADeadLetterCannotSpin(t *testing.T) {
	o := patient
	o.DeadLetter = "FAILED"
	for name, c := range map[string]struct{ madeBy, deadLetterAt string }{
		"a replay knows the dead letters' queue by another address": {"jobs", "/exchange"},
		"the letter names no source":                                {"", "/exchange"},
		"the dead letter leads into the source's queue":             {"in", "/q"},
	} {
		for _, members := range []int{1, 3} {
			runSimulated(t, fmt.Sprint(name, "/", members), func(t *testing.T) {
				queue := startQueueBroker(t, letterOf(c.madeBy))
				alias := startBroker(t, brokerScript{})
				routers := startCluster(t, members, o, "WORK --> route:workers", "FAILED --> route:out", "out --> "+alias.url+c.deadLetterAt)
				worker := routers[members-1].answering("workers", isRejected)
				routers.awaitAgreement()
				routers[0].pull(dataplane.Source{URL: queue.url, To: "WORK"})
				routers[0].awaitAside()
				pass(time.Minute)
				if attempts, letters := worker.arrived(), len(alias.bodies()); attempts != 1 || letters != 0 {
					t.Errorf("got %d attempts and %d dead letters, want 1 and 0", attempts, letters)
				}
			})
		}
	}
}

func TestADeadLetterCannotSpinThroughAPredicate(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m := letterOf("in")
		m.ApplicationProperties = wire.Map{{Key: "n", Value: "1"}}
		queue := startQueueBroker(t, m)
		r := startWithTable(t, patient, "FAILED --> route:out", "out --> "+queue.url+` ; when="Property(\"n\", \"1\")"`)
		r.setDeadLetter("FAILED")
		r.answering("WORK", isRejected)
		r.pull(dataplane.Source{URL: queue.url, To: "WORK"})
		r.awaitAside()
	})
}

func TestAReturnedJobDoesNotMultiplyInAFanOut(t *testing.T) {
	simulated(t, func(t *testing.T) {
		jobs := startQueueBroker(t, letterOf("in"))
		r := start(t, patient, "WORK --> route:billing", "WORK --> route:shipping")
		dead := r.withDeadLetter()
		r.answering("billing", isRejected)
		r.answering("shipping", isRejected)
		r.pull(dataplane.Source{URL: jobs.url, To: "WORK"})
		r.awaitAside()
		if got := dead.arrived(); got != 1 {
			t.Errorf("got %d dead letters, want 1", got)
		}
	})
}

func TestOnlyASourceRepeatsADeadLetter(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, patient)
		dead := r.withDeadLetter()
		r.answering("WORK", isRejected)
		sender := r.send("WORK")
		sender.outcome(sender.put(letterOf("in"), false))
		if got := dead.arrived(); got != 0 {
			t.Errorf("got %d dead letters, want none", got)
		}
	})
}

// A dead letter on its way to its queue would be rejected here, or skip the missing route.
func TestAReturnedJobWaitsLikeAnyJob(t *testing.T) {
	runSimulated(t, "for a selector", func(t *testing.T) {
		jobs, r := startQueueBroker(t, letterOf("in")), start(t, patient)
		r.recv("WORK", selecting("n = 1")).accepts()
		r.pull(dataplane.Source{URL: jobs.url, To: "WORK"})
		pass(time.Second)
		if s := r.source(); s.State == "paused" {
			t.Errorf("the source has paused: %s", s.LastError)
		}
		r.accepting("WORK")
		r.awaitAccepted(jobs, 1)
	})
	runSimulated(t, "for a fan-out at a second router", func(t *testing.T) {
		jobs := startQueueBroker(t, letterOf("in"))
		first, last := chainOf(t, 2, patient, "WORK")
		last.addRoute("WORK", "route:billing")
		last.addRoute("WORK", "route:shipping")
		last.accepting("billing")
		first.pull(dataplane.Source{URL: jobs.url, To: "WORK"})
		pass(time.Second)
		last.accepting("shipping").message(0)
		first.awaitAccepted(jobs, 1)
	})
}
