package diagnosis

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestOnlyASendersWaitingMessagesMakeAReceiverAnError(t *testing.T) {
	for name, c := range map[string]struct {
		backlog dataplane.Backlog
		want    string
	}{
		"a sender's messages wait": {dataplane.Backlog{Stalled: time.Minute}, problem.SeverityError},
		"a source's jobs wait":     {dataplane.Backlog{Paused: time.Minute}, problem.SeverityWarning},
		"it has settled nothing":   {dataplane.Backlog{Unanswered: time.Minute}, problem.SeverityWarning},
	} {
		if got := stalled(nil, []dataplane.Link{{Backlog: c.backlog}}); len(got) != 1 || got[0].Severity != c.want {
			t.Errorf("%s: got %+v, want one %s", name, got, c.want)
		}
	}
}

func TestAnOutageDoesNotContinueTheWarningOfALongJob(t *testing.T) {
	table := routetable.New().Snapshot()
	longJob := stalled(table, []dataplane.Link{{Address: "jobs", Unanswered: time.Minute}})[0]
	outage := stalled(table, []dataplane.Link{{Address: "jobs", AwaitsRoute: time.Minute}})[0]
	warning, cause := originOf(table, longJob), originOf(table, outage)
	if warning.Key == cause.Key || !warning.suspects(cause) {
		t.Errorf("got the origins %+v and %+v, want two, of which the second explains the first", warning, cause)
	}
}
