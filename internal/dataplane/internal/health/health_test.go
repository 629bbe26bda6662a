package health

import (
	"testing"
	"time"
)

const now = int64(time.Hour)

func ago(d time.Duration) int64 { return now - int64(d) }

func TestOf(t *testing.T) {
	long := ago(time.Minute)
	for name, c := range map[string]struct {
		facts Facts
		want  State
	}{
		"a queue without a history keeps up":             {Facts{Queued: 5}, 0},
		"an empty queue keeps up, whatever was":          {Facts{FullSince: long, WaitingSince: long}, 0},
		"a burst is not slow":                            {Facts{Queued: 5, FullSince: ago(SlowAfter - 1)}, 0},
		"a queue that stays full is slow":                {Facts{Queued: 5, FullSince: ago(SlowAfter)}, Slow},
		"a short pause is not stuck":                     {Facts{Queued: 1, WaitingSince: ago(StuckAfter - 1)}, 0},
		"a short queue can be stuck":                     {Facts{Queued: 1, WaitingSince: ago(StuckAfter)}, Stuck},
		"a full queue that is stuck is slow too":         {Facts{Queued: 5, FullSince: long, WaitingSince: long}, Slow | Stuck},
		"a receiver that lost all its copies is dormant": {Facts{StuckAt: long}, Dormant},
		"a young unsettled copy means nothing":           {Facts{UnsettledFor: int64(SlowAfter - 1)}, 0},
		"an old unsettled copy is slow to settle":        {Facts{UnsettledFor: int64(SlowAfter)}, SlowToSettle},
		"a broker may pause":                             {Facts{HeldUpSince: ago(BlockedAfter - 1)}, 0},
		"a link stays blocked without copies":            {Facts{HeldUpSince: ago(BlockedAfter)}, Blocked},
		"a blocked hop's new link gets a moment":         {Facts{HeldUpSince: ago(alsoBlockedAfter - 1), HopBlockedAt: long}, 0},
		"a blocked hop's link is blocked sooner":         {Facts{HeldUpSince: ago(alsoBlockedAfter), HopBlockedAt: long}, Blocked},
		"a blocked hop's free link is free":              {Facts{HopBlockedAt: long}, 0},
	} {
		if got := Of(c.facts, now); got != c.want {
			t.Errorf("%s: got %05b, want %05b", name, got, c.want)
		}
	}
}

func TestOnlySlowAndStuckHopsDoNotKeepUp(t *testing.T) {
	for s, want := range map[State]bool{0: true, Slow: false, Stuck: false, Dormant | SlowToSettle | Blocked: true} {
		if s.KeepsUp() != want {
			t.Errorf("%05b: want %v", s, want)
		}
	}
}

func TestJudgeAtTheHardLimit(t *testing.T) {
	for name, c := range map[string]struct {
		state State
		copy  Copy
		want  Verdict
	}{
		"a copy under credit stays":                {Slow | Stuck, Copy{}, Stay},
		"a timeout comes before all else":          {Stuck, Copy{Late: true, OverShare: true, HasCompetitor: true}, TimeOut},
		"a stuck hop has only its share":           {Stuck, Copy{OverShare: true, HasCompetitor: true}, Refuse},
		"a slow hop has no share":                  {Slow, Copy{OverShare: true}, Stay},
		"an uncovered copy is refused":             {Slow, Copy{Uncovered: true}, Refuse},
		"an entrusted copy waits for a slow hop":   {Slow, Copy{Uncovered: true, Entrusted: true}, Stay},
		"an entrusted copy ends at a stuck hop":    {Stuck, Copy{Uncovered: true, Entrusted: true}, Refuse},
		"a stuck consumer loses the copy":          {Stuck, Copy{HasCompetitor: true}, Reassign},
		"a slow consumer keeps the copy":           {Slow, Copy{HasCompetitor: true}, Stay},
		"a held copy leaves a drained hop":         {0, Copy{CanLeave: true, Held: true}, Reroute},
		"a held copy without another route stays":  {Stuck, Copy{Held: true}, Stay},
		"an earlier copy stays at a drained hop":   {0, Copy{CanLeave: true}, Stay},
		"an earlier copy leaves if that is stuck":  {Stuck, Copy{CanLeave: true}, Reroute},
		"a copy in doubt stays although it is too": {Stuck, Copy{CanLeave: true, InDoubt: true}, Stay},
	} {
		if got := Judge(c.state, c.copy, &Allowance{}); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestOnlyUncoveredCopiesUseUpTheHardLimit(t *testing.T) {
	for name, left := range map[string]Allowance{"copies": {2, 1000}, "bytes": {1000, 11}} {
		for i, want := range []Verdict{Stay, Stay, Refuse} {
			Judge(Slow, Copy{Size: 10}, &left)
			Judge(Slow, Copy{Size: 10, Uncovered: true, Late: true}, &left)
			if got := Judge(Slow, Copy{Size: 10, Uncovered: true}, &left); got != want {
				t.Errorf("a limit of %s, copy %d: got %d, want %d", name, i, got, want)
			}
		}
	}
}
