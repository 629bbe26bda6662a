package dataplane_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

func TestALoopIsReportedAlthoughADeadLetterTakesItsMessages(t *testing.T) {
	if rerunSimulated(t, TestALoopIsReportedAlthoughADeadLetterTakesItsMessages) {
		return
	}
	var log journal.Journal
	o := patient
	o.Log, o.DeadLetter = slog.New(slog.NewTextHandler(&log, nil)), "DEAD"
	b := startQueueBroker(t, numberedTexts("", 5)...)
	r := start(t, o, "NAME --> "+b.url, "DEAD --> null")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	r.until("the dead letters", func() bool { b.change(func() {}); return r.source().DeadLettered == 5 })
	r.awaitSource("running", `in a loop, and has gone to the dead letter "DEAD" (fingerpost:loop`)
	if n := strings.Count(log.String(), "routing loop: a source"); n != 1 {
		t.Errorf("%d warnings in\n%s", n, log.String())
	}
}

func TestAHeldMessageGoesWhenItExpires(t *testing.T) {
	shortLived := func() *wire.Message {
		m := text("NAME", "x")
		m.Header = &wire.Header{TTL: 300, HasTTL: true}
		return m
	}
	runSimulated(t, "to the dead letter", func(t *testing.T) {
		b, r := startQueueBroker(t, shortLived()), start(t, patient)
		dead := r.accepting("DEAD")
		r.setDeadLetter("DEAD")
		r.pull(dataplane.Source{URL: b.url})
		if reason, _ := dead.message(0).message.MessageAnnotations.Get("x-opt-dead-letter-reason"); reason != "expired" {
			t.Errorf("got the reason %v", reason)
		}
		r.awaitAccepted(b, 1)
	})
	for name, rejects := range map[string]bool{"without a dead letter": false, "and ends its pause": true} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, shortLived()), start(t, patient)
			if rejects {
				r.answering("NAME", isRejected)
			}
			r.pull(dataplane.Source{URL: b.url})
			r.until("the rejection", func() bool { return slices.Equal(b.state().others, []wire.StateKind{wire.Rejected}) })
			r.awaitSource("running", "")
			if s := r.source(); s.Expired != 1 || s.Held != 0 {
				t.Errorf("got %+v", s)
			}
		})
	}
}

func TestASourceSaysWhatIsMissingAtTheNextRouter(t *testing.T) {
	if rerunSimulated(t, TestASourceSaysWhatIsMissingAtTheNextRouter) {
		return
	}
	for _, to := range []string{"NAME", ""} {
		b := startQueueBroker(t, numberedTexts("NAME", 3)...)
		r, next := chainOf(t, 2, dataplane.Options{DeliveryTimeout: time.Hour, RouteWait: 50 * time.Millisecond}, "NAME")
		r.pull(dataplane.Source{URL: b.url, To: to})
		r.awaitSource("waiting", `a receiver of "NAME" at `+next.url)
		h := next.recv("NAME")
		next.until("a retry is in flight", func() bool { return next.waiting() > 0 })
		if s := r.source(); s.State != "waiting" {
			t.Errorf("got %+v, want State waiting", s)
		}
		h.accepts()
		r.awaitAccepted(b, 3)
		if s := r.source(); s.State != "running" {
			t.Errorf("got %+v, want State running", s)
		}
	}
}

func TestAPauseSaysWhyNoDeadLetterTookTheMessage(t *testing.T) {
	for want, c := range map[string]struct {
		deadLetter string
		payload    *wire.Message // nil is a malformed one
	}{
		"set a dead letter":                          {"", text("", "x")},
		`the dead letter "NOWHERE" has not taken it`: {"NOWHERE", text("", "x")},
		"too large for a dead letter":                {"DEAD", large("", mib+mib/2)},
		"cannot become a dead letter":                {"DEAD", nil},
	} {
		runSimulated(t, want, func(t *testing.T) {
			o := patient
			o.Memory, o.DeadLetter = 16*mib, c.deadLetter
			b, r := startQueueBroker(t), start(t, o, "DEAD --> null")
			if c.payload != nil {
				b.put(c.payload)
			} else {
				b.change(func() { b.ready = append(b.ready, &queued{payload: []byte{0, 0x53, 0x72, 0xc1, 0xff}}) })
			}
			r.answering("NAME", isRejected)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			r.awaitSource("paused", want)
		})
	}
}

func TestAQueueIsNotEmptyWhileADeletedSourceHoldsItsJobs(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, b := start(t, dataplane.Options{}), startQueueBroker(t, numberedTexts("", 1)...)
		r.recv("WORK", asQueue).credit(10)
		r.pull(dataplane.Source{URL: b.url, To: "WORK"})
		pass(time.Second)
		r.pull(dataplane.Source{URL: b.url, To: "WORK", Prefetch: 5})
		replacedAt := time.Now()
		for r.source().Received == 0 {
			if got := r.node.EmptySeconds(); got > 0 {
				t.Fatalf("the queue is said to be empty for %d s, before its job has returned", got)
			}
			pass(tick)
		}
		if time.Since(replacedAt) < 3*time.Second {
			t.Fatal("the first source has not held its job")
		}
		pass(3 * time.Second)
		if got := r.node.EmptySeconds(); got < 2 {
			t.Errorf("the queue is said to be empty for %d s, want at least 2", got)
		}
	})
}
