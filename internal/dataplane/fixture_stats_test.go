package dataplane_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// find gives the row of the table.
func (r *router) find(pattern, address string) *routetable.Route {
	r.t.Helper()
	for x := range r.table.Snapshot().Routes() {
		if x.Pattern == pattern && x.Address == address {
			return x
		}
	}
	r.t.Fatalf("there is no row %s --> %s", pattern, address)
	return nil
}

// link gives the address of the receiver on a name.
func (r *router) link(name string) string {
	r.t.Helper()
	for x := range r.table.Snapshot().Routes() {
		if x.Pattern == name && x.Address == x.Origin {
			return x.Address
		}
	}
	r.t.Fatalf("nobody receives on %s", name)
	return ""
}

// awaitCounts waits until the counters of a row are as they should be: the sender may have its answer before they are added.
func (r *router) awaitCounts(pattern, address, want string) {
	r.t.Helper()
	row := r.find(pattern, address)
	got := ""
	isAsWanted := func() bool {
		c := r.node.RowCounters(row)
		got = fmt.Sprintf("matched %d copied %d delivered %d released %d dropped %d", c.Matched, c.Copied, c.Delivered, c.Released, c.Dropped)
		return got == want
	}
	if !poll.Until(poll.Patience, time.Millisecond, isAsWanted) {
		r.t.Errorf("%s --> %s: got %s, want %s", pattern, address, got, want)
	}
}

// observer returns what watches the node's routes for problems.
func (r *router) observer() admin.RouteObserver { return admin.RouteObserverOf(r.node.TestCore()) }

// standings returns the roles and figures of a pattern's routes.
func (r *router) standings(pattern string) (all []admin.Standing) {
	r.t.Helper()
	filter := admin.RouteFilter{OfPattern: true, Pattern: pattern}
	routes, _, err := admin.Routes(r.node.TestCore(), admin.Caller{Role: access.RoleViewer}, filter, admin.PageQuery{Limit: 100})
	if err != nil {
		r.t.Fatal(err)
	}
	for _, x := range routes {
		all = append(all, x.Standing)
	}
	return all
}

// sendEvery sends messages to pay with a pause after each.
func (r *router) sendEvery(pause time.Duration, count int) {
	s := r.send("pay")
	for range count {
		s.outcome(s.put(body("", 1), false))
		pass(pause)
	}
}

// hopAt returns the state of the hop that a broker is.
func (r *router) hopAt(b *broker) dataplane.HopState {
	all := r.node.Hops()
	if i := slices.IndexFunc(all, func(h dataplane.HopState) bool { return h.Hop == b.url }); i >= 0 {
		return all[i]
	}
	return dataplane.HopState{}
}

// sendFor sends 20 messages a second to an address, and waits for each outcome.
func (r *router) sendFor(address string, d time.Duration) {
	s := r.send(address)
	for range d / (50 * time.Millisecond) {
		s.outcome(s.put(body("", 1), false))
		pass(50 * time.Millisecond)
	}
}
