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

func (r *router) awaitSpooling(some bool) {
	r.t.Helper()
	r.until("the spool is as it should be", func() bool { return r.node.Counters()["spoolBytes"] > 0 == some })
}

// wantArrival has a receiver take the message now.
func (x *tale) wantArrival(to *manualClient, m *wire.Message) {
	to.t.Helper()
	to.credit(1)
	got := to.message(0)
	if sum(&got.message) != sum(m) {
		to.t.Error("other bytes came")
	}
	to.accept(got)
	if got := x.client.outcome(x.dispatch); got != "accepted" {
		to.t.Errorf("the sender is told %s", got)
	}
}

// However long a message has waited, a copy has its time to begin from when another has.
func TestACopyIsNotLateForTheTimeInTheSpool(t *testing.T) {
	if rerunSimulated(t, TestACopyIsNotLateForTheTimeInTheSpool) {
		return
	}
	r := startStreaming(t, dataplane.Options{DeliveryTimeout: time.Hour, StalledAfter: patient.StalledAfter}, "free --> null")
	quick, slow, s, m := r.recv("q"), r.recv("q"), r.send("q"), large("", 6*mib)
	free := s.sibling()
	x := s.begin(m, false, 7*mib)
	r.awaitSent(x, len(x.payload))
	s.wantMessagesPass(free)
	pass(time.Second)
	quick.conn.Do(func() { quick.auto = func(a *arrival) { a.incoming.SettleAs(wire.Accepted) } })
	quick.credit(1)
	quick.awaitBytes(mib)
	pass(patient.StalledAfter - tick)
	if r.counter("stalled") != 0 {
		t.Fatal("a copy was given up as soon as the other began")
	}
	x.wantArrival(slow, m)
}

func TestStreamsBehindOneInTheSpoolKeepOnlyTheirFirstPart(t *testing.T) {
	r := startStreaming(t, patient, "free --> null")
	slow, s, m := r.recv("q"), r.send("q"), large("", 4*mib)
	free := s.sibling()
	for range 4 {
		x := s.begin(m, false, 5*mib)
		r.awaitSent(x, len(x.payload))
	}
	s.wantMessagesPass(free)
	if got := r.node.StreamBytes(); got > 7*mib {
		t.Errorf("%d bytes are in memory, want 3 MiB of the first message and 1 MiB of each other", got)
	}
	slow.credit(4)
	for i := range 4 {
		got := slow.message(i)
		if slow.accept(got); sum(&got.message) != sum(m) {
			t.Errorf("message %d has other bytes", i)
		}
	}
	r.awaitSpooling(false)
}

func TestAStreamTakesTheRoomThatAnotherLeavesInTheSpool(t *testing.T) {
	if rerunSimulated(t, TestAStreamTakesTheRoomThatAnotherLeavesInTheSpool) {
		return
	}
	o := patient
	var log journal.Journal
	o.Spool, o.Log = 16*mib, slog.New(slog.NewTextHandler(&log, nil))
	r := startStreaming(t, o, "free --> null")
	slow, first, second, m := r.recv("q"), r.send("q"), r.send("q"), large("", 8*mib)
	first.sibling()
	x := first.begin(m, false, 4*mib)
	r.awaitSpooling(true)
	free := second.sibling()
	y := second.begin(m, false, 2*mib)
	r.awaitSent(y, 2*mib)
	second.wantMessagesPass(free) // by then it knows how narrow its window is
	y.rest()
	r.until("the window is shut", func() bool { return r.node.StreamBytes() >= 7*mib })
	x.abort()
	r.awaitSent(y, len(y.payload))
	second.wantMessagesPass(free)
	y.wantArrival(slow, m)
	if got := strings.Count(log.String(), "the spool is full"); got != 1 {
		t.Errorf("the log says %d times that the spool is full, want once", got)
	}
}

// A sender may use all of the window that it had before it was told of less.
func TestAStreamThatCameUntoldHoldsNoOtherSession(t *testing.T) {
	r := startStreaming(t, patient, "free --> null")
	r.recv("q")
	p := connectRaw(t, r, "sender")
	put := func(channel uint16, performative func([]byte) []byte) {
		buf, start := wire.BeginFrame(p.out, wire.FrameAMQP, channel)
		p.out = wire.EndFrame(performative(buf), start)
	}
	put(1, (&wire.Begin{IncomingWindow: 100, OutgoingWindow: 100, HandleMax: 1}).Append)
	for channel, target := range []string{"q", "free"} {
		put(uint16(channel), (&wire.Attach{Name: target, Role: wire.RoleSender, Source: &wire.Source{},
			Target: &wire.Target{Address: target, HasAddress: true}, HasInitialDeliveryCount: true}).Append)
		p.await(t, wire.CodeFlow)
	}
	x := &wire.Transfer{HasDeliveryID: true, Tag: []byte{1}, HasTag: true, More: true}
	long, _ := body("", 26*mib).Append(nil)
	for part := range slices.Chunk(long, 60_000) {
		p.out = wire.AppendTransferFrame(p.out, 0, x, part)
	}
	short, _ := body("", 10).Append(nil)
	x.More = false
	p.out = wire.AppendTransferFrame(p.out, 1, x, short)
	p.await(t, wire.CodeDisposition)
	if r.counter("spoolBytes") == 0 {
		t.Error("the short message has waited for the end of the long one")
	}
}
