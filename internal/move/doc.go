// Package move plans and runs the move of addresses from one broker to another. It is pure: it
// reads a survey, a table and the answers of brokers, and returns edits. Read [NewPlan] first, then
// [Run.Advance], which routectl calls once for each poll of the router.
//
// The router cannot know everything about the old broker. A queue therefore gets a carrier when its
// receivers have moved. A carrier is a source (a receiver that the router runs at a broker) that
// forwards to the new broker every message that is in the old queue, or reaches it later.
//
// The table is the only record of a move. The modes of an address's routes say how far the move has
// come, and the routes' note names the old broker:
//
//	link-standby                the links are tried at the new broker
//	link-standby, link-senders  the senders have moved, and the receivers empty the old queue
//	link                        the receivers have moved; the note is replaced once all have switched
//
// The code uses these terms:
//   - An end is either all senders or all receivers of one address.
//   - A feeder of an address is another address whose messages reach its receivers, such as an
//     exchange that is bound to a queue.
//   - A left queue gets no carrier, and must become empty in another way.
//   - A routectl process steers an address while it runs the move of that address.
//   - A retirement moves everything that remains at a broker, so that the broker can be stopped.
//
// # What the plan concludes from a broker's answers
//
// An address stands for the queue or topic behind it. At Artemis, x::q is a part of x, and a receiver
// of the wildcard address n.# counts as one of n.eu. A queue browser does not count as a receiver.
//
// A node of an Artemis cluster has a queue $.artemis.internal.sf.… for each other node, and an Artemis
// with a mirror has a queue $ACTIVEMQ_ARTEMIS_MIRROR_…. Two RabbitMQ hops share a queue if both describe
// it with the same leader and virtual host. Each of these would hand carried messages back.
//
// RabbitMQ answers in order, and does not answer for a classic queue of a crashed node. The queues that
// were asked for after that one therefore get no answer either. Artemis is asked 20 times for its list
// of queues. A list without rabbitmqctl's title is not trusted if it names a queue that RabbitMQ lacks.
//
// A delay queue has x-message-ttl and a dead-letter exchange, but no dead-letter routing key, no consumer,
// no carrier and no receiver in the survey.
//
// A queue is empty once the broker has said so twice. For a retirement that is not enough, because
// RabbitMQ counts 0 for a quorum queue that hangs. So a retirement deletes its carriers, and then attaches
// a receiver without credit to each quorum queue.
//
// The plan estimates how long a queue takes to empty from the consumers' mean pace since their first
// message, so consumers that were often idle will be faster.
//
// # Retirements
//
// An empty and unused queue is no obstacle to a retirement, even if carrying would alter its messages
// or hand them back. Such a queue is left from the first plan on, so a message that reaches it later
// gets no carrier. A mirror from the old broker to the new one is no obstacle.
//
// The last step deletes the routes that the homes make needless, and keeps those to which a source
// leads (retire_tidy.go). A source without a to counts only for the name of its own queue.
//
// # Files
//
// The files, in the order of a move:
//
//	address.go      an address, its routes and its note
//	facts.go        the inputs of a plan, and which are missing; observation.go reads the survey
//	plan.go         which addresses move; locate.go finds from where
//	node.go         the queue behind an address; relations.go has the addresses that reach one another
//	carrier.go      which queues get a carrier; left.go and altered.go find the left queues
//	order.go        which ends move together, and what each waits for
//	obstacles.go    the reasons not to move; outsiders.go has the clients that would not follow,
//	                and brokercluster.go the brokers with several nodes
//	edits.go        the edits of the table
//	progress.go     what an address waits for; [UnderWay] and [Finished] give that to observers
//	wait.go         the reasons to wait
//	run.go          the steps, one poll at a time; empty.go decides when the receivers may leave
//	steering.go     which command steers an address, or resumes its move
//	advice.go       what an operator is told and offered
//	retire*.go      [NewRetirement] moves all that is left, so that the old broker can be stopped
//
// The package guard reads the notes too, and keeps loads and rollbacks from undoing a move.
package move
