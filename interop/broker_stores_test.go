//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// storeTimeout is the delivery timeout of the routers that a broker sends to.
const storeTimeout = time.Second

// storeSite is a router to which a broker forwards the messages of one queue.
type storeSite struct {
	*plainSite
	name    string // of its trouble
	address string // the target of the broker's link

	enqueue func(*amqp.Message)
	pending []*sentMessage
}

// storeTroubles each begin a trouble and put messages into the broker's queue. They return the trouble's end.
var storeTroubles = map[string]func(s *storeSite) (end func()){
	"a late receiver": func(s *storeSite) func() {
		s.put(s.address)
		return func() { s.attach(s.address, acceptIt) }
	},
	"a hop returns": func(s *storeSite) func() {
		addr := s.loseHop()
		s.put("hop")
		return func() { s.listenOn("hop", addr) }
	},
	"an edit replaces a dead hop": func(s *storeSite) func() {
		s.loseHop()
		s.put("new hop")
		return func() { s.ctl(s.t, "replace", s.address, s.listen("new hop").url("in")) }
	},
	"a worker stops with unsettled jobs": func(s *storeSite) func() {
		session := dialGo(s.t, s.url())
		worker, err := session.NewReceiver(within(s.t), s.address, &amqp.ReceiverOptions{Credit: 3})
		if err != nil {
			s.t.Fatal(err)
		}
		s.put(s.address)
		for range 3 {
			if _, err := worker.Receive(within(s.t), nil); err != nil {
				s.t.Fatal(err)
			}
		}
		session.Close(within(s.t))
		return func() { s.attach(s.address, acceptIt) }
	},
	"a late receiver behind a second router": func(s *storeSite) func() {
		other := startSiteWithTimeout(s.t, "second", storeTimeout)
		s.ctl(s.t, "add", s.address, other.url())
		s.put(s.address)
		return func() { s.attachAt(other, s.address) }
	},
}

// A broker that forwards its queue to a router copes badly with a failure. A shovel leaves the message
// unacknowledged, and Artemis moves it to its DLQ. So a router that fails to recognise either fails here.
func TestASenderWithAStoreOutlastsTheTimeout(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(*testing.T, []*storeSite) (countLeft func() int){
		"a shovel from AMQP 1.0":      connectShovels("amqp10"),
		"a shovel from AMQP 0-9-1":    connectShovels("amqp091"),
		"Artemis's broker connection": connectArtemis,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var sites []*storeSite
			for i, trouble := range sortedKeys(storeTroubles) {
				address := fmt.Sprint("app.jobs", i) // Artemis has a DLQ for app.#.
				sites = append(sites, &storeSite{plainSite: startSiteWithTimeout(t, address, storeTimeout), name: trouble, address: address})
			}
			countLeft := connect(t, sites)

			var ends []func()
			for _, s := range sites {
				ends = append(ends, storeTroubles[s.name](s))
			}
			pause(t.Context(), 4*storeTimeout) // The troubles outlast the timeout.
			for _, end := range ends {
				end()
			}
			for _, s := range sites {
				s.wantDelivered(s.pending)
			}
			eventually(t, "the broker holds no message, in any state", func() bool { return countLeft() == 0 })
			for _, s := range sites {
				s.wantNoRepeats()
			}
		})
	}
}

// The shovel of RabbitMQ 3 has another product name than that of RabbitMQ 4. If the router rejected
// its messages, it would drop them, or send them again without a pause.
func TestAShovelOfRabbitMQ3OutlastsItsOnlyWorker(t *testing.T) {
	t.Parallel()
	shovels := []struct {
		queue, protocol string
		arguments       map[string]any
	}{
		{"by-amqp10", "amqp10", map[string]any{"x-queue-type": "classic"}},
		{"quorum", "amqp091", map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 3}},
		{"classic", "amqp091", map[string]any{"x-queue-type": "classic"}},
	}
	b := startRabbit(t, func(r *brokers.Rabbit) {
		r.IsVersion3 = true
		r.Queues = map[string]map[string]any{}
		for _, shovel := range shovels {
			r.Queues[shovel.queue] = shovel.arguments
		}
	})
	for _, shovel := range shovels {
		t.Run(shovel.queue, func(t *testing.T) { // These run in turn, since rabbitmqctl has only one port.
			q := &rabbitQueue{rabbit: b, vhost: "/", name: shovel.queue}
			sender := attachSender(t, b.session(t, q.vhost), q.address())
			s := &storeSite{plainSite: startSiteWithTimeout(t, q.name, storeTimeout), name: q.name, address: "jobs"}
			s.enqueue = func(m *amqp.Message) { wantOutcome(t, sender, m, "accepted") }
			leave := s.attach(s.address, acceptIt)
			b.shovel(t, shovel.protocol, q, s.router, s.address)
			s.put(s.address)
			s.wantDelivered(s.pending)
			eventually(t, "the worker has answered", func() bool { return s.inboundLink(s.address).InFlight == 0 })
			leave()

			s.put(s.address)
			pause(t.Context(), 4*storeTimeout) // The worker's absence outlasts the wait for a route.
			s.attach(s.address, acceptIt)
			s.wantDelivered(s.pending)
			eventually(t, "the queue is empty", func() bool { return b.countMessages(t, []string{q.name}) == 0 })
			if got := s.inboundLink(s.address).Messages; got != len(s.pending) {
				t.Errorf("the shovel has made %d transfers for %d messages", got, len(s.pending))
			}
			s.wantNoRepeats()
		})
	}
}

