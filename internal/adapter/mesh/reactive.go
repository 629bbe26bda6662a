package mesh

import (
	"math"
	"sync"
	"time"
)

// A component gets publishes only while it is reactive, which it asks for with a command.
// Options.AlwaysReactive gives that command on its behalf.

// handlerWait is how long publishes that a component has missed are held after its identity or a
// subscribe, where it does not ask for them. Clients install a handler only after the answer to
// their subscribe, and drop what comes earlier.
const handlerWait = 250 * time.Millisecond

// notHeld is later than every stamp.
const notHeld = math.MaxInt64

// unasked is the state of a connection's delivery under Options.AlwaysReactive.
type unasked struct {
	mu    sync.Mutex  // guards what follows; it is taken before the twin's lock
	over  bool        // the component has sent reactive itself, or the connection has ended
	timer *time.Timer // resumes delivery; nil: nothing is held
	since int64       // publishes after this stamp are held
}

func (l *link) handleReactive(_ *Frame, c *command) (Status, []byte) {
	t, heldSince := l.twin.Load(), l.endUnasked()
	switch {
	case c.Status != nil && *c.Status == 0:
		t.setReactive(false)
	case c.LookBack == nil: // rembus.python says no more than that: it gets what its subscriptions want
		l.m.react(t, math.Inf(1), heldSince)
	default:
		l.m.react(t, float64(*c.LookBack), heldSince)
	}
	t.mu.Lock()
	t.withheld = withholdingKnown // the component knows the command
	t.mu.Unlock()
	t.flush(l)
	return StatusOK, nil
}

// assumeReactive starts delivery to a component that has connected or named itself, under
// Options.AlwaysReactive. If it may have missed publishes, delivery starts after handlerWait.
func (l *link) assumeReactive() {
	t := l.twin.Load()
	if !l.m.o.AlwaysReactive || t.relays.Load() {
		return
	}
	if (t.state().Waiting > 0 || l.m.farthest(t) > 0) && l.postponeDelivery() {
		return
	}
	l.unasked.mu.Lock()
	defer l.unasked.mu.Unlock()
	if !l.unasked.over {
		t.setReactive(true)
	}
}

// postponeDelivery holds a component's publishes for handlerWait, and then replays them behind
// those that it has missed. It reports false if nothing can be replayed to this component.
func (l *link) postponeDelivery() bool {
	t, u := l.twin.Load(), &l.unasked
	if !l.m.o.AlwaysReactive || l.m.rest == nil || !t.named || t.relays.Load() {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.over || t.current() != l:
		return false
	case u.timer != nil:
		u.timer.Reset(handlerWait)
		return true
	}
	u.since, u.timer = l.m.rest.low(), time.AfterFunc(handlerWait, l.resumeDelivery)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.replay != nil {
		u.since = min(u.since, t.replay.live)
	}
	t.reactive, t.replay = false, nil
	return true
}

// resumeDelivery ends the wait that postponeDelivery began.
func (l *link) resumeDelivery() {
	t, u := l.twin.Load(), &l.unasked
	u.mu.Lock()
	defer u.mu.Unlock() // endUnasked waits for the replay
	if u.timer == nil || t.current() != l {
		return
	}
	u.timer = nil
	l.m.react(t, math.Inf(1), u.since)
	t.catchUp()
	t.flush(nil)
}

// endUnasked stops acting on the component's behalf. It returns the stamp after which publishes
// were being held, or notHeld.
func (l *link) endUnasked() (heldSince int64) {
	u := &l.unasked
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.over = true; u.timer == nil {
		return notHeld
	}
	u.timer.Stop()
	u.timer = nil
	return u.since
}

// withholding is the state of the one warning about a component that never sends reactive.
type withholding uint8

const (
	withholdingUnseen withholding = iota
	withholdingToLog              // the next flush logs it, outside the twin's lock
	withholdingKnown              // it was logged, or need not be
)

// noteWithheld records that a publish did not go to a twin that is not reactive. Called under the
// lock.
func (t *twin) noteWithheld() {
	if t.link != nil && t.withheld == withholdingUnseen && !t.m.o.AlwaysReactive {
		t.withheld = withholdingToLog
	}
}

// takeWarning reports once that warnWithheld is due. Called under the lock.
func (t *twin) takeWarning() bool {
	if t.withheld != withholdingToLog {
		return false
	}
	t.withheld = withholdingKnown
	return true
}

func (t *twin) warnWithheld() {
	t.m.o.Log.Warn("publishes are withheld from a subscriber that has not sent the command reactive: "+
		"call reactive() in the component, or set mesh.reactive: always", "component", t.name)
}
