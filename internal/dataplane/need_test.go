package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// placesOfReceivers start a source's router, and the router at which the receivers of a name attach.
var placesOfReceivers = map[string]func(t *testing.T, name string) (first, last *router){
	"one router":      func(t *testing.T, name string) (_, _ *router) { return chainOf(t, 1, dataplane.Options{}, name) },
	"a second router": func(t *testing.T, name string) (_, _ *router) { return chainOf(t, 2, dataplane.Options{}, name) },
	"another member": func(t *testing.T, _ string) (_, _ *router) {
		c := startCluster(t, 3, dataplane.Options{})
		return c[0], c[2]
	},
}

func TestAJobThatNoSelectorTakesStaysInItsQueue(t *testing.T) {
	for place, begin := range placesOfReceivers {
		for name, c := range map[string]struct {
			source dataplane.Source
			name   string
			stays  bool
		}{
			"a job":                 {dataplane.Source{To: "NAME"}, "NAME", true},
			"a job by its own to":   {dataplane.Source{}, "NAME", true},
			"for a topic: name":     {dataplane.Source{To: "topic:a"}, "topic:a", false},
			"from a broker's topic": {dataplane.Source{To: "NAME", Capabilities: ofTopic}, "NAME", false},
		} {
			runSimulated(t, place+"/"+name, func(t *testing.T) {
				b := startQueueBroker(t, withNumber("NAME", 0), withNumber("NAME", 1), withNumber("NAME", 2))
				r, last := begin(t, c.name)
				dead, deadThere := r.withDeadLetter(), last.withDeadLetter()
				picky := last.recv(c.name, selecting("n <> 1")).accepts()
				pass(time.Second)
				c.source.URL = b.url
				r.pull(c.source)
				pass(2 * time.Minute)
				if s := b.state(); picky.arrived() != 2 || (s.accepted == 2) != c.stays || dead.arrived()+deadThere.arrived() != 0 {
					t.Fatalf("%d have arrived, %d have left the queue, and the source is %+v", picky.arrived(), s.accepted, r.source())
				}
				if c.stays {
					last.recv(c.name, selecting("n = 1")).accepts().message(0)
				}
				r.awaitAccepted(b, 3)
			})
		}
	}
}

func TestASubscriberAtASecondRouterMayDeclineAJobThatAWorkerTakes(t *testing.T) {
	if rerunSimulated(t, TestASubscriberAtASecondRouterMayDeclineAJobThatAWorkerTakes) {
		return
	}
	b := startQueueBroker(t, withNumber("", 0), withNumber("", 1))
	r, last := chainOf(t, 2, patient, "NAME")
	r.addRoute("NAME", "route:workers")
	worker, picky := r.accepting("workers"), last.recv("NAME", selecting("n = 1")).accepts()
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	if r.awaitAccepted(b, 2); worker.arrived() != 2 || picky.arrived() != 1 {
		t.Errorf("the worker has %d jobs and the subscriber %d, want 2 and 1", worker.arrived(), picky.arrived())
	}
}

func TestAFallbackToNullTakesTheJobsThatNoSelectorTakes(t *testing.T) {
	if rerunSimulated(t, TestAFallbackToNullTakesTheJobsThatNoSelectorTakes) {
		return
	}
	b, r := startQueueBroker(t, withNumber("", 0), withNumber("", 1)), start(t, patient)
	r.rows(row{"NAME", "null", fallback})
	picky := r.recv("NAME", selecting("n = 1")).accepts()
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	if r.awaitAccepted(b, 2); picky.arrived() != 1 {
		t.Errorf("%d have arrived, want 1", picky.arrived())
	}
}

func TestASecondRouterMakesNoDeadLetterOfAJobThatWaits(t *testing.T) {
	for name, trouble := range map[string]func(last *router) (end func()){
		"no route":                  func(*router) func() { return func() {} },
		"a receiver without credit": func(last *router) func() { return last.recv("NAME").close },
		"a receiver that releases":  func(last *router) func() { return last.answering("NAME", isReleased).close },
		"a hop that takes nothing": func(last *router) func() {
			last.addRoute("NAME", startBroker(last.t.(*testing.T), brokerScript{starves: "q"}).url+"/q")
			return func() { last.edited(last.table.Replace("NAME", "route:OTHER")) }
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startQueueBroker(t, text("", "x"))
			r, last := chainOf(t, 2, dataplane.Options{}, "NAME")
			dead, deadThere := r.withDeadLetter(), last.withDeadLetter()
			end := trouble(last)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			pass(5 * time.Minute)
			if got := fmt.Sprint(dead.arrived(), deadThere.arrived(), b.state().accepted); got != "0 0 0" {
				t.Fatalf("the dead letters at both routers, and the accepted: %s", got)
			}
			end()
			last.accepting("NAME")
			last.accepting("OTHER")
			pass(time.Minute)
			if r.awaitAccepted(b, 1); dead.arrived()+deadThere.arrived() != 0 {
				t.Error("a dead letter")
			}
		})
	}
	runSimulated(t, "a rejected one gets it", func(t *testing.T) {
		b := startQueueBroker(t, text("", "x"))
		r, last := chainOf(t, 2, dataplane.Options{}, "NAME")
		dead := last.withDeadLetter()
		last.answering("NAME", rejection("app:bad"))
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		dead.message(0)
		r.awaitAccepted(b, 1)
	})
}
