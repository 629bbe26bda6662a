package dataplane

import "github.com/fingerpost/fingerpost/routetable"

// A large plan takes as long to make as hundreds of messages take to forward. If its group changed
// faster than that, each message would need a new plan, and the sender's backlog would only grow.
//
// All messages of one read were sent before the read began, so none of them has to see a later
// change. A large plan therefore serves the rest of a read. A router that falls behind has longer
// reads, and so makes fewer plans.

// readTable is the table in which a connection's present read has first found a large plan.
type readTable struct {
	snapshot *routetable.Snapshot // nil if the read has found none
	edits    int64                // conn.editsBegun at that time
}

// findInRead is find for a message that the reader has just read, or for a held one: a recheck counts as a
// read. s is the latest table, and b is the message's batch. The caller holds the lock.
func (ps *planSet) findInRead(s *routetable.Snapshot, l *inboundLink, m *Message, b *batch) *plan {
	c := l.conn
	read := &b.table
	// A message must see the earlier edits of its own connection, even those of the same read.
	hasTable := read.snapshot != nil && read.edits == c.editsBegun
	// wouldOvertake relies on the latest table.
	if hasTable && read.snapshot != s && !(l.held.watched && c.isReaderBatch(b)) {
		if p := ps.findCached(read.snapshot, l, m); p != nil && p.isLarge {
			return p
		}
	}
	p := ps.findWithin(s, l, m, maxPlanAttempts)
	if p.isLarge && !hasTable {
		*read = readTable{s, c.editsBegun}
	}
	return p
}