// A shovel that lacks credit for a prefetched message restarts every 20 s, and each restart counts as a redelivery.
func TestAShovelsQueueDiscardsNothingWhileItsMessagesWait(t *testing.T) {
	t.Parallel()
	const (
		prefetch = 1000
		outage   = 130 * time.Second // enough restarts for the delivery limit
	)
	cases := []struct {
		queue, protocol string
		messages        int
		hasDeadHop      bool
	}{
		{"late-worker", "amqp091", 10, false},
		{"late-worker-by-amqp10", "amqp10", 10, false},
		{"backlog", "amqp091", 1500, false},
		{"dead-hop", "amqp091", 1500, true},
	}
	for _, version := range []int{3, 4} {
		t.Run(fmt.Sprint("RabbitMQ ", version), func(t *testing.T) {
			t.Parallel()
			b := startRabbit(t, func(r *brokers.Rabbit) {
				r.IsVersion3 = version == 3
				r.Queues = map[string]map[string]any{}
				for _, c := range cases {
					r.Queues[c.queue] = map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 3}
				}
			})
			s := newPlainSite(t)
			s.router = startRouter(t, "router", "")
			for _, c := range cases {
				q := &rabbitQueue{rabbit: b, vhost: "/", name: c.queue}
				sender := attachSender(t, b.session(t, q.vhost), q.address())
				for i := range c.messages {
					wantOutcome(t, sender, messageWithID(fmt.Sprint(i)), "accepted")
				}
				if c.hasDeadHop {
					s.ctl(t, "add", c.queue, "amqp://"+steadyAddr()+"/q")
				}
				b.shovel(t, c.protocol, q, s.router, c.queue)
			}
			pause(t.Context(), outage)

			for _, c := range cases {
				if got, want := s.inboundLink(c.queue).InFlight, min(c.messages, prefetch); got != want {
					t.Errorf("%s: the router has %d messages, want %d", c.queue, got, want)
				}
				name := c.queue
				if c.hasDeadHop {
					name = "mended"
				}
				worker := attachReceiver(t, dialGo(t, s.url()), name)
				if c.hasDeadHop {
					s.ctl(t, "replace", c.queue, "route:mended")
				}
				got := map[string]bool{}
				for range c.messages {
					m, err := worker.Receive(within(t), nil)
					if err != nil {
						t.Fatalf("%s: after %d of %d messages: %v", c.queue, len(got), c.messages, err)
					}
					worker.AcceptMessage(within(t), m)
					got[gotOf(m).id] = true
				}
				if len(got) != c.messages {
					t.Errorf("%s: got %d different messages, want %d", c.queue, len(got), c.messages)
				}
			}
		})
	}
}

// connectShovels returns a function that gives each site a queue, and a shovel that reads it by a protocol.
func connectShovels(protocol string) func(*testing.T, []*storeSite) func() int {
	return func(t *testing.T, sites []*storeSite) func() int {
		b := sharedRabbit(t)
		var names []string
		for _, s := range sites {
			q := b.queue(t, "classic") // The counts of a quorum queue lag.
			sender := attachSender(t, b.session(t, q.vhost), q.address())
			s.enqueue = func(m *amqp.Message) { wantOutcome(t, sender, m, "accepted") }
			b.shovel(t, protocol, q, s.router, s.address)
			names = append(names, q.name)
		}
		return func() int { return b.countMessages(t, names) }
	}
}

// connectArtemis starts a broker that has a queue and a broker connection for each site.
func connectArtemis(t *testing.T, sites []*storeSite) func() int {
	var connections strings.Builder
	for _, s := range sites {
		fmt.Fprintf(&connections, `<amqp-connection uri="tcp://%s" name=%q><sender address-match=%[2]q/></amqp-connection>`, s.addr, s.address)
	}
	b := startArtemis(t, func(a *brokers.Artemis) {
		a.Settings = "<broker-connections>" + connections.String() + "</broker-connections>"
	})
	queues := []*artemisQueue{b.queue(t, "DLQ")}
	for _, s := range sites {
		s.enqueue = func(m *amqp.Message) { b.put(t, s.address, m) }
		queues = append(queues, b.queue(t, s.address))
	}
	return func() (left int) {
		for _, q := range queues {
			left += q.length(t)
		}
		return left
	}
}

// put adds messages for a destination to the broker's queue, and waits until the router has the first.
func (s *storeSite) put(destination string) {
	s.t.Helper()
	before := s.inboundLink(s.address).Messages
	for range 10 {
		body := fmt.Sprintf("<message %d of %s>", len(s.sent), s.name)
		s.sent[body] = &sentMessage{required: []string{destination}, belief: believesNothing}
		s.pending = append(s.pending, s.sent[body])
		s.enqueue(messageWithID(body))
	}
	eventually(s.t, s.name+": the broker sends", func() bool { return s.inboundLink(s.address).Messages > before })
}

// loseHop routes the site's address to a hop, which takes some messages and then stops. It returns the hop's address.
func (s *storeSite) loseHop() string {
	s.t.Helper()
	hop := s.listen("hop")
	s.ctl(s.t, "add", s.address, hop.url("in"))
	s.put("hop")
	s.wantDelivered(s.pending)
	eventually(s.t, "the hop has answered", func() bool { return s.inboundLink(s.address).InFlight == 0 })
	hop.stop()
	eventually(s.t, "the router has seen the hop go", func() bool { return strings.Contains(s.ctl(s.t, "hops"), "down") })
	return hop.addr
}
