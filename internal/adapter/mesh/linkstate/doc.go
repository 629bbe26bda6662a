// Package linkstate is the link-state database that Fingerpost routers share within a mesh. It
// does no I/O and has no locks. Read [Database.Receive] first.
//
// A router advertises only its own topics, methods and links, each with a growing sequence number.
// The highest number wins, so all connected routers converge in whatever order and however often
// advertisements arrive. A router gets a new id when it restarts.
package linkstate
