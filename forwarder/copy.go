package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Copy is one message on its way to one hop. There are as many as the sender's window times the hops of a fan-out: 112 bytes.
type Copy struct {
	out   engine.OutDelivery // the outlet's; first, as the engine asks for the memory from here on ahead of an outcome
	in    *delivery          // set by the node before an outlet gets the copy
	queue *sendQueue         // the outlet's, until it settles the copy

	// Set by the node before an outlet gets the copy, and not changed while it has it.
	group, target int32       // of in.plan, and of the group
	route         *routeCount // of the target
	expires       int64       // Unix nanoseconds: not sent by then, it is given back
	droppable     bool        // a full hop drops it: it does not count, or nothing holds its sender back
	timed         bool        // its time with a receiver has a limit
	acquired      bool        // somebody had it before

	// Under the lock of in.conn.
	tap   bool // does not count: optional, or pre-settled and of a hop that is slow
	ended bool // has its outcome

	// The outlet's, until it settles the copy.
	state    copyState
	inDoubt  bool // it was with a peer that went away
	reason   endReason
	outcome  Outcome
	answerBy int64 // Unix nanoseconds: where timed, and sent

	extra *copyExtras // nil: none of it
}

// copyExtras is what few copies have.
type copyExtras struct {
	reader      *streamReader // of a message that cuts through
	due         int64         // Unix nanoseconds: a receiver released it, it is tried again then; 0 at once
	releases    uint32        // times that it was tried again because it was released
	attempts    uint32        // times it was sent before, to a peer that went away
	tried       pick.Tried    // any and first groups: the rows tried before the copy's own, of the first 63
	triedAround []triedGroup  // what tried is, of groups around the copy's own
}

var noCopyExtras copyExtras // never written

// extras is what the copy has of it, to be read.
func (c *Copy) extras() *copyExtras {
	if c.extra == nil {
		return &noCopyExtras
	}
	return c.extra
}

// ensureExtras is the same to be written.
func (c *Copy) ensureExtras() *copyExtras {
	if c.extra == nil {
		c.extra = &copyExtras{}
	}
	return c.extra
}

type copyState uint8

const (
	copyQueued copyState = iota
	copySent             // some of it is with the peer
)

// endReason tells why a copy without an outcome of a receiver's ended.
type endReason uint8

const (
	endedByReceiver endReason = iota // no such reason
	endedBusy                        // the hop's line was full, or a hop that takes nothing had its share of the link's credit
	endedGone                        // there is no such hop any more
	endedLate                        // not sent in time
	endedExpired                     // its ttl was over
	endedOverdue                     // a receiver had it for too long
	endedStalled                     // it took nothing of a message that cuts through
	endedYielded                     // its receiver takes nothing, and another is free
	endedAborted                     // the message was taken back, or came to its end otherwise
)

// Message is the message, shared by all its copies.
func (c *Copy) Message() *Message { return &c.in.Message }

// Hop is where the copy goes.
func (c *Copy) Hop() *routetable.Hop { return c.plannedTarget().hop }

// plannedTarget returns the target that the copy goes to.
func (c *Copy) plannedTarget() *planTarget { return c.in.plan.at(c.group, c.target) }

func (c *Copy) outlet() Outlet { return c.plannedTarget().outlet }

// Settle reports what became of the copy. Once, from any goroutine that holds no connection's lock.
func (c *Copy) Settle(o Outcome) {
	c.outcome = o
	c.in.conn.node().settle([]*Copy{c})
}

// markRefused gives the copy the outcome of a Deliver that did not take it.
func (c *Copy) markRefused(err error) {
	c.outcome = Outcome{Kind: wire.Released}
	c.reason = endedGone
	if err == ErrBusy {
		c.reason = endedBusy
	}
}

// timeOut gives a copy that was not sent in time its outcome: released; where it was sent once and the connection broke, modified; where its
// life is over, rejected.
func (cp *Copy) timeOut(at int64) {
	cp.reason = endedLate
	switch {
	case cp.inDoubt:
		cp.outcome = modifiedFailed()
	case cp.in.isExpired(at):
		cp.reason, cp.outcome = endedExpired, expiredOutcome()
	default:
		cp.outcome = Outcome{Kind: wire.Released}
	}
}

// copyRef points to a copy that may be over, and its memory another's, by the time that it is looked at.
type copyRef struct {
	d      *delivery
	serial uint32
	conn   *conn
	copy   *Copy
}

func refTo(c *Copy) copyRef { return copyRef{c.in, c.in.serial.Load(), c.in.conn, c} }
