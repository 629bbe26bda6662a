package web

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestSourcesBeyondTheFirstShareTheirSeries(t *testing.T) {
	var sources []dataplane.SourceState
	add := func(name, state string) {
		sources = append(sources, dataplane.SourceState{Name: name, State: state, Received: 10, Held: 1})
	}
	h := handler(Options{Metrics: Metrics{Sources: func() []dataplane.SourceState { return slices.Clone(sources) }}})
	expect := func(own int, lines ...string) {
		t.Helper()
		_, page := get(t, h, "/metrics")
		if n := strings.Count(page, "\nfingerpost_source_held_messages{"); n != own+1 {
			t.Errorf("got %d series of held messages, want %d", n, own+1)
		}
		for _, line := range lines {
			if !strings.Contains(page, "\nfingerpost_source_"+line+"\n") {
				t.Errorf("no %s", line)
			}
		}
	}
	add("other", "paused")
	for i := range 500 {
		add(fmt.Sprint("s", i), "running")
	}
	expect(100, `state{source="s99",state="running"} 1`, `state{source="other",state="running"} 400`, `state{source="other",state="paused"} 1`,
		`held_messages{source="other"} 401`, `messages_total{fate="received",source="other"} 4010`)

	// Sources come, go and start again, and the shared counter only grows by what they have counted.
	sources = slices.Delete(sources[:300], 1, 3)
	sources[200].Received, sources[201].Received = 15, 2
	add("new", "running")
	expect(99, `state{source="new",state="running"} 1`, `messages_total{fate="received",source="other"} 4017`)
}
