package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// watchProblems gives the router the list of problems that status shows, and returns a function that reads it.
func (r *router) watchProblems() func() []problem.Problem {
	diagnosis.Register(r.node.TestCore(), r.node)
	return func() []problem.Problem {
		all, err := admin.Problems(r.node.TestCore(), admin.Caller{Role: access.RoleViewer})
		if err != nil {
			r.t.Fatal(err)
		}
		return all
	}
}

// severitiesFor reads the problems each second, and returns the severities that have appeared.
func severitiesFor(span time.Duration, read func() []problem.Problem) string {
	var all []string
	for range span / time.Second {
		pass(time.Second)
		for _, p := range read() {
			all = append(all, p.Severity)
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

func TestAWorkerWithLongJobsIsBusyUntilItHangs(t *testing.T) {
	runWorkScenes(t, "behind a source", onePool, func(t *testing.T, s workScene) {
		read := s.far.watchProblems()
		h := s.far.recv("jobs", asQueue)
		s.begin(numberedTexts("", 20)...)
		for i, c := range []struct {
			takes time.Duration
			want  string
		}{{20 * time.Second, ""}, {50 * time.Second, ""}, {140 * time.Second, ""}, {430 * time.Second, "warning"}} {
			h.credit(1)
			job := h.message(i)
			if got := severitiesFor(c.takes, read); got != c.want {
				t.Errorf("job %d, of %v: got the problems %q, want %q", i, c.takes, got, c.want)
			}
			h.accept(job)
		}
		if got := severitiesFor(10*time.Second, read); got != "warning" {
			t.Errorf("a worker that asks for no job: got the problems %q, want a warning", got)
		}
	})
}

func TestABusyWorkerIsAnErrorOnceASendersMessagesFail(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		read := r.watchProblems()
		r.recv("jobs", asQueue).credit(1)
		s := r.send("jobs")
		s.putAll(2)
		if got := severitiesFor(25*time.Second, read); got != "" {
			t.Errorf("before the timeout: got the problems %q, want none", got)
		}
		if got := severitiesFor(270*time.Second, read); got != "warning" {
			t.Errorf("while the job may only be long: got the problems %q, want a warning", got)
		}
		s.putAll(1)
		if got := severitiesFor(10*time.Second, read); !strings.Contains(got, "error") {
			t.Errorf("after it: got the problems %q, want an error", got)
		}
	})
}

func TestADeadWorkerShowsSinceItsMessagesWait(t *testing.T) {
	for _, timeout := range []time.Duration{3 * time.Second, 30 * time.Second} {
		for _, isPulled := range []bool{false, true} {
			runSimulated(t, fmt.Sprint(timeout, isPulled), func(t *testing.T) {
				r := start(t, dataplane.Options{DeliveryTimeout: timeout}, onePool...)
				read := r.watchProblems()
				h := r.recv("jobs", asQueue).accepts()
				queue := startQueueBroker(t)
				s := r.send("WORK")
				s.wantAccepted(s.putAll(1)...)
				if isPulled {
					r.pull(dataplane.Source{URL: queue.url, To: "WORK"})
				}
				pass(time.Second)
				h.cut()
				pass(time.Millisecond)
				began := time.Now()
				if !isPulled {
					s.putAll(1)
				}
				quiet := min(timeout, 10*time.Second) - time.Second
				if got := severitiesFor(quiet, read); got != "" {
					t.Errorf("during a restart: got the problems %q, want none", got)
				}
				pass(2 * time.Second)
				if got := read(); len(got) == 0 || got[0].Since.Sub(began).Abs() > time.Second {
					t.Errorf("got %+v, want a problem since %v", got, began)
				} else if isWaiting := !isPulled && timeout > quiet+2*time.Second; isWaiting && !strings.Contains(got[0].Reason, `"jobs"`) {
					t.Errorf("got %q, want the name without a receiver", got[0].Reason)
				}
			})
		}
	}
}

func TestAFailingWorkerIsNamedByItsHostAndConnection(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		read := r.watchProblems()
		r.answering("jobs", isRejected)
		r.send("jobs").putAll(10)
		pass(time.Second)
		worker := r.node.Connections()[0]
		want := fmt.Sprintf("%s, connection %d", worker.Remote, worker.ID)
		if got := read(); len(got) != 1 || got[0].Client != want {
			t.Errorf("got %+v, want one problem with %q", got, want)
		}
	})
}

func TestAStoppingWorkerDoesNotFailItsMembersHop(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startCluster(t, 3, dataplane.Options{})
		read := c[0].watchProblems()
		old := c[1].recv("jobs", asQueue)
		old.credit(60)
		c.awaitAgreement()
		s := c[0].send("jobs")
		sent := s.putAll(60)
		old.message(59)
		c[2].recv("jobs", asQueue).accepts()
		c.awaitAgreement()
		old.releaseAll(true)
		s.wantAccepted(sent...)
		if got := severitiesFor(10*time.Second, read); got != "" {
			t.Errorf("got the problems %q, want none: %+v", got, read())
		}
	})
}
