package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/pull"
)

// A pulled message that waits in the router is outside the broker's control. Its lock may expire,
// no message of higher priority can overtake it, no other consumer can have it, and the end of the
// link costs it a redelivery. A source therefore pulls only what its receivers can accept:
//
//	credit + unsettled - passable <= demand + lookahead
//
// The demand of an attached receiver is its credit plus its unsettled copies. The credit of any
// other hop says nothing about the consumers behind it, so its demand is found by trial. See
// source_demand.go.
//
// For example, the only receiver has 7 credits and 3 unsettled copies, so its demand is 10. The
// source has those 3 messages unsettled, and gives the broker 11 credits. If the receiver releases
// one message, that is passable while it waits for its retry, and so does not keep the next one at
// the broker.

const (
	// lookahead is how many messages wait for a receiver's next credit. They hide the round trip to
	// the broker, and serve a receiver that only polls.
	lookahead = pull.Lookahead

	// maxHeld bounds the messages that are held while a source continues with other messages.
	maxHeld = 100
)

// pullWindow is what a source knows of the demand for its messages. Only its methods change it,
// under the source's lock. It begins anew with each link.
type pullWindow struct {
	pace         pull.Pace
	recent       recentDemand
	destinations []destination // where recent messages went, the latest last

	// passable holds the delivery.seq of each message that no receiver wants now. These messages do
	// not count against the window, so that the messages behind them can flow.
	passable map[uint64]struct{}

	taken     int // counts the messages that a later router has given to a receiver: see reportTaken
	displaced int // counts the messages that are at receivers to which the table no longer leads
	// fullSince is when the window became full, if no message has been accepted since. Otherwise it
	// is 0.
	fullSince  int64
	othersWait bool // the window has long been full, and some route has had no message

	arrivedAt int64 // when the latest message came from the broker
	askedAt   int64 // since when the broker has had credit, or 0 if it has none
}

// isPassable reports whether a message does not count against the window.
func (w *pullWindow) isPassable(d *delivery) bool {
	_, ok := w.passable[d.seq]
	return ok
}

func (w *pullWindow) markPassable(d *delivery) {
	if w.passable == nil {
		w.passable = map[uint64]struct{}{}
	}
	w.passable[d.seq] = struct{}{}
}

func (w *pullWindow) forgetPassable(d *delivery) { delete(w.passable, d.seq) }

// noteCredit records that the broker's credit changes from have to want.
func (w *pullWindow) noteCredit(have, want int) {
	if want == 0 {
		w.askedAt = 0
	} else if have == 0 || w.askedAt == 0 {
		w.askedAt = now()
	}
}

// emptyFor returns how long the broker has had credit, and has sent nothing.
func (w *pullWindow) emptyFor() time.Duration {
	if w.askedAt == 0 {
		return 0
	}
	return time.Duration(now() - max(w.askedAt, w.arrivedAt))
}

// endAttempt undoes noteTaken and noteDisplaced, if they were called for the message.
func (w *pullWindow) endAttempt(d *delivery) {
	if d.extras().pull.isTaken {
		w.taken--
	}
	if d.extras().pull.isDisplaced {
		w.displaced--
	}
}

// noteFlowing records that the window has space, or that a message was accepted.
func (w *pullWindow) noteFlowing() {
	w.fullSince = 0
	w.othersWait = false
}

func (w *pullWindow) noteFull() {
	if w.fullSince == 0 {
		w.fullSince = now()
	}
}

// noteLookAround records whether messages for another route may wait behind a window that has long
// been full. The next look is due after the same time again.
func (w *pullWindow) noteLookAround(at int64, othersWait bool) {
	w.fullSince = at
	w.othersWait = othersWait
}

// close records that the source asks for nothing.
func (w *pullWindow) close() {
	w.pace = pull.Pace{}
	w.fullSince = 0
}

// limitCredit returns the credit that the broker should have. The result may be less than the
// broker's present credit.
func (s *source) limitCredit(have, free int) int {
	credit := s.chooseCredit(have, free)
	s.window.noteCredit(have, credit)
	if credit > 0 && s.firstCredit.at == 0 {
		s.firstCredit = firstCreditOfLink{at: now(), accepted: s.report.Accepted}
	}
	return credit
}

