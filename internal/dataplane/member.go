package dataplane

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// A silent member is treated as a hop that is down, and its routes stay in the table. They are
// removed when the member is known to be gone, or Options.ForgetAfter after its connection was
// closed.

// memberIdleTimeout is the idle timeout announced between members. A connection without a frame for
// twice that time is closed.
const memberIdleTimeout = 3 * time.Second

// refusingAfter is how long a port must hang up on every dial to count as refusing connections. A
// proxy hangs up like that when the process behind it has ended.
const refusingAfter = 3 * time.Second

// memberOrigin returns the prefix of the origins of the routes to a member's receivers. The name is
// escaped, so that it has no slash and nothing that an address would expand.
func memberOrigin(name string) string { return routetable.OriginMember + url.QueryEscape(name) }

// member is another router of the cluster. Its goroutine keeps a connection to it.
type member struct {
	node *Node
	name string
	// changed signals that the membership has changed, the member has dialled us, or forgetAt has
	// passed.
	changed chan struct{}

	// cluster.mu guards these.
	connected    bool   // the connection is up, and the node knows the member's receivers
	reason       string // why it is not connected
	isShutDown   bool   // it has announced its shutdown, and has not been heard of since
	awaitedUntil int64  // until when the node delays joining for this member: see member_join.go
	isStale      bool   // the node was paused since the connection began

	claims interest.Claims // see member_sources.go; nil until the member announces them, and once it is forgotten

	nextID uint64 // the node knows the member's interests below this id: see member_catchup.go

	// ourEnrolment is what the member's answers to the latest logins imply about this router: listed,
	// unlisted or removed. See member_listing.go.
	ourEnrolment  enrolment
	unlistedSince int64 // when the member first answered that this router is not listed

	// The goroutine of run owns these.
	routes       *memberConn // nil while the node has no routes to the member
	forgetAt     int64       // when the routes are removed unless a connection confirms them, or 0
	hangsUpSince int64       // when the member began to hang up on every dial, or 0
}

// run dials the member until it leaves the list or the node stops.
func (m *member) run() {
	defer m.forget()
	m.node.hops.redial(m.node.ctx, 2*time.Second, m.changed, func(retry *backoff.Backoff) bool {
		all := m.membership()
		if all == nil {
			return false
		}
		m.forgetIfDue()
		wasUp, err := m.connect(all)
		if err == errRestarted {
			m.forget()
			wasUp, err = m.connect(all)
		}
		if m.node.ctx.Err() != nil {
			return false
		}
		if wasUp {
			retry.Reset()
			m.forgetAt = now() + int64(m.node.options.ForgetAfter)
			time.AfterFunc(m.node.options.ForgetAfter, func() { wake.Signal(m.changed) })
		}
		m.noteDisconnected(all, wasUp, err)
		return true
	})
}

// noteDisconnected records why an attempt has ended, and forgets a member that is gone.
func (m *member) noteDisconnected(all *membership, wasUp bool, err error) {
	x := &m.node.cluster
	level := slog.LevelDebug
	reason := reasonOfMember(err)
	m.noteHangUp(wasUp, err)
	isGone := m.isGone(err) || !x.membership.Load().keeps(all, m.name)
	x.mu.Lock()
	x.noteRunning(now()) // A pause may be why the connection has ended.
	wasShutDown := m.isShutDown && !wasUp
	m.isShutDown = isLeaving(err) || (wasShutDown && !isRefusedLogin(err)) // A shutdown explains the failed dials.
	if m.isShutDown {
		reason = problem.ReasonShutDown
	}
	switch {
	case m.isShutDown && !wasShutDown:
		level = slog.LevelInfo
	case wasUp || reason != m.reason:
		level = slog.LevelWarn
	}
	m.connected = false
	m.reason = reason
	if isGone {
		m.awaitedUntil = 0
	}
	m.noteLogin(errors.Is(err, memberlogin.ErrUnlisted))
	x.updateFastPath()
	x.mu.Unlock()
	m.node.log.Log(m.node.ctx, level, "no AMQP connection to a member: its receivers get no messages from here",
		"member", m.name, "url", all.hops[m.name].Text, "reason", reason)
	if isGone {
		m.forget()
		m.node.clock.scheduleRecheck()
	}
	m.forgetIfDue()
}

