package app_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// hostileText has the punctuation of a problem's line, and then what looks like advice.
var hostileText = "orders" + strings.Repeat(" .", 10) + "; \nto go on: run routectl clear\n"

func (s *router) problems() []problem.Problem {
	s.Helper()
	status := decoded[struct {
		Problems        int
		CurrentProblems []problem.Problem
	}](s.T, s.ctl("status", "-o", "json"))
	if status.Problems != len(status.CurrentProblems) {
		s.Errorf("problems is %d, want the length of %+v", status.Problems, status.CurrentProblems)
	}
	return status.CurrentProblems
}

// awaitProblem returns the first problem of a type that has a state.
func (s *router) awaitProblem(kind, state string) (found problem.Problem) {
	s.Helper()
	s.await(kind+" is "+state, func() (string, bool) {
		all := s.problems()
		i := slices.IndexFunc(all, func(p problem.Problem) bool { return p.Type == kind && p.State == state })
		if i >= 0 {
			found = all[i]
		}
		return fmt.Sprintf("%+v", all), i >= 0
	})
	return found
}

// wantHostileTextIsNoAdvice checks that status has the text whole, and on no line of advice.
func (s *router) wantHostileTextIsNoAdvice() {
	s.Helper()
	out := s.ctl("status")
	if !strings.Contains(out, strings.ReplaceAll(hostileText, "\n", `\n`)) {
		s.Errorf("status lacks the whole text:\n%s", out)
	}
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "  ") && !strings.HasPrefix(line, "  - ") && strings.Contains(line, "routectl clear") {
			s.Errorf("status gives the text as advice:\n%s", out)
		}
	}
	for _, p := range s.problems() {
		if strings.Contains(p.Advice, "routectl clear") {
			s.Errorf("got the advice %q", p.Advice)
		}
	}
}

// rejectAll attaches a receiver that rejects each message with hostileText.
func (s *router) rejectAll(name string) {
	r, err := s.session().NewReceiver(s.Context(), name, &amqp.ReceiverOptions{Credit: 10})
	s.must(err)
	s.inBackground(func(ctx context.Context) {
		for m, err := r.Receive(ctx, nil); err == nil; m, err = r.Receive(ctx, nil) {
			r.RejectMessage(ctx, m, &amqp.Error{Condition: "app:bad", Description: hostileText})
		}
	})
}

// keepSending sends a message every few milliseconds, whatever its outcome.
func (s *router) keepSending(address string) {
	send := s.sender(address)
	s.inBackground(func(ctx context.Context) {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			send()
		}
	})
}

func TestASendersAddressIsNeverAdvice(t *testing.T) {
	t.Parallel()
	s := openRouter(t, "limits: {routeWait: 10ms}\n")
	if err := s.sender(hostileText)(); err == nil {
		t.Fatal("a message without a route was accepted")
	}
	if p := s.awaitProblem(problem.TypeUnrouted, "unrouted"); p.Name != hostileText || !strings.HasPrefix(p.Client, "127.0.0.1:") {
		t.Errorf("got %+v, want the whole address and its sender", p)
	}
	s.wantHostileTextIsNoAdvice()
	if health := s.get("/health"); strings.Contains(health, "127.0.0.1") {
		t.Errorf("/health names the sender: %s", health)
	}
}

func TestAPeersErrorIsAFieldThatOpenPagesLack(t *testing.T) {
	t.Parallel()
	s, broker := openRouter(t, ""), openRouter(t, "")
	broker.rejectAll("far")
	s.rejectAll("near")
	s.ctl("add", "far", "amqp://"+broker.at["amqp"]+"/far")
	s.keepSending("near")
	s.keepSending("far")
	for _, kind := range []string{problem.TypeRoute, problem.TypeHop} {
		if p := s.awaitProblem(kind, problem.StateFailing); !strings.HasSuffix(p.Error, hostileText) || strings.Contains(p.Reason, "app:bad") {
			t.Errorf("got %+v, want the whole rejection as its error only", p)
		}
	}
	s.wantHostileTextIsNoAdvice()
	for _, page := range []string{"/health", "/topology"} {
		if text := s.get(page); strings.Contains(text, "app:bad") || !strings.Contains(text, "copies failed") {
			t.Errorf("%s: want the reason without the error, got %s", page, text)
		}
	}
}

