package health

import "time"

const (
	// SlowAfter is how long a queue must be full before its hop counts as slow. It is long enough
	// for a hop that accepts 8000 messages a second to get from the soft limit to below half of it.
	SlowAfter = 100 * time.Millisecond

	// StuckAfter is how long copies may be queued, with none sent, before their hop counts as
	// stuck. A stuck hop is no longer allowed to hold up the messages for other hops.
	StuckAfter = time.Second

	// BlockedAfter is how long a link must be held up before its hop counts as blocked. It is
	// longer than a healthy broker pauses, and well within the delivery timeout.
	BlockedAfter = 5 * time.Second

	// alsoBlockedAfter applies to the other links of a hop that is blocked. It leaves a new link time
	// to get its credit.
	alsoBlockedAfter = 200 * time.Millisecond
)

// Facts is what a send queue has seen of its hop. A time is 0 while its condition does not hold.
type Facts struct {
	Queued int // the number of queued copies

	// FullSince is when the queue reached its soft limit. It is reset when the queue is down to
	// half of that limit or, once the hop is slow, when the queue is empty.
	FullSince int64

	// WaitingSince is the start of the period in which copies have been queued and none was sent.
	WaitingSince int64
	StuckAt      int64 // when a client's receiver was last stuck, if it has given no credit since
	UnsettledFor int64 // the age of the oldest unsettled copy at the latest check

	HeldUpSince  int64 // when a dialled hop stopped accepting copies on this link
	HopBlockedAt int64 // when that hop became blocked as a whole
}

// State is a set of flags that say how a hop fails to keep up. The flags are independent. A hop
// with a short queue can be stuck, and a hop that accepts copies steadily can be slow.
type State uint32

const (
	// Slow means that the queue has been full for SlowAfter. Pre-settled copies stop holding back a
	// sender that has faster hops.
	Slow State = 1 << iota

	// Stuck means that copies are queued and none could be sent for StuckAfter. The hop's copies
	// may use only a share of the credit of an inbound link that also serves other hops. Its queued
	// copies are moved to idle competing consumers.
	Stuck

	// Dormant means that a receiver was stuck and has given no credit since. Its queue may be empty
	// merely because all its copies were moved to competitors, so no copies are moved to it.
	Dormant

	// SlowToSettle means that a copy has been unsettled for SlowAfter. A new message would wait too.
	SlowToSettle

	// Blocked means that a dialled hop has held the link up for BlockedAfter. Its route counts as down.
	Blocked

	// Watched means that the clock judges whether a receiver is silent, even if it has no copies.
	Watched

	// Doubted means that the hop is silent, and another route may answer. Copies that have another
	// route are not sent.
	Doubted

	// Replaced means that the hop is silent, and another route answers. Its route counts as down.
	Replaced

	// Drained means that an operator has paused the receiver. Of never returns it.
	Drained

	// HandedBack means that the next router has had no receiver for a copy. Of never returns it.
	HandedBack

	// OfSilence holds the flags that the send queue sets itself. Of never returns them.
	OfSilence = Watched | Doubted | Replaced
)

// Is reports whether the state has any of the given flags.
func (s State) Is(some State) bool { return s&some != 0 }

// KeepsUp reports whether the hop is neither slow nor stuck.
func (s State) KeepsUp() bool { return !s.Is(Slow | Stuck) }

// Of returns the state of a hop at a time. An empty queue always keeps up.
func Of(f Facts, now int64) (s State) {
	lasted := func(since int64, d time.Duration) bool { return since != 0 && now-since >= int64(d) }
	if f.Queued > 0 && lasted(f.FullSince, SlowAfter) {
		s |= Slow
	}
	if f.Queued > 0 && lasted(f.WaitingSince, StuckAfter) {
		s |= Stuck
	}
	if f.StuckAt != 0 {
		s |= Dormant
	}
	if f.UnsettledFor >= int64(SlowAfter) {
		s |= SlowToSettle
	}
	if lasted(f.HeldUpSince, BlockedAfter) || (f.HopBlockedAt != 0 && lasted(f.HeldUpSince, alsoBlockedAfter)) {
		s |= Blocked
	}
	return s
}
