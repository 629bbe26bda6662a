package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
)

// isLate reports whether an unsent copy is to be given up. Its timeout begins no earlier than since;
// its time to live runs regardless.
func (c *Copy) isLate(at, since int64) bool {
	return c.expires <= at && (c.in.isExpired(at) || at-since >= int64(c.plannedTarget().timeout))
}

// isOverdue reports whether a timed copy's receiver has all of it, and has not settled it in time.
func (c *Copy) isOverdue(at int64) bool {
	return c.timed && at >= c.answerBy && (c.extras().reader == nil || !c.extra.reader.sending())
}

// expire moves the late copies of a list that the queue holds beside waiting to over. It returns what
// is left of the list, and over.
func (q *sendQueue) expire(list []*Copy, at, since int64, over []*Copy) (_, _ []*Copy) {
	list = slices.DeleteFunc(list, func(cp *Copy) bool {
		if !cp.isLate(at, since) {
			return false
		}
		q.decBusy()
		cp.timeOut(at)
		over = append(over, cp)
		return true
	})
	return list, over
}

// delay holds a released copy until it is due. The caller holds the lock.
func (q *sendQueue) delay(cp *Copy) {
	i, _ := slices.BinarySearchFunc(q.delayed, cp, func(x, y *Copy) int {
		if x.extras().due <= y.extras().due { // Copies with equal times keep their order.
			return -1
		}
		return 1
	})
	q.delayed = slices.Insert(q.delayed, i, cp)
	q.setAlarm(q.delayed[0].extras().due)
}

// abandon settles copies without their receiver's answer. The caller holds the lock.
func (q *sendQueue) abandon(copies []*Copy) {
	for _, cp := range copies {
		cp.out.Settle()
		q.finish(cp, cause.Overdue, nil)
	}
}
