package pull

import (
	"time"
)

// Pace estimates how many messages should be in flight to hops that are not attached receivers, and
// so give no credit that a source could follow. The estimate, width, grows while the hops accept
// messages about as fast as they do when few are in flight. Beyond that, more messages would only
// queue at the hop.
type Pace struct {
	width    int
	unloaded time.Duration // the mean time to an acceptance while few messages are in flight

	// Only quick consumers get headroom, since they would otherwise wait for the round trips between members.
	headroom   int
	acceptedAt int64
}

// Lookahead is how many messages a source pulls beyond what its hops are known to take.
const Lookahead = 4

// Width returns how many messages should be in flight to a hop, besides Lookahead.
func (p *Pace) Width() int { return p.width }

// Headroom returns how many messages may be in flight to a member beyond what its consumers can hold.
func (p *Pace) Headroom() int { return p.headroom }

// paceSlack keeps the jitter of a fast hop from narrowing the pace.
// Consumers count as quick, and get headroom, while they accept a message within this time.
const paceSlack = 100 * time.Millisecond

// ForgetHeadroom ends the headroom after a pause, since the next jobs may be slow ones.
func (p *Pace) ForgetHeadroom(at int64) {
	if at-p.acceptedAt > int64(time.Second) {
		p.headroom = 0
	}
}

// NoteAccepted records how long a message took to be accepted, and how many were in flight when it
// was sent.
func (p *Pace) NoteAccepted(at int64, took time.Duration, inFlight int) {
	p.acceptedAt = at
	if took < paceSlack {
		p.headroom = min(p.headroom+1, 2*inFlight)
	} else {
		p.headroom /= 2
	}
	switch {
	case inFlight > Lookahead:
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
