package messenger

import "time"

// A prefetched message is out of other consumers' reach, and a crash costs it an attempt. So a link of
// Consume has a window that follows the pace of its handlers. Deliveries that stay unsettled after
// their handler are set aside, so that the messages behind them can flow:
//
//	credit + held <= min(window + aside, prefetch)
//
// On any other link, and if the program has set a Prefetch, the window is the prefetch.
//
// A router stores nothing: it releases a message that waits too long for credit, or drops it if it is
// pre-settled. So there the window follows the pace only if the consumers compete, and only until a
// pre-settled message arrives, or the router says that messages are about to time out.

// workAhead is how much work may wait for a worker. It hides the round trip to a distant broker.
const workAhead = 200 * time.Millisecond

func (l *inlink) wantedCredit() int { return max(min(l.window+l.aside, l.prefetch)-l.held, 0) }

func (l *inlink) mayGrant() bool { return l.link != nil && !l.link.Gone() && !l.isDraining() }

// grant tops up the link's credit. It waits until a quarter of the window can be granted or the
// credit is used up, so that one flow frame serves many messages.
func (l *inlink) grant() {
	if !l.mayGrant() {
		return
	}
	want := l.wantedCredit()
	have := int(l.link.Credit())
	if want > have && (have == 0 || want-have >= (l.window+3)/4) {
		l.link.Grant(uint32(want))
	}
}

// withdrawSurplus takes credit back if the window has shrunk to much less.
func (l *inlink) withdrawSurplus() {
	if l.mayGrant() && int(l.link.Credit())/2 > l.window {
		l.link.Grant(uint32(l.wantedCredit()))
	}
}

// resizeWindow follows the time that a handler took. The window grows by one, and shrinks at once.
func (l *inlink) resizeWindow(took time.Duration) {
	if !l.isPaced() {
		return
	}
	least := int64(l.leastWindow)
	fitting := least + least*int64(workAhead)/int64(max(took, time.Microsecond))
	l.window = int(min(fitting, int64(l.window)+1, int64(l.prefetch)))
}

func (l *inlink) isPaced() bool { return l.leastWindow > 0 }

// handleBacklogNotice handles a sender's flow that finds the link without credit. A router sends such
// a flow as amqp.BacklogNotice, or at the end of a drain, when no more credit is granted anyway. The
// caller holds the lock.
func (l *inlink) handleBacklogNotice() {
	if l.isTransient && l.isPaced() {
		l.stopPacing()
		l.grant()
	}
}

// stopPacing opens the window for good. The caller holds the lock.
func (l *inlink) stopPacing() {
	l.leastWindow = 0
	l.window = l.prefetch
}

// setAside stops counting the delivery against its link's window. The caller holds the lock.
func (d *Delivery) setAside() {
	if !d.hasReturnedCredit {
		d.isAside = true
		d.link.aside++
	}
}

// returnCredit returns the delivery's credit to its link, at most once. The caller holds the lock.
func (d *Delivery) returnCredit() {
	if d.hasReturnedCredit {
		return
	}
	d.hasReturnedCredit = true
	d.link.held--
	if d.isAside {
		d.link.aside--
	}
	d.link.grant()
}
