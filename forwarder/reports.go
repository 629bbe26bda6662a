package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// These types say who is there.
type (
	// Connection describes an open connection. Its main fields are:
	//
	//	ID                     what Node.CloseConnection takes, in decimal
	//	Class                  "client", "websocket", "router", "hop" or "other-protocol"
	//	Container, Remote      the other end's container id and network address
	//	User, Role             its login, which is empty for ANONYMOUS, and its role at $management
	//	Hop                    the dialled hop, or empty for a client
	//	Links, Received, Sent  the numbers of its links, messages and copies
	Connection = dataplane.Connection
	// Link describes an attached link. It embeds a receiver's [Backlog], and has:
	//
	//	Connection, Name    its connection's ID, and its own AMQP name
	//	Class               "sender", "anonymous", "management", "receiver", "hop" or "passed-…"
	//	Address             a sender's target, a receiver's source, or the target at a hop
	//	Credit, InFlight    the sending end's credit, and the messages without an outcome
	//	Messages            the messages received, or the copies sent
	//	AwaitsRoute         how long a sender has waited for a route, once that is unusual
	//	State, Hop, Reason  where a passed link leads, and what it waits for
	Link = dataplane.Link
	// Backlog describes the copies that are queued for a hop. Its fields are:
	//
	//	Depth, Bytes     their number and size
	//	Slow             whether the queue has exceeded its soft limit
	//	Overloaded       whether a copy has lately outlasted its timeout while the hop took others
	//	Stalled, Paused  how long copies, or a source's jobs, have waited while the hop took none
	//	Unanswered       how long the hop has settled none of its copies, once that is unusual
	//	Silent           how long a connected peer has been silent, once the node has noticed
	Backlog = dataplane.Backlog
	// HopState describes a dialled hop. It embeds a [Backlog] and a [Traffic], and has:
	//
	//	Hop                its name
	//	State              "connected", "refused", "away", "failed", "idle", "draining" or "drained"
	//	Reason, Condition  the last error or how copies fail, and the error's AMQP condition
	//	Waiting, Copies    the copies that are queued or unsettled, and all that were sent
	//	Blocked            whether it has accepted nothing for 5 seconds while copies waited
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
	// Traffic describes the copies of a route or a hop. Its fields are:
	//
	//	Outcomes                the totals
	//	Rate, FailureRate       the copies and the failures per second, over 5 to 10 seconds
	//	ReceiveRate             the part of a link route's Rate that brokers sent to receivers
	//	Failing                 whether most recent copies were sent and not accepted
	//	LastError, LastErrorAt  the latest failure and its time
	Traffic = admin.Traffic
	// Lost describes an Address whose messages reached no receiver. Count is their number, and First and
	// Last are their times. For the latest one, Reason says why, LacksReceiver whether its route led to a
	// name without a receiver, and Accepted whether it was accepted anyway, as for a topic.
	Lost = dataplane.Lost
	// FailingRoute describes a route whose recent copies were mostly refused. Its fields are its Name
	// without any password, the Reason with the last error, and whether it is Optional.
	FailingRoute = dataplane.FailingRoute
)
