package dataplane_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// occupyTable begins an edit that lasts until finish is called, as a large load does.
func (r *router) occupyTable() (finish func()) {
	began, over := make(chan struct{}), make(chan struct{})
	go r.table.PlanAll([]*routetable.Request{{Plan: func(*routetable.Snapshot) ([]routetable.Op, error) {
		close(began)
		<-over
		return nil, nil
	}}})
	<-began
	return func() { close(over) }
}

func TestAnAttachThatWaitsForTheTableStopsNoCopyAndNoOutcome(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	h, s := r.accepting("old"), r.send("old")
	finish := r.occupyTable()
	h.attachAnother("new")
	for range 20 {
		s.mustSend(body("", 1), "accepted")
	}
	h.conn.Do(func() {
		if h.up {
			t.Error("the attach was answered before its route was in the table")
		}
	})
	finish()
	h.until("the attach is answered", func() bool { return h.up })
	if len(r.table.Lookup("new")) != 1 {
		t.Error("the attach was answered without a route")
	}
}

func TestNoMessageSkipsAFallbackWhileTheRouteOfAReceiverThatHasLeftWaitsForTheTable(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	r.mergeLines("orders --> route:billing\norders --> route:audit\nbilling --> route:parked ; fallback")
	r.accepting("audit")
	r.accepting("parked")
	billing, s := r.recv("billing"), r.send("orders")
	billing.credit(1)
	unanswered := s.put(body("", 1), false)
	billing.message(0)

	finish := r.occupyTable()
	defer finish()
	billing.cut()
	s.outcome(unanswered)
	s.mustSend(body("", 1), "modified failed")
}

func TestNoMessageIsAcceptedWhileTheRoutesOfAllItsReceiversWaitForTheTable(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	receivers := []*manualClient{r.recv("q"), r.recv("q")}
	s := r.send("q")
	unanswered := s.put(body("", 1), false)
	for _, h := range receivers {
		h.credit(1)
		h.message(0)
	}

	finish := r.occupyTable()
	defer finish()
	for _, h := range receivers {
		h.cut()
	}
	s.outcome(unanswered)
	s.mustSend(body("", 1), "released")
}

func TestMessagesBehindAnAttachSurviveTheCloseOfTheirConnection(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	h, s := r.accepting("q"), r.send("q")
	s.mustSend(body("", 1), "accepted")
	finish := r.occupyTable()
	s.attachAnother("replies")
	for i := range 5 {
		s.put(withNumber("", i), true)
	}
	s.conn.Close(nil)
	r.until("the messages have arrived", func() bool { return r.node.Counters()["received"] == 6 })
	finish()
	for i := range 5 {
		if got := string(h.message(i + 1).message.Data[0]); got != fmt.Sprint(i) {
			t.Errorf("message %d is %q", i, got)
		}
	}
}

func TestAClientThatIsFarAheadOfTheTableIsNotRead(t *testing.T) {
	t.Parallel()
	const asked = 5000 // An attach takes two edits, and the read that exceeds the bound is handled whole.
	address := func(i int) string { return fmt.Sprintf("%0200d", i) }
	r := start(t, dataplane.Options{})
	r.accepting("other")
	h, other := r.accepting("old"), r.send("other")
	finish := sync.OnceFunc(r.occupyTable())
	defer finish()
	for i := range asked {
		h.attachAnother(address(i))
	}
	r.until("the reader waits", r.node.HasWaitingReader)
	read := r.node.CountReceivers()
	for range 100 {
		other.mustSend(body("", 1), "accepted")
	}
	if n := r.node.CountReceivers(); n != read || n >= asked {
		t.Errorf("%d, and then %d of %d attaches were read while the table was busy", read, n, asked)
	}
	finish()
	r.until("the last attach has its route", func() bool { return len(r.table.Lookup(address(asked-1))) == 1 })
}

// BenchmarkAttachDuringLoad reports the longest time that a message takes while 600,000 routes are
// loaded, with and without an attach on its receiver's connection. Both are medians of turns.
func BenchmarkAttachDuringLoad(b *testing.B) {
	var text []byte
	for i := range 600_000 {
		text = fmt.Appendf(text, "name%d --> amqp://host/queue%d\n", i, i)
	}
	file, err := routetable.ParseFile("large.routes", text)
	if err != nil {
		b.Fatal(err)
	}
	r := start(b, dataplane.Options{})
	h, s := r.accepting("q"), r.send("q")
	var longest [2][]time.Duration
	for turn := 0; b.Loop(); turn++ {
		for attaches := range 2 {
			loaded := make(chan error, 1)
			go func() { _, err := r.table.LoadFile(file, routetable.LoadMerge); loaded <- err }()
			var worst time.Duration
			for sent := 0; len(loaded) == 0; sent++ {
				if attaches == 1 && sent == 100 {
					h.attachAnother(fmt.Sprint("another", turn))
				}
				began := time.Now()
				s.mustSend(body("", 1), "accepted")
				worst = max(worst, time.Since(began))
			}
			if _, cleared := r.table.Clear(); <-loaded != nil || cleared != nil {
				b.Fatal("the table was not loaded and cleared")
			}
			longest[attaches] = append(longest[attaches], worst)
		}
	}
	median := func(all []time.Duration) float64 {
		return slices.Sorted(slices.Values(all))[len(all)/2].Seconds() * 1e3
	}
	b.ReportMetric(median(longest[0]), "ms-load")
	b.ReportMetric(median(longest[1]), "ms-load+attach")
	b.ReportMetric(median(longest[1])/median(longest[0]), "ratio")
}
