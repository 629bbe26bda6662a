package dataplane

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// planningNode returns a node with three receivers, link:1 to link:3, that is only asked for plans.
func planningNode(t testing.TB) (*Node, *routetable.Table) {
	table := routetable.New()
	n, err := NewNode(table, Options{})
	if err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	for id := range uint64(3) {
		n.receivers[id+1] = &receiver{id: id + 1, sendQueue: sendQueue{node: n}}
	}
	n.mu.Unlock()
	t.Cleanup(func() {
		n.mu.Lock()
		clear(n.receivers)
		n.mu.Unlock()
		n.Stop(context.Background())
	})
	return n, table
}

// describe lists what a message does by a plan.
func describe(p *plan, m *Message) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%q by %q found=%v refuses=%v discarded=%v taps=%v declined=%d unreachable=%d %v %q roots=%v matched=%d",
		p.nameOf(m), p.addressOf(m), p.isFound(), p.isRefused(), p.isDiscarded(), p.hasOnlyTaps(), p.declined, p.unreachable, p.problem, p.chosen, p.roots, len(p.lookup.routes))
	for _, g := range p.groups {
		fmt.Fprintf(&b, "\n  all=%v", g.rule.All())
		for _, t := range g.targets {
			fmt.Fprintf(&b, " [route=%p queue=%p null=%v optional=%v %v]", t.route, t.queue, t.isNull, t.optional, t.inner)
		}
	}
	return b.String()
}

func TestACachedPlanIsWhatThePlannerWouldMake(t *testing.T) {
	t.Parallel()
	hop, err := net.Listen("tcp", "127.0.0.1:0") // Nothing is sent, so nothing dials it.
	if err != nil {
		t.Fatal(err)
	}
	defer hop.Close()
	broker := "amqp://" + hop.Addr().String()
	patterns := []string{"a", "a/1", "a/%", "a/%", "a/*", "%/1", "*", "out", "out/%", "out/1", "out/*", "topic:%", "glob:{a,b}/2", "t"}
	addresses := []string{
		"link:1", "link:2", "link:3", "link:9", "null", "route:out", "route:out/$1", "route:out/$1", "route:$1", "route:b/$0", "route:t",
		"route:a/v$1", "route:$0.v", "topic:$1", "link:$1", broker, broker + "/q", broker + "/$1",
	}
	names := []string{"", "a", "a/1", "a/2", "a/3", "a/", "a/1/2", "b/1", "b/2", "out", "out/1", "out/2", "t", "z", "y", "a/v1", "a/v2", "a/1.v", "topic:1", "topic:2", broker + "/a/1", broker + "/z"}
	for seed := range uint64(plannerSeeds) {
		rng := rand.New(rand.NewPCG(seed, 1))
		oneOf := func(list []string) string { return list[rng.IntN(len(list))] }
		hasLinkRoutes := seed%2 == 1 // Half of the tables also have link routes,
		hasLargeGroup := seed%8 == 2 // and a quarter of the others have a large group.
		n, table := planningNode(t)
		edit := func() {
			pattern := oneOf(patterns)
			if rng.IntN(4) == 0 {
				table.DeletePattern(pattern)
				return
			}
			columns := []routetable.Column{routetable.WithPick(routetable.Pick(rng.IntN(3))), routetable.WithOptional(rng.IntN(8) == 0), routetable.WithFallback(rng.IntN(6) == 0)}
			if rng.IntN(3) == 0 {
				columns = append(columns, routetable.WithWhen(fmt.Sprintf("Property(`%s`, `%d`)", oneOf([]string{"k", "l"}), rng.IntN(2))))
			}
			address := oneOf(addresses)
			if hasLinkRoutes && rng.IntN(3) == 0 {
				// A slash cannot be captured into the authority, so such a route wins for some names only.
				address, columns = oneOf([]string{broker, broker + "/$1", "amqp://u$1@" + hop.Addr().String()}), columns[:3]
				columns = append(columns, routetable.WithMode(routetable.ModeLink))
			}
			table.Add(pattern, address, columns...) // It may be refused, for example as a cycle.
		}
		for range 6 {
			edit()
		}
		links := []*inboundLink{{conn: n.self}, {conn: n.self}, {conn: n.self, hasTarget: true, target: "t"}, {conn: n.self, hasTarget: true, target: "a/2"}}
		if hasLargeGroup { // Links with the same target share the plan of a large group.
			pattern := oneOf(patterns)
			for i := range pick.MaxSmall + 1 {
				table.Add(pattern, fmt.Sprint(broker, "/q", i), routetable.WithPick(routetable.PickAny))
			}
			links[1] = &inboundLink{conn: n.self, hasTarget: true, target: "t"}
		}
		for i := range 400 {
			if i%50 == 49 {
				edit()
			}
			l := links[rng.IntN(len(links))]
			m := scanned(t, oneOf(names), map[string]any{"k": strconv.Itoa(rng.IntN(2)), "l": strconv.Itoa(rng.IntN(2))})
			to, hasTo := m.To()
			n.self.lock() // The inquiry lasts while the lock is held, and must notice the last message's change.
			for repeat := range 5 {
				if repeat == 4 {
					m = scanned(t, string(to), map[string]any{"k": strconv.Itoa(rng.IntN(2)), "l": strconv.Itoa(rng.IntN(2))})
				}
				fresh, _ := n.plans.makePlan(new(conn).inquire(table.Snapshot(), m), l, string(to), hasTo)
				cached := n.plans.find(l, m)
				if l.isRouted(cached) {
					l.plans.noteRouted(cached, m)
				}
				if got, want := describe(cached, m), describe(fresh, m); got != want {
					for r := range table.Snapshot().Routes() {
						t.Logf("%s --> %s when=%s pick=%v fallback=%v optional=%v", r.Pattern, r.Address, r.When, r.Pick, r.Fallback, r.Optional)
					}
					n.self.release()
					t.Fatalf("seed %d, to %q, target %q:\n got %s\nwant %s", seed, to, l.target, got, want)
				}
			}
			n.self.release()
		}
	}
}

