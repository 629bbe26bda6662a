package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// pull runs a source at each member.
func (c cluster) pull(b *queueBroker) {
	for _, r := range c {
		r.pull(dataplane.Source{URL: b.url, To: "WORK"})
	}
}

func TestAClusterTakesOnlyWhatItsWorkersCanHold(t *testing.T) {
	const most = 48 // Each of three sources may take the six credits, the lookahead, and one job for each credit in passing.
	for name, first := range map[string]time.Duration{"slow first jobs": 4 * time.Second, "quick first jobs": time.Millisecond} {
		runSimulated(t, name, func(t *testing.T) {
			b := startQueueBroker(t, numberedTexts("", 300)...)
			c := startCluster(t, 3, dataplane.Options{}, "WORK --> route:jobs")
			var workers []*manualClient
			for _, r := range c {
				workers = append(workers, shiftWorker{credit: 2, each: first}.attach(r))
			}
			c.awaitAgreement()
			c.pull(b)
			pass(4500 * time.Millisecond)
			for _, h := range workers {
				shiftWorker{each: 100 * time.Millisecond}.serve(h)
			}
			b.put(numberedTexts("", 1200)...)
			for range 55 {
				b.wantUnsettled(time.Second, 0, most)
			}
			c[0].awaitAccepted(b, 1500)
		})
	}
}

// Quick workers with little credit must not wait for the round trips between members.
func BenchmarkQuickWorkersBehindASource(b *testing.B) {
	for _, x := range []struct{ sources, workers, credit int }{{1, 2, 1}, {1, 2, 10}, {3, 3, 2}, {3, 1, 1}} {
		b.Run(fmt.Sprintf("sources=%d/workers=%d/credit=%d", x.sources, x.workers, x.credit), func(b *testing.B) {
			queue := startQueueBroker(b, numberedTexts("", b.N)...)
			c := startCluster(b, 3, dataplane.Options{}, "WORK --> route:jobs")
			for _, r := range c[len(c)-x.workers:] {
				h := r.recv("jobs", asQueue)
				h.conn.Do(func() {
					h.auto = func(a *arrival) {
						a.incoming.Settle(isAccepted)
						h.link.Grant(h.link.Credit() + 1)
					}
				})
				h.credit(uint32(x.credit))
			}
			c.awaitAgreement()
			b.ResetTimer()
			c[:x.sources].pull(queue)
			c[0].awaitAccepted(queue, b.N)
		})
	}
}
