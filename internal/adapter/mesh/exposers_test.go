package mesh

import (
	"testing"
)

// returnWithout has a component expose the method m, leave, and return without exposing it.
func (r *router) returnWithout(name string) *client {
	c := r.component(name)
	c.admin("m", "expose")
	c.close()
	r.until("the component has left", func() bool { return !r.mesh.findSession(name).connected.Load() })
	return r.component(name)
}

// awaitExposers waits until a router has learned so many routes of m that are retained, and that are not.
func (r *router) awaitExposers(retained, current int) {
	r.until("the exposers are known", func() bool {
		counts := map[bool]int{}
		for route := range routesWhere(r.mesh.table.Snapshot(), func(p, origin string) bool { return p == "rpc:m" && isLearned(origin) }) {
			counts[route.Order >= retainedOrder]++
		}
		return counts[true] == retained && counts[false] == current
	})
}

func TestACallPrefersAMethodThatWasExposedOnThePresentConnection(t *testing.T) {
	for _, policy := range []string{"first_up", "round_robin", "less_busy"} {
		r := startRouter(t, Options{Policy: policy})
		old, caller, moved := r.returnWithout("old"), r.component("caller"), r.component("new")
		caller.call(old, "m", "")
		moved.admin("m", "expose")
		for _, asker := range []*client{caller, caller, old} {
			asker.call(moved, "m", "")
		}
		moved.call(old, "m", "")
		old.admin("m", "expose")
		old.call(moved, "m", "")
		moved.call(old, "m", "")
	}
}

func checkMovedMethod(a, b, c *router) {
	old, moved := a.returnWithout("old"), b.component("new")
	near, far := a.component("near"), c.component("far")
	c.awaitExposers(1, 0)
	far.call(old, "m", "")
	moved.admin("m", "expose")
	a.awaitExposers(0, 1)
	c.awaitExposers(1, 1)
	near.call(moved, "m", "")
	far.call(moved, "m", "")
	moved.close()
	a.awaitExposers(1, 0)
	near.call(old, "m", "")
	old.admin("m", "expose")
	c.awaitExposers(1, 1)
	far.call(old, "m", "")
}

func TestACallFollowsAMethodToAnotherRouter(t *testing.T) {
	routers := meshOf(t, 3, [2]int{0, 1}, [2]int{1, 2}, [2]int{2, 0})
	checkMovedMethod(routers[0], routers[1], routers[2])
}

func TestACallFollowsAMethodToAnotherMember(t *testing.T) {
	_, a, b, c := startLinked(t, Options{})
	checkMovedMethod(a, b, c)
}
