package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/messenger"
	events "github.com/fingerpost/fingerpost/messenger/event"
	"github.com/fingerpost/fingerpost/messenger/relay"
	"github.com/fingerpost/fingerpost/routetable"
)

// eventRig is a router with the components a and b, which subscribe to the types A and B.
type eventRig struct {
	*router
	t        *testing.T
	session  *amqp.Session
	native   *events.Manager
	arrivals chan [2]string // who got an event, and its id
	ends     int            // the number of those who report arrivals
}

func startEventRig(t *testing.T) *eventRig {
	t.Parallel()
	r, page := startEvents(t, "events", "")
	x := &eventRig{router: r, t: t, session: dialGo(t, r.url()), arrivals: make(chan [2]string, 1000), ends: 2}
	for _, name := range []string{"a", "b"} {
		c, err := websocket.Dial(within(t), managerURL(page), websocket.DialOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var reader sync.WaitGroup
		t.Cleanup(func() { c.Close(websocket.Normal, ""); reader.Wait(); c.End(0, "") })
		subscribe := `{"op":"subscribe","direction":"request","from_time":"now","type":%q}`
		for _, frame := range []string{fmt.Sprintf(`{"op":"hello","name":%q}`, name), fmt.Sprintf(subscribe, "End"), fmt.Sprintf(subscribe, strings.ToUpper(name))} {
			c.Lock()
			c.Append(true, []byte(frame))
			c.Flush()
			c.Unlock()
			if _, _, err := c.Next(); err != nil {
				t.Fatal(err)
			}
		}
		reader.Go(func() {
			for m, _, err := c.Next(); err == nil; m, _, err = c.Next() {
				var f heardFrame
				if json.Unmarshal(m.Data, &f) == nil && f.Op == "event" {
					x.arrivals <- [2]string{name, f.ID}
				}
			}
		})
	}
	x.native = newManager(t, page, "sender")
	runManager(t, x.native)
	return x
}

// route adds a route for the events of a type. The flags are separated by spaces.
func (x *eventRig) route(typ, address, flags string, more ...string) {
	x.t.Helper()
	x.ctl(x.t, append(append([]string{"add", "event:req/" + typ, address}, strings.Fields(flags)...), more...)...)
}

func (x *eventRig) put(typ, id, data string) {
	x.t.Helper()
	if _, err := x.native.Put(within(x.t), &events.Event{ID: id, Type: typ, Data: json.RawMessage(data)}); err != nil {
		x.t.Fatal(err)
	}
}

func (x *eventRig) send(address, id string, properties map[string]any) {
	x.t.Helper()
	sender, err := x.session.NewSender(within(x.t), address, nil)
	if err != nil {
		x.t.Fatal(err)
	}
	defer sender.Close(within(x.t))
	m := &amqp.Message{Data: [][]byte{fmt.Appendf(nil, `{"id":%q}`, id)}, ApplicationProperties: properties}
	if err := sender.Send(within(x.t), m, nil); err != nil {
		x.t.Fatalf("%s to %s: %v", id, address, err)
	}
}

// arrived returns who got each event since the last call. Events have one order, so an event of the
// type End arrives behind all others.
func (x *eventRig) arrived() (by map[string]string, counts map[string]int) {
	x.t.Helper()
	x.put("End", "end", "null")
	by, counts = map[string]string{}, map[string]int{}
	for ends := 0; ends < x.ends; {
		select {
		case a := <-x.arrivals:
			if a[1] == "end" {
				ends++
			} else {
				by[a[1]] += a[0]
				counts[a[0]]++
			}
		case <-time.After(patience):
			x.t.Fatalf("the last event is missing after %v", by)
		}
	}
	return by, counts
}

// expectShares sends ten native events and ten over AMQP.
func (x *eventRig) expectShares(typ string, want map[string]int) {
	x.t.Helper()
	for i := range 10 {
		x.put(typ, fmt.Sprint("n", i), "null")
		x.send("event:req/"+typ, fmt.Sprint("a", i), nil)
	}
	if by, got := x.arrived(); !maps.Equal(got, want) || len(by) != 20 {
		x.t.Errorf("%s: got %v, want %v: %v", typ, got, want, by)
	}
}

// chosen returns the addresses of the routes that explain marks as chosen.
func (r *router) chosen(t *testing.T, args ...string) string {
	t.Helper()
	var x struct {
		Matches []struct {
			Address          string
			Chosen, Optional bool
		}
	}
	if err := json.Unmarshal([]byte(r.ctl(t, append([]string{"explain", "-o", "json"}, args...)...)), &x); err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, m := range x.Matches {
		if m.Chosen && !m.Optional {
			all = append(all, m.Address)
		}
	}
	return strings.Join(all, " ")
}

func TestEventRoutesObeyPickAndBalance(t *testing.T) {
	x := startEventRig(t)
	for typ, c := range map[string]struct {
		a, b string
		want map[string]int
	}{
		"Turns":   {"--pick any --balance round-robin", "--pick any", map[string]int{"a": 10, "b": 10}},
		"Weights": {"--pick any --balance weighted --weight 1", "--pick any --weight 9", map[string]int{"a": 2, "b": 18}},
		"Order":   {"--pick any --order 1", "--pick any", map[string]int{"b": 20}},
		"First":   {"--pick first", "--pick first", map[string]int{"a": 20}},
	} {
		x.route(typ, "event-conn:a", c.a)
		x.route(typ, "event-conn:b", c.b)
		x.expectShares(typ, c.want)
		x.route(typ+"ByName", "event:req/A", c.a)
		x.route(typ+"ByName", "event:req/B", c.b)
		x.expectShares(typ+"ByName", c.want)
	}
	for _, address := range []string{"event-conn:absent", "event:req/Unsubscribed", "event:req/B"} {
		x.route("Standby", address, "--pick first")
	}
	x.expectShares("Standby", map[string]int{"b": 20})
	if got := x.chosen(t, "event:req/Standby"); got != "event:req/B" {
		t.Errorf("explain chose %q", got)
	}
}

func TestAComponentAndAnAMQPReceiverShareOneGroup(t *testing.T) {
	x := startEventRig(t)
	receiver, err := x.session.NewReceiver(within(t), "work", &amqp.ReceiverOptions{Credit: 100})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for m, err := receiver.Receive(t.Context(), nil); err == nil; m, err = receiver.Receive(t.Context(), nil) {
			var e events.Event
			json.Unmarshal(m.GetData(), &e)
			x.arrivals <- [2]string{"r", e.ID}
		}
	}()
	x.ends++
	x.route("End", "route:work", "")
	x.route("T", "event-conn:a", "--pick any --balance weighted --weight 1")
	x.route("T", "route:work", "--pick any --weight 3")
	x.expectShares("T", map[string]int{"a": 5, "r": 15})
}