// mayPull reports whether the source may ask for any message now.
func (s *source) mayPull() bool {
	switch {
	case !s.attached || s.peer.isRenewing || s.isRetired():
		return false // The link is not ready, or is about to end.
	case s.pause != nil:
		return false
	case s.missingForTarget().text != "":
		return false // Every message would have to be held.
	}
	return !s.awaitsHop()
}

// chooseCredit is limitCredit without its bookkeeping. have is the broker's present credit, and free
// the most that the link's memory allows.
func (s *source) chooseCredit(have, free int) int {
	l := s.link
	if !s.mayPull() {
		s.window.close()
		return 0
	}
	if l.held.resuming { // Held messages are on their way, and the demand does not show them yet.
		return have
	}
	want, most := s.wantedCredit()
	if want <= 0 && have == 0 {
		s.awaitCredit()
		want, most = s.wantedCredit() // A receiver may have given credit meanwhile.
	}
	if want > free {
		want = min(want, s.freeBesideHeld(free))
	}
	if want > have && l.hasTarget {
		want = l.limitToCapacity(want, have)
	}
	switch {
	case have > most:
		return max(want, 0)
	case want > have+have/3: // A smaller increase is not worth a flow frame.
		return want
	}
	return have
}

// freeBesideHeld corrects the free part of the link's window, which assumes that each unsettled
// message has the mean size of the latest ones. After a few large messages, small held ones would
// seem to fill the window, and no further message could arrive to lower the mean.
func (s *source) freeBesideHeld(free int) int {
	credit := &s.link.credit
	mean := int64(credit.meanSize) + deliveryBytes
	var overestimate int64
	for _, h := range s.held() {
		overestimate += int64(credit.meanSize) - h.delivery.bufferBytes()
	}
	byCount := s.node.options.LinkCredit - credit.inFlight
	freed := int((overestimate + mean/2) / mean) // Round to nearest, or one small message would fill a window of 1.
	return max(free, min(free+freed, byCount))
}

// wantedCredit returns the credit that the broker should have, and the most that it may keep. The two
// differ because outcomes change the demand a moment before they reach the source.
func (s *source) wantedCredit() (want, most int) {
	w := &s.window
	unsettled := s.link.credit.inFlight + s.link.reassembly.unfinished()
	least, others, atReceivers := s.surveyDestinations()
	most = least + lookahead
	want = most - unsettled + len(w.passable) + w.displaced
	if want > 0 {
		w.noteFlowing()
	} else {
		w.noteFull()
	}

	// The slowest destination must not starve the others, as long as few messages pile up for it.
	others = min(others, maxHeld+atReceivers-unsettled)
	if others > want {
		want = others
		most = max(most, others)
	}
	bound := s.creditBound(unsettled)
	return min(want, bound), max(min(most, bound), 0)
}

// creditBound returns the most credit that maxHeld and Source.Prefetch allow, whatever the demand.
func (s *source) creditBound(unsettled int) int {
	bound := unlimited
	failing := s.attempts.Summary()
	if held := max(len(s.held()), len(s.window.passable)); held > 0 {
		bound = maxHeld - held + failing.Bad + failing.Aside // Bad jobs must not stop the queue, even without a dead letter.
	}
	isFullOfDoubt := bound <= 0 && bound+failing.InDoubt > 0
	if isFullOfDoubt && now()-s.window.arrivedAt >= int64(failing.ProbeEvery()) {
		bound = 1
	}
	if s.config.Prefetch > 0 {
		bound = min(bound, s.config.Prefetch-unsettled-s.abandoned+failing.Passing+failing.Aside)
	}
	return bound
}

// noteDisplaced stops counting a message against the source's window, because the receiver that has it, or that
// it waits for, is no longer part of the demand. A hung one would otherwise keep jobs from the others. The
// caller holds the lock.
func (s *source) noteDisplaced(d *delivery) {
	if x := &d.extra.pull; !x.isDisplaced {
		x.isDisplaced = true
		s.window.displaced++
		d.link.scheduleCredit()
	}
}

// letOthersPass stops counting a message against the source's window, because no receiver wants it now.
// The caller holds the lock.
func (s *source) letOthersPass(d *delivery) {
	if !d.senderWaits() { // The message is a dead letter, or its link is gone.
		return
	}
	s.window.markPassable(d)
	d.link.scheduleCredit()
}
