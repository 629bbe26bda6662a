package dataplane_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// sourceCluster is three members and a broker. Each member has a table of its own, so a test decides
// when each learns of the source.
type sourceCluster struct {
	cluster
	t      *testing.T
	cores  []*admin.Core
	broker *queueBroker
}

// startSourceMembers starts the members, and does not introduce them yet.
func startSourceMembers(t *testing.T) *sourceCluster {
	c := &sourceCluster{t: t, broker: startQueueBroker(t)}
	for i := range 3 {
		table := routetable.New()
		core := admin.New(table, admin.Options{})
		n := dataplane.New(core, dataplane.Options{Name: memberName(i), Network: networkOf(t), Memory: 1 << 30})
		t.Cleanup(func() { stopAtOnce(n) })
		addr, err := n.Listen("127.0.0.1:0")
		if err == nil {
			err = n.SetSources(nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		c.cores = append(c.cores, core)
		c.cluster = append(c.cluster, &router{t: t, node: n, table: table, url: "amqp://" + addr.String(), hop: addr.String()})
	}
	return c
}

func startSourceCluster(t *testing.T) *sourceCluster {
	c := startSourceMembers(t)
	c.introduce()
	pass(time.Second)
	return c
}

func stopAtOnce(n *dataplane.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	n.Stop(ctx)
}

// store adds the source to the tables of some members. more holds further JSON fields.
func (c *sourceCluster) store(more string, members ...int) {
	for _, i := range members {
		object := admin.SetObject{Name: "source/in", Text: fmt.Sprintf(`{"url": %q, "to": "jobs"%s}`, c.broker.url, more)}
		if _, err := c.cores[i].Do(admin.Caller{Role: access.RoleOperator}, object); err != nil {
			c.t.Fatal(err)
		}
	}
}

// cutOff lets some members dial a port where no broker listens. The others dial the broker.
func (c *sourceCluster) cutOff(members ...int) {
	nowhere, _ := routetable.ParseHop("amqp://127.0.0.1:1")
	broker, _ := routetable.ParseHop(c.broker.url)
	for i, r := range c.cluster {
		hops := dataplane.Hops{}
		if slices.Contains(members, i) {
			hops.By = map[string]*dataplane.Hop{dataplane.HopKey(broker): {Dial: nowhere}}
		}
		r.node.SetHops(hops)
	}
}

// wantAt checks that the broker has one consumer, and that the given members agree on whose it is.
func (c *sourceCluster) wantAt(runner string, members ...int) {
	c.t.Helper()
	if n := c.broker.attached(); n != 1 {
		c.t.Errorf("the broker has %d consumers, want 1", n)
	}
	for _, i := range members {
		s := c.cluster[i].source()
		if strings.Join(s.RunsAt, ",") != runner || (s.State == "elsewhere") == (memberName(i) == runner) {
			c.t.Errorf("%s says that the source is %s at %v, want it at %s", memberName(i), s.State, s.RunsAt, runner)
		}
	}
}

func TestASourceOfTheTableRunsAtOneMember(t *testing.T) {
	runSimulated(t, "the first by name takes it, and the next when that stops", func(t *testing.T) {
		c := startSourceCluster(t)
		c.store("", 2, 1)
		pass(time.Second) // The first member's table lags a little.
		c.store("", 0)
		pass(time.Minute)
		c.wantAt("a", 0, 1, 2)
		stopAtOnce(c.cluster[0].node)
		pass(3 * time.Second)
		c.wantAt("b", 1, 2)
		if n := c.broker.state().attaches; n != 2 {
			t.Errorf("the broker had %d attaches, want 2", n)
		}
	})
	runSimulated(t, "a member whose table lags loses its turn, and does not take the source back", func(t *testing.T) {
		c := startSourceCluster(t)
		c.store("", 1, 2)
		pass(8 * time.Second)
		c.wantAt("b", 1, 2)
		c.store("", 0)
		pass(time.Minute)
		c.wantAt("b", 0, 1, 2)
	})
	runSimulated(t, "members that each ran it agree on one", func(t *testing.T) {
		c := startSourceMembers(t)
		c.cutOff(0)
		c.store("", 0, 1, 2)
		pass(time.Second)
		c.introduce()
		pass(5 * time.Second)
		c.wantAt("b", 0, 1, 2)
	})
	runSimulated(t, "a member that cannot attach passes after 30 s", func(t *testing.T) {
		c := startSourceCluster(t)
		c.cutOff(0)
		c.store("", 0, 1, 2)
		pass(29 * time.Second)
		if n := c.broker.attached(); n != 0 {
			t.Errorf("before the time, the broker has %d consumers", n)
		}
		pass(6 * time.Second)
		c.wantAt("b", 0, 1, 2)
	})
	runSimulated(t, "an outage stays a problem while the members take turns", func(t *testing.T) {
		c := startSourceCluster(t)
		c.cutOff(0, 1, 2)
		c.store("", 0, 1, 2)
		for range 200 {
			pass(time.Second)
			if s := c.cluster[0].source(); s.State == "elsewhere" {
				t.Fatalf("a reports no trouble: %+v", s)
			}
		}
		c.cutOff(0, 1)
		pass(100 * time.Second)
		c.wantAt("c", 0, 1, 2)
		if n := c.broker.state().attaches; n != 1 {
			t.Errorf("the broker had %d attaches, want 1", n)
		}
	})
	runSimulated(t, "a pinned source stays with its member", func(t *testing.T) {
		c := startSourceCluster(t)
		c.cutOff(1)
		c.store(`, "member": "b"`, 0, 1, 2)
		pass(2 * time.Minute)
		if n := c.broker.state().attaches; n != 0 {
			t.Errorf("the broker had %d attaches, want none", n)
		}
	})
}

// configure puts the source into the configuration of some members, one after the other.
func (c *sourceCluster) configure(members ...int) {
	for _, i := range members {
		c.cluster[i].pull(dataplane.Source{URL: c.broker.url, To: "jobs"})
		pass(100 * time.Millisecond)
	}
}

func TestASourceOfTheConfigurationRunsAtOneMember(t *testing.T) {
	runSimulated(t, "its messages keep their order, and the next member takes over", func(t *testing.T) {
		c := startSourceCluster(t)
		worker := c.cluster[2].recv("jobs", asQueue).accepts()
		c.configure(0, 1, 2)
		jobs := numberedTexts("", 100)
		c.broker.put(jobs[:50]...)
		pass(time.Minute)
		c.wantAt("a", 0, 1, 2)
		stopAtOnce(c.cluster[0].node)
		c.broker.put(jobs[50:]...)
		pass(3 * time.Second)
		c.wantAt("b", 1, 2)
		worker.wantNumbers(t, 0, 100)
		if n := c.broker.state().attaches; n != 2 {
			t.Errorf("the broker had %d attaches, want 2", n)
		}
	})
	runSimulated(t, "members that start together attach once", func(t *testing.T) {
		c := startSourceMembers(t)
		for _, r := range c.cluster {
			r.node.AwaitMembers()
		}
		c.configure(2, 1, 0)
		c.introduce()
		pass(time.Minute)
		c.wantAt("a", 0, 1, 2)
		if n := c.broker.state().attaches; n != 1 {
			t.Errorf("the broker had %d attaches, want 1", n)
		}
	})
	runSimulated(t, "nobody waits for a member that lacks the entry", func(t *testing.T) {
		c := startSourceCluster(t)
		c.configure(1, 2)
		c.wantAt("b", 1, 2)
		stopAtOnce(c.cluster[1].node)
		pass(3 * time.Second)
		c.wantAt("c", 2)
	})
	runSimulated(t, "another takes over when the entry is removed", func(t *testing.T) {
		c := startSourceCluster(t)
		c.configure(0, 2)
		if err := c.cluster[0].node.SetSources(nil); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		c.wantAt("c", 2)
	})
	runSimulated(t, "a member that cannot attach passes, unless no other has the entry", func(t *testing.T) {
		c := startSourceCluster(t)
		c.cutOff(0)
		c.configure(0)
		pass(32 * time.Second)
		if s := c.cluster[0].source(); !slices.Equal(s.RunsAt, []string{"a"}) {
			t.Errorf("the source runs at %v", s.RunsAt)
		}
		c.configure(2)
		pass(35 * time.Second)
		c.wantAt("c", 0, 2)
	})
	runSimulated(t, "entries of one name whose URLs differ are each member's own", func(t *testing.T) {
		c := startSourceCluster(t)
		brokers := []*queueBroker{c.broker, startQueueBroker(t), startQueueBroker(t)}
		c.store("", 0, 1, 2)
		for i, r := range c.cluster {
			r.pull(dataplane.Source{URL: brokers[i].url, To: "jobs"})
		}
		for _, wait := range []time.Duration{time.Second, time.Minute} {
			pass(wait)
			for i, b := range brokers {
				if s := b.state(); b.attached() != 1 || s.attaches != 1 {
					t.Errorf("the broker of %s has %d consumers after %d attaches", memberName(i), b.attached(), s.attaches)
				}
			}
		}
	})
	runSimulated(t, "an entry and a source of the table with its name and URL are one", func(t *testing.T) {
		c := startSourceCluster(t)
		c.store("", 0, 1, 2)
		pass(time.Second)
		c.configure(2)
		pass(time.Minute)
		c.wantAt("a", 0, 1)
	})
}
