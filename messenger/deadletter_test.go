package messenger_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/messenger"
)

// rejectBad makes a broker reject the messages with the subject "bad".
func (w *world) rejectBad(name string, condition wire.Symbol) {
	w.at(name, func(b *broker) {
		b.rejects = func(message []byte) *wire.State {
			// The subject is sought with its encoding, since a random id in hexadecimal may contain the word.
			if !bytes.Contains(message, wire.AppendString(nil, []byte("bad"))) {
				return nil
			}
			return &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: condition, Description: "no"}}
		}
	})
}

func letters(b *broker) int { return len(b.queue("dead").waiting) }

func TestForwardFromAQueueObeysDeadLetter(t *testing.T) {
	const letterRoute = "DEAD --> @A/dead\n"
	bad := &messenger.Message{Address: "q", Subject: "bad", TTL: time.Hour}
	inWorld(t, "refused messages do not stop the queue", func(t *testing.T, w *world) {
		w.rejectBad("B", "app:invalid")
		m := w.filled(0)
		for range 120 {
			put(t, m, bad)
			putTo(t, m, "q")
		}
		consume(t, m, 1, w.messenger(letterRoute+"q --> @B/q ; dead-letter=DEAD").Forward)
		w.pass(time.Second)
		w.want("A=240", outcomes("accepted"))
		w.want("A=120", letters)
		w.takeMessages("B=120")
		w.wantLogged("ignores", 0)

		subscribe(t, m, "@A/dead", nil)
		letter := get(t, m).Message
		notes := letter.Annotations
		for key, want := range map[string]string{"reason": "rejected", "error": "app:invalid: no", "address": "q", "hop": expand("@B/q")} {
			if got := notes["x-opt-dead-letter-"+key]; got != want {
				t.Errorf("the letter's x-opt-dead-letter-%s is %v, want %q", key, got, want)
			}
		}
		if letter.TTL != 0 || letter.Subject != "bad" {
			t.Errorf("the letter has the TTL %v and the subject %q, want 0 and bad", letter.TTL, letter.Subject)
		}
	})
	inWorld(t, "each refused copy has its letter, and the others arrive once", func(t *testing.T, w *world) {
		w.rejectBad("B", "app:invalid")
		m := w.filled(0)
		put(t, m, bad)
		routes := "q --> route:both ; dead-letter=DEAD\nq --> @C/q\nboth --> @B/q\nboth --> @B/other"
		consume(t, m, 1, w.messenger(letterRoute+routes).Forward)
		w.pass(time.Second)
		w.want("A=1", outcomes("accepted"))
		w.want("A=2", letters)
		w.takeMessages("C=1")
	})
	for name, c := range map[string]struct {
		condition wire.Symbol
		routes    string
	}{
		"a full hop calls for no letter":                 {wire.CondResourceLimitExceeded, letterRoute},
		"a rejection for released calls for no letter":   {"fingerpost:released", letterRoute},
		"a rejection for modified calls for no letter":   {"fingerpost:modified", letterRoute},
		"a letter without a route loses nothing":         {"app:invalid", ""},
		"a letter that is rejected itself loses nothing": {"app:invalid", "DEAD --> @B/dead\n"},
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			w.rejectBad("B", c.condition)
			m := w.filled(0)
			put(t, m, bad)
			consume(t, m, 1, w.messenger(c.routes+"q --> @B/q ; dead-letter=DEAD").Forward)
			w.pass(20 * time.Second)
			w.want("", allOutcomes)
			w.want("", letters)
			w.at("B", func(b *broker) { b.rejects = nil })
			w.pass(6 * time.Second)
			w.want("A=1", outcomes("accepted"))
		})
	}
}

func TestAKeptMessageDoesNotHoldASubscriptionAtItsStandby(t *testing.T) {
	for name, c := range map[string]struct {
		route, consumers string
	}{
		"a refused one is left there":           {"q --> @C/q", "A=1"},
		"one whose hop is down is not stranded": {`q --> amqp://127.0.0.1:1/q ; selector="JMSType = 'bad'"` + "\nq --> @C/q ; fallback", "A=1 B=1"},
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			w.rejectBad("C", "app:invalid")
			w.stop("A")
			m := w.messenger(pairOf("pick=first"))
			consume(t, m, 1, w.messenger(c.route).Forward)
			put(t, m, &messenger.Message{Address: "q", Subject: "bad"})
			w.pass(20 * time.Second)
			w.start("A")
			w.pass(20 * time.Second)
			w.want(c.consumers, consumers)
			putTo(t, m, "q")
			w.takeMessages("C=1")
		})
	}
}
