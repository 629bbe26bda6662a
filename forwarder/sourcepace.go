package forwarder

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// pace estimates how many messages should be in flight to hops that are not attached receivers, and
// so give no credit that a source could follow. The estimate, width, grows while the hops accept
// messages about as fast as they do when few are in flight. Beyond that, more messages would only
// queue at the hop.
type pace struct {
	width    int
	unloaded time.Duration // the mean time to an acceptance while few messages are in flight
}

// paceSlack keeps the jitter of a fast hop from narrowing the pace.
const paceSlack = 100 * time.Millisecond

// noteAccepted records how long a message took to be accepted, and how many were in flight when it
// was sent.
func (p *pace) noteAccepted(took time.Duration, inFlight int) {
	switch {
	case inFlight > lookahead:
	case p.unloaded == 0:
		p.unloaded = took
	default:
		p.unloaded += (took - p.unloaded) / 4
	}
	switch {
	case took > 2*p.unloaded+paceSlack:
		p.width = max(p.width-1, 0)
	case p.width < 2*inFlight: // Grow only while the current width is being used.
		p.width++
	}
}

// A router cannot pass its receivers' credit on to an earlier router's source. Instead, at each
// tick it reports which pulled messages its receivers hold unsettled, using the state received
// (AMQP 1.0 part 3, 3.4.1). The source then pulls twice that many, so a receiver that settles in
// batches gets its whole batch.

// receivedState is the state received, encoded.
var receivedState = (&wire.State{Kind: wire.Received}).Append(nil)

// reportTaken tells an earlier router's source, once, that a receiver has the copy. The caller holds the lock.
func (q *sendQueue) reportTaken(cp *Copy) {
	if !cp.delivery.isPulled() || !q.isClientReceiver() || cp.droppable {
		return
	}
	isPulledElsewhere := cp.delivery.link.source() == nil
	if isPulledElsewhere && !cp.extras().isReported {
		cp.ensureExtras().isReported = true
		w := q.conn.deferred()
		w.progress = append(w.progress, progress{refTo(cp), receivedState})
	}
}

// noteTaken handles a later router's report that a receiver has the message. The caller holds the
// lock.
func (s *source) noteTaken(d *delivery) {
	if x := d.extra; !x.isTaken {
		x.isTaken = true
		s.window.taken++
		d.link.scheduleCredit()
	}
}

// drainWait is how long a drain waits for a source to fetch its messages. If a drain ends with
// credit left, the client concludes that the queue is empty.
const drainWait = 100 * time.Millisecond

// awaitPulled keeps a receiver's drain open for drainWait, if a source pulls for it. The caller holds the lock.
func (q *sendQueue) awaitPulled() {
	if !q.isPulledFor.Load() || q.backlog == nil {
		return
	}
	at := q.conn.clock()
	q.drainUntil = cmp.Or(q.drainUntil, at+int64(drainWait))
	if q.link.Draining() && q.link.Credit() > 0 && at < q.drainUntil {
		q.setAlarm(q.drainUntil)
	} else {
		q.drainUntil = 0
	}
	q.link.HoldDrain(q.drainUntil != 0)
}
