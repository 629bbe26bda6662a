package events_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/adapter/memberlinks"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/members"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// cluster is three members, which link their event routers by themselves.
type cluster struct {
	t    *testing.T
	list members.Cluster
	all  [3]*node
}

func startCluster(t *testing.T) *cluster {
	t.Parallel()
	x := &cluster{t: t}
	for i := range x.all {
		x.start(i)
	}
	return x
}

func (x *cluster) start(i int) {
	name := fmt.Sprint("m", i)
	o := dataplane.Options{Name: name, ID: fmt.Sprintf("%016x", i+1)}
	x.all[i] = startNodeAfter(x.t, o, events.Options{InCluster: true}, func(n *node) {
		x.list.Add(x.t, n.forwarder, memberlinks.Options{Self: name, SetNodes: n.events.SetMembers, Protocols: []memberlinks.Protocol{
			{Name: "events", IsWanted: true, Serve: n.events.ServeMember, IsLinked: n.events.IsLinked},
		}})
	})
	x.all[i].until("the members are linked", x.list.IsLinked)
}

// shareBroker gives all members one route from the type T to a broker.
func (x *cluster) shareBroker() (accept func()) {
	accept = x.all[0].routeToBroker()
	for route := range x.all[0].table.Snapshot().Routes() {
		for _, n := range x.all[1:] {
			if strings.HasPrefix(route.Address, "amqp:") {
				n.table.Add(route.Pattern, route.Address)
			}
		}
	}
	return accept
}

// brokerCopies counts the messages that the members have routed to the broker.
func (x *cluster) brokerCopies() (copies uint64) {
	for _, n := range x.all {
		for route := range n.table.Snapshot().Routes() {
			if strings.HasPrefix(route.Address, "amqp:") {
				copies += n.forwarder.RowCounters(route).Copied
			}
		}
	}
	return copies
}

// routesFrom counts the routes whose origin has a prefix.
func (n *node) routesFrom(origin string) (count int) {
	for route := range n.table.Snapshot().Routes() {
		if strings.HasPrefix(route.Origin, origin) {
			count++
		}
	}
	return count
}

func (n *node) wantEvent(c *websocket.Conn, id any) {
	n.t.Helper()
	if got := n.read(c); !strings.Contains(got, fmt.Sprintf(`"id":"%v"`, id)) {
		n.t.Fatalf("got %s, and event %v is due", got, id)
	}
}

func numberedEvent(id any) string {
	return fmt.Sprintf(`{"op":"event","id":"%v","type":"T","ref":1}`, id)
}

func TestAnEventAtAnyMemberReachesEachSubscriberAndTheBrokerOnce(t *testing.T) {
	x := startCluster(t)
	web := httptest.NewServer(x.all[1].events.LinkHandler())
	defer web.Close()
	for _, n := range x.all { // A configured link doubles nothing.
		n.events.Dial(events.Link{URL: "ws" + strings.TrimPrefix(web.URL, "http")})
	}
	accept := x.shareBroker()
	var components []*websocket.Conn
	var receivers []*amqp.Receiver
	for _, n := range x.all {
		components = append(components, n.component(`{"op":"hello","name":"sub"}`, subscribeToT))
		receivers = append(receivers, n.receiver("event:req/T"))
	}
	for id, from := range x.all {
		say(from.component(`{"op":"hello","name":"pub"}`), numberedEvent(id))
		accept()
		for i, n := range x.all {
			n.wantEvent(components[i], id)
			if got := n.receive(receivers[i]).Properties.MessageID; got != fmt.Sprint(id) {
				t.Fatalf("receiver %d gets %v, and %d is due", i, got, id)
			}
		}
	}
	if got := x.brokerCopies(); got != 3 {
		t.Errorf("the broker has %d copies of 3 events", got)
	}
	x.all[1].until("the link to itself is ignored", func() bool { return strings.Contains(x.all[1].log.String(), "itself is ignored") })
}

