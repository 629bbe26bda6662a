// Package move plans and steers the move of addresses from one broker to another. It is pure: it
// reads a survey, a table and the answers of brokers, and returns edits. Read [NewPlan] first, then
// [Run.Advance].
//
// The router cannot know everything about the old broker. So a queue gets a carrier when its receivers
// have left: a source that sends on whatever is in the old queue, or reaches it later.
//
// The table is the only record of a move. The modes of an address's routes say how far it has come,
// and their note says where it comes from:
//
//	link-standby                the links are tried at the new broker
//	link-standby, link-senders  the senders have moved, and the receivers empty the old queue
//	link                        the receivers have moved; the note is replaced once all have switched
//
// The files, in the order of a move:
//
//	address.go      an address, its routes and its note
//	facts.go        what a plan is made of, and what it has yet to ask; observation.go reads the survey
//	plan.go         which addresses move; locate.go finds from where
//	site.go         the queue behind an address; relations.go has the addresses that reach one another
//	carrier.go      which queues get a carrier; left.go and altered.go have those that are left alone
//	order.go        which ends move together, and what each waits for
//	obstacles.go    what stands in the way; outsiders.go has the clients that would not follow
//	edits.go        the edits of the table
//	progress.go     what an address waits for; [UnderWay] and [Finished] give that to observers
//	wait.go         the reasons to wait
//	run.go          the steps, one look at a time; empty.go decides when the receivers may leave
//	steering.go     which command steers an address, or goes on with it
//	advice.go       what an operator is told and offered
//	retire*.go      [NewRetirement] moves all that is left, so that the old broker can be stopped
//
// The package guard reads the notes too, and keeps loads and rollbacks from undoing a move.
package move
