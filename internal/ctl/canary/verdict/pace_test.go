package verdict

import (
	"strings"
	"testing"
	"time"
)

func TestAStepWaitsForAVersionThatSlowsTheName(t *testing.T) {
	type step struct{ oldRate, newRate, oldMillis, newMillis uint64 }
	after := func(rate, millis uint64) route {
		r := answered(0, 60*rate)
		r.Unanswered = time.Duration(millis) * time.Millisecond
		return r
	}
	for _, c := range []struct {
		name  string
		steps []step
		want  Kind
	}{
		{"five jobs a second are too few for forty", []step{{38, 2, 0, 150}, {15, 5, 0, 20_000}}, Wait},
		{"also if they were from the first step", []step{{15, 5, 0, 3000}, {5, 5, 0, 3000}}, Wait},
		{"or only at the full share", []step{{20, 20, 0, 30}, {0, 25, 0, 560}}, Wait},
		{"a slower version that keeps up passes", []step{{38, 2, 0, 150}, {20, 20, 0, 400}}, Pass},
		{"also while the traffic falls", []step{{38, 2, 0, 150}, {5, 5, 0, 290}}, Pass},
		{"so does an equal version", []step{{15, 5, 900, 900}, {5, 5, 900, 900}}, Pass},
		{"also at the full share", []step{{20, 5, 900, 900}, {0, 5, 0, 900}}, Pass},
		{"behind a backlog, it need not do the work of both", []step{{40, 2, 2500, 20}, {40, 40, 50, 2500}, {0, 40, 0, 350}}, Pass},
		{"a backlog may end", []step{{950, 50, 100, 1}, {20, 20, 0, 1}}, Pass},
	} {
		first := at(0, one(route{}, route{}))
		var v Verdict
		for _, s := range c.steps {
			first.IsFullShare = s.oldRate == 0
			last := first.Next(time.Unix(60, 0), one(after(s.oldRate, s.oldMillis), after(s.newRate, s.newMillis)))
			v = Judge(rules, first, last)
			first.Earlier = append(first.Earlier, PeriodOf(v, first, last))
		}
		if v.Kind != c.want || strings.Contains(v.Reason, "keep up") != (c.want == Wait) {
			t.Errorf("%s: got %s (%s), want %s", c.name, v.Kind, v.Reason, c.want)
		}
	}
}

func TestAStepWaitsWhileCopiesPileUp(t *testing.T) {
	for made, want := range map[uint64]Kind{700: Pass, 1200: Wait} {
		first := at(0, one(route{}, route{}))
		first.Earlier = []Period{{oldRate: 30, newRate: 2}}
		slow := answered(0, 600)
		slow.Made = made
		slow.Unanswered = 10 * time.Second
		if v := Judge(rules, first, at(60, one(answered(0, 1200), slow))); v.Kind != want {
			t.Errorf("with 600 of %d copies answered: got %s (%s), want %s", made, v.Kind, v.Reason, want)
		}
	}
}

func TestTheFullShareIsComparedWithTheStepBefore(t *testing.T) {
	for before, want := range map[Counts]Kind{{Accepted: 500}: TakeBack, {Accepted: 400, Failed: 100}: Pass, {}: TakeBack} {
		first := at(0, one(route{}, route{}))
		first.IsFullShare = true
		first.Earlier = []Period{{old: before}}
		if v := Judge(rules, first, at(60, one(route{}, answered(200, 1000)))); v.Kind != want {
			t.Errorf("after %+v: got %s (%s), want %s", before, v.Kind, v.Reason, want)
		}
	}
}
