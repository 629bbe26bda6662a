package mesh

import (
	"crypto/ed25519"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
)

var handoverSeeds = flag.Uint64("handover-seeds", 4, "the number of seeds of TestNoFaultLosesAnAcknowledgedPublish")

// A seed chooses which routers have a state directory or retention, and the cuts, restarts and pauses of the broker.
func TestNoFaultLosesAnAcknowledgedPublish(t *testing.T) {
	for seed := range *handoverSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 1))
			kinds := ""
			for range 2 + random.IntN(3) {
				kinds += string("sm"[random.IntN(2)])
			}
			x := newFarBroker(t, kinds, func(_ int, o *Options) {
				o.Retention, o.RequestTimeout = []time.Duration{-1, time.Millisecond, time.Hour}[random.IntN(3)], time.Hour
			})
			sent, unanswered, acked, arrived := map[wire.ID]string{}, 0, map[string]bool{}, map[string]int{}
			foreign, answers := map[string]bool{}, make(chan string, 40)
			readAcks := func() {
				for len(answers) > 0 {
					acked[<-answers] = true
				}
				for len(x.publisher.got) > 0 {
					if f := x.publisher.next(); f.Type == wire.Ack {
						acked[sent[f.ID]] = true
						unanswered--
					}
				}
			}
			accept := func() {
				for m := x.queue.Prefetched(); m != nil; m = x.queue.Prefetched() {
					arrived[string(m.GetData())]++
					x.queue.AcceptMessage(within(t), m)
				}
			}
			mayRepeat := false
			for range 40 {
				switch i := random.IntN(len(kinds)); random.IntN(10) {
				case 0:
					x.tubes[i].Shut(true)
				case 1, 2:
					x.tubes[i].Shut(false)
					x.tubes[i].Cut()
				case 3:
					if i == 0 && kinds[0] == 'm' { // It would forget the far router.
						break
					}
					if x.restart(i); i == 0 {
						unanswered = 0
					} else if i == len(kinds)-1 {
						x.far().table.Add("topic:T", x.address)
					}
					mayRepeat = true
				case 4, 5:
					accept()
				case 6, 7:
					text := fmt.Sprint("message ", len(foreign))
					foreign[text] = true
					x.send(text).Then(func(dataplane.Outcome) { answers <- text }) // Its sender cannot be told of a failure.
				default:
					text := fmt.Sprint("publish ", len(sent))
					sent[x.publish("T", text)] = text
					unanswered++
				}
				time.Sleep(time.Duration(random.IntN(10)) * time.Millisecond)
				readAcks()
			}
			for _, tube := range x.tubes {
				tube.Shut(false)
			}
			x.near().until("every publish is acknowledged, and has left the outboxes", func() bool {
				accept()
				readAcks()
				waiting := uint64(unanswered)
				for _, r := range x.routers {
					waiting += r.node.Counters()["outbox"]
				}
				return waiting == 0
			})
			for _, text := range slices.AppendSeq(slices.Collect(maps.Values(sent)), maps.Keys(foreign)) {
				switch n := arrived[text]; {
				case n == 0 && acked[text]:
					t.Errorf("%s: the broker lacks %s, want it there since it was acknowledged", kinds, text)
				case n > 1 && !mayRepeat && !foreign[text]:
					t.Errorf("%s: the broker has %s %d times, want at most once", kinds, text, n)
				}
			}
		})
	}
}

// The table of a router changes a moment after its takers do.
func TestAMessageIsHandedOverWhileTheRoutesOfAReachableRouterAreMissing(t *testing.T) {
	for name, at := range map[string]int{"at the first router": 0, "on the way": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newFarBroker(t, "mmm", func(_ int, o *Options) { o.Retention = -1 })
			m := x.routers[at].mesh
			m.native.mu.Lock()
			far := x.far().mesh.routerID
			m.apply("", admin.Withdraw{Origin: learnedOrigin(m.native.nextHops[far], far)})
			m.native.mu.Unlock()
			x.send("one")
			x.expect("one")
		})
	}
}

func TestTheEndOfAnOldConnectionLeavesTheNewLinkAlone(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "mm", nil)
	m := x.near().mesh
	s := m.findSession("link1")
	old := s.currentConn()
	m.native.mu.Lock() // The old connection cannot withdraw its routes.
	resume := sync.OnceFunc(m.native.mu.Unlock)
	defer resume()
	var ending sync.WaitGroup
	ending.Go(func() { m.detachAndUnlink(s, old) }) // Its reader may be waiting for that lock too.
	x.tubes[0].Cut()
	x.near().until("the far router is back", func() bool { c := s.currentConn(); return c != nil && c != old })
	time.Sleep(50 * time.Millisecond)
	resume()
	ending.Wait()
	x.near().until("the old connection has ended, and the new link carries AMQP", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		_, isOpen := m.conns[old]
		return !isOpen && s.neighbour.Load() != nil
	})
}

func TestAMessageThatIsHeldWhileTheFarRouterLeavesIsHandedOver(t *testing.T) {
	t.Parallel()
	x := newFarBroker(t, "mmm", func(_ int, o *Options) { o.Retention = -1 })
	middle, silent := x.routers[1], tube.Lay(t)
	silent.Shut(true)
	public, private, _ := ed25519.GenerateKey(nil)
	otherKey, _, _ := ed25519.GenerateKey(nil)
	members := []dataplane.Member{
		{Name: "middle", URL: "amqp://" + tube.Lay(t).Address(), Key: public, NodeID: middle.node.ID()},
		{Name: "absent", URL: "amqp://" + silent.Address(), Key: otherKey, NodeID: "0000000000000009"},
	}
	if err := middle.node.SetMembers("middle", private, members); err != nil { // A member holds messages while it joins.
		t.Fatal(err)
	}
	x.send("one")
	middle.until("the middle router has the message", func() bool { return middle.node.Counters()["outbox"] > 0 })
	x.cut(true)
	middle.until("the message waits for the far router", func() bool {
		return slices.ContainsFunc(middle.mesh.Awaited(), func(r admin.AwaitedRouter) bool { return r.Waiting > 0 })
	})
	x.cut(false)
	if m := next(t, x.queue); string(m.GetData()) != "one" {
		t.Errorf("the broker gets %q", m.GetData())
	}
	x.restart(1) // An orderly stop would wait for the absent member.
	x.restart(2)
	x.restart(0)
}
