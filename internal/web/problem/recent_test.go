package problem

import "testing"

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