func TestEventRoutesHashAsExplainSays(t *testing.T) {
	x := startEventRig(t)
	for typ, key := range map[string]string{"Sent": "user", "Native": "data.user"} {
		x.route(typ, "event-conn:a", "--pick any --balance hash --hash-key "+key)
		x.route(typ, "event-conn:b", "--pick any")
	}
	for i := range 8 {
		user := fmt.Sprint("u", i)
		x.send("event:req/Sent", "sent-"+user, map[string]any{"user": user})
		x.put("Native", "native-"+user, fmt.Sprintf(`{"user":%q}`, user))
	}
	by, counts := x.arrived()
	for i := range 8 {
		user := fmt.Sprint("u", i)
		want := strings.TrimPrefix(x.chosen(t, "event:req/Sent", "--property", "user="+user), "event-conn:")
		if by["sent-"+user] != want || by["native-"+user] != want {
			t.Errorf("explain chose %q for %s, but: %v", want, user, by)
		}
	}
	if len(counts) != 2 {
		t.Errorf("all keys went one way: %v", counts)
	}
}

func TestEventRoutesWithWhenFire(t *testing.T) {
	x := startEventRig(t)
	x.route("T", "event-conn:a", "--when", "Property(`region`, `eu`) || Property(`data.size`, `7`)")
	x.route("T", "event:req/B", "--fallback")
	x.route("U", "event:req/A", "--when", "Property(`message-id`, `wanted`)")
	x.send("event:req/T", "eu", map[string]any{"region": "eu"})
	x.send("event:req/T", "us", map[string]any{"region": "us"})
	x.send("event:req/T", "eu again", map[string]any{"region": "eu"})
	x.put("T", "seven", `{"size":7}`)
	x.put("T", "nested", `{"size":[7],"region":"eu"}`)
	x.put("U", "wanted", "null")
	x.put("U", "unwanted", "null")
	want := map[string]string{"eu": "a", "us": "b", "eu again": "a", "seven": "a", "nested": "b", "wanted": "a"}
	if got, _ := x.arrived(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	// An event that no predicate takes is accepted and counted, as a message to a topic is.
	x.ctl(t, "add", "topic:t", "null", "--when", "Property(`region`, `eu`)")
	x.send("topic:t", "1", nil)
	x.send("event:req/U", "2", nil)
	x.route("V", "event-conn:absent", "") // So is one whose component is not connected.
	x.send("event:req/V", "3", nil)
	unrouted := x.ctl(t, "unrouted")
	for address, want := range map[string]bool{"event:req/V": true, "event:req/U": true, "topic:t": true, "event:req/T": false} {
		if got := strings.Contains(unrouted, address); got != want {
			t.Errorf("unrouted lists %s: %v, want %v:\n%s", address, got, want, unrouted)
		}
	}
}

// The router, explain and the library have the same routes to three listeners.
func TestRouterExplainAndLibraryChooseAlike(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "router", "")
	open := func() *messenger.Messenger {
		m, err := messenger.New(messenger.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close(within(t)) })
		return m
	}
	direct, viaRouter := open(), open()
	if _, err := viaRouter.Routes().Add("*", r.addr); err != nil {
		t.Fatal(err)
	}
	balances := []routetable.Balance{routetable.Hash, routetable.RoundRobin, routetable.Weighted}
	arrivals := make(chan string, 10)
	for i := range 3 {
		m := open()
		listener, err := m.Listen(within(t), "amqp://~127.0.0.1:0", nil)
		if err != nil {
			t.Fatal(err)
		}
		address := "amqp://" + listener.Addr().String()
		go func() {
			for d, err := m.Get(t.Context()); err == nil; d, err = m.Get(t.Context()) {
				arrivals <- address
				d.Accept()
			}
		}()
		for _, b := range balances {
			r.ctl(t, "add", b.String(), address, "--pick", "any", "--balance", b.String(), "--weight", fmt.Sprint(i+1))
			_, err := direct.Routes().Add(b.String(), address, routetable.WithPick(routetable.PickAny), routetable.WithBalance(b), routetable.WithWeight(i+1))
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	r.ctl(t, "add", "alias", "route:"+routetable.Hash.String())
	put := func(m *messenger.Messenger, to, key string) string {
		tracker, err := m.Put(within(t), &messenger.Message{Address: to, GroupID: key})
		if err != nil {
			t.Fatal(err)
		}
		if o, err := tracker.Wait(within(t)); err != nil || o.State != messenger.Accepted {
			t.Fatal(o, err)
		}
		return <-arrivals
	}
	for i := range 6 {
		for _, b := range balances {
			key := fmt.Sprint("k", i)
			explained := r.chosen(t, b.String(), "--property", "group-id="+key)
			if routed, library := put(viaRouter, b.String(), key), put(direct, b.String(), key); routed != explained || routed != library {
				t.Errorf("%s, message %d: the router took %s, explain %s, the library %s", b, i, routed, explained, library)
			}
		}
		key := fmt.Sprint("k", i)
		if got, want := r.ctl(t, "explain", "alias", "--property", "group-id="+key), put(viaRouter, "alias", key); !strings.Contains(got, "next message: "+want+"\n") {
			t.Errorf("through a name, the router took %s:\n%s", want, got)
		}
	}
}

// The servers answer with their name and the number of body parts that they got.
func TestRelayRoutesObeyBalanceAndWhen(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	for _, name := range []string{"a", "b"} {
		_, err := r.client(t, "server", relay.Options{}).Serve(within(t), "echo", func(_ context.Context, q *relay.Request) error {
			parts := 0
			for range q.Body() {
				parts++
			}
			return q.Respond(relay.String(fmt.Sprint(name, parts)))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	var serves []string
	for field := range strings.FieldsSeq(r.ctl(t, "list", "--pattern", "relay:acme/echo")) {
		if name, ok := strings.CutPrefix(field, "relay-conn:"); ok {
			serves = append(serves, name)
		}
	}
	add := func(server int, flags ...string) {
		r.ctl(t, append([]string{"add", "relay:acme/echo", "relay-conn:" + serves[server], "--pick", "any", "--order", "-1"}, flags...)...)
	}
	client := r.client(t, "client", relay.Options{})
	expect := func(want map[string]int) {
		t.Helper()
		got := map[string]int{}
		for range 8 {
			response, err := client.Request(within(t), "echo", nil, relay.Parts(relay.String("1"), relay.String("2"), relay.String("3")))
			if err != nil {
				t.Fatal(err)
			}
			got[strings.Trim(string(response.Head), `"`)]++
			response.Close()
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	expect(map[string]int{"a3": 8})
	add(1, "--balance", "weighted", "--weight", "3", "--when", "!Property(`absent`, `x`)")
	expect(map[string]int{"b3": 8})
	add(0, "--weight", "1")
	expect(map[string]int{"a3": 2, "b3": 6})
	r.ctl(t, "set", "relay:acme/echo", "relay-conn:"+serves[0], "--selector", "JMSMessageID LIKE '_%' AND JMSPriority = 4")
	r.ctl(t, "set", "relay:acme/echo", "relay-conn:"+serves[1], "--selector", "JMSMessageID IS NULL")
	expect(map[string]int{"a3": 8})
}
