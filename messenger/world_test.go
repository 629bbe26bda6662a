package messenger_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// world has the brokers A, B and C on a network in memory, and a simulated clock.
type world struct {
	t       *testing.T
	network memnet.Network
	brokers map[string]*broker
	log     logBuffer
}

var brokerAddresses = map[string]string{"A": "127.0.0.1:7001", "B": "127.0.0.1:7002", "C": "127.0.0.1:7003"}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}

func inWorld(t *testing.T, name string, play func(*testing.T, *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, brokers: map[string]*broker{}}
			for name := range brokerAddresses {
				w.brokers[name] = stoppedBroker(t)
				w.start(name)
			}
			play(t, w)
		})
	})
}

// start starts a broker, which has kept its messages. It has RabbitMQ's name and limits.
func (w *world) start(name string) {
	w.startAs(name, engine.Config{ChannelMax: 63, HandleMax: 255, Properties: wire.Map{{Key: wire.Symbol("product"), Value: "RabbitMQ"}}})
}

func (w *world) startAs(name string, config engine.Config) {
	l, err := w.network.Listen(brokerAddresses[name])
	must(w.t, err)
	config.ContainerID = name
	w.brokers[name].serve(amqp.ListenOn(l, amqp.ListenOptions{}), config)
}

func (w *world) stop(name string) {
	w.brokers[name].stop()
	synctest.Wait()
}

// at reads or changes a broker under its lock.
func (w *world) at(name string, f func(*broker)) {
	b := w.brokers[name]
	b.mu.Lock()
	defer b.mu.Unlock()
	f(b)
}

// pass advances the simulated clock.
func (w *world) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expand replaces @A by the URL of that broker.
func expand(text string) string {
	for name, address := range brokerAddresses {
		text = strings.ReplaceAll(text, "@"+name, "amqp://"+address)
	}
	return text
}

func (w *world) load(table *routetable.Table, routes string) {
	file, err := routetable.ParseFile("test.routes", []byte(expand(routes)))
	must(w.t, err)
	_, err = table.LoadFile(file, routetable.LoadReplace)
	must(w.t, err)
}

func (w *world) messenger(routes string) *messenger.Messenger {
	return w.messengerWith(messenger.Options{}, routes)
}

func (w *world) messengerWith(o messenger.Options, routes string) *messenger.Messenger {
	o.DeliveryTimeout = 15 * time.Second
	o.Log = slog.New(slog.NewTextHandler(&w.log, nil))
	m := newMessenger(w.t, o)
	m.SetDial(w.network.Dial)
	w.load(m.Routes(), routes)
	return m
}

// router returns a messenger that sends everything through a router with the given routes.
func (w *world) router(routes string) *messenger.Messenger {
	table := routetable.New()
	w.load(table, routes)
	node, err := forwarder.NewNode(table, forwarder.Options{Network: &w.network, DeliveryTimeout: 15 * time.Second, Log: slog.New(slog.DiscardHandler)})
	must(w.t, err)
	w.t.Cleanup(func() { node.Stop(within(w.t)) })
	address, err := node.Listen("127.0.0.1:0")
	must(w.t, err)
	return w.messenger(fmt.Sprint("* --> amqp://", address))
}

// tally returns a number for each broker, as in "A=3 C=1".
func (w *world) tally(count func(*broker) int) string {
	synctest.Wait()
	var parts []string
	for _, name := range []string{"A", "B", "C"} {
		w.at(name, func(b *broker) {
			if n := count(b); n > 0 {
				parts = append(parts, fmt.Sprint(name, "=", n))
			}
		})
	}
	return strings.Join(parts, " ")
}

func (w *world) want(want string, count func(*broker) int) {
	w.t.Helper()
	if got := w.tally(count); got != want {
		w.t.Fatalf("got %q, want %q", got, want)
	}
}

func consumers(b *broker) int   { return len(b.queue("q").links) }
func connections(b *broker) int { return len(b.conns) }

// takeMessages empties the queue "q" at every broker, and checks how many messages each had.
func (w *world) takeMessages(want string) {
	w.t.Helper()
	w.want(want, emptyQueue)
}

// emptyQueue removes the messages of the queue "q", and returns their number.
func emptyQueue(b *broker) int {
	n := len(b.queue("q").waiting)
	b.queue("q").waiting = nil
	return n
}

func pairOf(columns string) string {
	return "q --> @A/q ; " + columns + "\nq --> @B/q ; " + columns + "\n"
}

func putTo(t testing.TB, m *messenger.Messenger, address string) *messenger.Tracker {
	t.Helper()
	return put(t, m, &messenger.Message{Address: expand(address)})
}

func wantState(t testing.TB, tr *messenger.Tracker, want messenger.State) {
	t.Helper()
	if o, _ := wait(t, tr); o.State != want {
		t.Fatalf("got %v, want %v", o, want)
	}
}

func subscribe(t testing.TB, m *messenger.Messenger, address string, o *messenger.SubscribeOptions) *messenger.Subscription {
	t.Helper()
	s, err := m.Subscribe(within(t), expand(address), o)
	must(t, err)
	return s
}
