package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// These types say who is there.
type (
	// Connection describes an open connection. Its main fields are:
	//
	//   - ID uint64: what [Node.CloseConnection] takes, in decimal.
	//   - Class: "client", "websocket", "router", "hop" or "other-protocol".
	//   - Container, Remote, Transport: the other end's container id and address, and how it connects.
	//   - User, Mechanism, Role: its login, which is empty for ANONYMOUS, and its role at $management.
	//   - Hop: the dialled hop, or empty for a client. NodeID is set if the other end is a router.
	//   - Since, Links, Received, Sent: when it opened, and its numbers of links, messages and copies.
	Connection = dataplane.Connection
	// Link describes an attached link. Its main fields are:
	//
	//   - Connection, Container, Name: its connection's ID and Container, and its own AMQP name.
	//   - Class: "sender", "anonymous", "management", "receiver", "hop", "passed-sender" or "passed-receiver".
	//   - Address: a sender's target, a receiver's source, or the target at a hop.
	//   - Credit, InFlight, Messages: the sending end's credit, the messages without an outcome, and the total.
	//   - AwaitsRoute: how long a sender's oldest message has waited for a route, once that is unusual.
	//   - The fields of a receiver's [Backlog].
	//   - State, Hop, Remote, MovingTo, Reason: where a passed link leads, and what it waits for.
	Link = dataplane.Link
	// Backlog describes the copies that are queued for a hop. Its fields are:
	//
	//   - Depth, Bytes: their number and size. Slow reports that the queue has exceeded its soft limit.
	//   - Stalled: how long copies have waited while the hop accepted none. Paused is the same for a source's.
	//   - Unanswered: how long the hop has settled none of its copies, once that is unusual.
	//   - Silent: how long a connected peer has been silent, once the node has noticed that.
	//   - Overloaded: whether a copy has lately outlasted its timeout, while the hop was taking others.
	Backlog = dataplane.Backlog
	// HopState describes a dialled hop. Its main fields are:
	//
	//   - Hop, NodeID: its name, and its node id if it is a router.
	//   - State: "connected", "refused", "away" while the node reconnects, "failed" or "idle" if it is not
	//     needed, "draining" or "drained".
	//   - Reason, Condition: the last error or how copies fail, and the error's AMQP condition.
	//   - Links, Waiting, Copies: its links, the copies that are queued or unsettled, and all that were sent.
	//   - Blocked: whether it has accepted nothing for 5 seconds while copies waited.
	//   - The fields of its [Backlog] and its [Traffic].
	HopState = dataplane.HopState
)

// These types count traffic, and say what fails.
type (
	// Stats holds a node's counters in a bounded number of series. Its maps Connections, Links, Received
	// and Copies are keyed by class, and PassedLinks by state. Its slices Routes and Hops have a
	// [RouteStats] or a [HopStats] for up to 100 each, and one named "other" for the rest.
	Stats = dataplane.Stats
	// RouteStats holds the counters of the route with a Pattern and an Address. Matched counts messages,
	// and Skipped those that a fan-out accepted without it. Copied, Delivered, Released, Dropped and
	// Outcomes count its own copies, of which a route to a name has none.
	RouteStats = dataplane.RouteStats
	// HopStats holds the counters of the dialled Hop: Copies and Outcomes, the Connected connections, the
	// Waiting copies, and SettleTime, a *[Histogram] of a sample of the copies.
	HopStats = dataplane.HopStats
	// Histogram is a cumulative histogram of durations in seconds. Its fields are Count, Sum and Buckets,
	// which maps an upper bound to the number of durations that do not exceed it.
	Histogram = dataplane.Histogram
	// Outcomes counts copies by outcome, in the uint64 fields Accepted, Rejected, Released and Modified.
	// Its method Failed returns the number of copies that were not accepted, and Add adds another Outcomes.
	Outcomes = admin.Outcomes
	// Traffic describes the copies of a route or a hop. Its rates are per second, over the last 5 to 10
	// seconds. Its fields are:
	//
	//   - Outcomes: the totals, as [Outcomes].
	//   - Rate, FailureRate: the overall rate and the rate of failures.
	//   - Failing: whether most recent copies were sent and not accepted.
	//   - LastError, LastErrorAt: the latest failure and its time.
	//   - ReceiveRate: the part of a link route's Rate that brokers sent to receivers.
	Traffic = admin.Traffic
	// Lost describes an Address whose messages reached no receiver. Count is their number, and First and
	// Last are their times. For the latest one, Reason says why, LacksReceiver whether its route led to a
	// name without a receiver, and Accepted whether it was accepted anyway, as for a topic.
	Lost = dataplane.Lost
	// FailingRoute describes a route whose recent copies were mostly refused. Its fields are its Name
	// without any password, the Reason with the last error, and whether it is Optional.
	FailingRoute = dataplane.FailingRoute
)