func TestAnEventWithASubscriberAtAnotherMemberIsNotUnrouted(t *testing.T) {
	x := startCluster(t)
	near, far := x.all[0], x.all[1]
	sub := far.component(`{"op":"hello","name":"sub"}`, subscribeToT)
	near.until("the subscriber is a route", func() bool { return near.routesFrom("event:@") > 0 })
	near.component(`{"op":"hello","name":"pub"}`, `{"op":"event","id":"0","type":"U","ref":1}`, numberedEvent(1))
	far.wantEvent(sub, 1)
	if here, there := near.events.Unrouted(), far.events.Unrouted(); len(here) != 1 || here[0].Type != "U" || len(there) > 0 {
		t.Errorf("unrouted are %v and %v", here, there)
	}
}

func TestOneConsumerOfTheClusterGetsAnEvent(t *testing.T) {
	x := startCluster(t)
	taken := make(chan any, 100)
	for _, n := range x.all[1:] {
		r, err := n.session.NewReceiver(t.Context(), "event:req/T", &amqp.ReceiverOptions{Credit: 20, SourceCapabilities: []string{"queue"}})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for m, err := r.Receive(t.Context(), nil); err == nil; m, err = r.Receive(t.Context(), nil) {
				taken <- m.Properties.MessageID
			}
		}()
	}
	near := x.all[0]
	near.until("the consumers are routes", func() bool { return near.routesFrom("member:") == 2 })
	pub := near.component(`{"op":"hello","name":"pub"}`)
	for id := range 10 {
		say(pub, numberedEvent(id))
		select {
		case got := <-taken:
			if got != fmt.Sprint(id) {
				t.Fatalf("got %v, and %d is due", got, id)
			}
		case <-near.grace.Done():
			t.Fatalf("nobody takes event %d", id)
		}
	}
}

func TestOnlyShareableEventsCrossTheEdgeOfACluster(t *testing.T) {
	x, hub := startCluster(t), startNode(t)
	accept := x.shareBroker()
	const subscribeToU = `{"op":"subscribe","type":"U","direction":"request"}`
	outside := hub.component(`{"op":"hello","name":"out"}`, `{"op":"types","ref":0,"shareable":["T","U"]}`, subscribeToT, subscribeToU)
	inside := x.all[2].component(`{"op":"hello","name":"in"}`, shareT, subscribeToT)
	pub := x.all[0].component(`{"op":"hello","name":"pub"}`, `{"op":"event","id":"early","type":"U","ref":1}`)
	for _, n := range x.all[1:] {
		n.linkTo(hub)
	}
	hub.until("the cluster demands T", func() bool { return hub.routesFrom("event:@") == 2 })
	say(pub, `{"op":"event","id":"live","type":"U"}`)
	say(pub, numberedEvent(1))
	hub.wantEvent(outside, 1)
	hub.wantEvent(inside, 1)
	accept()
	say(outside, numberedEvent(2))
	hub.wantEvent(inside, 2)
	accept()
	if got := x.brokerCopies(); got != 2 {
		t.Errorf("the broker has %d copies of 2 events", got)
	}
}

func TestARestartedMemberReplaysItsOwnEarlierEvents(t *testing.T) {
	x := startCluster(t)
	old := x.all[0]
	old.component(`{"op":"hello","name":"pub"}`, numberedEvent(1))
	old.events.Close()
	s, err := old.session.NewSender(t.Context(), "event:req/T", nil)
	if err != nil {
		t.Fatal(err)
	}
	err = s.Send(t.Context(), amqp.NewMessage([]byte(`{"id":"late"}`)), nil)
	if !strings.Contains(fmt.Sprint(err), "fingerpost:released") {
		t.Errorf("a member that has no links any more answers an event with %v", err)
	}
	old.forwarder.Stop(t.Context())
	x.start(0)
	n := x.all[0]
	sub := n.component(`{"op":"hello","name":"sub"}`, `{"op":"subscribe","type":"T","direction":"request","from_time":"restart"}`)
	n.wantEvent(sub, 1)
	x.all[1].component(`{"op":"hello","name":"pub"}`, numberedEvent(2))
	n.wantEvent(sub, 2)
}
