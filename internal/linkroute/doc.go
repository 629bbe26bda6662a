// Package linkroute passes a client's links through to brokers, and moves them when the table changes.
//
// A [Client] is one client connection, together with its own connection to each broker that it
// uses. Each link of the client is paired with a link to a broker, which is called its far end.
// Frames are relayed between the two as they arrive. The router's own message routes are treated as
// one more broker, which is reached over an in-memory connection. That is how a passed link can
// move to a message route, and how an anonymous sender can use both kinds of route.
//
// Read link.pass in transfer.go first. The other files:
//
//	router.go          state that all clients share; client.go has one connection, and session.go one session
//	claims.go          which links are passed; closing.go has the end of a connection
//	login.go           the login and the open frame at a listener that has a home
//	virtualhost.go     whether the client's or the hop's virtual host applies
//	destination.go     where the table routes a link; bound.go has the links that stay where they are
//	rights.go          checks that the client may go there; rights_message.go checks the names in a message
//	names.go           prefixes and capabilities, which say whether an address is a queue or a topic
//	temporary.go       routes a temporary address to the broker that created it, for every client
//	outage.go          links and messages that wait for a broker that is down
//	dial.go            tries the addresses of a broker; illnode.go has those that answer but do not serve
//	certificate.go     whether a client that logs in as itself gets the router's certificate
//	failback.go        reports the clients that are still at a standby
//	silence.go         notices a silent broker; replacement.go closes its connections if another answers
//	broker.go          a connection to a broker; brokerend.go has its end
//	farend.go          attaches a link on that connection; farend_gone.go has its end
//	role.go            what each far end is to its link; linkname.go keeps their names apart
//	link.go            the attach of a client's link; detach.go has its end
//	delivery.go        one message and its outcome; messagehead.go reads its address
//	credit.go          flows; queue.go has queued frames, and order.go their order
//	anonymous.go       a sender whose messages each have their own address; handles.go bounds its far ends
//	                   anonymous_targets.go caches its routes, and anonymous_fallback.go uses former brokers
//	coordinator.go     the two kinds of coordinator link; transaction.go binds a transaction to a broker
//	acquire.go         a receiver that gets its messages within a transaction
//	follow.go          routes the links again after a change
//	move.go            attaches links at their new broker; move_stop.go stops them, and move_switch.go switches
//	move_state.go       the state of a move; move_report.go says what it waits for
//	hiddenroutes.go    the message routes that serve a sender until it has moved
//	move_unit.go        the sessions that move together, because they have shared a transaction
//	earliertable.go    the old table that such a unit keeps, so that an edit does not split a transaction
//	standby.go         attaches a link also at its future broker; standby_due.go moves a subscriber there
//	renewal.go         a connection whose token will expire; renewal_move.go moves its links
//	clienttoken.go     a token that the client renews at its home
//	otherprotocols.go  a plain socket to the home, for a client that does not speak AMQP 1.0
//	report.go          the state that operators see; preview.go has the warnings about an edit
//	counts.go          the counters for metrics; problems.go reports outages, stuck moves and split transactions
//	tally.go           counts messages in batches; trace.go records them for a trace
//	hopseries.go       which hops have metric series of their own
//	features.go        the features that a broker is known to lack
//	retire.go          the clients of a broker that is to be stopped
//	shutdown.go        the order in which clients are closed when the router stops
//	survey.go          reports the use of addresses to the survey; survey_forget.go repeats what it has forgotten
//	survey_message.go   counts and samples messages; survey_census.go counts what is in flight
//
// # Moves
//
// A stream's reader without an offset filter still moves if it has had no message yet. The consumer
// of an ordinary queue stays if its first message has the annotation of an offset.
//
// If two chained routers move the same receiver at the same moment, its session may switch a quarter
// of a second later at the first router.
//
// # A broker that refuses after its open
//
// Some brokers answer an open normally, and refuse the client a moment later. So the router waits
// 50 ms after a home's open if the client could still go elsewhere. That is so if the group of homes
// has a further broker to try. It is also so if the address has refused its latest client within the
// last minute, and the hop has another address that is not down.
//
// # Clients at a standby broker
//
// In a group of link routes, the warning that a standby is in use counts passed links, the clients of
// a home, and clients of other protocols.
//
// There is no warning if the first broker is not preferred to the other: in an any group whose routes
// have the same order, with spread, or while the first is drained.
//
// # Totals
//
// In the router's totals, a passed message counts as incoming on its way to a broker, and as outgoing
// on its way to a receiver.
//
// # Locks
//
// A client's connection and all its connections to brokers share one lock, which guards everything
// reachable from the Client. [Client.Flush] must be called before the lock is released. Flush
// performs the steps that have become possible, and writes to all these connections. No other lock
// is acquired while Router.mu or temporaries.mu is held.
//
// # Order of frames
//
// Between a session and one broker, a transfer never overtakes a flow or another transfer. Flows
// and dispositions may overtake a queued transfer, so that consumers can clear a broker's resource
// alarm. While a broker's session window is closed, the window of each client session that sends to
// it is closed too. Validating a terminus is left to the broker, so an expiry policy or a
// durability that AMQP does not define passes unchanged.
package linkroute
