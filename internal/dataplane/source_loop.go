package dataplane

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// A pulled message is in a loop if it comes out of a queue a second time although nothing was
// reconfigured. An operator who moves a queue, moves it back and moves it again has changed the
// table or the sources each time. A source therefore adds a second entry to passesKey, the pull
// mark:
//
//	8 digits for the node, 4 for the table's revision, 4 for sourceSet.changes
//
// If a message has the mark of another revision, or of another set of sources, its earlier passes
// are ignored. The members of a cluster share their revision, but not their sources.
const (
	markNodeEnd     = 8
	markRevisionEnd = 12
)

// origin returns the queue that the link pulls from, if its source has a To and detects loops. Otherwise it returns nil.
func (l *inboundLink) origin() *routetable.Hop {
	if s := l.source(); s != nil && l.hasTarget && !s.config.Carry {
		return &s.peer.endpoint
	}
	return nil
}

// sourceMarks caches the texts that a source's messages are marked with, which saves allocations.
type sourceMarks struct {
	pull     string
	revision uint64
	changes  uint32
}

// pullMark returns the mark of the messages that the source routes now. The caller holds the lock.
func (s *source) pullMark() string {
	x := &s.marks
	if revision, changes := s.node.table.Revision(), s.node.sources.changes.Load(); x.pull == "" || x.revision != revision || x.changes != changes {
		x.revision = revision
		x.changes = changes
		x.pull = fmt.Sprintf("%s%04x%04x", appendPassMark(nil, s.node.id, "")[:markNodeEnd], uint16(revision), uint16(changes))
	}
	return x.pull
}

// wasPulledBeforeChange reports whether this node or another member pulled the message before the
// latest change of the table or of this node's sources. The caller holds the lock.
func (s *source) wasPulledBeforeChange(m *Message) bool {
	own := bytesOf(s.pullMark())
	passes, _ := textOf(m.annotation(passesKey))
	for ; len(passes) >= markSize; passes = passes[markSize:] {
		node := passes[:markNodeEnd]
		revision := passes[markNodeEnd:markRevisionEnd]
		isMember := func(id string) bool { return bytes.HasPrefix(appendPassMark(make([]byte, 0, markSize), id, ""), node) }
		switch {
		case bytes.HasPrefix(own, node) && !bytes.HasPrefix(passes, own):
			return true
		case !bytes.Equal(revision, own[markNodeEnd:markRevisionEnd]) && slices.ContainsFunc(s.link.otherMembers(), isMember):
			return true
		}
	}
	return false
}
