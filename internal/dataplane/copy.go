package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A copy passes between two owners. Its outlet has it until there is an outcome, and the sender's
// connection then decides whether that outcome is final.
//
//	            the link to a dialled hop broke: inDoubt
//	              ┌──────────┐
//	              ▼          │
//	made ───▶ queued ───▶ sent                      at the outlet: sendqueue.go, transmit.go
//	           ▲  │          │
//	     retry │  ▼          ▼
//	          has an outcome (Copy.end)             at the sender's connection: settle.go
//	              │          │
//	              │          ▼
//	              │     awaits its dead letter
//	              ▼          │
//	            ended ◀──────┘
//
// A queued copy gets an outcome if it times out, or if its hop is gone. Apart from its state, a copy has
// a role, which says whether the sender waits for it.

// Copy is one message on its way to one hop. The node passes copies to an [Outlet], which reports
// each outcome with [Copy.Settle].
type Copy struct {
	// A Copy must stay small, since a fan-out holds one for every hop of every message in flight.
	//
	// The outlet owns the field out. That field comes first, because the engine prefetches from its
	// address.
	out      engine.OutDelivery
	delivery *delivery  // the message
	queue    *sendQueue // nil for an adapter's outlet

	// The node sets these before an outlet gets the copy. After that, only a send queue changes any:
	// expires and droppable.
	group, target int32 // the target's position in its plan
	route         *routeCount
	expires       int64 // when it times out if still unsent; a send queue may postpone that
	droppable     bool  // no credit covers it, so a hop at its hard limit drops it
	timed         bool  // the receiver must settle it within Options.FanOutTimeout
	isShared      bool  // another required route may rely on it: see mayMoveTo
	hasOwnPlan    bool  // its plan is extra.plan, and not that of its message

	// The lock of delivery.conn guards these.
	role  copyRole
	ended bool // the sender's connection has taken its outcome: see endCopy

	// The outlet owns these until it settles the copy.
	state    copyState
	cause    cause.Cause
	outcome  Outcome
	answerBy int64 // the deadline of a timed copy that was sent: see also isSampled

	extra *copyExtras // nil until needed
}

