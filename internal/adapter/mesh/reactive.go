package mesh

import (
	"math"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// A component gets publishes only while it is "reactive", a state that it enters with the Rembus
// command of that name. With Options.AlwaysReactive, the router acts as if every component had sent
// that command.

// handlerWait is how long missed publishes are held back after a component's identity or subscribe,
// if the component does not send reactive itself. Clients install a handler only after the response
// to their subscribe, and drop publishes that arrive earlier.
const handlerWait = 250 * time.Millisecond

// notHeld is later than every stamp.
const notHeld = math.MaxInt64

// autoReactive is the state of a connection's delivery under Options.AlwaysReactive.
type autoReactive struct {
	mu    sync.Mutex  // guards the fields below; it is taken before session.mu
	over  bool        // the component has sent reactive itself, or the connection has ended
	timer *time.Timer // resumes delivery; nil: nothing is held
	since int64       // publishes after this stamp are held
}

func (c *conn) handleReactive(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	s := c.session.Load()
	heldSince := c.endAutoReactive()
	switch {
	case cmd.Status != nil && *cmd.Status == 0:
		s.setReactive(false)
	case cmd.LookBack == nil: // rembus.python sends none, so the subscriptions decide
		c.mesh.startDelivery(s, math.Inf(1), heldSince)
	default:
		c.mesh.startDelivery(s, float64(*cmd.LookBack), heldSince)
	}
	s.mu.Lock()
	s.withheld = withholdingKnown // the component knows the command
	s.mu.Unlock()
	s.flush(c)
	return wire.StatusOK, nil
}

// startDeliveryAfterSetup makes a session reactive. A component that was not reactive is replayed
// what it has missed, because rembus.python reconnects with setup in place of reactive.
func (c *conn) startDeliveryAfterSetup(s *session) {
	c.auto.mu.Lock()
	defer c.auto.mu.Unlock()
	s.mu.Lock()
	isReactive := s.reactive
	s.mu.Unlock()
	since := s.owedSince()
	if c.mesh.replaysAtSetup(s) {
		since = 0
	}
	switch {
	case since != notHeld && c.auto.timer != nil:
		c.auto.since = min(c.auto.since, since)
	case since != notHeld:
		c.mesh.startDelivery(s, math.Inf(1), since)
	case isReactive || s.isRouter.Load():
		s.setReactive(true)
	case c.auto.timer == nil: // With a timer, resumeDelivery will start delivery.
		c.mesh.startDelivery(s, math.Inf(1), notHeld)
	}
}

// replaysAtSetup reports whether a reconnecting component is replayed everything after its position
// here. The component may come from another member, and setup does not say how far its
// subscriptions look back.
func (m *Mesh) replaysAtSetup(s *session) bool {
	return m.opts.InCluster && m.retained != nil && s.named && !s.isRouter.Load()
}

// assumeReactive starts delivery to a component that has connected or named itself, under
// Options.AlwaysReactive. If it may have missed publishes, delivery starts after handlerWait.
func (c *conn) assumeReactive() {
	s := c.session.Load()
	if !c.mesh.opts.AlwaysReactive || s.isRouter.Load() {
		return
	}
	mayHaveMissed := s.describe().Waiting > 0 || c.mesh.maxLookBack(s) > 0 || c.mesh.replaysAtSetup(s) || s.owedSince() != notHeld
	if mayHaveMissed && c.postponeDelivery() {
		return
	}
	c.auto.mu.Lock()
	defer c.auto.mu.Unlock()
	if !c.auto.over {
		c.mesh.startDelivery(s, 0, notHeld)
	}
}

// postponeDelivery holds back a component's publishes for handlerWait. They are then replayed after
// the publishes that it has missed. It returns false if nothing can be replayed to this component.
func (c *conn) postponeDelivery() bool {
	s := c.session.Load()
	u := &c.auto
	if !c.mesh.opts.AlwaysReactive || c.mesh.retained == nil || !s.named || s.isRouter.Load() {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.over || s.currentConn() != c:
		return false
	case u.timer != nil:
		u.timer.Reset(handlerWait)
		return true
	}
	u.since = c.mesh.retained.DeliveredUpTo()
	u.timer = time.AfterFunc(handlerWait, c.resumeDelivery)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replay != nil {
		u.since = min(u.since, s.replay.live)
	}
	s.reactive = false
	s.replay = nil
	return true
}

// resumeDelivery ends the wait that postponeDelivery began.
func (c *conn) resumeDelivery() {
	s := c.session.Load()
	u := &c.auto
	u.mu.Lock()
	defer u.mu.Unlock() // endAutoReactive waits for the replay
	if u.timer == nil || s.currentConn() != c {
		return
	}
	u.timer = nil
	c.mesh.startDelivery(s, math.Inf(1), u.since)
	s.catchUp()
	s.flush(nil)
}

// endAutoReactive stops acting on the component's behalf. It returns the stamp after which publishes
// were being held, or notHeld.
func (c *conn) endAutoReactive() (heldSince int64) {
	u := &c.auto
	u.mu.Lock()
	defer u.mu.Unlock()
	u.over = true
	if u.timer == nil {
		return notHeld
	}
	u.timer.Stop()
	u.timer = nil
	return u.since
}

// withholding tracks the warning that is logged once for a component that never sends the command
// reactive.
type withholding uint8

const (
	withholdingUnseen withholding = iota
	withholdingToLog              // the next flush logs it, outside session.mu
	withholdingKnown              // already logged, or no log line is needed
)

// noteWithheld records that a publish was withheld from a session. The caller holds s.mu.
func (s *session) noteWithheld() {
	if s.conn != nil && s.withheld == withholdingUnseen && !s.mesh.opts.AlwaysReactive {
		s.withheld = withholdingToLog
	}
}

// takeWarning reports whether the caller must call warnWithheld. It returns true only once. The
// caller holds s.mu.
func (s *session) takeWarning() bool {
	if s.withheld != withholdingToLog {
		return false
	}
	s.withheld = withholdingKnown
	return true
}

func (s *session) warnWithheld() {
	s.mesh.opts.Log.Warn("publishes are withheld from a subscriber that has not sent the command reactive: "+
		"call reactive() in the component, or set mesh.reactive: always", "component", s.name)
}
