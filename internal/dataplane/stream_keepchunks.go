package dataplane

// A stream normally frees each chunk as soon as all copies have sent it. A broker may end a link
// because of any one message, though, and every copy in flight then has to be sent again (see
// quarantine.go). So a copy for a broker keeps its stream's chunks until the outcome, as long as
// the message is no larger than maxKeptChunks and the memory budget is not full.
//
// For example, a budget of 64 MiB streams a 10 MiB message, and the link breaks before its outcome.
// Its copy is rewound, and sent again from the first byte. A 20 MiB message has lost its early chunks by
// then, so its copy cannot be sent again, and a warning says so.

// maxKeptChunks is the largest message that can be sent again: RabbitMQ 4's default maximum.
const maxKeptChunks = 16 << 20

// firstNeeded returns the offset of the first byte that the copy may still send. The caller holds the
// stream's mutex.
func (t *streamReader) firstNeeded() int {
	s := t.stream
	if t.keepsChunks && s.hasAllChunks() && !s.conn.node.budget.Full() {
		return 0
	}
	return t.at
}

// hasAllChunks reports whether the stream has all its bytes and may keep them. The caller holds s.mu.
func (s *stream) hasAllChunks() bool { return s.base == len(s.first) && s.end <= maxKeptChunks }

// setsPace reports whether the sender has to wait for the copy. It does not wait for a copy in
// quarantine, which is sent only when the whole message has arrived. The caller holds the stream's
// mutex.
func (t *streamReader) setsPace() bool { return !t.tap && !(t.quarantined && t.stream.hasAllChunks()) }

// rewind prepares a copy whose link was lost to be sent from its beginning, and reports whether that
// is possible. The caller holds the queue's lock.
func (q *sendQueue) rewind(t *streamReader) bool {
	s := t.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if !t.keepsChunks || !s.isLive() || t.lagging {
		return false
	}
	if !s.hasAllChunks() {
		q.node.log.Warn("large message in doubt and not retried: it is over 16 MiB, or limits.memory was exhausted",
			"hop", q.hop.Text, "bytes", s.end)
		return false
	}
	t.at = 0
	t.begun = false
	t.starved = false
	t.done = false
	t.tooLarge = false
	if q.sending == t {
		q.sending = nil
		q.streamEndedAt = q.conn.clock()
	}
	return true
}

// noteQuarantined lets the rest of a streamed message arrive while its copy is in quarantine and is
// not being sent.
func (c *Copy) noteQuarantined() {
	if t := c.reader(); t != nil {
		t.stream.mu.Lock()
		t.quarantined = true
		t.stream.mu.Unlock()
	}
}

// probeState reports whether a quarantined copy is ready to be sent now. lost is true if it can
// never be sent, because its message is withdrawn or will never be complete.
func (c *Copy) probeState() (ready, lost bool) {
	t := c.reader()
	lost = c.isWithdrawn()
	if lost || t == nil {
		return !lost, lost
	}
	s := t.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	lost = !s.isLive() || t.lagging || !s.hasAllChunks()
	return s.whole && !lost, lost
}

// bareMessage returns the bare message of a quarantined copy that is ready.
func (c *Copy) bareMessage() []byte {
	m := &c.delivery.Message
	s := m.stream
	if s == nil {
		return m.Payload[m.scan.Bare:]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.appendRange(make([]byte, 0, s.end-m.scan.Bare), m.scan.Bare, s.end)
}
