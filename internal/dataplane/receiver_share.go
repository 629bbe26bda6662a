package dataplane

import (
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/routetable"
)

// consumerShare is what a cluster needs to know of a competing consumer: see member_compete.go.
type consumerShare struct {
	fromMembers atomic.Int32 // the busy copies that other members have sent
	widest      atomic.Int32 // about the largest window that the consumer has had

	route *routetable.Route // nil until the interests have it; localInterests.mu guards it

	// A lap is lapCopies accepted copies.
	accepted atomic.Uint32
	lapEnded atomic.Int64
	lapTook  atomic.Int64
}

// Crossing to another member doubles the cost of a message, and gains nothing while the consumers
// here keep up. A consumer keeps up if it accepts a lap of copies within maxLapTime. It may then
// hold as many as it accepts in that time, before consumers elsewhere are used.
const (
	lapCopies  = 512
	maxLapTime = 100 * time.Millisecond
)

// maxWindow bounds an announced window. Some clients give all the credit that there is.
const maxWindow = 1 << 16

// window returns how many copies the consumer can hold at once.
func (r *receiver) window() int { return int(r.spareCredit.Load()) + r.Busy() }

// announceWindow tells the other members of the consumer's first credit, and of a window that has
// grown by more than a quarter. So a consumer causes few announcements, however many messages it
// takes. The caller holds the lock.
func (r *receiver) announceWindow() {
	window := int32(min(r.window(), maxWindow))
	if widest := r.share.widest.Load(); window > widest+widest/4 {
		r.share.widest.Store(window)
		r.node.cluster.local.with(r.setWindowIn)
	}
}

// setWindowIn gives the consumer's window to its group. The caller holds localInterests.mu.
func (r *receiver) setWindowIn(s *interestSet) {
	if route := r.share.route; route != nil {
		in, _ := interest.Of(route)
		s.SetWindow(in, route.ID, int(r.share.widest.Load()))
	}
}

// noteAccepted counts copies that the consumer has accepted. Any goroutine may call it.
func (s *consumerShare) noteAccepted(copies uint32) {
	before := s.accepted.Add(copies) - copies
	if laps := (before%lapCopies + copies) / lapCopies; laps > 0 {
		at := now()
		s.lapTook.Store(max((at-s.lapEnded.Swap(at))/int64(laps), 1))
	}
}

// allowance returns how many copies the consumer may hold and still come before an idle one elsewhere.
func (r *receiver) allowance(at int64) int {
	took := r.share.lapTook.Load()
	if took == 0 || max(took, at-r.share.lapEnded.Load()) > int64(maxLapTime) {
		return 0
	}
	return int(min(lapCopies*int64(maxLapTime)/took, int64(max(r.window()-1, 0)), maxWindow))
}
