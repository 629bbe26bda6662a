package dataplane

import (
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// counters are the node's totals. Every message that goes nowhere is counted under its reason.
type counters struct {
	connections atomic.Int64 // client connections that are open now

	by classCounters

	outcomes  [outcomeKinds]atomic.Uint64 // outcomes sent to senders
	discarded atomic.Uint64               // messages that a null route discarded
	unrouted  atomic.Uint64               // messages without a route

	// These break down the unrouted messages that have ended.
	handlerGone atomic.Uint64 // the address once had routes
	notWired    atomic.Uint64 // the address has no receiver, or is not known to have had routes
	unselected  atomic.Uint64 // the address has routes, but no predicate matches

	handedBack atomic.Uint64 // copies returned to the sending member, for it to try again

	repeats  atomic.Uint64 // duplicates that came from neighbours
	problems atomic.Uint64 // matched routes whose address cannot be reached
	plans    atomic.Uint64 // plans that were made

	connectionsRefused  atomic.Uint64 // connections beyond the limit
	descriptorShortages atomic.Uint64 // times that a listener ran out of file descriptors
	handshakesFailed    atomic.Uint64 // TLS handshakes
	othersRefused       atomic.Uint64 // connections of other protocols that could not be relayed
	loginsFailed        atomic.Uint64
	linksRefused        atomic.Uint64 // see conn.NoteRefusal
	tooLarge            atomic.Uint64 // links that were ended by an oversized message

	replayed atomic.Uint64 // events that were replayed to receivers

	streamed atomic.Uint64 // messages that were streamed
	aborted  atomic.Uint64 // streamed messages that their sender aborted or did not finish

	byCause [cause.Count]atomic.Uint64 // failed messages and copies, and unauthorized links
	dropped [cause.Drops]dropCounter   // failures that are not reported to any sender

	// preSettledLost counts those drops that an AMQP sender would have been told of, had it asked.
	preSettledLost atomic.Uint64
	repliesLost    atomic.Uint64 // the drops of replies that were accepted on arrival

	behind       atomic.Uint64 // receivers that were detached because too many events waited for them
	eventsMissed atomic.Uint64 // copies of events lost to a hop that cannot be notified

	deadLetters       [cause.Letters]atomic.Uint64 // dead letters that were accepted
	deadLettersFailed atomic.Uint64                // dead letters that were not accepted, or had no route
	// deadLettersImpossible counts streamed or opaque messages, which cannot be dead-lettered.
	deadLettersImpossible atomic.Uint64

	// Management traffic is counted here, and in none of the above.
	management           atomic.Uint64 // requests
	managementAnswers    atomic.Uint64 // answers and watch notifications
	managementUnanswered atomic.Uint64 // answers whose requester was gone
}

// ended counts a copy that was not accepted. An optional copy that its hop refuses does not count
// as a drop. A failed dead letter is counted with the message that it was made from.
func (c *counters) ended(cp *Copy) {
	c.byCause[cp.cause].Add(1)
	drop := cp.cause.Rule().Drop
	isUntold := (cp.delivery.Settled && !(cp.counts() && cp.delivery.extras().letter.isLetter)) || (!cp.counts() && drop != cause.DropRefused)
	if isUntold && !cp.isDeadLettered() && !(cp.cause == cause.Withdrawn && cp.counts()) && cp.cause != cause.Bounced {
		c.dropped[drop].addCopy(cp)
		// Many callers read their reply, and leave without settling it.
		mayBeRead := cp.delivery.isAcceptedReply() && cp.state == copySent && cp.cause == cause.Gone
		if !cp.plannedTarget().optional && !mayBeRead {
			c.countLost(cp.delivery, drop)
		}
	}
}

// countLost counts the drop of a message, or of a required copy, if an AMQP sender has sent it
// pre-settled, or was told that its reply is accepted. A message that has expired is not lost.
func (c *counters) countLost(d *delivery, drop cause.Drop) {
	switch {
	case !d.Settled, d.conn.transport == nil, drop == cause.DropExpired:
	case !d.isAcceptedReply():
		c.preSettledLost.Add(1)
	case d.hasArrived():
		c.repliesLost.Add(1)
	}
}

// outcomeKinds counts accepted, rejected, released and modified.
const outcomeKinds = 4

// countOutcome counts an outcome that a sender is told. l may be nil. The caller holds the lock.
func (c *conn) countOutcome(l *inboundLink, k wire.StateKind) {
	if l != nil && !l.rules().isTraffic {
		return
	}
	if k < wire.Accepted || k > wire.Modified {
		k = wire.Modified
	}
	c.counters.pending.outcomes[k-wire.Accepted]++
}

// outcome returns how often senders were told an outcome.
func (c *counters) outcome(k wire.StateKind) uint64 { return c.outcomes[k-wire.Accepted].Load() }

// received returns the number of messages, without management requests.
func (c *counters) received() uint64 {
	var n uint64
	for class := range linkClasses {
		if class != linkManagement {
			n += c.by.received[class].Load()
		}
	}
	return n
}

// linkEnded counts a link that was ended by an oversized message.
func (c *counters) linkEnded(err error) {
	if le, ok := err.(*engine.LinkError); ok && !le.Remote && le.Condition == wire.CondMessageSizeExceeded {
		c.tooLarge.Add(1)
	}
}

// Counters returns the node's counters by name.
func (n *Node) Counters() map[string]uint64 {
	c := &n.stats.count
	return map[string]uint64{
		"connections": uint64(max(c.connections.Load(), 0)),
		"received":    c.received(), "copies": sumOf(c.by.copies[:]),
		"accepted": c.outcome(wire.Accepted), "rejected": c.outcome(wire.Rejected), "released": c.outcome(wire.Released), "modified": c.outcome(wire.Modified),
		"discarded": c.discarded.Load(), "unrouted": c.unrouted.Load(), "loops": c.byCause[cause.Loop].Load() + c.byCause[cause.TooManyPasses].Load(), "repeats": c.repeats.Load(), "unusableRoutes": c.problems.Load(),
		"droppedBusy": c.dropped[cause.DropBusy].Load(), "droppedGone": c.dropped[cause.DropGone].Load(),
		"connectionsRefused": c.connectionsRefused.Load(), "handshakesFailed": c.handshakesFailed.Load(), "loginsFailed": c.loginsFailed.Load(),
		"otherProtocolsRefused": c.othersRefused.Load(), "descriptorShortages": c.descriptorShortages.Load(),
		"unauthorized": c.byCause[cause.Unauthorized].Load(), "linksRefused": c.linksRefused.Load(), "tooLarge": c.tooLarge.Load(),
		"droppedLate": c.dropped[cause.DropLate].Load(), "droppedRefused": c.dropped[cause.DropRefused].Load(),
		"handlerGone": c.handlerGone.Load(), "notWired": c.notWired.Load(), "unselected": c.unselected.Load(),
		"handedBack": c.handedBack.Load(), "preSettledLost": c.preSettledLost.Load(), "repliesLost": c.repliesLost.Load(),
		"management": c.management.Load(), "managementAnswers": c.managementAnswers.Load(), "managementUnanswered": c.managementUnanswered.Load(),
		"behind": c.behind.Load(), "eventsMissed": c.eventsMissed.Load(), "replayed": c.replayed.Load(), "expired": c.byCause[cause.Expired].Load(), "overdue": c.byCause[cause.Overdue].Load(),
		"deadLettersNoRoute": c.deadLetters[cause.LetterNoRoute].Load(), "deadLettersExpired": c.deadLetters[cause.LetterExpired].Load(),
		"deadLettersRejected": c.deadLetters[cause.LetterRejected].Load(), "deadLettersTimeout": c.deadLetters[cause.LetterTimeout].Load(),
		"deadLettersFailed": c.deadLettersFailed.Load(), "deadLettersImpossible": c.deadLettersImpossible.Load(),
		"traces": uint64(n.traces.Len()), "outbox": uint64(n.outbox.len()),
		"streamed": c.streamed.Load(), "aborted": c.aborted.Load(), "stalled": c.byCause[cause.Stalled].Load(), "spoolBytes": uint64(n.spool.Used()),
	}
}

// dropWarnEvery is the least time between warnings of drops for one reason.
const dropWarnEvery = 10 * time.Second

// dropCounter counts the messages or copies that were dropped for one reason without any sender
// being told. These are pre-settled messages, and the copies of optional routes.
type dropCounter struct {
	atomic.Uint64
	lastHop atomic.Pointer[routetable.Hop] // the hop of the latest copy since the last warning, or nil

	// The node's clock owns these.
	warned   uint64
	warnedAt int64
}

// addCopy counts a copy and remembers its hop.
func (c *dropCounter) addCopy(cp *Copy) {
	c.lastHop.Store(cp.Hop())
	c.Add(1)
}

// warnOfDrops logs the drops since the last warning. The node's clock calls it.
func (st *statistics) warnOfDrops(at int64) {
	for reason := cause.NoDrop + 1; reason < cause.Drops; reason++ {
		d := &st.count.dropped[reason]
		total := d.Load()
		if total == d.warned || at-d.warnedAt < int64(dropWarnEvery) {
			continue
		}
		attrs := []any{"count", total - d.warned}
		if hop := d.lastHop.Swap(nil); hop != nil {
			attrs = append(attrs, "lastHop", label(routetable.MaskUserinfo(hop.Text)))
		}
		st.node.log.Warn("pre-settled or optional messages were dropped: "+reason.String(), attrs...)
		d.warned = total
		d.warnedAt = at
	}
}

func (c *counters) attachedLinks() (sum int64) {
	for class := range c.by.links {
		sum += max(c.by.links[class].Load(), 0)
	}
	return sum
}
