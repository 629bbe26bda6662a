package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A pause relies on outcomes to free memory. But messages may wait without a timeout, as those of a bridge
// do while their broker is down, and the session's other links would then be stopped for as long. So a pause
// that has freed nothing for the delivery timeout ends, if the session has several inbound links.
//
// Its links that hold messages are then stuck, each until one of those has an outcome. What they hold no
// longer pauses the session. What they still send on earlier credit is released, and brings no new credit.
//
// A session with one link stays paused. That harms nobody, whereas a broker may count each release as a
// failed attempt.

// pauseProgress is what the throttle has seen of a session's memory.
type pauseProgress struct {
	held       int64 // inboundSession.held at the latest throttle
	freedAt    int64 // when that last fell, or the pause began
	stuckBytes int64 // the part of it that stuck links hold
}

// endPauseIfFutile marks the links of a session as stuck, if its pause is to end. The caller holds the lock.
func (c *conn) endPauseIfFutile(f *inboundSession) {
	x := &f.progress
	at := now()
	if !f.isPaused() || f.held < x.held {
		x.freedAt = at
	}
	x.held = f.held
	x.stuckBytes = min(x.stuckBytes, f.held)
	if f.pausesOthersFor(at) < c.node.options.DeliveryTimeout {
		return
	}
	x.freedAt = at
	x.stuckBytes = f.held
	c.transport.Engine.Links(func(l *engine.Link) {
		if in, ok := l.Context.(*inboundLink); ok && in.session == f && in.rules().isTraffic {
			in.credit.stuck = in.countHeld()
		}
	})
	c.node.log.Warn("a paused session goes on: further messages of its waiting links are released while memory is short",
		"from", c.caller.Remote)
}

// pausesOthersFor returns how long a session with several links has been paused without freeing memory.
func (f *inboundSession) pausesOthersFor(at int64) time.Duration {
	if !f.isPaused() || f.links < 2 || f.held == 0 {
		return 0
	}
	return time.Duration(at - f.progress.freedAt)
}

// isStuck reports whether the link still holds all that it held when its session's pause was ended.
func (l *inboundLink) isStuck() bool {
	return l.credit.stuck > 0 && l.countHeld() >= l.credit.stuck
}

// pausesSessionFor returns Link.PausesSession. The caller holds the lock.
func (l *inboundLink) pausesSessionFor(at int64) time.Duration {
	if l.countHeld() == 0 || !l.rules().isTraffic {
		return 0
	}
	return l.session.pausesOthersFor(at)
}
