package problem

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestOnlyASendersWaitingMessagesMakeAReceiverAnError(t *testing.T) {
	for name, c := range map[string]struct {
		backlog forwarder.Backlog
		want    string
	}{
		"a sender's messages wait": {forwarder.Backlog{Stalled: time.Minute}, admin.SeverityError},
		"a source's jobs wait":     {forwarder.Backlog{Paused: time.Minute}, admin.SeverityWarning},
		"it has settled nothing":   {forwarder.Backlog{Unanswered: time.Minute}, admin.SeverityWarning},
	} {
		if got := stalled(nil, []forwarder.Link{{Backlog: c.backlog}}); len(got) != 1 || got[0].Severity != c.want {
			t.Errorf("%s: got %+v, want one %s", name, got, c.want)
		}
	}
}

func TestAPublicReasonLacksTheReceiversHost(t *testing.T) {
	if got := WithoutClient("it fails" + receiverClause + "10.0.0.7:4711"); strings.Contains(got, "4711") {
		t.Errorf("got %q, want no host", got)
	}
}
