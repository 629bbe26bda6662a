package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Somebody watches the jobs with a receiver of copies, while their only worker restarts.
func TestASubscriberAcceptsNoJobInPlaceOfAWorkerThatRestarts(t *testing.T) {
	watchers := []struct {
		name    string
		address string
		options []attachOption
		isLate  bool // it attaches while the worker is away
	}{
		{name: "plain", address: jobAddress},
		{name: "late", address: jobAddress, isLate: true},
		{name: "declining", address: jobAddress, options: []attachOption{selecting("n = 5")}},
		{name: "wildcard", address: "orders.*", options: []attachOption{withCapability("fingerpost:pattern")}},
		{name: "late-wildcard", address: "orders.*", options: []attachOption{withCapability("fingerpost:pattern")}, isLate: true},
	}
	for i, sender := range append([]*senderKind{anonymousSender, sourceSender}, waitingSenders...) {
		for j, place := range places {
			for k, watcher := range watchers {
				if watcher.isLate && sender == anonymousSender { // Without any receiver, its messages fail at once.
					continue
				}
				runCrossed(t, fmt.Sprintf("%s/%s/%s", sender.name, place, watcher.name), i+j+k, func(t *testing.T) {
					s := newScene(t, place, sender, dataplane.Options{})
					s.names["a"] = jobAddress
					s.load("orders.eu --> @a")
					watch := func() {
						s.far.recv(watcher.address, watcher.options...).accepts()
						pass(tick)
					}
					if !watcher.isLate {
						watch()
					}
					worker := s.startWorker("a")
					s.send(0, 1)
					pass(tick)
					worker.close()
					pass(tick)
					s.send(2)
					pass(time.Second)
					if watcher.isLate {
						watch()
					}
					s.send(3)
					pass(2 * time.Second)
					s.startWorker("a")
					s.send(4, 5)
					s.wantFate(allAccepted(len(sixJobs), map[string][]int{"a": sixJobs}), soon)
				})
			}
		}
	}
}

func TestASubscriberGetsTheJobsOfWorkersThatStayAwayUnlessTheNameIsATopic(t *testing.T) {
	for address, wait := range map[string]time.Duration{"jobs": 30 * time.Second, "topic:jobs": 0} {
		runSimulated(t, address, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			subscriber := r.accepting(address)
			r.recv(address, asQueue).close()
			sender := r.send(address)
			sent := sender.putNumbers(1, false)
			pass(max(0, wait-time.Second))
			if wait > 0 && subscriber.arrived() > 0 {
				t.Error("the job does not wait")
			}
			pass(2 * time.Second)
			sender.wantAcceptedAtOnce(sent...)
		})
	}
}
