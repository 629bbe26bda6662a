package amqp

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// Silence takes the place of the answer to a drain, at a broker that gives none. A network that pauses is silent too.
// So the broker first has to answer something that was sent after the drain, and then stay silent once more.
//
// A broker also falls silent when it has as many unsettled deliveries as it allows. A link that reads ahead therefore
// accepts its backlog after a silence, and drains again. A silence does not count while the router itself keeps the
// window of the link's session closed, or while the broker is busy with the connection's other links.
type Silence struct {
	c     *Conn
	of    *engine.Session
	wait  time.Duration // before the question, and after its answer
	until time.Time

	heedsOthers bool
	read        uint64 // Conn.read when the wait began

	// question is a session without links. It is ended only after the broker's begin, since Artemis answers an earlier
	// end with a malformed begin. If a message comes first, it ends with the connection.
	question *engine.Session
	isRead   bool
}

// AwaitSilence begins after a drain is sent on a session. The caller holds the lock, also for IsOver.
func (c *Conn) AwaitSilence(of *engine.Session) Silence {
	s := c.awaitSilence(of, c.Token().DrainTimeout()/2)
	s.heedsOthers, s.read = true, c.read
	return s
}

// busyBytes is how much a broker must have sent during a silence to count as busy.
const busyBytes = 64 << 10

func (c *Conn) awaitSilence(of *engine.Session, wait time.Duration) Silence {
	return Silence{c: c, of: of, wait: wait, until: time.Now().Add(wait)}
}

// IsOver reports whether the silence has lasted. If not, it returns when to ask again at the latest.
func (s *Silence) IsOver() (isOver bool, again time.Time) {
	now := time.Now()
	switch {
	case s.of.IsWindowClosed() || s.heedsOthers && s.c.read-s.read >= busyBytes:
		if s.until, s.read = now.Add(s.wait), s.c.read; s.isRead {
			s.isRead, s.question = false, nil
		}
		return false, s.until
	case now.Before(s.until):
		return false, s.until
	case s.isRead:
		return true, now
	case s.question == nil:
		s.question, _ = s.c.Engine.Begin() // Without a free channel, time alone decides.
	}
	if s.question == nil || s.question.Begun() {
		if s.isRead, s.until = true, now.Add(s.wait); s.question != nil {
			s.question.End(nil)
		}
	}
	return false, now.Add(s.wait)
}
