package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// labelled returns a large message whose body begins with a label.
func labelled(label string, size int) *wire.Message {
	m := large("", size)
	copy(m.Data[0], label)
	return m
}

// awaitPart waits until the broker has part of a large message. The result ends that message's link.
func (r *router) awaitPart(b *broker) (fail func(failure)) {
	r.until("a part is at the broker", func() (ok bool) {
		b.do(func() { ok, fail = b.partial > mib, b.fail })
		return ok
	})
	return fail
}

func TestALargeBadMessageHurtsOnlyItself(t *testing.T) {
	t.Parallel()
	b := startBroker(t, failsOnBad(endsSession(wire.CondInternalError)))
	r := startStreaming(t, dataplane.Options{}, "JOBS --> "+b.url+"/q")
	s := r.send("JOBS")
	var sent []*dispatch
	var messages []*wire.Message
	for i, kind := range []string{"good", "good", "bad", "good", "good"} {
		messages = append(messages, labelled(fmt.Sprint(kind, i), 2*mib))
		sent = append(sent, s.put(messages[i], false))
	}
	for i, x := range sent {
		want, most := "accepted", 2
		if i == 2 {
			want, most = "rejected amqp:internal-error", 0
		}
		got, times := s.outcome(x), 0
		b.do(func() {
			for _, y := range b.stored {
				if y.message != nil && slices.Equal(y.message.Data[0], messages[i].Data[0]) {
					times++
				}
			}
		})
		if got != want || times > most || times < min(most, 1) {
			t.Errorf("message %d: got %s and stored %d times, want %s", i, got, times, want)
		}
	}
	r.until("no memory is counted", func() bool { return r.node.Kept()["memory"] == 0 })
}

// The link breaks while most of a large message is still to come, which is then sent from quarantine.
func TestALargeMessageThatIsStillArrivingSurvivesABrokenLink(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		want string
	}{
		"it is retained":            {8 * mib, "accepted"},
		"it is too large to retain": {17 * mib, "modified failed"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startBroker(t, brokerScript{})
			r := startStreaming(t, patient, "JOBS --> "+b.url+"/q")
			s, m := r.send("JOBS"), large("", c.size)
			x := s.begin(m, false, 2*mib)
			r.awaitPart(b)(endsLink(wire.CondInternalError))
			r.until("the copy is in quarantine", r.node.HasQuarantine)
			x.rest()
			if got := s.outcome(x.dispatch); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			b.do(func() {
				if whole := len(b.stored) == 1 && sum(b.stored[0].message) == sum(m); whole != (c.want == "accepted") {
					t.Errorf("%d messages are stored", len(b.stored))
				}
			})
			r.until("no memory is counted", func() bool { return r.node.Kept()["memory"] == 0 })
		})
	}
}

func TestALargeMessageThatIsAbortedInQuarantineIsNotSentAgain(t *testing.T) {
	if rerunSimulated(t, TestALargeMessageThatIsAbortedInQuarantineIsNotSentAgain) {
		return
	}
	b := startBroker(t, brokerScript{})
	r := startStreaming(t, patient, "JOBS --> "+b.url+"/q")
	s := r.send("JOBS")
	x := s.begin(large("", 3*mib), false, 2*mib)
	r.awaitPart(b)(endsLink(wire.CondInternalError))
	r.until("the copy is in quarantine", r.node.HasQuarantine)
	x.abort()
	if got := s.outcome(s.put(text("", "next"), false)); got != "accepted" {
		t.Errorf("the next one: got %s", got)
	}
	if got := strings.Join(b.bodies(), " "); got != "next" {
		t.Errorf("stored: %q", got)
	}
	r.until("no memory is counted", func() bool { return r.node.Kept()["memory"] == 0 })
}

func TestALargeMessageIsSentAgainAfterALostSocket(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	r := startStreaming(t, patient, "JOBS --> "+b.url+"/q")
	s, m := r.send("JOBS"), large("", 3*mib)
	x := s.begin(m, false, 2*mib)
	r.awaitPart(b)
	r.node.CutPeers()
	x.rest()
	if got := s.outcome(x.dispatch); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	b.do(func() {
		if len(b.stored) != 1 || sum(b.stored[0].message) != sum(m) {
			t.Errorf("%d messages are stored, or another one", len(b.stored))
		}
	})
}
