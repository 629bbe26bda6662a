package messenger_test

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

var tableSeeds = flag.Int("table-seeds", generatedTables, "the number of generated tables that are compared")

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// generateTable returns a few groups of routes. The names x, y and z lead only to later ones, so the
// only circles are those of a route that matches its own result.
func generateTable(random *rand.Rand) string {
	var table strings.Builder
	for _, name := range []string{"A", "B", "C"} {
		fmt.Fprintf(&table, "probe --> @%s/probe\n", name)
	}
	table.WriteString("void --> null\n")
	balance := oneOf(random, "hash", "hash ; hash-key=JMSXGroupID", "round-robin")
	written := map[string]bool{}
	for range 3 + random.IntN(6) {
		level := oneOf(random, 0, 0, 1, 1, 2)
		name := "xyz"[level : level+1]
		pattern := name + oneOf(random, "/1", "/*", "/*", "/%", "/v2/*", "*")
		addresses := []string{"@A/q", "@B/q", "@C/q", "@A/r", "@B/$0", "null", "route:void"}
		for _, later := range "xyz"[level+1:] {
			addresses = append(addresses, fmt.Sprintf("route:%c/1", later), fmt.Sprintf("route:%c/2", later))
		}
		if pattern == name+"/*" {
			addresses = append(addresses, "@A/$1", "@C/$1", "route:"+name+"/v2/$1", "route:"+name+"/2", "route:$1")
		}
		group := oneOf(random, "", " ; pick=first", " ; pick=any ; balance="+balance) + oneOf(random, "", "", "", " ; fallback")
		for range 1 + random.IntN(3) {
			route := pattern + " --> " + oneOf(random, addresses...)
			if !written[route] {
				written[route] = true
				column := oneOf(random, "", "", "", " ; optional", " ; order=1", " ; weight=3")
				fmt.Fprintln(&table, route+group+column)
			}
		}
	}
	return table.String()
}

// comparison is one table at a router and in a messenger.
type comparison struct {
	*world
	table             *routetable.Table
	node              *dataplane.Node
	viaRouter, direct *messenger.Messenger
	down              []string // the URLs of the brokers that are stopped
}

func newComparison(w *world, routes string, mode routetable.MatchMode) *comparison {
	c := &comparison{world: w, table: routetable.New(), direct: w.messenger(routes)}
	w.load(c.table, routes)
	for _, table := range []*routetable.Table{c.table, c.direct.Routes()} {
		_, err := table.SetMatch(mode)
		must(w.t, err)
	}
	var err error
	// Put sends to the names that have a route, and reports the others. A strict router would send to none.
	c.node, err = dataplane.NewNode(c.table, dataplane.Options{LenientFanOut: true, Network: &w.network, Log: slog.New(slog.DiscardHandler)})
	must(w.t, err)
	w.t.Cleanup(func() { c.node.Stop(within(w.t)) })
	address, err := c.node.Listen("127.0.0.1:0")
	must(w.t, err)
	c.viaRouter = w.messenger(fmt.Sprint("* --> amqp://", address))
	return c
}

// deliver sends a message, and returns the URL of each copy that has arrived, sorted.
func (c *comparison) deliver(m *messenger.Messenger, address, key string) (arrived []string) {
	if _, err := m.Put(within(c.t), &messenger.Message{Address: address, GroupID: key}); !errors.Is(err, messenger.ErrNoRoute) {
		must(c.t, err)
	}
	time.Sleep(time.Millisecond) // A table is done before waiting copies choose again, after 0.5 s.
	synctest.Wait()
	for name := range c.brokers {
		c.at(name, func(b *broker) {
			for queue, q := range b.queues {
				for range q.waiting {
					arrived = append(arrived, expand("@"+name+"/"+queue))
				}
				q.waiting = nil
			}
		})
	}
	slices.Sort(arrived)
	return arrived
}

// explain returns the running hops that the next message must reach, and those that optional routes
// may add. An explanation does not say which optional routes behind a name are chosen.
func (c *comparison) explain(address, key string) (required, optional []string) {
	x := c.table.Snapshot().Explain(address, "", predicate.PropertiesOf(map[string]any{"group-id": key}))
	c.node.Choose(x)
	required = x.Next
	for _, m := range x.Matches {
		if *m.Chosen {
			required = append(required, m.Hop)
		}
	}
	table, groups, property := x.Lookup()
	for _, end := range table.Resolve(nil, groups, nil, property) {
		if end.Hop != nil && end.Optional && end.Depth > 0 {
			optional = append(optional, end.Hop.Text)
		}
	}
	return slices.DeleteFunc(required, func(hop string) bool {
		isDown := slices.ContainsFunc(c.down, func(url string) bool { return strings.HasPrefix(hop, url) })
		return isDown || !strings.HasPrefix(hop, "amqp:")
	}), optional
}

// countRotations counts the rotating groups with a choice that an address may pass. Which hops two
// such groups reach together depends on their earlier turns, and not on the table.
func (c *comparison) countRotations(address string) (n int) {
	table := c.table.Snapshot()
	table.Resolve(nil, table.LookupInto(nil, address, nil), func(g *routetable.Group) []routetable.Match {
		if g.Balance == routetable.RoundRobin && len(g.Matches) > 1 {
			n++
		}
		return g.Matches
	}, nil)
	return n
}

func setOf(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// compare checks each message to an address. If a group rotates, it checks all of them as one set.
func (c *comparison) compare(address string, rotates bool) {
	var explained, routed, sent []string
	const messages = 12
	for i := range messages {
		key := fmt.Sprint("key", i)
		required, optional := c.explain(address, key)
		arrived := c.deliver(c.viaRouter, address, key)
		routed = append(routed, arrived...)
		sent = append(sent, c.deliver(c.direct, address, key)...)
		optional = slices.DeleteFunc(optional, func(hop string) bool { return !slices.Contains(arrived, hop) })
		explained = setOf(slices.Concat(explained, required, optional))
		if rotates {
			routed = setOf(routed)
			sent = setOf(sent)
			if i < messages-1 {
				continue
			}
		}
		if !slices.Equal(routed, explained) || !slices.Equal(routed, sent) {
			c.t.Fatalf("%s with %s:\nexplain   %v\nrouter    %v\nmessenger %v", address, key, explained, routed, sent)
		}
		explained = nil
		routed = nil
		sent = nil
	}
}

// The senders learn first which hops are down, since copies that fail over have documented differences.
func TestExplainARouterAndAMessengerAgreeOnGeneratedTables(t *testing.T) {
	for seed := range *tableSeeds {
		inWorld(t, fmt.Sprint(seed), func(t *testing.T, w *world) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			routes := generateTable(random)
			mode := oneOf(random, routetable.MatchAll, routetable.MatchAll, routetable.MatchFirst)
			c := newComparison(w, routes, mode)
			for name := range strings.FieldsSeq(oneOf(random, "", "", "A", "B", "A C")) {
				w.stop(name)
				c.down = append(c.down, expand("@"+name))
			}
			t.Logf("match %v, down %v\n%s", mode, c.down, routes)
			c.deliver(c.viaRouter, "probe", "")
			c.deliver(c.direct, "probe", "")
			for _, address := range []string{"x/1", "x/2", "x/v2/1", "x/v2/v2/1", "x/x/y/1", "y/1", "y/v2/1"} {
				if turns := c.countRotations(address); turns <= 1 {
					c.compare(address, turns == 1)
				}
			}
		})
	}
}
