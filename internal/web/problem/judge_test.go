package problem

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestASourceThatAnotherMemberRunsIsNoProblem(t *testing.T) {
	if got := judgeSource(admin.Entity{"state": "elsewhere"}); got.Severity != "" {
		t.Errorf("got %+v, want Severity %q", got, "")
	}
}

func TestASourceWithoutAWorkerIsToldOfDetachWhenIdle(t *testing.T) {
	const worker = `a route or a receiver for "WORK"`
	for _, c := range []struct {
		waitingFor, name, to string
		detaches, isNamed    bool
	}{
		{worker, "WORK", "WORK", false, true},
		{worker, "WORK", "WORK", true, false},
		{worker, "WORK", "", false, false},
		{"the hop amqp://broker/orders", "", "WORK", false, false},
	} {
		got := judgeSource(admin.Entity{"state": "waiting", "waitingFor": c.waitingFor, "waitingForName": c.name, "to": c.to, "detachWhenIdle": c.detaches})
		if !strings.HasPrefix(got.Reason, c.waitingFor) || strings.Contains(got.Advice, "--detach-when-idle") != c.isNamed {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestTheAdviceInAnEntitysTextIsSetApart(t *testing.T) {
	for _, c := range []struct{ text, reason, advice string }{
		{"dial tcp: connection refused", "dial tcp: connection refused", ""},
		{"an entry of the log is damaged: run `routectl cluster reseed` at a member", "an entry of the log is damaged", "run `routectl cluster reseed` at a member"},
		{"a message was rejected (app:bad: give up), and no dead letter takes it: set a dead letter", "a message was rejected (app:bad: give up), and no dead letter takes it", "set a dead letter"},
		{"line 3: a move is under way\nroutectl move a b\nroutectl load", "line 3: a move is under way", "routectl move a b\nroutectl load"},
	} {
		got := judgeAll(admin.TypeFile, []admin.Entity{{"error": c.text}}, judgeFile)[0]
		if got.Reason != c.reason || got.Advice != c.advice {
			t.Errorf("got %q and %q, want %q and %q", got.Reason, got.Advice, c.reason, c.advice)
		}
	}
}
