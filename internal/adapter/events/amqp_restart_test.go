package events_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/routetable"
)

// client is a connection to the node with a container id of its own.
type client struct {
	conn    *amqp.Conn
	session *amqp.Session
	gate    *gate
}

// gate is a socket from which nothing is read while mu is held.
type gate struct {
	net.Conn
	mu    sync.Mutex
	reads int
}

func (g *gate) Read(b []byte) (int, error) {
	g.mu.Lock()
	g.reads++
	g.mu.Unlock()
	return g.Conn.Read(b)
}

func (n *node) dial(container string) *client {
	n.t.Helper()
	nc, err := net.Dial("tcp", n.address)
	if err != nil {
		n.t.Fatal(err)
	}
	c := &client{gate: &gate{Conn: nc}}
	if c.conn, err = amqp.NewConn(n.t.Context(), c.gate, &amqp.ConnOptions{ContainerID: container}); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { nc.Close(); c.conn.Close() })
	if c.session, err = c.conn.NewSession(n.t.Context(), nil); err != nil {
		n.t.Fatal(err)
	}
	return c
}

// follow attaches a receiver of event:req/T by name, from "restart".
func (n *node) follow(c *client, name string, unsettled bool) *amqp.Receiver {
	n.t.Helper()
	o := &amqp.ReceiverOptions{Name: name, Credit: 100, Properties: map[string]any{"from_time": "restart"}}
	if unsettled {
		o.RequestedSenderSettleMode = amqp.SenderSettleModeUnsettled.Ptr()
	}
	r, err := c.session.NewReceiver(n.t.Context(), "event:req/T", o)
	if err != nil {
		n.t.Fatal(err)
	}
	return r
}

func (n *node) put(ids ...string) {
	n.t.Helper()
	for _, id := range ids {
		if err := n.send("event:req/T", fmt.Sprintf(`{"id":"%s"}`, id)); err != nil {
			n.t.Fatal(err)
		}
	}
}

// awaitNoReceiver waits until no row leads to a link.
func (n *node) awaitNoReceiver() {
	changed := make(chan struct{}, 1)
	defer n.table.OnChange(func(routetable.Change) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	toLink := func(r *routetable.Route) bool { return strings.HasPrefix(r.Address, "link:") }
	for slices.ContainsFunc(slices.Collect(n.table.Snapshot().Routes()), toLink) {
		<-changed
	}
}

// A receiver that comes back goes on where its link went, however that was.
func TestAReceiverComesBackByRestart(t *testing.T) {
	for name, c := range map[string]struct {
		goes      func(*testing.T, *client, *amqp.Receiver)
		unsettled bool
		container string // that it comes back by
		link      string
		want      string
	}{
		"by a detach": {
			goes: func(t *testing.T, _ *client, r *amqp.Receiver) {
				if err := r.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
			}, container: "shop", link: "orders", want: "3* 4* live",
		},
		"by a close":                   {goes: func(_ *testing.T, c *client, _ *amqp.Receiver) { c.conn.Close() }, container: "shop", link: "orders", want: "3* 4* live"},
		"by a broken connection":       {goes: func(_ *testing.T, c *client, _ *amqp.Receiver) { c.gate.Close() }, container: "shop", link: "orders", want: "3* 4* live"},
		"with what it has not settled": {goes: func(_ *testing.T, c *client, _ *amqp.Receiver) { c.gate.Close() }, unsettled: true, container: "shop", link: "orders", want: "2* 3* 4* live"},
		"by another link":              {goes: func(_ *testing.T, c *client, _ *amqp.Receiver) { c.conn.Close() }, container: "shop", link: "returns", want: "1* 2* 3* 4* live"},
		"as another container":         {goes: func(_ *testing.T, c *client, _ *amqp.Receiver) { c.conn.Close() }, container: "mall", link: "orders", want: "1* 2* 3* 4* live"},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t)
			first := n.dial("shop")
			r := n.follow(first, "orders", c.unsettled)
			n.put("1", "2")
			n.wants(r, "1") // and settled
			if m, err := r.Receive(t.Context(), nil); err != nil || !strings.Contains(string(m.GetData()), `"2"`) {
				t.Fatalf("%v, %v", m, err)
			}
			c.goes(t, first, r)
			n.awaitNoReceiver() // until the node knows, what the socket takes counts as handed over
			n.put("3", "4")
			back := n.follow(n.dial(c.container), c.link, false)
			n.put("live")
			n.wants(back, c.want)
		})
	}
}

// A connection that is dead, and not known to be, does not keep its receiver from coming back.
func TestAReceiverComesBackWhileItsLinkIsThere(t *testing.T) {
	n := startNode(t)
	r := n.follow(n.dial("shop"), "orders", false)
	n.put("1")
	n.wants(r, "1")
	back := n.follow(n.dial("shop"), "orders", false)
	n.put("2")
	n.wants(back, "2")
	_, err := r.Receive(t.Context(), nil)
	if le, ok := errors.AsType[*amqp.LinkError](err); !ok || le.RemoteErr == nil || le.RemoteErr.Condition != amqp.ErrCondStolen {
		t.Errorf("the first: %v", err)
	}
}

// A receiver that asks for unsettled events, and comes and goes while they flow, misses none of them.
func TestARestartHasNoGap(t *testing.T) {
	n := startNode(t)
	c := n.component(`{"op":"hello","name":"C"}`)
	const total = 3000
	defer flow(c, total)()
	next := 0
	for round := 0; next < total; round++ {
		shop := n.dial("shop")
		r := n.follow(shop, "orders", true)
		for range 100 {
			var e got
			m, err := r.Receive(t.Context(), nil)
			if err != nil {
				t.Fatalf("round %d: receive: %v", round, err)
			}
			if err := json.Unmarshal(m.GetData(), &e); err != nil {
				t.Fatalf("round %d: decode %q: %v", round, m.GetData(), err)
			}
			var id int
			if fmt.Sscan(e.ID, &id); id > next {
				t.Fatalf("round %d: got %d, want %d", round, id, next)
			}
			if err := r.AcceptMessage(t.Context(), m); err != nil {
				t.Fatal(err)
			}
			if next = max(next, id+1); next == total {
				break
			}
		}
		switch round % 3 {
		case 0:
			r.Close(t.Context())
		case 1:
			shop.conn.Close()
		case 2:
			shop.gate.Close()
		}
	}
}
