// Package move plans and steers the move of addresses from one broker to another. It is pure: it
// reads a survey and a table, and returns edits. Read [NewPlan] first, then [Run.Advance].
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
//	address.go    an address, its routes and its note
//	plan.go       which addresses move, from where and to where
//	order.go      which ends move together, and what each waits for
//	obstacles.go  what stands in the way
//	edits.go      the edits of the table
//	progress.go   what an address waits for; [UnderWay] gives that to observers
//	finished.go   the addresses that have arrived, for the same observers
//	run.go        the steps, one look at a time
//	advice.go     the commands that an operator is offered
package move
