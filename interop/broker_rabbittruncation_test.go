//go:build heavy

package interop

import (
	"bytes"
	"testing"

	"github.com/Azure/go-amqp"
)

// RabbitMQ takes 16 MiB by default. It ignores the aborted flag, so an abort would store the part.
func rabbitTooLarge(t *testing.T, b *rabbit, q *rabbitQueue) {
	r := b.router(t, "JOBS", q.url())
	other := startSteady(t, r, "JOBS")
	large := messageWithID("large")
	large.Data = [][]byte{make([]byte, 20<<20)}
	wantOutcome(t, senderTo(t, r, "JOBS"), large, "rejected amqp:link:message-size-exceeded")
	other.awaitAccepted(t)
	if rest := other.wantAllStored(t, q, 2); len(rest) > 0 {
		t.Errorf("the queue also holds %v", rest)
	}
}

// largeMessage returns a message of 3 MiB in 48 data sections, and the offset where the 33rd begins.
func largeMessage(id string) (message []byte, boundary int) {
	properties := composite(propertiesSection, str(id))
	section := described(dataSection, binaryv(bodyOf(0, 64<<10)))
	return join(properties, bytes.Repeat(section, 48)), len(properties) + 32*len(section)
}

// sendPart writes bytes of the sender's first delivery, and ends the delivery if last is set.
func (s *rawSender) sendPart(t *testing.T, part []byte, last bool) {
	t.Helper()
	for len(part) > 0 {
		if err := s.pumpUntil("credit and window", func() bool { return s.credit > 0 && s.window > 0 }); err != nil {
			t.Fatal(err)
		}
		n := min(len(part), int(s.rawConn.maxFrame)-64)
		performative := composite(transfer, uint32v(s.handle), uint32v(0), binaryv([]byte{0}), uint32v(0), boolean(false), boolean(n < len(part) || !last))
		if err := s.rawConn.write(s.channel, performative, part[:n]); err != nil {
			t.Fatal(err)
		}
		part = part[n:]
		s.window--
		s.sent++
	}
}

// watchForParts returns a trap that springs, harmlessly, when an unfinished transfer goes to the hop.
func watchForParts(c *cable) *trap {
	x := &trap{up: true, code: transfer, more: true, at: after, nth: 1, spring: func(*strand) {}}
	c.set(x)
	return x
}

func rabbitCutInsideSection(t *testing.T, b *rabbit, q *rabbitQueue) {
	message, boundary := largeMessage("cut")
	rabbitSenderDies(t, b, q, message[:boundary+1000])
}

// The bytes before this cut are a valid message.
func rabbitCutBetweenSections(t *testing.T, b *rabbit, q *rabbitQueue) {
	message, boundary := largeMessage("cut")
	rabbitSenderDies(t, b, q, message[:boundary])
}

// rabbitSenderDies cuts off a sender whose message is already being forwarded.
func rabbitSenderDies(t *testing.T, b *rabbit, q *rabbitQueue, part []byte) {
	c := layCable(t, b.addr)
	r := startStreamingRouter(t, rows("JOBS", q.via(c.addr)), rabbitHop(c.addr, "carrot"))
	other := startSteady(t, r, "JOBS")
	parts := watchForParts(c)
	dying := newRawSender(t, r.addr, []byte("JOBS"))
	dying.sendPart(t, part, false)
	eventually(t, "the message is being forwarded", parts.sprung.Load)
	if err := dying.rawConn.session(1); err != nil { // The reply shows that the router has read the part.
		t.Fatal(err)
	}
	dying.rawConn.Close()
	other.awaitAccepted(t)
	if rest := other.wantAllStored(t, q, 2); len(rest) > 0 {
		t.Errorf("the queue also holds %v", rest)
	}
}

// With streaming: false no byte of a message reaches the broker before its last has come.
func rabbitWithoutStreaming(t *testing.T, b *rabbit, q *rabbitQueue) {
	c := layCable(t, b.addr)
	r := startStreamingRouter(t, rows("JOBS", q.via(c.addr)), rabbitHop(c.addr, "carrot", "streaming: false"))
	parts := watchForParts(c)
	cut, boundary := largeMessage("cut")
	dying := newRawSender(t, r.addr, []byte("JOBS"))
	dying.sendPart(t, cut[:boundary], false)
	whole, boundary := largeMessage("whole")
	slow := newRawSender(t, r.addr, []byte("JOBS"))
	slow.sendPart(t, whole[:boundary], false)

	wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("small"), "accepted")
	if parts.sprung.Load() {
		t.Error("a part of an unfinished message was sent to the broker")
	}
	dying.rawConn.Close()
	slow.sendPart(t, whole[boundary:], true)
	if o, err := slow.outcome(0); err != nil || o.state != "accepted" {
		t.Fatalf("the whole message: got %v, %v, want accepted", o, err)
	}

	held := q.drain(t)
	if len(held) != 2 || gotOf(held[0]).id != "small" || gotOf(held[1]).id != "whole" {
		t.Fatalf("the queue holds %d messages, want small and whole", len(held))
	}
	var want amqp.Message
	if err := want.UnmarshalBinary(whole); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(join(held[1].Data...), join(want.Data...)) {
		t.Error("the body of the whole message has changed")
	}
}
