// Package forwarder is the router's node. It looks up the address of each message, gives a copy to
// the outlet of each chosen hop, and settles the message with its sender by the outcomes of the
// copies. A program embeds a node with [NewNode].
//
// Read inboundLink.route in forward.go first. These files, in order, are the whole path of a message:
//
//	inboundlink.go  a message arrives on a link and becomes a delivery
//	forward.go      it is screened, looked up (plancache.go) and authorised, or waits in unroutedheld.go
//	dispatch.go     it gets a copy for each hop, which batch.go hands to the outlets
//	sendqueue.go    a copy waits for its receiver's credit, and transmit.go sends it
//	settle.go       its outcome returns to the sender's connection
//	outcome.go      the outcomes are combined; failure.go ends a message that failed
//	credit.go       the sender gets new credit
//
// Other protocols enter through an [Inlet] and are reached as an [Outlet]. A [Source] pulls from a broker.
// What their senders must not lose goes through the outbox: see outboxdurable.go and outboxhandover.go.
// A link that is passed to a broker leaves this package in passing.go.
// linkkind.go says how the kinds of inbound link differ. The decisions that need no lock are in the
// packages cause, health, quarantine, interest and memberlogin. members.go introduces the cluster.
//
// # The less common cases
//
//   - No route matches yet: unroutedwait.go, unroutedheld.go, statsunrouted.go.
//   - A receiver's route waits for the table: receiveredits.go.
//   - A reply waits for the consumer of a temporary queue: unroutedwait.go, replydynamictarget.go.
//   - Routes match, but no selector holds, or one cannot read the message: unrouteddeclined.go, unroutedunreadable.go, receivernolocal.go.
//   - A client asks for what only a broker has, or reports only rejections: connunsupported.go, listenerrejectfailures.go.
//   - A message or a copy that has failed becomes a dead letter: deadletter.go, deadlettercause.go,
//     deadlettermessage.go.
//   - A route is optional, or a receiver is a tap: receivertap.go.
//   - A copy is released, or times out: retry.go, retrysweep.go, retrytimeouts.go, retryalarms.go.
//   - A hop is slow or takes nothing: hophealth.go, retrysweep.go, capacity.go, hopslow.go, receiveridle.go, memoryhardlimit.go,
//     hopblocked.go.
//   - A message of more than 1 MiB is sent on while it arrives: stream.go, streamreader.go, streamwindow.go,
//     streamoverflow.go, streamwhole.go.
//   - A hop is dialled, and its links are replaced: hops.go, hopchange.go, hoppeer.go, hopredial.go, hopoutbound.go, hopshards.go, hopnorelay.go,
//     hopmalformed.go, hopcontainerid.go. Its token expires: hoprenewal.go, and accesstokenrenewal.go for the other end.
//   - A broker ends a link because of one message: quarantine.go, quarantineprobe.go, quarantinereleased.go, streamkeepchunks.go; the verdicts are in
//     internal/quarantine.
//   - A message returns, or loops: loop.go, annotations.go.
//   - A message is routed by a name that the router gave it: routeby.go.
//   - A reply returns through routers that do not dial back: reply.go, replycontainer.go.
//   - Messages are pulled from a queue: sourceset.go, and source.go, which lists the other source*.go.
//   - A route or a hop has a rate, or is failing: statsfailures.go, statswindow.go, statsroutetraffic.go, statshoptraffic.go, statsunanswered.go, statssamples.go.
//   - A message is traced: trace.go.
//   - Memory is short: memorybudget.go, memorythrottle.go.
//   - A receiver asks for past events: receiverreplay.go, receivercursor.go, adapternamespace.go.
//   - A message goes to a router of the mesh: adapterneighbour.go. A durable message waits for one that is unreachable:
//     outboxretained.go, outboxdeposit.go.
//   - A receiver is attached to another member of a cluster: members.go, which lists the other member*.go.
//
// # Locks
//
// Each AMQP connection has one lock, and all connections to one dialled hop share the peer's. That
// lock guards the engine, the links and their send queues; "the lock" in a comment means this one.
// A goroutine holds at most one such lock. What it has to do on other connections goes into a
// deferredWork, which runs after the release.
//
// The table is never edited under a connection's lock: see receiveredits.go. The leaf locks (Node.mu,
// queueLevel.mu, stream.mu, outbox.mu) may be taken under it, never the reverse. sourceSet.mu comes before a
// connection's lock. cluster.mu and localInterests.mu come after it, and before Node.mu.
// Deliveries are reused, so a pointer to a copy that outlives the lock of its send queue must be a
// copyRef.
package forwarder
