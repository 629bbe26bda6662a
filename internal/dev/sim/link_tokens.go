package sim

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A token renewal is not a fault, and excuses nothing. A broker that ends a login breaks that
// connection, like any other connection loss. This file checks which links change connections
// before that, by the rules in docs/reference/brokers.md.

// noteLogin notes when the router has to stop using a new connection for new sessions.
func (c *storeConn) noteLogin() {
	w := c.store.world
	rules := c.rules
	c.token.restart(w.world, rules, c.conn)
	if rules.areUsed && !rules.takesNew && !rules.issuer.isOver.Load() {
		c.dueAt = w.now() + rules.issuer.life/2
		w.after(rules.issuer.life-time.Millisecond, func() {}) // noteMoves looks before the expiry.
	}
}

// noteExpiry notes that the broker has closed the connection for its token.
func (c *storeConn) noteExpiry() {
	if c.token.hasExpired && c.rules.closes && !c.isEndedByBroker {
		c.isEndedByBroker = true
		c.noteOutage()
	}
}

// outlastsTokens reports whether a broker lags so much that it has lately closed a connection for its token before
// it could answer an attach. No link gets through to such a broker.
func (v *visit) outlastsTokens(to linkPlace, during span) bool {
	lately := span{during.from - newsTakes, during.to + newsTakes}
	return slices.ContainsFunc(v.conns, func(c *storeConn) bool {
		hasExpired := c.store.name == to.broker && c.token.hasExpired && c.rules.closes && lately.contains(c.acceptedAt)
		return hasExpired && c.rules.issuer.life <= c.store.options.duration("lag", 0)
	})
}

// refusesLogin reports whether the broker keeps the connection open after the token expires, but no
// longer serves it. Artemis does this.
func (c *storeConn) refusesLogin() bool { return c.token.hasExpired && c.rules.denies }

const refusesToken = "refuses an expired token"

// refuseLogin returns the error for a transfer, an attach or a commit on such a connection. The router
// has to end the connection then.
func (c *storeConn) refuseLogin() *wire.Error {
	e := c.newError(wire.CondUnauthorizedAccess, refusesToken)
	c.store.world.log("%s", e.Description)
	c.noteOutage()
	c.isEndedByBroker = true
	c.refusedAt = min(c.refusedAt, c.store.world.now())
	return e
}

// checkUnseen checks that a client is not told of the router's expired token.
func (w *linkWorld) checkUnseen(l *appLink, state []byte) {
	if bytes.Contains(state, []byte(refusesToken)) {
		w.fail(tokensAreRenewed, "seen", nil, "%s is told %s", l.name, describeState(state))
	}
}

// checkRefusedLogins checks that a client has been closed if a broker has refused the token of a
// connection on which it still had a link.
func (w *linkWorld) checkRefusedLogins() {
	for _, v := range w.visits {
		for _, c := range v.conns {
			hasWorked := slices.ContainsFunc(w.appLinks, func(l *appLink) bool {
				return l.worksAt != nil && l.worksAt.conn == c && min(l.leftAt, l.session.leftAt) > c.refusedAt
			})
			if c.refusedAt < w.now()-newsTakes && (!c.ended || (hasWorked && !v.ended)) {
				w.fail(tokensAreRenewed, "refused", nil, "%s has refused the token of %s, which goes on", c.store.name, v.name)
			}
		}
	}
}

// canFollow reports whether the far end's link may change to a connection with a fresh token.
func (l *storeLink) canFollow() bool {
	isQueue := slices.Contains(l.of.asked.Source.Capabilities, "queue") || strings.HasPrefix(l.queue, "/queues/")
	readsQueue := isQueue && !l.of.readsStream()
	return !l.conn.rules.areKept && (l.of.link.IsSender() || readsQueue)
}

// isRenewed reports whether the far end had to follow a new token, and its link now works at the same
// queue of the same broker. Such a link has not left its broker.
func (l *storeLink) isRenewed() bool {
	next := l.of.worksAt
	if next == nil || next == l || !l.canFollow() || l.conn.dueAt > l.goneAt {
		return false
	}
	return next.conn.place() == l.conn.place() && next.queue == l.queue
}

// checkLogin checks the connection of a new far end. A new session gets a fresh token, and a link
// that cannot follow is not attached again.
func (w *linkWorld) checkLogin(end *storeLink) {
	l := end.of
	c := end.conn
	mayHaveFailed := l.visit.pathTo([]linkPlace{c.place()}).mayRefuse(span{c.acceptedAt, w.now()})
	if c.dueAt < l.session.begunAt-time.Millisecond && !mayHaveFailed {
		w.fail(tokensAreRenewed, "new session", nil, "%v is attached on a connection whose token was due before its session began", end)
	}
	old := l.worksAt
	if old == nil || old.conn == c || old.conn.place() != c.place() || old.queue != end.queue || l.isAnonymous() {
		return
	}
	// A link that joins a transaction leaves its first broker because of an edit that is older than
	// the link. A standby at that broker does not continue the old far end.
	standsByAfterMove := l.isLate && end.mayBeStandby && !old.isLedDuring(span{w.now(), w.now()})
	if !old.canFollow() && w.editedAt <= l.attached.from && !standsByAfterMove {
		w.fail(tokensAreRenewed, "moved", nil, "%v is attached on a second connection", end)
	}
}

// noteWork records that a far end has received credit or a message. It checks that the link has not
// moved ahead of another link in its session that must stay.
func (w *linkWorld) noteWork(end *storeLink) {
	l := end.of
	takesOver := end.mayBeStandby && !end.hasWorked
	end.hasWorked = true
	if l.worksAt == nil || l.worksAt.askedAt <= end.askedAt || takesOver {
		l.worksAt = end
	}
	for _, other := range l.session.liveLinks() {
		stays := other.worksAt
		if stays == nil || stays.canFollow() || !stays.link.IsUsable() || stays.isBroken() {
			continue
		}
		isLeftBehind := stays.conn.place() == end.conn.place() && stays.conn.dueAt < end.conn.dueAt
		hasStoodByAlone := stays.mayBeStandby && !other.task.isTransacted // Only transactions need one connection.
		if isLeftBehind && !hasStoodByAlone && !l.session.path().mayDelay(span{w.now(), w.now()}) {
			w.fail(tokensAreRenewed, "parted", nil, "%v works on a later connection than %v", end, stays)
		}
	}
}

// checkRenewed checks that a session which can follow has left each connection whose token is due,
// unless it has a reason to wait.
func (w *linkWorld) checkRenewed(s *appSession) {
	var ends []*storeLink
	for _, l := range s.liveLinks() {
		ends = append(ends, l.liveEnds()...)
	}
	i := slices.IndexFunc(ends, func(end *storeLink) bool { return end.conn.dueAt < w.now() })
	if i < 0 {
		return
	}
	mustStay := slices.ContainsFunc(ends, func(end *storeLink) bool { return !end.canFollow() })
	if mustStay || s.isBusy() || s.isHeldBack() {
		s.staysUntil = w.now()
		return
	}
	c := ends[i].conn
	path := s.path()
	mayHaveFailed := path.mayRefuse(span{c.acceptedAt, w.now()})
	if !mayHaveFailed && s.hasHadTimeToMove(max(c.dueAt, s.staysUntil, w.editedAt)) {
		w.fail(tokensAreRenewed, "stays", nil, "%v is idle, and still on a connection whose token is due", ends[i])
	}
}
