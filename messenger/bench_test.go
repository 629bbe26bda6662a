package messenger_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

const window = 1000

// exchanger returns a function that sends a window of messages, accepts them and awaits the outcomes.
func exchanger(t testing.TB, columns string) func() {
	receiver := newMessenger(t, messenger.Options{Prefetch: 2 * window})
	table, err := routetable.Load(strings.NewReader("jobs --> " + listen(t, receiver) + "/jobs" + columns))
	must(t, err)
	sender := newMessenger(t, messenger.Options{Routes: table})
	ctx := t.Context()
	message := &messenger.Message{Address: "jobs", Body: make([]byte, 100)}
	trackers := make([]*messenger.Tracker, window)
	return func() {
		var receiving sync.WaitGroup
		receiving.Go(func() {
			for range window {
				if d, err := receiver.Get(ctx); err == nil {
					d.Accept()
				}
			}
		})
		for i := range trackers {
			if trackers[i], err = sender.Put(ctx, message); err != nil {
				t.Fatal(err)
			}
		}
		for _, tracker := range trackers {
			if _, err := tracker.Wait(ctx); err != nil {
				t.Fatal(err)
			}
		}
		receiving.Wait()
	}
}

func BenchmarkThousandMessages(b *testing.B) {
	exchange := exchanger(b, "")
	for b.Loop() {
		exchange()
	}
}

func TestAMessageCostsFewAllocations(t *testing.T) {
	for _, columns := range []string{"", " ; pick=first ; retry=3"} {
		if got := testing.AllocsPerRun(3, exchanger(t, columns)) / window; got > 14 {
			t.Errorf("with the columns %q, a message costs %.1f allocations, want at most 14", columns, got)
		}
	}
}
