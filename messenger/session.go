package messenger

import (
	"slices"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Some brokers end a whole session for one link's fault, and allow few sessions. The first links of
// a connection therefore get a session each, and later ones share. At such a broker, a link is tried
// on a session of its own before it joins others. If a shared session ends all the same, its links
// are attached again.

const (
	// maxSessions is RabbitMQ's limit. It also holds for other peers, which may pass links there.
	maxSessions = 64
	// maxTrials is the number of unanswered attaches at which the next trial waits.
	maxTrials = 8
	// maxInterruptions is how many shared sessions may end before a link's attach is answered.
	maxInterruptions = 3
)

// linkUser is a send queue or a receiving link. It is called under the connection's lock.
type linkUser interface {
	attached(*engine.Link)
	// detached reports the refusal or the end of the link. isBystander says that a shared session
	// has ended, perhaps for another link's fault.
	detached(err error, isBystander bool)
}

// session is a session that we have begun.
type session struct {
	*engine.Session
	role      wire.Role
	isShared  bool // later links of the same role may join
	links     int
	hadOthers bool // the session had more than one link when it ended
}

// linkRequest is a link that the peer has not yet answered.
type linkRequest struct {
	options       engine.AttachOptions
	user          linkUser
	isOnTrial     bool
	trial         *engine.Link // keeps an auto-delete queue alive until the next attach is answered
	interruptions int
}

// attach asks for a link. It is attached before a later flush, since the engine may now be ending
// a session.
func (c *conn) attach(o engine.AttachOptions, user linkUser) {
	o.SenderMode = engine.SenderMixed
	o.ReceiverMode = engine.ReceiverFirst
	c.requests = append(c.requests, &linkRequest{options: o, user: user})
}

// serveRequests ends the sessions without links, and attaches the links that need not wait.
func (c *conn) serveRequests() {
	if !c.transport.Engine.IsOpen() {
		return
	}
	for _, s := range c.emptied {
		s.End(nil)
		c.lastEnded = s
	}
	c.emptied = nil
	for len(c.requests) > 0 {
		r := c.requests[0]
		mustWait, err := c.place(r)
		if mustWait {
			return
		}
		c.requests = c.requests[1:]
		if err != nil {
			r.user.detached(err, false)
		}
	}
}

// place chooses a session for a link, and attaches it there.
func (c *conn) place(r *linkRequest) (mustWait bool, err error) {
	isSessionEnding := c.lastEnded != nil && !c.lastEnded.IsOver()
	if r.options.Name != "" && isSessionEnding {
		return true, nil // Artemis refuses a durable subscription until its previous link is gone.
	}
	limit := min(int(c.transport.Engine.Remote().ChannelMax)+1, maxSessions)
	mustShare := len(c.sessions) >= limit/2
	if !r.options.Source.HasAddress {
		// Any message may end an anonymous link, and a dynamic address cannot be attached again.
		mustShare = len(c.sessions) >= limit*3/4
	}
	// A durable subscription has no trial, whose end would delete it.
	r.isOnTrial = mustShare && c.endsSessions && r.options.Name == ""
	if r.isOnTrial && c.unanswered >= maxTrials {
		return true, nil
	}
	isShared := mustShare && !r.isOnTrial
	if isShared {
		if slices.ContainsFunc(c.sessions, func(s *session) bool { return s.isShared && !s.Begun() }) {
			return true, nil // That session's limit of links is not known yet.
		}
		hasJoined := c.join(r, r.mayShare)
		if hasJoined {
			return false, nil
		}
	}
	begun, err := c.transport.Engine.Begin()
	if err != nil {
		return c.placeWithoutChannel(r, err)
	}
	s := &session{Session: begun, role: r.options.Role, isShared: isShared}
	s.Context = s
	s.OnEnd = func(*wire.Error) {
		s.hadOthers = s.links > 1
		c.endsSessions = c.endsSessions || s.links > 0
	}
	if err := c.attachOn(s, r); err != nil {
		s.End(nil)
		return false, err
	}
	c.sessions = append(c.sessions, s)
	return false, nil
}

// placeWithoutChannel waits for a channel that may become free, or else uses any session. The link
// is then the only unanswered one, so the end of the session counts as its refusal.
func (c *conn) placeWithoutChannel(r *linkRequest, cause error) (mustWait bool, err error) {
	if c.unanswered > 0 || c.transport.Engine.Sessions() > len(c.sessions) {
		return true, nil
	}
	r.isOnTrial = false
	r.interruptions = maxInterruptions
	hasJoined := c.join(r, (*session).Begun)
	if hasJoined {
		return false, nil
	}
	return false, cause
}

func (r *linkRequest) mayShare(s *session) bool { return s.isShared && s.role == r.options.Role }

// join attaches a link on the first suitable session that has a free handle, if there is one.
func (c *conn) join(r *linkRequest, suits func(*session) bool) bool {
	for _, s := range c.sessions {
		if !suits(s) {
			continue
		}
		if err := c.attachOn(s, r); err == nil {
			return true
		}
	}
	return false
}

func (c *conn) attachOn(s *session, r *linkRequest) error {
	o := r.options
	if o.Name == "" {
		o.Name = c.messenger.options.Name + "/" + strconv.FormatUint(c.messenger.nextID.Add(1), 10)
	}
	o.Context = r
	_, err := s.Attach(o)
	if err == nil {
		s.links++
		c.unanswered++
	}
	return err
}

// handleAcceptance gives a link to its user, or moves it from its trial to a shared session.
func (c *conn) handleAcceptance(r *linkRequest, l *engine.Link) {
	c.hadLink = true
	c.unanswered--
	r.endTrial()
	if r.isOnTrial {
		r.isOnTrial = false
		hasJoined := c.join(r, r.mayShare)
		if hasJoined {
			l.Context = nil
			r.trial = l
			return
		}
		l.Session().Context.(*session).isShared = true
	}
	l.Context = r.user
	r.user.attached(l)
}

// handleRefusal handles the end of a link that the peer has not accepted.
func (c *conn) handleRefusal(r *linkRequest, err error, isBystander bool) {
	c.unanswered--
	if c.transport.Engine.IsOpen() {
		r.endTrial()
	}
	if isBystander && r.interruptions < maxInterruptions {
		r.interruptions++
		c.requests = append(c.requests, r)
		return
	}
	r.user.detached(err, false)
}

func (r *linkRequest) endTrial() {
	if r.trial != nil {
		r.trial.Detach(nil)
		r.trial = nil
	}
}

// leaveSession records the end of a link. For the result, see linkUser.
func (c *conn) leaveSession(l *engine.Link) (isBystander bool) {
	s, isOurs := l.Session().Context.(*session)
	if !isOurs || !l.Local() {
		return false
	}
	s.links--
	if s.links == 0 {
		c.sessions = slices.DeleteFunc(c.sessions, func(other *session) bool { return other == s })
		c.emptied = append(c.emptied, s)
	}
	return s.hadOthers && c.transport.Engine.IsOpen()
}
