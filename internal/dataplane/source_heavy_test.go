//go:build heavy

package dataplane_test

import (
	"bytes"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestLargeMessagesOfASourceAreRetried(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		memory   int64
		attaches int
	}{"a whole one by the source": {0, 1}, "a streamed one by the broker": {16 << 20, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, o := large("", mib+mib/2), patient
			o.Memory = c.memory
			b, r := startQueueBroker(t, m), start(t, o)
			bad := r.answering("NAME", isRejected)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			r.awaitSource("paused", "x:no")
			bad.close()
			good := r.accepting("NAME")
			r.awaitAccepted(b, 1)
			if n := b.state().attaches; n != c.attaches || !bytes.Equal(good.message(0).message.Data[0], m.Data[0]) {
				t.Errorf("%d attaches, or another body", n)
			}
		})
	}
}
