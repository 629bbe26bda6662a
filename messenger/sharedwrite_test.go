package messenger_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestSharedWrites(t *testing.T) {
	inWorld(t, "a burst is written without a timer or a further call", func(t *testing.T, w *world) {
		m := w.filled(1)
		for range 49 {
			putTo(t, m, "q")
		}
		w.want("A=50", func(b *broker) int { return len(b.queue("q").waiting) })
		subscribe(t, m, "q", nil)
		for range 20 {
			must(t, get(t, m).Accept())
		}
		w.want("A=20", outcomes("accepted"))
	})
	inWorld(t, "Close writes a burst", func(t *testing.T, w *world) {
		m := w.filled(50)
		subscribe(t, m, "q", nil)
		for range 20 {
			must(t, get(t, m).Accept())
			put(t, m, &messenger.Message{Address: "q", Subject: "last words", Settled: true})
		}
		must(t, m.Close(within(t)))
		w.want("A=20", outcomes("accepted"))
		w.want("A=20", func(b *broker) int { return b.stored.count("last words") })
	})
}
