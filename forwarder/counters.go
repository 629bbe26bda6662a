package forwarder

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// counters are the node's totals. Every message that goes nowhere is counted under its reason.
type counters struct {
	connections atomic.Int64 // client connections that are open now

	by classCounters

	outcomes  [outcomeKinds]atomic.Uint64 // outcomes that senders were told
	discarded atomic.Uint64               // messages that a null route discarded
	unrouted  atomic.Uint64               // messages without a route

	// These divide the unrouted messages that have ended.
	handlerGone atomic.Uint64 // the address once had routes
	notWired    atomic.Uint64 // it never had any, as far as the table remembers
	unselected  atomic.Uint64 // it has routes, but the predicate of none holds

	loops    atomic.Uint64
	repeats  atomic.Uint64 // duplicates that came from neighbours
	problems atomic.Uint64 // matched routes whose address cannot be reached
	plans    atomic.Uint64 // plans that were made

	connectionsRefused atomic.Uint64 // connections beyond the limit
	handshakesFailed   atomic.Uint64 // TLS handshakes
	loginsFailed       atomic.Uint64
	unauthorized       atomic.Uint64 // messages and links for addresses that the client may not use
	linksRefused       atomic.Uint64 // links beyond a connection's limit
	tooLarge           atomic.Uint64 // links that were ended by an oversized message

	replayed atomic.Uint64 // events that were replayed to receivers

	streamed atomic.Uint64 // messages that were streamed
	aborted  atomic.Uint64 // those that their sender aborted or did not finish
	stalled  atomic.Uint64 // copies of them whose receiver took nothing

	// The dropped counters count pre-settled messages and optional copies, of which no sender is
	// told.
	droppedBusy       dropCounter
	droppedGone       dropCounter   // the hop was gone
	droppedLate       dropCounter   // the delivery timeout ran out
	droppedRefused    dropCounter   // no route, not allowed, or refused by the hop
	droppedExpired    dropCounter   // the time to live ended
	droppedUnfinished dropCounter   // overdue or stalled
	behind            atomic.Uint64 // receivers that were detached because too many events waited for them
	eventsMissed      atomic.Uint64 // copies of events that missed a hop which cannot be told
	expired           atomic.Uint64 // messages or copies whose time to live ended
	overdue           atomic.Uint64 // copies of a fan-out that were not settled in time

	deadLetters           [deadReasons]atomic.Uint64 // dead letters that were accepted
	deadLettersFailed     atomic.Uint64              // those that were not, or had no route
	deadLettersImpossible atomic.Uint64              // messages that were streamed or opaque, and so had none

	// Management traffic is counted here, and in none of the above.
	management           atomic.Uint64 // requests
	managementAnswers    atomic.Uint64 // answers and watch notifications
	managementUnanswered atomic.Uint64 // answers whose requester was gone
}

// ended counts a copy that was not accepted, if it has a reason of its own or no sender hears of it.
func (c *counters) ended(cp *Copy) {
	dropped := !cp.isDeadLettered() && (cp.tap || !cp.in.extras().isLetter) // A failed letter is counted as its message.
	quiet := dropped && (cp.in.Settled || cp.tap)
	switch {
	case quiet && cp.reason == endedExpired:
		c.droppedExpired.addCopy(cp)
	case quiet && (cp.reason == endedOverdue || cp.reason == endedStalled):
		c.droppedUnfinished.addCopy(cp)
	}
	switch {
	case cp.reason == endedExpired:
		c.expired.Add(1)
	case cp.reason == endedOverdue:
		c.overdue.Add(1)
	case cp.reason == endedStalled:
		c.stalled.Add(1)
	case cp.reason == endedAborted:
	case cp.reason == endedBusy && quiet:
		c.droppedBusy.addCopy(cp)
	case cp.reason == endedGone && quiet:
		c.droppedGone.addCopy(cp)
	case cp.reason == endedLate && quiet:
		c.droppedLate.addCopy(cp)
	case cp.in.Settled && dropped:
		c.droppedRefused.addCopy(cp)
	}
}

// outcomeKinds counts accepted, rejected, released and modified.
const outcomeKinds = 4

// countOutcome counts an outcome that a sender is told. l may be nil. The caller holds the lock.
func (c *conn) countOutcome(l *inboundLink, k wire.StateKind) {
	if l != nil && l.kind == managementLink {
		return
	}
	if k < wire.Accepted || k > wire.Modified {
		k = wire.Modified
	}
	c.counters.pending.outcomes[k-wire.Accepted]++
}

// outcome returns how often senders were told an outcome.
func (c *counters) outcome(k wire.StateKind) uint64 { return c.outcomes[k-wire.Accepted].Load() }

// linkEnded counts a link that was ended by an oversized message.
func (c *counters) linkEnded(err error) {
	if le, ok := err.(*engine.LinkError); ok && !le.Remote && le.Condition == wire.CondMessageSizeExceeded {
		c.tooLarge.Add(1)
	}
}

// Counters returns the node's counters by name.
func (n *Node) Counters() map[string]uint64 {
	c := &n.count
	return map[string]uint64{
		"connections": uint64(max(c.connections.Load(), 0)),
		"received":    sumOf(c.by.received[:]) - c.by.received[linkManagement].Load(), "copies": sumOf(c.by.copies[:]),
		"accepted": c.outcome(wire.Accepted), "rejected": c.outcome(wire.Rejected), "released": c.outcome(wire.Released), "modified": c.outcome(wire.Modified),
		"discarded": c.discarded.Load(), "unrouted": c.unrouted.Load(), "loops": c.loops.Load(), "repeats": c.repeats.Load(), "problems": c.problems.Load(),
		"droppedBusy": c.droppedBusy.Load(), "droppedGone": c.droppedGone.Load(),
		"connectionsRefused": c.connectionsRefused.Load(), "handshakesFailed": c.handshakesFailed.Load(), "loginsFailed": c.loginsFailed.Load(),
		"unauthorized": c.unauthorized.Load(), "linksRefused": c.linksRefused.Load(), "tooLarge": c.tooLarge.Load(),
		"droppedLate": c.droppedLate.Load(), "droppedRefused": c.droppedRefused.Load(),
		"handlerGone": c.handlerGone.Load(), "notWired": c.notWired.Load(), "unselected": c.unselected.Load(),
		"management": c.management.Load(), "managementAnswers": c.managementAnswers.Load(), "managementUnanswered": c.managementUnanswered.Load(),
		"behind": c.behind.Load(), "eventsMissed": c.eventsMissed.Load(), "replayed": c.replayed.Load(), "expired": c.expired.Load(), "overdue": c.overdue.Load(),
		"deadLettersNoRoute": c.deadLetters[deadNoRoute].Load(), "deadLettersExpired": c.deadLetters[deadExpired].Load(),
		"deadLettersRejected": c.deadLetters[deadRejected].Load(), "deadLettersTimeout": c.deadLetters[deadTimeout].Load(),
		"deadLettersFailed": c.deadLettersFailed.Load(), "deadLettersImpossible": c.deadLettersImpossible.Load(),
		"traces":   uint64(n.traces.Len()),
		"streamed": c.streamed.Load(), "aborted": c.aborted.Load(), "stalled": c.stalled.Load(), "spoolBytes": uint64(n.spool.Used()),
	}
}