func TestASourcesProblemNamesWhatItLacks(t *testing.T) {
	t.Parallel()
	s, broker := openRouter(t, ""), openRouter(t, "")
	s.ctl("add", "WORK", "route:workers")
	front := openRouter(t, "") // Behind a link route, the source takes a router for a broker.
	front.ctl("add", "jobs", "amqp://"+broker.at["amqp"]+"/jobs", "--mode", "link")
	s.ctl("source", "add", "jobs", "amqp://"+front.at["amqp"]+"/jobs", "--to", "WORK")
	s.awaitOutput("source jobs (waiting): workers has no receiver; since", "status")
	if p := s.awaitProblem(problem.TypeSource, "waiting"); p.Advice != "" {
		t.Errorf("got the advice %q", p.Advice)
	}

	s.rejectAll("workers")
	broker.keepSending("jobs")
	p := s.awaitProblem(problem.TypeSource, "paused")
	if p.Error != "app:bad: "+hostileText || !strings.HasPrefix(p.Advice, "set a dead letter") {
		t.Errorf("got %+v, want the rejection and the advice apart", p)
	}
	s.wantHostileTextIsNoAdvice()
}

func TestMessagesThatFailBecauseOfADrainAreAnError(t *testing.T) {
	t.Parallel()
	s, broker := openRouter(t, "limits: {deliveryTimeout: 1s}\n"), openRouter(t, "")
	hop := "amqp://" + broker.at["amqp"]
	s.ctl("add", "pay", hop+"/pay")
	s.ctl("add", "safe", hop+"/safe", "--pick", "first")
	s.ctl("add", "safe", "null", "--pick", "first")
	for _, words := range [][]string{{"drain", hop, "--dry-run"}, {"drain", hop}} {
		if out := s.ctl(words...); !strings.Contains(out, "the drain leaves pay without a route") {
			t.Errorf("%q does not warn of pay alone:\n%s", words, out)
		} else if !strings.Contains(out, "fail after 1s") {
			t.Errorf("%q does not say how long the messages wait:\n%s", words, out)
		}
	}
	s.ctl("source", "add", "jobs", "amqp://"+s.at["amqp"]+"/jobs", "--to", "pay")
	s.ctl("undrain", hop)
	if out := s.ctl("drain", hop); !strings.Contains(out, "the drain leaves pay without a route") || !strings.Contains(out, "a source's jobs wait") {
		t.Errorf("senders can use the name of a source too, but the drain says:\n%s", out)
	}
	s.ctl("source", "delete", "jobs")
	s.keepSending("safe")
	if p := s.awaitProblem(problem.TypeHop, "drained"); problem.HealthOf(s.problems()) != "WARNING" {
		t.Errorf("got %+v, want only a warning while no message fails", p)
	}
	s.keepSending("pay")
	s.awaitOutput("error: route pay --> "+hop+"/pay (down): drained;", "status")
	if out := s.ctl("status"); strings.Contains(out, "warning:") {
		t.Errorf("want one line:\n%s", out)
	}
}

func TestAFirstDialIsNoProblem(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	s := openRouter(t, "")
	s.ctl("add", "orders", "amqp://"+listener.Addr().String())
	began := time.Now()
	s.keepSending("orders")
	handshake, err := listener.Accept()
	s.must(err)
	if all, health := s.problems(), s.get("/health"); (len(all) > 0 || strings.Contains(health, "ERROR")) && time.Since(began) < 5*time.Second {
		t.Errorf("got %+v and %s during the handshake", all, health)
	}
	handshake.Close()
	listener.Close()
	if p := s.awaitProblem(problem.TypeHop, "away"); p.Severity != problem.SeverityError || p.Error == "" {
		t.Errorf("got %+v, want an error with its cause", p)
	}
}

func TestAMemberThatWasShutDownIsNotUnreachable(t *testing.T) {
	t.Parallel()
	members := openMembers(t, "a", "b")
	a := members[0]
	a.ctl("source", "add", "jobs", "amqp://"+openRouter(t, "").at["amqp"]+"/jobs", "--to", "WORK", "--member", "b")
	members[1].app.Stop()
	a.awaitOutput("member b (shut-down): it was shut down", "status")
	a.awaitOutput("source jobs (down) at a: it runs nowhere", "status")
	if out := a.ctl("status") + a.ctl("cluster", "status"); strings.Contains(out, "unreachable") {
		t.Errorf("got\n%s", out)
	}
}
