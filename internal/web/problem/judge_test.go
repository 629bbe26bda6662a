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
	const worker = admin.WaitingForReceiver + `"WORK"`
	for _, c := range []struct {
		waitingFor        string
		detaches, isNamed bool
	}{
		{worker, false, true},
		{worker, true, false},
		{"the hop amqp://broker/orders", false, false},
	} {
		got := judgeSource(admin.Entity{"state": "waiting", "waitingFor": c.waitingFor, "detachWhenIdle": c.detaches}).Reason
		if !strings.HasPrefix(got, c.waitingFor) || strings.Contains(got, "--detach-when-idle") != c.isNamed {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
