package mesh

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/routetable"
)

// farBroker is a line of routers. The last leads topic:T to a broker, and the first has a publisher.
type farBroker struct {
	t         *testing.T
	options   []Options
	dirs      []string // are empty for routers without a state directory
	tubes     []*tube.Tube
	routers   []*router
	address   string
	queue     *amqp.Receiver
	publisher *client
}

// newFarBroker starts a router for each letter: s with a state directory, and m without.
func newFarBroker(t *testing.T, kinds string, adjust func(i int, o *Options)) *farBroker {
	x := &farBroker{t: t, routers: make([]*router, len(kinds))}
	broker := startRouter(t, Options{Name: "broker"})
	address, err := broker.node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	x.queue, x.address = receiver(t, broker.session(), "q"), "amqp://"+address.String()+"/q"
	for i, kind := range kinds {
		o, dir := Options{}, ""
		if kind == 's' {
			dir = t.TempDir()
			o = retentionOptions(dir)
			o.TakersFile = filepath.Join(dir, "routers")
		}
		o.Name, o.LastingName, o.AckTimeout, o.SendRetries = fmt.Sprint("r", i), fmt.Sprint("r", i), 100*time.Millisecond, 1000
		if adjust != nil {
			adjust(i, &o)
		}
		x.options, x.dirs, x.tubes = append(x.options, o), append(x.dirs, dir), append(x.tubes, tube.Lay(t))
	}
	for i := range kinds {
		x.start(i)
	}
	x.route()
	return x
}

// start starts a router with an empty table. It connects to the one before it, by the tube of that one.
func (x *farBroker) start(i int) {
	id := ""
	if x.dirs[i] != "" {
		id = fmt.Sprintf("%016x", i+1)
	}
	r := startRouterWith(x.t, routetable.New(), x.options[i], dataplane.Options{ID: id, HardQueueBytes: 1 << 16, SoftQueueBytes: 1 << 16})
	var err error
	if x.routers[i] = r; id != "" {
		err = r.node.OpenOutbox(filepath.Join(x.dirs[i], "outbox"))
	}
	if x.tubes[i].Lead(r.ws); i > 0 && err == nil {
		err = r.mesh.Connect(PeerOptions{URL: "ws://" + x.tubes[i-1].Address(), As: fmt.Sprint("link", i), Period: 20 * time.Millisecond})
	}
	if err != nil {
		x.t.Fatal(err)
	}
	if i == 0 {
		x.publisher = r.component("publisher")
	}
}

// restart does not wait for messages in flight.
func (x *farBroker) restart(i int) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	r := x.routers[i]
	r.once.Do(func() {
		r.mesh.Stop(ctx)
		r.node.Stop(ctx)
	})
	x.start(i)
}

func (x *farBroker) near() *router { return x.routers[0] }
func (x *farBroker) far() *router  { return x.routers[len(x.routers)-1] }

// route adds the route at the last router, and at the other members of its cluster.
func (x *farBroker) route() {
	members := 0
	for _, r := range x.routers {
		if r.mesh.opts.LastingName == x.far().mesh.opts.LastingName {
			r.table.Add("topic:T", x.address)
			members++
		}
	}
	x.near().until("the near router has the route", func() bool { return !x.near().mesh.takers.IsEmpty() && len(x.near().mesh.Awaited()) == 0 })
	x.near().awaitRoutes("topic:T", members)
}

// cut takes the last link down or up.
func (x *farBroker) cut(isDown bool) {
	x.tubes[len(x.tubes)-2].Shut(isDown)
	x.near().until("the near router knows", func() bool { return x.near().ways() < len(x.routers)-1 == isDown })
}

func (x *farBroker) publish(topic, text string) wire.ID {
	id := wire.NewID()
	x.publisher.send(&wire.Frame{
		Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, ID: id, Name: []byte(topic), Data: wire.AppendBytes([]byte{0x81}, []byte(text)),
	})
	return id
}

// send gives the near router a durable message of another protocol.
func (x *farBroker) send(text string) *dataplane.Receipt {
	x.t.Helper()
	in := x.near().node.NewInlet(dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfSchemes("topic")}})
	payload, _ := amqp.NewMessage([]byte(text)).MarshalBinary()
	receipt, err := in.SendDurable("topic:T", payload, dataplane.RetryAll)
	if in.Flush(); receipt == nil {
		x.t.Fatalf("nothing takes the message over: %v", err)
	}
	return receipt
}

func (x *farBroker) expectAck(id wire.ID) {
	x.t.Helper()
	for f := x.publisher.next(); f.Type != wire.Ack || f.ID != id; f = x.publisher.next() {
	}
}

