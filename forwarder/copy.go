package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Copy is one message on its way to one hop. It is kept small, since there are as many as the
// sender's window times the hops of a fan-out.
type Copy struct {
	out   engine.OutDelivery // owned by the outlet; first, since the engine prefetches from here
	in    *delivery          // the message
	queue *sendQueue         // nil for an adapter's outlet

	// The node sets these before an outlet gets the copy. They do not change while the outlet has it.
	group, target int32 // the target's position in in.plan
	route         *routeCount
	expires       int64 // when it is given back if still unsent, in Unix nanoseconds
	droppable     bool  // no credit covers it, so a hop at its hard limit drops it
	timed         bool  // its receiver has Options.FanOutTimeout to settle it
	acquired      bool  // a receiver has had it before

	// The lock of in.conn guards these. A copy "counts" if the sender's outcome waits for it.
	tap   bool // it does not count: it is optional, or pre-settled and for a slow hop
	ended bool // it has its outcome

	// The outlet owns these until it settles the copy.
	state    copyState
	inDoubt  bool // it was in flight on a link that broke
	reason   endReason
	outcome  Outcome
	answerBy int64 // the deadline of a timed copy that was sent, in Unix nanoseconds

	extra *copyExtras // nil until needed
}

// copyExtras holds the fields that only streamed, retried, failed and traced copies need.
type copyExtras struct {
	reader      *streamReader // the copy's position in a stream
	due         int64         // when a released copy is sent again, in Unix nanoseconds; 0 is now
	heldBy      uint64        // the drain during which it was last queued: see outboundLink.drain
	releases    uint32        // how often it was sent again after a release
	attempts    uint32        // how often it was in flight on a link that broke
	tried       pick.Tried    // the targets of its group that were tried before
	triedAround []triedGroup  // the same for outer groups
	deadLetter  *deadLetter   // nil unless it has failed and has one
	endedAt     int64         // of a traced message, in Unix nanoseconds
}

var noCopyExtras copyExtras // never written

// extras returns the extras for reading, without allocating. Writers use ensureExtras.
func (c *Copy) extras() *copyExtras {
	if c.extra == nil {
		return &noCopyExtras
	}
	return c.extra
}

func (c *Copy) ensureExtras() *copyExtras {
	if c.extra == nil {
		c.extra = &copyExtras{}
	}
	return c.extra
}

type copyState uint8

const (
	copyQueued copyState = iota
	copySent             // the peer has some or all of it
)

// endReason says why a copy ended.
type endReason uint8

const (
	endedByReceiver endReason = iota // the hop gave the outcome
	endedBusy                        // the queue was full, or a stuck hop had its share of the link's credit
	endedGone                        // the hop no longer exists
	endedLate                        // it was not sent in time
	endedExpired                     // its time to live ended
	endedOverdue                     // its receiver did not settle it in time
	endedStalled                     // its receiver took nothing of a stream
	endedYielded                     // its receiver takes nothing, and another is idle
	endedAborted                     // its stream was aborted, or ended early
)

// isDialled reports whether the copy's hop is a broker, or a router outside the cluster.
func (c *Copy) isDialled() bool {
	return c.queue != nil && c.queue.peer != nil && !c.queue.leadsToMember()
}

// Message returns the message, which all its copies share.
func (c *Copy) Message() *Message { return &c.in.Message }

// Hop returns where the copy goes.
func (c *Copy) Hop() *routetable.Hop { return c.plannedTarget().hop }

// plannedTarget returns the target that the copy goes to.
func (c *Copy) plannedTarget() *planTarget { return c.in.plan.at(c.group, c.target) }

func (c *Copy) outlet() Outlet { return c.plannedTarget().outlet }

// Settle reports the copy's outcome. It is called once, by any goroutine that holds no connection's
// lock.
func (c *Copy) Settle(o Outcome) {
	c.outcome = o
	c.in.conn.node().settle([]*Copy{c})
}

// markRefused sets the outcome of a copy that Deliver did not take.
func (c *Copy) markRefused(err error) {
	c.outcome = Outcome{Kind: wire.Released}
	c.reason = endedGone
	if err == ErrBusy {
		c.reason = endedBusy
	}
}

// timeOut sets the outcome of a copy that was not sent in time: modified if it is in doubt, rejected
// if it has expired, and otherwise released.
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

// copyRef points to a copy whose delivery may be recycled before it is used. It is valid, under the
// lock of conn, while d.serial equals serial.
type copyRef struct {
	d      *delivery
	serial uint32
	conn   *conn
	copy   *Copy
}

func refTo(c *Copy) copyRef { return copyRef{c.in, c.in.serial.Load(), c.in.conn, c} }
