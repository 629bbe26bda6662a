package diagnosis

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestARiseIsAProblemForAMinute(t *testing.T) {
	for _, rule := range CounterRules {
		var r Recent
		if got := r.Problems(counters{rule.Counter: rule.tolerated}); got != nil {
			t.Errorf("%s at its threshold: got %v", rule.Counter, got)
		}
		now := counters{rule.Counter: rule.tolerated + 1}
		for second := range 60 {
			if got := r.Problems(now); len(got) != 1 || got[0].Name != rule.name {
				t.Fatalf("%s after %d s: got %v", rule.Counter, second, got)
			}
			r.Sample(now)
		}
		if got := r.Problems(now); got != nil {
			t.Errorf("%s after a minute: got %v", rule.Counter, got)
		}
	}
}

func TestFailuresAndDropsAreProblemsIfTheyLast(t *testing.T) {
	for name, c := range map[string]struct {
		earlier, now counters
		want         int
	}{
		"a burst":       {nil, counters{"rejected": 99, "droppedBusy": 99}, 0},
		"a past burst":  {counters{"rejected": 9, "droppedBusy": 9}, counters{"rejected": 9, "droppedBusy": 9}, 0},
		"a small share": {counters{"rejected": 1, "accepted": 50}, counters{"rejected": 2, "accepted": 100}, 0},
		"moved copies":  {counters{"released": 5, "handedBack": 5}, counters{"released": 9, "handedBack": 10}, 0},
		"both go on":    {counters{"released": 1, "droppedGone": 1}, counters{"released": 2, "droppedGone": 2}, 2},
	} {
		var r Recent
		for range 40 {
			r.Sample(c.earlier)
		}
		if got := r.Problems(c.now); len(got) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestABurstOfDeadLettersIsCounted(t *testing.T) {
	var r Recent
	if got := r.Problems(counters{"deadLettersRejected": toleratedLetters}); got != nil {
		t.Errorf("at the threshold: got %v", got)
	}
	now := counters{"deadLettersRejected": 40, "deadLettersTimeout": 1, "deadLettersExpired": 1, "deadLettersNoRoute": 1}
	burst := r.Problems(now)
	const want = "43 dead letters within a minute"
	if len(burst) != 1 || burst[0].Reason != want {
		t.Fatalf("got %v, want %q", burst, want)
	}

	record := newRecord(midnight.Add(-time.Minute))
	failing := asError(routeWarning("WORK", "route:workers", problem.StateFailing))
	if got := record.note(midnight, causesIn(t, failing, burst[0])); len(got) != 1 || got[0].line().Also != want {
		t.Errorf("while the route fails: got %d lines, the first %+v", len(got), got[0].line())
	}
	if got := record.note(midnight.Add(recordEvery), causesIn(t, burst[0])); len(got) != 1 || got[0].line().Reason != want {
		t.Errorf("after the route has recovered: got %v", got)
	}

	for range samplesInMinute {
		r.Sample(now)
	}
	if got := r.Problems(now); got != nil {
		t.Errorf("after a minute: got %v", got)
	}
}
