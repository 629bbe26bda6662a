package quarantine

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const start = int64(time.Hour)

func groupOf(names ...string) *Group[string] {
	g := &Group[string]{Target: &Target{}}
	for _, name := range names {
		g.List = append(g.List, &Suspect[string]{Copy: name})
	}
	return g
}

func isReady(name string) bool { return name != "arriving" }

func failure(condition wire.Symbol) Probe {
	return Probe{Sent: true, Refusal: Refusal{Condition: condition, ByFrame: true}}
}

func TestJudge(t *testing.T) {
	with := func(p Probe, change func(*Probe)) Probe { change(&p); return p }
	alone := func(p *Probe) { p.Alone = true }
	bad, denied := failure(wire.CondInvalidField), failure(wire.CondUnauthorizedAccess)
	never := slices.Repeat([]Verdict{Retry}, 8)
	// The copy is probed every retestAfter, with the same result.
	for name, c := range map[string]struct {
		probe         Probe
		othersSucceed bool
		before, after wire.Symbol // what is unexplained
		want          []Verdict
	}{
		"an outcome ends it":                    {probe: Probe{Sent: true, Outcome: wire.Rejected}, want: []Verdict{Answered}},
		"a release without an error ends it":    {probe: Probe{Sent: true, Outcome: wire.Released}, want: []Verdict{Answered}},
		"a release with an error is a failure":  {probe: with(bad, func(p *Probe) { p.Outcome = wire.Released }), othersSucceed: true, want: []Verdict{Retry, Guilty}},
		"it fails twice while others succeed":   {probe: bad, othersSucceed: true, want: []Verdict{Retry, Guilty}},
		"an outage convicts nobody":             {probe: bad, want: never},
		"a silent end convicts nobody":          {probe: Probe{Sent: true}, othersSucceed: true, want: never},
		"a missing permission convicts nobody":  {probe: denied, othersSucceed: true, want: never},
		"another user's id needs no comparison": {probe: with(denied, func(p *Probe) { p.OtherUser = true }), want: []Verdict{Guilty}},
		"time convicts a lone copy":             {probe: with(bad, alone), after: wire.CondInvalidField, want: []Verdict{Retry, Retry, Retry, Retry, Guilty}},
		"time convicts no second copy alike":    {probe: with(bad, alone), before: wire.CondInvalidField, after: wire.CondInvalidField, want: never},
		"time convicts none of a missing queue": {probe: with(failure(wire.CondNotFound), alone), want: never},
		"the last attempt ends in doubt":        {probe: with(bad, func(p *Probe) { p.LastAttempt = true }), after: wire.CondInvalidField, want: []Verdict{GiveUp}},
		"a hop allows no second connection":     {want: []Verdict{Unsent, Unsent, Unreachable}},
	} {
		g, unexplained, at := groupOf("a"), c.before, start
		var got []Verdict
		for range c.want {
			if !g.Pick(at, isReady) {
				t.Fatalf("%s: nothing is due after %v", name, got)
			}
			got = append(got, g.Judge(c.probe, &unexplained, at))
			if at += int64(retestAfter); c.othersSucceed {
				g.Target.NoteAccepted()
			}
		}
		if !slices.Equal(got, c.want) || unexplained != c.after {
			t.Errorf("%s: got %v and %q, want %v and %q", name, got, unexplained, c.want, c.after)
		}
	}
}

func TestPick(t *testing.T) {
	for name, c := range map[string]struct {
		copies   []string
		failures int // probes that have failed at the start
		accepted bool
		after    time.Duration
		want     string
	}{
		"the first copy goes first":              {copies: []string{"a", "b"}, want: "a"},
		"one that is not ready is passed over":   {copies: []string{"arriving", "b"}, want: "b"},
		"an untried copy goes before a retest":   {copies: []string{"a", "b"}, failures: 1, after: retestAfter, want: "b"},
		"a failed copy pauses":                   {copies: []string{"a"}, failures: 1, after: retestAfter - 1},
		"the first failed copy is retested":      {copies: []string{"a", "b"}, failures: 2, after: retestAfter, want: "a"},
		"a success ends the pause":               {copies: []string{"a", "b"}, failures: 1, accepted: true, want: "a"},
		"failures in a row slow all probes down": {copies: []string{"a", "b", "c"}, failures: 2},
	} {
		g := groupOf(c.copies...)
		for range c.failures {
			g.Pick(start, isReady)
			g.Judge(failure(wire.CondInvalidField), new(wire.Symbol), start)
		}
		if c.accepted {
			g.Target.NoteAccepted()
		}
		got := ""
		if g.Pick(start+int64(c.after), isReady) {
			got = g.Probing.Copy
		}
		if got != c.want || g.Pick(start+int64(c.after), isReady) {
			t.Errorf("%s: got %q, want %q and no second probe", name, got, c.want)
		}
	}
}

func TestAnOutageLastsUntilAMessageIsAccepted(t *testing.T) {
	g := groupOf("a")
	for i := range outageFrom {
		if g.IsOutage() {
			t.Fatalf("%d failures are an outage", i)
		}
		g.Target.NoteFailure()
	}
	during := g.IsOutage()
	if g.Target.NoteAccepted(); !during || g.IsOutage() {
		t.Errorf("got an outage: %v, then %v", during, g.IsOutage())
	}
}