func (x *farBroker) expectNoAck() {
	x.t.Helper()
	frames, _ := x.publisher.barrier()
	for _, b := range frames {
		if f := new(wire.Frame); wire.ParseFrame(b, f) == nil && f.Type == wire.Ack {
			x.t.Fatal("the publish is acknowledged")
		}
	}
}

// expect has the broker accept the texts, in any order, and holds that no outbox has more for it.
func (x *farBroker) expect(texts ...string) {
	x.t.Helper()
	for len(texts) > 0 {
		m := next(x.t, x.queue)
		i := slices.Index(texts, string(m.GetData()))
		if x.queue.AcceptMessage(within(x.t), m); i < 0 || m.Header == nil || !m.Header.Durable {
			x.t.Fatalf("the broker gets %.20q with the header %+v", m.GetData(), m.Header)
		}
		texts = slices.Delete(texts, i, i+1)
	}
	for _, r := range x.routers {
		r.until("the outbox is empty", func() bool { return r.node.Counters()["outbox"] == 0 })
	}
	if m := x.queue.Prefetched(); m != nil {
		x.t.Errorf("the broker also gets %.20q", m.GetData())
	}
}

func TestWithoutStateAPublishIsAcknowledgedWhenTheFarBrokerHasIt(t *testing.T) {
	for _, kinds := range []string{"mm", "msm"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			x := newFarBroker(t, kinds, nil)
			for _, isDown := range []bool{false, true} {
				x.cut(isDown)
				id := x.publish("T", "one")
				x.expectNoAck()
				x.expectAck(x.publish("other", "goes on"))
				x.cut(false)
				m := next(t, x.queue)
				x.expectNoAck()
				x.queue.AcceptMessage(within(t), m)
				x.expectAck(id)
				x.expect()
			}
		})
	}
}

func TestAFarRouterWithStateTakesAPublishOverBeforeItsBrokerAnswers(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "ms", nil)
	x.expectAck(x.publish("T", "one"))
	x.expect("one")
}

func TestAStoredPublishOutlivesRetentionAndARestart(t *testing.T) {
	for name, retention := range map[string]time.Duration{"expired": time.Millisecond, "off": -1, "whole": time.Hour} {
		t.Run("retention is "+name, func(t *testing.T) {
			t.Parallel()
			x := newFarBroker(t, "smm", func(i int, o *Options) {
				if i == 0 {
					o.Retention = retention
				}
			})
			subscriber := receiver(t, x.far().session(), "topic:T")
			x.cut(true)
			x.expectAck(x.publish("T", "before"))
			x.restart(0)
			x.expectAck(x.publish("T", "after"))
			if m := x.near().mesh; name == "expired" {
				m.retained.Expire(time.Now().Add(time.Hour))
			}
			x.cut(false)
			x.expect("before", "after")
			next(t, subscriber)
			if next(t, subscriber); subscriber.Prefetched() != nil {
				t.Error("the subscriber has a publish twice")
			}
		})
	}
}

func TestAFarRouterWithoutStateLosesNothingAtARestart(t *testing.T) {
	for name, lasting := range map[string]string{"named": "far", "unnamed": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newFarBroker(t, "sm", func(i int, o *Options) {
				if i == 1 {
					o.LastingName = lasting
				}
			})
			x.expectAck(x.publish("T", "unanswered"))
			next(t, x.queue)
			x.restart(1)
			x.cut(false)
			x.expectAck(x.publish("T", "before the route"))
			x.route()
			x.expect("unanswered", "before the route")
		})
	}
}

func TestARouterWithoutStateReplaysWhatItTookBeforeItKnewTheFarRouterAgain(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "mm", nil)
	x.cut(true)
	x.restart(0)
	x.expectAck(x.publish("T", "one"))
	x.cut(false)
	x.expect("one")
}

func TestAPublishThatOnlyTheRetentionLogHasGoesToTheBrokerAndToNoSubscriber(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "ss", nil)
	x.cut(true)
	x.expectAck(x.publish("T", "one"))

	// The far router was killed between its retention log and its outbox.
	var stored retain.Cursor
	x.near().mesh.retained.Seek(&stored, 0)
	lines, _ := x.near().mesh.retained.Read(&stored)
	for line := range bytes.Lines(lines) {
		var f wire.Frame
		if _, _, _, err := retain.ParseRecord(line, nil, &f); err == nil && string(f.Name) == "T" {
			x.far().mesh.retainForRouters("publisher", &f)
			x.far().mesh.markSeen(f.ID)
		}
	}
	subscriber := x.far().component("subscriber", "T")
	x.cut(false)
	x.expect("one")
	subscriber.wantNoPublish()
}

