// Package cluster keeps the tables of several routers the same, by one ordered log in NATS
// JetStream. Read Member.run first, then Member.propose and replica.apply.
//
// # Two tables
//
// The result of an edit depends on the table that it is applied to, and table files and receivers
// differ from router to router. A member therefore has a second table, the shared table, which
// holds only the cluster's routes, objects, match mode and history. Entries of the log are applied
// to it, and give the same result everywhere. The table that routes messages mirrors it
// (routetable.Table.Follow).
//
// # The path of an edit
//
//  1. admin.Core.commit passes it to Member.Propose, which encodes its ops and queues it. Large ops
//     go to the chunk store first (blob.go).
//  2. Member.propose puts all queued edits into one entry (entry.go), which names its sequence number
//     and the checksum of the entry before it. NATS appends it only at that number. If another
//     member was first, this one tries again after the other entry (race.go).
//  3. Every member applies the entry (replica.go), and stores its position in the same commit. An edit
//     that the table refuses is in the log too, and is refused everywhere. Refusals are thus ordered
//     like changes, which a check against a table that may lag could not guarantee.
//  4. The proposer recognises its entry by the checksum, and answers its callers.
//
// An append that is not acknowledged leaves the entry in doubt. Whichever entry then gets the sequence
// number settles the doubt, so no edit is applied twice.
//
// # Files
//
//	member.go     the goroutine and the state of a member
//	propose.go    writing; race.go keeps it fast among several writers, and turn.go fair
//	follow.go     reading, and noticing a log that is not the one applied so far
//	snapshot.go   snapshots, which bound the log; seed.go writes the initial or restored snapshot
//	loss.go       what a reseed would drop; dispute.go stops edits while the log lacks something
//	join.go       founding, joining and leaving; roster.go is the list of members
//	format.go     keeps routes out of the log that a member of an older release cannot read
//	loops.go      keeps loops through globs out of the log, which older releases do not refuse
//	key.go        the private key of a member, whose public key is on the roster
//	survey.go     questions to all members; entity.go offers them at the management endpoint
//	questions.go  the questions that other packages put to the members
//	addresses.go  the members' surveys of the addresses that passed links use
//	clients.go    the members' clients of a broker that is being retired
//	routing.go    what a report says of the member's AMQP connections and settings
//	revisions.go  the last known revision of each member
//	redundancy.go the number of replicas, and how many failures they survive
//	warning.go    the warnings of the status
//	server.go     restarts the embedded NATS server, or stops it if another server has its name
//
// The goroutine of Member.run owns the replica and does all writing of entries. Member.mu is a leaf lock.
package cluster
