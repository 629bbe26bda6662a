package linkroute_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

var (
	released = (&wire.State{Kind: wire.Released}).Append(nil)
	failed   = (&wire.State{Kind: wire.Modified, DeliveryFailed: true}).Append(nil)
	rejected = (&wire.State{Kind: wire.Rejected}).Append(nil)
)

func inTransaction(id []byte) []byte {
	return (&wire.State{Kind: wire.Transactional, TxnID: id, Outcome: accepted}).Append(nil)
}

// takeNext asks for one message, which must have a text and a delivery count.
func (w *world) takeNext(in *end, text string, failures uint32) (id uint32) {
	w.Helper()
	for f, ok := in.next(0); ok; f, ok = in.next(0) {
		if _, isFlow := f.body.(*wire.Flow); !isFlow {
			w.Fatalf("got %s", f)
		}
	}
	in.grant(1)
	transfer, payload := in.receive()
	var m wire.Message
	w.equal("the error", m.Parse(payload), nil)
	w.equal("the message", string(m.Data[0]), text)
	w.equal("the delivery count", m.Header.DeliveryCount, failures)
	return transfer.DeliveryID
}

func TestTheRouterTakesTheOutcomesOfASubscriptionThatItHasLeft(t *testing.T) {
	for _, keepsLogins := range []bool{true, false} {
		t.Run(fmt.Sprint("the broker keeps logins: ", keepsLogins), func(t *testing.T) {
			var log logText
			scene(t, func(w *world) {
				b := &mute{isTopic: true, keepsLogins: keepsLogins}
				in := w.receiveFrom(b, false, "topic")
				for _, text := range []string{"a", "b", "c", "d", "e"} {
					b.publish(text)
				}
				w.stall(tokenLife + time.Second)

				in.settle(w.takeNext(in, "a", 0), released)
				for failures := range uint32(10) {
					in.settle(w.takeNext(in, "a", failures), failed)
				}
				in.settle(w.takeNext(in, "b", 0), rejected)
				in.settle(w.takeNext(in, "c", 0), accepted)

				co := in.coordinator()
				for failures, rollsBack := range []bool{true, false} {
					txn := co.declare()
					in.settle(w.takeNext(in, "d", uint32(failures)), inTransaction(txn))
					w.equal("the outcome", co.outcome(co.discharge(txn, rollsBack)).Kind, wire.Accepted)
				}

				in.flow(wire.Flow{LinkCredit: 1, Drain: true})
				id := in.hear("e").DeliveryID
				in.hasCredit(0)
				in.send(&wire.Disposition{Role: wire.RoleReceiver, First: id, Last: id, State: accepted})
				w.equal("the router has settled it", expect[*wire.Disposition](in.peer).Settled, true)

				if w.stall(11 * time.Second); !keepsLogins {
					in.settle(w.takeNext(in, "a", 10), accepted)
					w.contains("the log", log.String(), "its receiver has rejected it, and the broker no longer has it")
					return
				}
				pass(5 * time.Second) // The third renewal waits for commits meanwhile.
				w.equal("the number of subscriptions", b.countLinks(), 1)
				b.mu.Lock()
				defer b.mu.Unlock()
				w.equal("what the broker was told of", b.consumed, []string{"a", "b", "c", "d", "e"})
				w.equal("its dead letters", b.deadLetters, []string{"a", "b"})
			}, log.use)
		})
	}
}

// The consumer is slower than the publisher, and rejects every fifth message.
func TestARenewalKeepsTheDeadLettersOfATopicThatNeverPauses(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{isTopic: true, keepsLogins: true}
		c := consumption{capabilities: []string{"topic"}, every: 2 * tick, text: numbered, credit: 5, pace: 3 * tick, rejects: true}
		sent, got := c.run(w, b)
		b.mu.Lock()
		defer b.mu.Unlock()
		w.equal("the number of connections", b.connections, 3)
		w.equal("the number of dead letters", len(b.deadLetters), (len(sent)+4)/5)
		w.equal("the accepted messages and the dead letters", slices.Sorted(slices.Values(append(got, b.deadLetters...))), sent)
	})
}

func TestAnOldSubscriptionDoesNotGrowForAMessageThatIsHeld(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{isTopic: true, keepsLogins: true}
		in := w.receiveFrom(b, false, "topic")
		b.publish("held")
		w.takeNext(in, "held", 0)
		w.stall(tokenLife)
		pass(6 * time.Second)
		w.equal("the number of subscriptions", b.countLinks(), 2)
		for round := range 22 {
			state := released // Those come again, so the old subscription has not grown.
			if round == 11 {
				pass(time.Second)
				w.equal("the number of subscriptions after the releases", b.countLinks(), 2)
			}
			if round >= 11 {
				state = accepted
			}
			for i := 0; i < 1000 && (round == 0 || round > 11); i++ {
				b.publish("later")
			}
			in.grant(1000)
			first, _ := in.receive()
			for range 999 {
				in.receive()
			}
			in.send(&wire.Disposition{Role: wire.RoleReceiver, First: first.DeliveryID, Last: first.DeliveryID + 999, Settled: true, State: state})
		}
		pass(time.Second)
		w.equal("the number of subscriptions afterwards", b.countLinks(), 1)
	})
}

// The consumer returns its message again and again, also at the moment when the broker ends the login.
func TestAnIdleTopicKeepsItsBacklogWhileItsConsumerReturnsMessages(t *testing.T) {
	for _, rollsBack := range []bool{false, true} {
		t.Run(fmt.Sprint("by a rollback: ", rollsBack), func(t *testing.T) {
			scene(t, func(w *world) {
				b, began := &mute{isTopic: true}, time.Now()
				in := w.receiveFrom(b, false)
				co := in.coordinator()
				for i := range 20 {
					b.publish(numbered(i))
				}
				w.stall(tokenLife / 2)
				pass(tokenLife - time.Since(began) - 4*tick)
				for i := range uint32(8) {
					if rollsBack {
						txn := co.declare()
						in.settle(w.takeNext(in, numbered(0), i), inTransaction(txn))
						co.outcome(co.discharge(txn, true))
					} else {
						in.settle(w.takeNext(in, numbered(0), i), failed)
					}
					pass(tick)
				}
				in.settle(w.takeNext(in, numbered(0), 8), accepted)
				for i := 1; i < 20; i++ {
					in.settle(w.takeNext(in, numbered(i), 0), accepted)
				}
				w.equal("the number of expired logins", b.expiredLogins(), 1)
			})
		})
	}
}
