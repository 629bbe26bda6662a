package linkroute

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
)

// session is a session of the client that has, or has had, a passed link or a coordinator.
type session struct {
	client  *Client
	engine  *engine.Session
	links   smallmap.Map[*link, struct{}]
	far     smallmap.Map[*broker, *brokerSession]
	backlog backlog // queued bytes from the client

	coordinators int // counts the client's coordinator links
	transactions int // counts the open transactions that have touched its links
	unit         *moveUnit

	endedAt  time.Time // not zero once the session has ended at the client
	giveUpAt time.Time // see Client.limitWait
	endError *wire.Error
}

// brokerSession is the counterpart of a client's session at one broker.
type brokerSession struct {
	session            *session
	broker             *broker
	engine             *engine.Session
	backlog            backlog // queued bytes from the broker
	toBroker, toClient order
	coordinator        *brokerCoordinator
	endError           *wire.Error // the error with which the broker ended the session
	// detaching holds the far ends whose detach is unanswered, keyed by link name.
	detaching smallmap.Map[string, *farEnd]
}

func (c *Client) sessionOf(es *engine.Session) *session {
	s := c.sessions.Get(es)
	if s == nil {
		s = &session{client: c, engine: es}
		s.unit = &moveUnit{client: c, sessions: []*session{s}}
		s.backlog = backlog{session: es, direction: &c.toBrokers}
		c.sessions.Put(es, s)
		es.OnEnd = s.handleEnd
	}
	return s
}

// at returns the session's counterpart at a broker that is connected, and begins it if necessary.
func (s *session) at(b *broker) (*brokerSession, *wire.Error) {
	if bs := s.far.Get(b); bs != nil && !bs.engine.Ended() {
		return bs, nil
	}
	es, err := b.conn.Engine.Begin()
	if err != nil {
		return nil, errorOf(err)
	}
	bs := &brokerSession{session: s, broker: b, engine: es, backlog: backlog{session: es, direction: &s.client.toClient}}
	s.far.Put(b, bs)
	es.OnEnd = bs.handleEnd
	es.OnStall = s.noteStall
	return bs, nil
}

func (s *session) isEnding() bool { return !s.endedAt.IsZero() }

// handleEnd notes that the session has ended at the client. advanceEnd does the rest.
func (s *session) handleEnd(e *wire.Error) {
	if !s.isEnding() {
		s.endedAt = time.Now()
		s.endError = e
		s.client.ending = append(s.client.ending, s)
	}
}

// handleEnd ends the client's session if the broker has ended a session that one of its links
// depends on.
func (bs *brokerSession) handleEnd(e *wire.Error) {
	bs.endError = withoutHost(e)
	if bs.session.isEnding() || !bs.broker.conn.Engine.IsOpen() {
		return
	}
	for far := range bs.broker.ends.All {
		if far.session == bs && far.isVital() {
			bs.session.handleEnd(nil)
			bs.session.engine.EndWith(bs.endError)
			return
		}
	}
}

// noteStall makes the client's session window follow the brokers' windows until they are all open
// again.
func (s *session) noteStall() {
	if !slices.Contains(s.client.stalled, s) {
		s.client.stalled = append(s.client.stalled, s)
	}
}

// followWindows closes the session's window while a broker that it sends to has closed its own, as
// RabbitMQ does in an alarm. It reports whether all brokers' windows are open.
func (s *session) followWindows() (areOpen bool) {
	areOpen = true
	s.backlog.isStalled = false
	for _, bs := range s.far.All {
		if bs.engine.IsStalled() {
			areOpen = false
			s.backlog.isStalled = s.backlog.isStalled || s.sendsBy(bs)
		}
	}
	s.backlog.updateWindow()
	return areOpen
}

// sendsBy reports whether one of the session's senders is using the broker session bs. A sender
// that has moved away from a broker in alarm does not count.
func (s *session) sendsBy(bs *brokerSession) bool {
	worksThere := func(far *farEnd) bool { return far.session == bs && far.isWorking() }
	for l := range s.links.All {
		if l.isSender && slices.ContainsFunc(l.ends, worksThere) {
			return true
		}
	}
	return false
}

func (c *Client) advanceSessions() {
	c.advanceMoves()
	for i := 0; i < len(c.ending); { // A step may add to the list.
		isOver := c.ending[i].advanceEnd()
		if isOver {
			c.ending = slices.Delete(c.ending, i, i+1)
		} else {
			i++
		}
	}
}

// holdsStates reports whether dispositions of the session wait for a broker to declare their transaction.
func (s *session) holdsStates() bool {
	for l := range s.links.All {
		if l.heldStates > 0 {
			return true
		}
	}
	return false
}

// advanceEnd ends the session at the brokers once the client's frames have been passed on. Its
// links are not detached one by one, because that would end durable subscriptions. It reports
// whether the session has finished.
func (s *session) advanceEnd() bool {
	c := s.client
	c.limitWait(&s.giveUpAt)
	isLate := isOverdue(s.giveUpAt)
	if (s.backlog.bytes > 0 || s.holdsStates()) && !isLate {
		if len(c.transactions) > 0 {
			return false
		}
		detachAt := s.endedAt.Add(windDown)
		c.wakeAt(detachAt)
		if isPast(detachAt) {
			c.detachEndedReceivers()
		}
		return false
	}
	for l := range s.links.All {
		l.forget()
	}
	isOver := true
	for _, bs := range s.far.All {
		if c.phase == open && bs.broker.conn.Engine.IsOpen() {
			bs.engine.EndWith(s.endError)
			isOver = isOver && (bs.engine.IsOver() || !bs.broker.hasServed)
		}
	}
	isOver = isOver || isLate
	if isOver {
		c.sessions.Delete(s.engine)
		s.leaveUnitIfOver()
	}
	return isOver
}

// detachEndedReceivers detaches the receivers of ended sessions, which returns their unsettled
// messages to the brokers. A full queue may be unable to accept the senders' last messages until
// another consumer has received the returned ones.
func (c *Client) detachEndedReceivers() {
	for _, b := range c.brokers {
		for far := range b.ends.All {
			if !far.isSender && far.session != nil && far.session.session.isEnding() {
				far.detach(false, nil)
			}
		}
	}
}
