package dataplane

// A closed window stops only what has not been sent yet, and some senders ignore it. In an exhausted
// budget the last resort is not to read their connection. That also leaves its outcomes unread, which
// may be the very thing that would free memory, so the wait is bounded:
//
//	reading ---> overrunning -----------> unread --------------------> unread too long
//	       noteTransfer        AwaitRoom           DeliveryTimeout     it is read again, and the
//	                                                                   session's messages are released
//
// From any of these the connection returns to reading when the session's window is open, or the budget
// is no longer exhausted.

// overrun is a connection's place in that drawing. Only its methods change it, under the connection's
// lock.
type overrun struct {
	overrunning *inboundSession // the session that sends although its window is closed, or nil
	unreadAt    int64           // when the node stopped reading for that reason, or 0
}

// excuseOverrun lets the connection be read again. The next flush wakes the reader.
func (o *overrun) excuseOverrun() { o.overrunning = nil }

// noteUnread starts the timeout, if the reader is about to wait for an overrun.
func (o *overrun) noteUnread() {
	if o.overrunning != nil && o.unreadAt == 0 {
		o.unreadAt = now()
	}
}

// endOverrunIfOver returns to reading if the overrun no longer matters, and reports whether it did.
func (o *overrun) endOverrunIfOver(level pressure) bool {
	isOver := o.unreadAt != 0 // The overrun was excused.
	if o.overrunning != nil {
		isOver = !o.overrunning.isPaused() || level != exhausted
	}
	if isOver {
		*o = overrun{}
	}
	return isOver
}

// noteTransfer detects a sender that keeps sending with its window closed, or is about to, since
// the rest of a partial message is usually in the socket already. The next flush decides whether
// that matters. The reader calls it under the lock, while the connection is throttled.
func (c *conn) noteTransfer(l *inboundLink, last bool) {
	switch {
	case l.kind == managementLink:
	case l.session.isPaused() || (!last && l.reassembly.stream == nil):
		c.memory.overrunning = l.session
		c.memory.mayWait.Store(true)
	case c.memory.overrunning == l.session:
		c.memory.excuseOverrun()
	}
}

// isUnreadTooLong reports whether the connection has gone unread for the delivery timeout.
func (c *conn) isUnreadTooLong() bool {
	return c.memory.unreadAt != 0 && now()-c.memory.unreadAt >= int64(c.node.options.DeliveryTimeout)
}

// AwaitRoom blocks the reader when closing the window has not stopped a sender that is too far
// ahead of a stream's copies, or that sends into an exhausted budget. It also blocks while too many
// of the connection's edits wait for the table.
func (c *conn) AwaitRoom(quit <-chan struct{}) {
	if c.hasPassed.Load() {
		c.passed.AwaitRoom(quit)
	}
	for c.memory.mayWait.Load() {
		c.lock()
		c.throttle()
		c.memory.noteUnread()
		isOverrunning := c.memory.overrunning != nil && !c.isUnreadTooLong()
		wait := c.transport.Engine.IsOpen() && (isOverrunning || c.isFarAhead() || c.hasTooManyEdits())
		c.memory.mayWait.Store(wait)
		if c.memory.wakeReader == nil {
			c.memory.wakeReader = make(chan struct{}, 1)
		}
		c.transport.Engine.Heard()
		c.release()
		if !wait {
			return
		}
		select {
		case <-c.memory.wakeReader:
		case <-quit:
			return
		}
	}
}
