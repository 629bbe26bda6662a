package dataplane_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// This test holds one promise: a link that waits holds up no other link. Each way of being stuck runs beside
// a healthy sender and receiver, and is named way/sender/distance/size.

// neighbours is a router with little memory, and the session of its stuck links.
type neighbours struct {
	*router
	ctx   context.Context
	stuck *amqp.Session
	body  []byte

	sources []dataplane.Source
}

// stuckWays make the messages to a name wait. Each returns the address to flood, or "" if it has a flood of its own.
var stuckWays = []struct {
	name  string
	begin func(x *neighbours, name string) string
}{
	{"dead hop", func(x *neighbours, name string) string {
		x.addRoute(name, "amqp://127.0.0.1:1/"+name)
		return name
	}},
	{"missing name", func(_ *neighbours, name string) string { return name }},
	{"paused name", func(x *neighbours, name string) string {
		x.attachReceiver(x.stuck, name, &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}})
		x.setDrain("route:"+name, true)
		return name
	}},
	{"hung worker", func(x *neighbours, name string) string {
		x.attachReceiver(x.stuck, name, &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}, Credit: 5})
		return name
	}},
	{"missing name at a second router", func(x *neighbours, name string) string {
		x.addRoute(name, start(x.t, dataplane.Options{Memory: 64 * mib}).url+"/"+name)
		return name
	}},
	{"silent caller", func(x *neighbours, _ string) string {
		return x.attachReceiver(x.stuck, "", &amqp.ReceiverOptions{DynamicAddress: true}).Address()
	}},
	{"source in an outage", func(x *neighbours, name string) string {
		jobs := slices.Repeat([]*wire.Message{{Data: [][]byte{x.body}}}, min(200, 12*mib/len(x.body)))
		x.sources = append(x.sources, dataplane.Source{Name: name, URL: startQueueBroker(x.t, jobs...).url, To: name})
		x.check(x.node.SetSources(x.sources))
		worker := x.attachReceiver(x.stuck, name, &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}})
		go func() {
			for m, err := worker.Receive(x.ctx, nil); err == nil; m, err = worker.Receive(x.ctx, nil) {
				x.sleep(5 * time.Second)
				worker.ModifyMessage(x.ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true})
			}
		}()
		return ""
	}},
}

// asStore makes a client of go-amqp a sender with a store.
func asStore() *amqp.ConnOptions {
	return &amqp.ConnOptions{Properties: map[string]any{"product": "AMQP 1.0 client"}}
}

func TestALinkThatWaitsHoldsUpNoOther(t *testing.T) {
	for i, way := range stuckWays {
		for j, sender := range []string{"application", "store"} {
			for k, distance := range []string{"same session", "same connection", "another connection"} {
				for l, size := range []int{100, 100_000, 2 * mib} {
					stuckLinks := min(8, 1+size/10_000) // Small messages fill a queue, and large ones the memory.
					runCrossed(t, fmt.Sprint(way.name, "/", sender, "/", distance, "/", size), i+2*j+3*k+l, func(t *testing.T) {
						x, healthy := newNeighbours(t, sender == "store", distance, size)
						for n := range stuckLinks {
							if address := way.begin(x, fmt.Sprint("stuck", n)); address != "" {
								x.flood(address)
							}
							pass(tick) // The first links find the memory free.
						}
						x.wantHealthyPair(healthy, 45*time.Second)
					})
				}
			}
		}
	}
}

// A shovel with a backlog keeps its whole window in the hop's queue, which alone reaches the soft limit.
func TestAShovelWithABacklogStarvesNoOtherSender(t *testing.T) {
	const pace, jobs = 40 * time.Millisecond, 300
	runLayouts(t, "", func(t *testing.T, near, far *router) {
		x := &neighbours{router: near, ctx: t.Context()}
		worker := far.receiver("jobs", &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}, Credit: 10})
		go func() {
			for m, err := worker.Receive(x.ctx, nil); err == nil; m, err = worker.Receive(x.ctx, nil) {
				x.sleep(pace)
				worker.AcceptMessage(x.ctx, m)
			}
		}()
		pass(time.Second)
		for range 2 {
			shovel := mustSender(t, near.sessionBy(asStore()), "jobs")
			go func() {
				for {
					if _, err := shovel.SendWithReceipt(x.ctx, amqp.NewMessage([]byte("backlog")), nil); err != nil {
						return
					}
				}
			}()
		}
		pass(2 * time.Second)
		application := near.send("jobs")
		sent := application.putNumbers(jobs, false)

		// The three senders take turns, behind what has already gone to another router.
		turns := 3*jobs + 50
		if near != far {
			turns += 2 * shovelPrefetch
		}
		pass(time.Duration(turns) * pace)
		application.wantOutcomes(sent, fmt.Sprint("accepted:", jobs))
	})
}

