package linkroute

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The counters of routes and hops are shared by all clients, and too dear to update for each message.
// So a message is counted in its far end's tally, under the client's lock, and Client.Flush adds the
// tallies to those counters. A read of 100 messages on one link thus costs one update.

// tallyOf returns the counts that the next flush adds to the far end's route.
func (c *Client) tallyOf(far *farEnd) *admin.RowCounters {
	if !far.isTallied {
		far.isTallied = true
		c.tallied = append(c.tallied, far)
	}
	return &far.tally
}

func (c *Client) flushTallies() {
	if len(c.tallied) == 0 {
		return
	}
	at := time.Now()
	for _, far := range c.tallied {
		far.tally.LastUsed = at
		if far.counter != nil {
			far.counter.Add(far.tally)
			if !far.isSender {
				far.counter.AddReceived(far.tally.Matched)
			}
			far.hop.countMessages(far.tally.Copied, far.isSender)
			far.counts().messages.Add(far.tally.Copied)
			far.counts().accepted.Add(far.tally.Delivered)
		}
		if far.isSender && far.hop != nil {
			far.hop.counter.AddAccepted(far.tally.Delivered)
		}
		far.outcomes.flush()
		far.tally = admin.RowCounters{}
		far.isTallied = false
		far.usedAt = at
	}
	c.flushUsages(at)
	clear(c.tallied)
	c.tallied = c.tallied[:0]
}

// The time to settle is measured for one in every sampleEvery of a sender's messages.
const sampleEvery = 64

// started is the origin of delivery.sentAt.
var started = time.Now()

// countOutcome counts the first outcome of a delivery, if it is a failure or the delivery is
// sampled. A consumer's release of prefetched messages does not count as a failure.
func (d *delivery) countOutcome(kind wire.StateKind, state []byte) {
	far := d.far
	if far == nil || far.hop == nil || d.outcome != wire.StateNone {
		return
	}
	if d.sentAt != 0 {
		far.hop.counter.AddSettleTime(time.Since(started) - d.sentAt)
	}
	if kind == wire.Accepted || (kind != wire.Rejected && !d.link.isSender) {
		return
	}
	s := new(wire.State)
	if s.Parse(state) != nil {
		*s = wire.State{Kind: kind}
	}
	if far.counter != nil {
		far.counter.AddFailure(s)
	}
	if d.link.isSender {
		far.hop.counter.AddFailure(s)
	}
}
