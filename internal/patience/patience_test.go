package patience

import (
	"testing"
	"time"
)

func TestHowLongACopyMayWait(t *testing.T) {
	const timeout = 30 * time.Second
	var (
		moving = Hop{IdleFor: time.Second}
		dead   = Hop{IdleFor: time.Hour}
		busy   = Hop{IdleFor: 4 * time.Minute, HoldsJob: true}
		hung   = Hop{IdleFor: 5 * time.Minute, HoldsJob: true}
	)
	for _, c := range []struct {
		name string
		copy Copy
		hop  Hop
		want bool
	}{
		{"the timeout ends the wait for a hop that does nothing", Copy{}, Hop{IdleFor: timeout}, false},
		{"it does not end the wait for a hop that takes copies", Copy{}, moving, true},
		{"a job may outlast the timeout", Copy{}, busy, true},
		{"but not ten timeouts", Copy{}, hung, false},
		{"unless the receiver has had long jobs", Copy{}, Hop{IdleFor: 8 * time.Minute, HoldsJob: true, LongestJob: 3 * time.Minute}, true},
		{"and then three times the longest", Copy{}, Hop{IdleFor: 9 * time.Minute, HoldsJob: true, LongestJob: 3 * time.Minute}, false},

		{"a route's own timeout holds", Copy{HasOwnTimeout: true}, moving, false},
		{"a ttl holds", Copy{IsExpired: true}, moving, false},
		{"an optional copy times out", Copy{IsOptional: true}, moving, false},
		{"a copy whose route is gone times out", Copy{IsDisplaced: true}, moving, false},
		{"so does one whose split has an idle route", Copy{HasIdleRoute: true}, moving, false},
		{"another edit changes nothing", Copy{HasNewRoute: true}, busy, true},
		{"a copy that no credit covers waits for a receiver that takes copies", Copy{IsUncovered: true}, moving, true},
		{"but not for a long job", Copy{IsUncovered: true}, busy, false},
		{"a router that stops gives an old backlog back", Copy{IsStopping: true}, moving, false},
		{"a copy in a circle does not wait for its own first pass", Copy{MayAwaitItself: true}, busy, false},
		{"a large copy does not hold up its fellows", Copy{HoldsUpOthers: true}, busy, false},

		{"a pre-settled copy stays at a hop that takes copies", Copy{IsPreSettled: true, IsDisplaced: true}, moving, true},
		{"it waits for a long job, even if no credit covers it", Copy{IsPreSettled: true, IsUncovered: true}, busy, true},
		{"but not at a canary that may hang", Copy{IsPreSettled: true, HasIdleRoute: true}, busy, false},
		{"nor beyond its route's own timeout", Copy{IsPreSettled: true, HasOwnTimeout: true}, moving, false},

		{"a store's copy waits for a dead hop", Copy{HasStore: true}, dead, true},
		{"its route's own timeout holds", Copy{HasStore: true, HasOwnTimeout: true}, dead, false},
		{"its ttl holds", Copy{HasStore: true, IsExpired: true}, dead, false},
		{"it leaves a dead hop if its group has a new route", Copy{HasStore: true, HasNewRoute: true}, dead, false},
		{"it stays at a working hop after such an edit", Copy{HasStore: true, HasNewRoute: true}, moving, true},
		{"it leaves for an idle route", Copy{HasStore: true, HasIdleRoute: true}, hung, false},
		{"it times out once its sender has left", Copy{HasStore: true, IsAbandoned: true}, moving, false},

		{"a source's job waits for a hung worker", Copy{IsRetried: true, HasOwnTimeout: true}, hung, true},
		{"so does a large one in a fan-out", Copy{IsRetried: true, HoldsUpOthers: true}, hung, true},
		{"until an edit displaces it", Copy{IsRetried: true, IsDisplaced: true}, hung, false},
		{"an attempt of the outbox waits for a dead hop", Copy{IsRetried: true, HasOwnTimeout: true}, dead, true},
		{"unless it has another route", Copy{IsRetried: true, HasIdleRoute: true}, dead, false},
	} {
		c.copy.Timeout = timeout
		if got := MayWait(c.copy, c.hop); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