// newNeighbours also returns the session for the healthy pair.
func newNeighbours(t *testing.T, hasStore bool, distance string, size int) (_ *neighbours, healthy *amqp.Session) {
	x := &neighbours{router: start(t, dataplane.Options{Memory: 64 * mib}), ctx: t.Context(), body: make([]byte, size)}
	var o *amqp.ConnOptions
	if hasStore {
		o = asStore()
	}
	conn, err := x.dial(x.ctx, o)
	x.check(err)
	t.Cleanup(func() { conn.Close() })
	x.stuck, err = conn.NewSession(x.ctx, nil)
	x.check(err)
	switch distance {
	case "same session":
		return x, x.stuck
	case "same connection":
		healthy, err = conn.NewSession(x.ctx, nil)
		x.check(err)
		return x, healthy
	}
	return x, x.session()
}

func (x *neighbours) check(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *neighbours) sleep(d time.Duration) {
	select {
	case <-x.ctx.Done():
	case <-time.After(d):
	}
}

func (x *neighbours) attachReceiver(s *amqp.Session, address string, o *amqp.ReceiverOptions) *amqp.Receiver {
	r, err := s.NewReceiver(x.ctx, address, o)
	x.check(err)
	return r
}

// flood sends to an address without waiting for outcomes: at most 40 messages a second, and 12 MiB in all.
func (x *neighbours) flood(address string) {
	s, err := x.stuck.NewSender(x.ctx, address, nil)
	x.check(err)
	go func() {
		for range min(900, 12*mib/len(x.body)) {
			if _, err := s.SendWithReceipt(x.ctx, amqp.NewMessage(x.body), nil); err != nil {
				return
			}
			x.sleep(25 * time.Millisecond)
		}
	}()
}

// wantHealthyPair sends a message every few seconds, and expects each to be accepted without a delay.
func (x *neighbours) wantHealthyPair(session *amqp.Session, d time.Duration) {
	receiver := x.attachReceiver(session, "healthy", nil)
	go func() {
		for m, err := receiver.Receive(x.ctx, nil); err == nil; m, err = receiver.Receive(x.ctx, nil) {
			receiver.AcceptMessage(x.ctx, m)
		}
	}()
	s, err := session.NewSender(x.ctx, "healthy", nil)
	x.check(err)
	for began := time.Now(); time.Since(began) < d; pass(3 * time.Second) {
		ctx, cancel := context.WithTimeout(x.ctx, time.Second)
		got := "no outcome"
		if receipt, err := s.SendWithReceipt(ctx, amqp.NewMessage(x.body), nil); err == nil {
			if state, err := receipt.Wait(ctx); err == nil {
				got = fmt.Sprintf("%T", state)
			}
		}
		cancel()
		if budget := x.node.Budget(); got != "*encoding.StateAccepted" || budget.Used() > budget.Limit() {
			x.t.Fatalf("after %v: got %s, and %d MiB are in use", time.Since(began), got, budget.Used()/mib)
		}
	}
}

// A link has credit for many small messages, and uses it for large ones. Only a pause can stop it.
func TestAPauseThatFreesNothingIsShownAndEnds(t *testing.T) {
	for _, hasNeighbour := range []bool{true, false} {
		runSimulated(t, fmt.Sprint("beside another link: ", hasNeighbour), func(t *testing.T) {
			const jobs = 400
			x, session := newNeighbours(t, true, "same session", 100)
			worker := x.attachReceiver(x.session(), "jobs", &amqp.ReceiverOptions{Credit: -1})
			s, err := session.NewSender(x.ctx, "jobs", nil)
			x.check(err)
			if hasNeighbour {
				_, err = session.NewSender(x.ctx, "idle", nil)
				x.check(err)
			}
			var accepted, released atomic.Int32
			store := make(chan int, jobs) // the sizes of the messages to send
			go func() {
				for size := range store {
					receipt, err := s.SendWithReceipt(x.ctx, amqp.NewMessage(make([]byte, size)), nil)
					if err != nil {
						return
					}
					go func() {
						switch state, _ := receipt.Wait(x.ctx); state.(type) {
						case *amqp.StateAccepted:
							accepted.Add(1)
						case *amqp.StateReleased:
							released.Add(1)
							store <- size
						}
					}()
				}
			}()
			store <- 10
			for range jobs - 1 {
				pass(10 * time.Millisecond)
				store <- 130_000
			}
			pass(10 * time.Second)
			isBlamed := slices.ContainsFunc(x.node.Links(), func(l dataplane.Link) bool { return l.Address == "jobs" && l.PausesSession > 0 })
			if isBlamed != hasNeighbour {
				t.Errorf("the link is shown to pause its session: %v", isBlamed)
			}
			pass(25 * time.Second)
			if hasNeighbour {
				x.wantHealthyPair(session, time.Minute)
			} else if released.Load() > 0 {
				t.Errorf("%d messages were released, although the pause stops nobody else", released.Load())
			}
			for range jobs {
				x.check(worker.IssueCredit(1))
				m, err := worker.Receive(within(t), nil)
				x.check(err)
				x.check(worker.AcceptMessage(x.ctx, m))
			}
			pass(time.Second)
			if accepted.Load() != jobs {
				t.Fatalf("%d of %d messages were accepted", accepted.Load(), jobs)
			}
			close(store)
		})
	}
}