// copyExtras holds the fields that only streamed, retried, failed and traced copies need.
type copyExtras struct {
	resendDelay   // see retry_delay.go
	failoverState // see retry_failover.go

	attempts   uint32 // how often it was sent again after its link broke, or as a reply that failed
	inDoubt    bool   // a link broke while the copy was in flight
	acquired   bool   // a receiver has had it before
	isReported bool   // see reportTaken

	wasHandedBack    bool // see handback_queue.go
	servesNamedRoute bool // it was made for a default route, and another route shares it: see isExcused

	plan         *plan         // a later plan, with consumers that the message's plan lacks: see receiver_newconsumer.go
	outlook      *outlook      // where the table leads it now; read it by Copy.outlook
	displacedAt  int64         // when an outlook first showed it as displaced
	owed         owedEntries   // see leaveOutServed
	reader       *streamReader // the copy's position in a stream
	heldBy       uint64        // the drain during which it was last queued: see outboundLink.drain
	deadLetter   *deadLetter   // nil unless the copy has failed and has a dead letter
	reassignedAt int64         // when it last moved to a competitor: see receiver_idle.go
	spentBy      string        // why its failure was the last attempt of its job: see rejectIfSpent
	rejectedAt   string        // the later router whose receiver has given its latest answer, a rejection
	endedAt      int64         // when the copy ended; set only if the message is traced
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

// reader returns the copy's position in a stream, or nil if its message is whole.
func (c *Copy) reader() *streamReader {
	if c.extra == nil {
		return nil
	}
	return c.extra.reader
}

// copyState says how far a copy has got at its present hop. It keeps its value when the copy gets an
// outcome.
type copyState uint8

const (
	copyQueued copyState = iota // the peer has none of it
	copySent                    // the peer has some or all of it
)

// copyRole says whether a copy counts, which means that the sender's outcome waits for it.
type copyRole uint8

const (
	roleRequired            copyRole = iota // the copy counts
	roleSharedAfterFailover                 // two routes now depend on its outcome
	roleOptional                            // the route is optional, or the receiver is a tap
	// roleFailed is an optional copy that its hop has not accepted. Its dead letter may be pending.
	roleFailed
	// roleDemoted is a pre-settled copy for a slow hop, or a copy whose receivers have left
	// while others of their name remain.
	roleDemoted
	roleMerged // another copy for the same hop counts in its place
)

func (r copyRole) counts() bool { return r <= roleSharedAfterFailover }

func (c *Copy) counts() bool { return c.role.counts() }

// roleOf returns the role of a new copy for a target.
func roleOf(t *planTarget) copyRole {
	if t.optional {
		return roleOptional
	}
	return roleRequired
}

// awaitCopy counts a new copy or a dead letter as pending, and releaseCopy undoes that. With setRole, they
// are the only writers of delivery.pending and delivery.counting. The caller holds the lock of d.conn.
func (d *delivery) awaitCopy(role copyRole) {
	d.pending++
	if role.counts() {
		d.counting++
	}
}

func (d *delivery) releaseCopy(role copyRole) {
	d.pending--
	if role.counts() {
		d.counting--
	}
}

// setRole changes whether a copy counts. The caller holds the lock of d.conn, and finishes the delivery if
// no copy is left that counts.
func (d *delivery) setRole(c *Copy, role copyRole) {
	if !c.ended {
		d.releaseCopy(c.role)
		d.awaitCopy(role)
	}
	c.role = role
}

// isDialled reports whether the copy's hop is a broker, or a router outside the cluster.
func (c *Copy) isDialled() bool {
	return c.queue != nil && c.queue.peer != nil && !c.queue.leadsToMember()
}

// Message returns the message, which all its copies share.
func (c *Copy) Message() *Message { return &c.delivery.Message }

// Hop returns the copy's destination.
func (c *Copy) Hop() *routetable.Hop { return c.plannedTarget().hop }

// plannedTarget returns the target that the copy goes to.
func (c *Copy) plannedTarget() *planTarget { return c.plan().at(c.group, c.target) }

// plan returns the plan that has the copy's target. The sender's connection may call it while an outlet
// has the copy and writes c.extra, which is why hasOwnPlan is a field of its own.
func (c *Copy) plan() *plan {
	if c.hasOwnPlan {
		return c.extra.plan
	}
	return c.delivery.plan
}

// setPlan gives a copy that no outlet has another plan. The caller then sets its target.
func (c *Copy) setPlan(p *plan) {
	c.hasOwnPlan = p != c.delivery.plan
	if c.hasOwnPlan {
		c.ensureExtras().plan = p
		c.delivery.toMembers = c.delivery.toMembers || p.hops.member
	}
}

func (c *Copy) setTarget(to targetRef) {
	c.group = to.group
	c.target = to.target
}

func (c *Copy) outlet() Outlet { return c.plannedTarget().outlet }

// Settle reports the copy's outcome. Call it exactly once, from any goroutine that holds no
// connection's lock. Set the outcome's Kind: the zero Outcome tells the sender nothing.
func (c *Copy) Settle(o Outcome) {
	c.endByOutlet(o)
	settleFromOutlet([]*Copy{c})
}

// end sets the copy's outcome to state or, if that is nil, to the default for the cause. No other
// function writes an outcome.
func (c *Copy) end(why cause.Cause, state *wire.State) {
	c.cause = why
	c.outcome = outcomeOf(why, state)
}

// endByOutlet records an outcome from an adapter. If an adapter releases a copy, it has not sent
// the copy.
func (c *Copy) endByOutlet(o Outcome) {
	switch o.Kind {
	case wire.Accepted:
		c.end(cause.Accepted, nil)
	case wire.Released:
		c.end(cause.Returned, nil)
	default:
		c.end(cause.Read(cmp.Or(o.State, &wire.State{Kind: o.Kind}), cause.Router))
	}
}

// markRefused ends a copy that Deliver did not take.
func (c *Copy) markRefused(err error) { c.end(causeOfRefusal(err), nil) }

func causeOfRefusal(err error) cause.Cause {
	if err == ErrBusy {
		return cause.Busy
	}
	return cause.Gone
}
