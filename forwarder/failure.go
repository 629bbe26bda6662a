package forwarder

import (
	"cmp"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// fail ends a message that has no copy for a required receiver. The sender gets the state, or else the
// cause's own, unless a dead letter is accepted in its place. The caller holds the lock of d.conn.
func (d *delivery) fail(why cause.Cause, state *wire.State) {
	d.conn.n.count.byCause[why].Add(1)
	if o := outcomeOf(why, state); !d.deadLetterMessage(why, o) {
		d.giveUp(why, o)
	}
}

// reject fails a message with an error.
func (d *delivery) reject(why cause.Cause, condition wire.Symbol, text string) {
	d.fail(why, cause.Rejection(condition, text))
}

// giveUp tells the sender of a failure. A pre-settled message is counted as dropped instead, unless its
// copies were.
func (d *delivery) giveUp(why cause.Cause, o Outcome) {
	hadCopies := len(d.copies) > 0 && !d.plan.tapsOnly
	if d.Settled && !hadCopies && !d.extras().isLetter { // The failed message is counted for its letter.
		d.conn.n.count.dropped[why.Rule().Drop].Add(1)
	}
	if !d.Settled || d.extra != nil { // The queue of a demoted copy may be reading that pointer.
		d.ensureExtras().cause = cmp.Or(d.extras().cause, why) // A stream may fail again while its outcome waits.
	}
	d.settle(o)
}

// accept ends a message that needs no copy, or whose copies were accepted.
func (d *delivery) accept() { d.settle(Outcome{Kind: wire.Accepted}) }