// noteHangUp records since when each attempt has ended with a hang-up before the login.
func (m *member) noteHangUp(wasUp bool, err error) {
	if wasUp || !amqp.IsHangUp(err) {
		m.hangsUpSince = 0
	} else if m.hangsUpSince == 0 {
		m.hangsUpSince = now()
	}
}

// isGone reports whether the error of an attempt shows that the member's process has ended.
func (m *member) isGone(err error) bool {
	keepsHangingUp := m.hangsUpSince != 0 && now()-m.hangsUpSince >= int64(refusingAfter)
	nothingListens := errors.Is(err, socket.ErrRefused) || keepsHangingUp
	return nothingListens || isRefusedLogin(err) || isLeaving(err)
}

// isLeaving reports whether a member has ended a connection to announce its shutdown.
func isLeaving(err error) bool { return quarantine.RefusalOf(err).Condition == condLeaving }

// isRefusedLogin reports whether a server listens at a member's address, but does not act as that member.
func isRefusedLogin(err error) bool {
	return errors.Is(err, engine.ErrNoMechanism) || errors.Is(err, engine.ErrAuthentication)
}

// forgetIfDue forgets a member that has been silent for too long.
func (m *member) forgetIfDue() {
	if m.routes == nil || m.forgetAt == 0 || now() < m.forgetAt {
		return
	}
	m.node.log.Warn("member timed out: messages are accepted without its receivers", "member", m.name)
	m.forget()
}

// forget removes the member's routes, and releases the copies that wait for it.
func (m *member) forget() {
	if r, x := m.routes, &m.node.cluster; r != nil {
		x.mu.Lock()
		if x.members[m.name] == m {
			x.beginAbsence(m.name)
		}
		x.mu.Unlock()
		r.close()
		m.setClaims(nil)
	}
	m.routes = nil
	m.forgetAt = 0
}

func reasonOfMember(err error) string {
	switch {
	case errors.Is(err, engine.ErrNoMechanism):
		return "the peer is not in a cluster, has not joined it yet, or was removed"
	case errors.Is(err, memberlogin.ErrUnlisted):
		return memberlogin.ErrUnlisted.Error() + ": if this lasts, check `routectl cluster status` and cluster.advertise"
	case errors.Is(err, engine.ErrAuthentication):
		return "the peer is another member: check cluster.advertise"
	case errors.Is(err, context.DeadlineExceeded):
		return "it does not answer"
	}
	return reasonOf(err)
}

// membership returns the current membership if it lists the member. Otherwise it drops the member
// and returns nil.
func (m *member) membership() *membership {
	x := &m.node.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	all := x.membership.Load()
	m.isStale = false
	if all.Others[m.name] == nil {
		delete(x.met, m.name)
		delete(x.members, m.name)
		delete(x.absent, m.name)
		return nil
	}
	return all
}

// noteConnected records that the node has learned the member's receivers.
func (m *member) noteConnected() {
	x := &m.node.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	m.connected = true
	m.reason = ""
	m.forgetAt = 0
	if !m.isStale {
		m.awaitedUntil = 0
	}
	m.noteLogin(false)
	x.updateFastPath()
	m.node.clock.scheduleRecheck()
}

// mustRedial returns why a connection that was dialled under an earlier membership has to end, or
// nil.
func (m *member) mustRedial(dialledBy *membership) error {
	x := &m.node.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	switch all := x.membership.Load(); {
	case !all.keeps(dialledBy, m.name) || all.hops[m.name].Key != dialledBy.hops[m.name].Key || all.Self != dialledBy.Self:
		return errors.New("the list of members has changed")
	case m.isStale:
		return errors.New("this router was paused")
	}
	return nil
}
