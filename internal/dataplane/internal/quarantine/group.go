package quarantine

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	// retestAfter is when a copy that failed is sent again, unless another message succeeds sooner.
	retestAfter = 2 * time.Second

	// outageFrom is the number of failures in a row from which a target is taken to be out of order.
	outageFrom = 4
)

// Target records the recent results of the messages for one target.
type Target struct {
	accepted int   // the number of accepted messages
	failures int   // the number of failures since the last accepted message
	probeAt  int64 // no probe begins before this time
}

// NoteAccepted records that the target has accepted a message.
func (t *Target) NoteAccepted() { *t = Target{accepted: t.accepted + 1} }

// NoteFailure records that a link to the target ended with messages in flight.
func (t *Target) NoteFailure() { t.failures++ }

// Suspect is one copy in doubt, of the caller's type C, with the history of its probes.
type Suspect[C any] struct {
	Copy C

	failedAt  int64       // when it last failed alone
	accepted  int         // Target.accepted at that time
	condition wire.Symbol // the error condition of that failure
	errors    int         // consecutive failures that a message may be blamed for
	firstAt   int64       // when the first of those failures happened
	compared  bool        // the target accepted another message between its last failure and this probe
}

// HasFailed reports whether the copy has failed alone.
func (x *Suspect[C]) HasFailed() bool { return x.failedAt != 0 }

// Accusation returns the error condition of the copy's last failure. ok is true if a message may be
// blamed for that kind of failure.
func (x *Suspect[C]) Accusation() (_ wire.Symbol, ok bool) { return x.condition, x.errors > 0 }

// Group holds the copies in doubt that arrived on one link and go to one target.
type Group[C any] struct {
	Target  *Target       // shared by the groups of one target
	List    []*Suspect[C] // oldest first; the caller adds and removes entries
	Probing *Suspect[C]   // the suspect between Pick and Judge, or nil
	MovedAt int64         // when the hop last answered a probe; restarts the other suspects' timeouts

	unreachable int // probes in a row that got no link
}

// IsOutage reports whether the target seems to be out of order.
func (g *Group[C]) IsOutage() bool { return g.unreachable > 0 || g.Target.failures >= outageFrom }

// Pick sets Probing to a copy that is ready and due, and reports whether it did. It prefers the
// first copy that is untried or can be compared with a success. Otherwise it takes the first copy
// whose pause is over.
func (g *Group[C]) Pick(at int64, isReady func(C) bool) bool {
	t := g.Target
	if g.Probing != nil || at < t.probeAt {
		return false
	}
	for _, x := range g.List {
		if !isReady(x.Copy) {
			continue
		}
		x.compared = x.errors > 0 && t.failures == 0 && t.accepted > x.accepted
		if !x.HasFailed() || x.compared {
			g.Probing = x
			break
		}
		if g.Probing == nil && at-x.failedAt >= int64(retestAfter) {
			g.Probing = x
		}
	}
	return g.Probing != nil
}
