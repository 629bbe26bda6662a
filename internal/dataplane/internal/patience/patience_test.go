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
		{"a copy waits for its timeout at any hop", Copy{}, dead, true},
		{"an edit does not cut that wait short", Copy{IsDisplaced: true}, dead, true},
		{"the timeout ends the wait for a hop that does nothing", Copy{IsDue: true}, Hop{IdleFor: timeout}, false},
		{"it does not end the wait for a hop that takes copies", Copy{IsDue: true}, moving, true},
		{"a job may outlast the timeout", Copy{IsDue: true}, busy, true},
		{"but not ten timeouts", Copy{IsDue: true}, hung, false},
		{"unless the receiver has had long jobs", Copy{IsDue: true}, Hop{IdleFor: 8 * time.Minute, HoldsJob: true, LongestJob: 3 * time.Minute}, true},
		{"and then three times the longest", Copy{IsDue: true}, Hop{IdleFor: 9 * time.Minute, HoldsJob: true, LongestJob: 3 * time.Minute}, false},

		{"a route's own timeout holds", Copy{IsDue: true, HasOwnTimeout: true}, moving, false},
		{"a ttl holds", Copy{IsDue: true, IsExpired: true}, moving, false},
		{"an optional copy times out", Copy{IsDue: true, IsOptional: true}, moving, false},
		{"a copy whose route is gone times out", Copy{IsDue: true, IsDisplaced: true}, moving, false},
		{"so does one whose split has an idle route", Copy{IsDue: true, HasIdleRoute: true}, moving, false},
		{"another edit changes nothing", Copy{IsDue: true, HasNewRoutes: true}, busy, true},
		{"another router's copy waits for a receiver that takes copies", Copy{IsDue: true, HasUnseenRoutes: true}, moving, true},
		{"but not for a long job", Copy{IsDue: true, HasUnseenRoutes: true}, busy, false},
		{"a router that stops gives an old backlog back", Copy{IsDue: true, IsStopping: true}, moving, false},
		{"a large copy does not hold up its fellows", Copy{IsDue: true, HoldsUpOthers: true}, busy, false},

		{"a pre-settled copy stays at a hop that takes copies", Copy{IsDue: true, IsPreSettled: true, IsDisplaced: true}, moving, true},
		{"it waits for a long job, wherever it comes from", Copy{IsDue: true, IsPreSettled: true, HasUnseenRoutes: true}, busy, true},
		{"but not at a canary that may hang", Copy{IsDue: true, IsPreSettled: true, HasIdleRoute: true}, busy, false},
		{"nor beyond its route's own timeout", Copy{IsDue: true, IsPreSettled: true, HasOwnTimeout: true}, moving, false},

		{"a store's copy waits for a dead hop", Copy{Keeper: Store, IsDue: true}, dead, true},
		{"its route's own timeout holds", Copy{Keeper: Store, IsDue: true, HasOwnTimeout: true}, dead, false},
		{"its ttl holds", Copy{Keeper: Store, IsExpired: true}, dead, false},
		{"it leaves a removed route at once", Copy{Keeper: Store, IsDisplaced: true}, moving, false},
		{"it leaves a dead hop after any edit", Copy{Keeper: Store, HasNewRoutes: true}, dead, false},
		{"it stays at a working hop after such an edit", Copy{Keeper: Store, IsDue: true, HasNewRoutes: true}, moving, true},
		{"it leaves for an idle route", Copy{Keeper: Store, IsDue: true, HasIdleRoute: true}, hung, false},
		{"it times out once its sender has left", Copy{Keeper: Store, IsDue: true, IsAbandoned: true}, moving, false},

		{"a source's job waits for a hung worker", Copy{Keeper: Source, IsDue: true, HasOwnTimeout: true}, hung, true},
		{"so does a large one in a fan-out", Copy{Keeper: Source, IsDue: true, HoldsUpOthers: true}, hung, true},
		{"until an edit displaces it", Copy{Keeper: Source, IsDue: true, IsDisplaced: true}, hung, false},
		{"an attempt of the outbox waits for a dead hop", Copy{Keeper: Outbox, IsDue: true, HasOwnTimeout: true}, dead, true},
		{"unless it has another route", Copy{Keeper: Outbox, IsDue: true, HasIdleRoute: true}, dead, false},
	} {
		c.copy.Timeout = timeout
		if got := MayWait(c.copy, c.hop); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
