package events

import (
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

// addRoute adds a route, and returns the function that removes it.
func (w *world) addRoute(pattern, address string, columns ...routetable.Column) func() {
	w.t.Helper()
	if _, err := w.eventRouter.table.Add(pattern, address, columns...); err != nil {
		w.t.Fatal(err)
	}
	return func() { w.eventRouter.table.Delete(pattern, address) }
}

func TestARouteWithAPredicateDemandsEventsOfALinkedRouter(t *testing.T) {
	inRouters(t, 2, func(x *routers) {
		x.link(1, 2)
		defer x.worlds[1].addRoute("event:req/T", "event-conn:B", routetable.WithWhen("Property(`message-id`, `2`)"))()
		a, b := x.worlds[0].shares("A", `"T"`), x.worlds[1].shares("B", `"T"`)
		a.say(request("1", "T"), request("2", "T"))
		b.wants("2")
	})
}

func TestAReplayFollowsOnlyRoutesThatTakeEveryEvent(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		defer w.addRoute("event:req/T*", "event:req/All")()
		defer w.addRoute("event:req/T", "event:req/One", routetable.WithPick(routetable.PickAny))()
		defer w.addRoute("event:req/U", "event:req/Some", routetable.WithWhen("!Property(`message-id`, `2`)"))()
		defer w.addRoute("event:req/V", "null", routetable.WithWhen("Property(`message-id`, `3`)"))()
		defer w.addRoute("event:req/V", "event:req/Rest", routetable.WithFallback(true))()
		a := w.join("A")
		a.say(request("1", "T"), request("2", "U"), request("3", "V"))
		a.say(subscribe("req/One", ""), subscribe("req/Some", ""), subscribe("req/Rest", ""))
		a.wants("subscribed req/One", "subscribed req/Some", "subscribed req/Rest")
		a.say(subscribe("req/All", ""))
		a.wants("subscribed req/All +1", "1 replay")
	})
}
