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
