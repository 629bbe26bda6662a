package mesh

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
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
			readAcks := func() {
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
			for _, text := range sent {
				if n := arrived[text]; n == 0 && acked[text] || n > 1 && !mayRepeat {
					t.Errorf("%s: the broker has %s %d times", kinds, text, n)
				}
			}
		})
	}
}
