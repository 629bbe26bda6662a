package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These are the error conditions that Fingerpost adds to AMQP's.
const (
	condLoop    = wire.Symbol("fingerpost:loop")
	condExpired = wire.Symbol("fingerpost:expired")
)

// failure is why a message was not delivered.
type failure uint8

const (
	failNoRoute      failure = iota // no route leads to a hop
	failUnwanted                    // the same, for a message that its adapter sent on the off chance
	failUnauthorized                // the sender may not use the address
	failLoop                        // the message has been here before
	failExpired                     // its time to live ended before it had copies
	failRefused                     // it is malformed, or too large or of the wrong format for a hop
	failNoMemory                    // there is neither memory nor spool for it
	failIncomplete                  // its sender aborted it, or did not send the rest in time
	failSenderGone                  // its link ended while it waited for a route
	failCopies                      // not all copies were accepted; each is counted by its endReason
)

// fail ends a message that was not delivered. Every failure of a message comes here. The sender gets
// the outcome, unless a dead letter is accepted in its place. The caller holds the lock of d.conn.
func (d *delivery) fail(why failure, o Outcome) {
	switch count := &d.conn.n.count; why {
	case failUnauthorized:
		count.unauthorized.Add(1)
	case failLoop:
		count.loops.Add(1)
	case failExpired:
		count.expired.Add(1)
	}
	if !d.deadLetterMessage(why, o) {
		d.giveUp(why, o)
	}
}

// giveUp tells the sender of a failure. A pre-settled message is counted as dropped instead.
func (d *delivery) giveUp(why failure, o Outcome) {
	if count := &d.conn.n.count; d.Settled && !d.extras().isLetter { // The failed message is counted for its letter.
		switch why {
		case failNoRoute, failRefused, failUnauthorized, failLoop:
			count.droppedRefused.Add(1)
		case failExpired:
			count.droppedExpired.Add(1)
		case failNoMemory:
			count.droppedBusy.Add(1)
		case failSenderGone:
			count.droppedGone.Add(1)
		case failCopies:
			if d.plan != nil && d.plan.tapsOnly && d.plan.declined == 0 {
				count.droppedRefused.Add(1)
			}
		}
	}
	d.settle(o)
}

// reject fails a message with the outcome rejected.
func (d *delivery) reject(why failure, cond wire.Symbol, text string) {
	d.fail(why, rejected(cond, text))
}

func (d *delivery) rejectUnauthorized() {
	d.reject(failUnauthorized, wire.CondUnauthorizedAccess, "this client may not send to this address")
}

func rejected(cond wire.Symbol, text string) Outcome {
	return Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: cond, Description: text}}}
}

// inDoubt is the state of modifiedFailed. It is never written. Its address tells the node's own doubt from
// a receiver's answer, and inDoubtKey does the same between routers.
var inDoubt = wire.State{Kind: wire.Modified, DeliveryFailed: true}

// inDoubtKey is a message annotation of the outcome modified. Only routers get it.
const inDoubtKey = "x-opt-fingerpost-in-doubt"

// modifiedFailed returns the outcome of a copy that its hop may have, but has not answered.
func modifiedFailed() Outcome { return Outcome{Kind: wire.Modified, State: &inDoubt} }

// inDoubtForRouter is modifiedFailed as another router is told it.
func inDoubtForRouter() Outcome {
	marked := inDoubt
	marked.Annotations = wire.Map{{Key: wire.Symbol(inDoubtKey), Value: true}}
	return Outcome{Kind: wire.Modified, State: &marked}
}

func (o Outcome) isInDoubt() bool { return o.State == &inDoubt }

// saysOnlyFailed reports whether an outcome is modified with delivery-failed, and nothing else.
func (o Outcome) saysOnlyFailed() bool {
	return o.Kind == wire.Modified && o.State.DeliveryFailed && !o.State.UndeliverableHere && len(o.State.Annotations) == 0
}

func tooLarge() Outcome {
	return rejected(wire.CondMessageSizeExceeded, "the message is larger than the receiver takes")
}

func expiredOutcome() Outcome { return rejected(condExpired, "the message's time to live is over") }