func TestAPlanIsNotSharedWithAnAddressThatALinkRouteTakes(t *testing.T) {
	t.Parallel()
	hop, err := net.Listen("tcp", "127.0.0.1:0") // Nothing is sent, so nothing dials it.
	if err != nil {
		t.Fatal(err)
	}
	defer hop.Close()
	n, table := planningNode(t)
	table.Add("*", "link:1")
	table.Add("a/*", "amqp://u$1@"+hop.Addr().String(), routetable.WithMode(routetable.ModeLink))
	l := &inboundLink{conn: n.self}
	n.self.lock()
	defer n.self.release()
	for _, name := range []string{"a/no/user", "a/no/user", "a/1"} {
		if p := n.plans.find(l, scanned(t, name, nil)); p.hops.receiver != (name != "a/1") {
			t.Errorf("%s leads to %+v", name, p.hops)
		}
	}
}

func TestPredicatesAndWildcardsNeedNoPlanAndNoMemoryPerMessage(t *testing.T) {
	equal := func(table *routetable.Table, pattern string, routes int) {
		for i := range routes {
			table.Add(pattern, "route:out/"+strconv.Itoa(i), routetable.WithWhen(fmt.Sprintf("Property(`k`, `%d`)", i)))
		}
	}
	for _, c := range []struct {
		name, target, to string
		fill             func(*routetable.Table)
		plans            uint64
	}{
		{"one predicate on a target", "A", "", func(x *routetable.Table) { equal(x, "A", 1) }, 2},
		{"many predicates on a wildcard", "", "dev/%d/t", func(x *routetable.Table) { equal(x, "dev/%/t", 100) }, 4},
		{"a wildcard to one name", "", "dev/%d/t", func(x *routetable.Table) { x.Add("dev/%/t", "route:out/x") }, 1},
		{"a wildcard to captured names", "", "dev/%d/t", func(x *routetable.Table) { x.Add("dev/%/t", "route:out/$1") }, 1},
		{"addresses without a route, on a link with a target", "out/x", "dev/%d/t", func(*routetable.Table) {}, 1},
		{"addresses without a route", "", "dev/%d/t", func(*routetable.Table) {}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, table := planningNode(t)
			table.Add("out/%", "link:1")
			c.fill(table)
			l := &inboundLink{conn: n.self, target: c.target, hasTarget: c.target != ""}
			var messages []*Message
			for i := range 500 {
				messages = append(messages, scanned(t, strings.Replace(c.to, "%d", strconv.Itoa(i), 1), map[string]any{"k": strconv.Itoa(i % 4)}))
			}
			n.self.lock()
			defer n.self.release()
			find := func() {
				m := messages[0]
				if p := n.plans.find(l, m); l.isRouted(p) {
					l.plans.noteRouted(p, m)
				}
				messages = messages[1:]
			}
			for range 99 {
				find()
			}
			if allocations := testing.AllocsPerRun(400, find); allocations > 0 {
				t.Errorf("%v allocations for each message", allocations)
			}
			if got := n.stats.count.plans.Load(); got != c.plans {
				t.Errorf("%d plans were made, want %d", got, c.plans)
			}
		})
	}
}