func TestWhatRoutesLeadToAFarBrokersTopicWaitsForIt(t *testing.T) {
	noRetention := func(_ int, o *Options) { o.Retention = -1 }
	for name, at := range map[string]int{"a route at the first router": 0, "a route on the way": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newFarBroker(t, "mmm", noRetention)
			x.routers[at].table.Add("topic:other", "topic:T")
			x.near().awaitRoutes("topic:other", 1)
			for _, isDown := range []bool{false, true} {
				x.cut(isDown)
				id := x.publish("other", "one")
				x.expectNoAck()
				x.cut(false)
				x.expect("one")
				x.expectAck(id)
			}
		})
	}
	t.Run("a message of another protocol", func(t *testing.T) {
		t.Parallel()
		x := newFarBroker(t, "mmm", noRetention)
		for _, when := range []string{"never", "before", "meanwhile"} {
			x.cut(when == "before")
			answer := make(chan dataplane.Outcome, 1)
			x.send(when).Then(func(o dataplane.Outcome) { answer <- o })
			if when == "meanwhile" { // The far router ends with the message.
				next(t, x.queue)
				x.restart(2)
				x.route()
			}
			if x.cut(false); len(answer) > 0 {
				t.Fatalf("the link is cut %s: the sender has an answer", when)
			}
			x.expect(when)
			if o := <-answer; o.Kind != accepted.Kind {
				t.Errorf("the link is cut %s: the answer is %v", when, o.Kind)
			}
		}
	})
}

func TestPublishersWaitWhileTheOutboxIsFullForAnUnreachableRouter(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "sm", func(_ int, o *Options) { o.RequestTimeout = 50 * time.Millisecond })
	x.cut(true)
	large := string(bytes.Repeat([]byte{'x'}, 1<<16))
	x.expectAck(x.publish("T", large))
	x.publish("T", "refused")
	x.expectNoAck()
	x.cut(false)
	x.expect(large)
}

func TestAPublishOfTheLargestSizeIsHandedOver(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "mm", func(_ int, o *Options) { o.MaxMessage = 1000 })
	text := string(bytes.Repeat([]byte{'x'}, 1000-18))
	id := x.publish("T", text)
	x.expect(text)
	x.expectAck(id)
}

func TestNothingWaitsForARouterThatMayNotHaveThePublish(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "mmm", nil)
	x.routers[1].mesh.opts.Grants.Add(grantPattern("T"), "peer:link1") // Its link to the far router has no grant.
	x.expectAck(x.publish("T", "private"))
	x.cut(true)
	x.publisher = x.near().component("publisher.tenant")
	x.expectAck(x.publish("T", "of another tenant"))
	x.expect()
}

func TestAnyMemberOfAClusterTakesAPublish(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "mmm", func(i int, o *Options) { o.LastingName = []string{"near", "cluster/c", "cluster/c"}[i] })
	x.cut(true)
	id := x.publish("T", "one")
	x.expect("one")
	x.expectAck(id)
}

func TestAForgottenRouterIsNotWaitedForUntilItReturns(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "sm", func(i int, o *Options) { o.Retention, o.LastingName = -1, fmt.Sprint("node id ", i) })
	if _, err := x.near().mesh.Forget("r1"); !errors.Is(err, admin.ErrReachable) {
		t.Errorf("a reachable router is forgotten: %v", err)
	}
	x.cut(true)
	x.expectAck(x.publish("T", "discarded"))
	want := []admin.AwaitedRouter{{Name: "r1", Class: "rembus-router", Hop: "peer:link1", Waiting: 1}}
	if got := x.near().mesh.Awaited(); !slices.Equal(got, want) {
		t.Errorf("awaited are %+v", got)
	}
	if n, err := x.near().mesh.Forget("r1"); n != 1 || err != nil {
		t.Errorf("%d are discarded: %v", n, err)
	}
	x.restart(0)
	x.expectAck(x.publish("T", "unrouted"))
	x.expect()
	x.cut(false)
	x.near().awaitRoutes("topic:T", 1)
	x.cut(true)
	x.expectAck(x.publish("T", "waits"))
	x.cut(false)
	x.expect("waits")
}

func TestVersion1OfTheTakersOpens(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "sm", nil)
	x.near().stopOnce()
	x.dirs[0] = t.TempDir()
	if err := os.CopyFS(x.dirs[0], os.DirFS(filepath.Join("testdata", "takers-v1"))); err != nil {
		t.Fatal(err)
	}
	x.options[0].TakersFile = filepath.Join(x.dirs[0], "routers")
	x.tubes[0].Shut(true)
	x.start(0)
	x.expectAck(x.publish("T", "new"))
	x.cut(false)
	x.expect("stored", "new")
}
