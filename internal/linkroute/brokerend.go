package linkroute

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// When a connection to a broker ends, the client should see what it would see on a direct connection,
// but only if it depends on that broker:
//
//	the connection                             the client
//	never opened                               its far ends try their next candidate
//	had its home, a link or a transaction      is disconnected, so that its reconnect logic runs
//	had only standbys or next far ends         notices nothing; they are attached again later
//
// The router itself closes a connection that is no home and has been unused for a second.

// failureKind says how a connection to a broker has failed.
type failureKind uint8

const (
	// otherFailure is the zero value, and so also the kind of a connection that has not failed.
	// The broker has refused the login, or has closed a connection that it had accepted.
	otherFailure failureKind = iota

	unreachable      // the dial has failed, or the connection is lost
	refusedOpen      // the broker has accepted the login, and then refused the connection
	hungUpAfterLogin // it has closed the socket at that point, which may mean either of the two
)

func (k failureKind) isUnreachable() bool { return k == unreachable || k == hungUpAfterLogin }

func (k failureKind) isRefusedOpen() bool { return k == refusedOpen || k == hungUpAfterLogin }

// atOpen refines the kind for a connection that has ended with err before it served the client.
func (k failureKind) atOpen(err error) failureKind {
	_, isClose := errors.AsType[*engine.ConnectionError](err)
	hasHungUp := errors.Is(err, amqp.ErrHungUpAfterLogin)
	switch {
	case k == unreachable && hasHungUp:
		return hungUpAfterLogin
	case k == otherFailure && (isClose || hasHungUp):
		return refusedOpen
	}
	return k
}

// refusalOf returns the error for the client if err means that a broker refused the connection.
// Otherwise it returns nil.
func refusalOf(err error) *wire.Error {
	switch e, ok := errors.AsType[*engine.ConnectionError](err); {
	case ok && e.Remote:
		return errorOf(err)
	case errors.Is(err, amqp.ErrInsecurePlain):
		return unauthorized("the password is not passed on: the connection to the broker has no TLS")
	case isLoginRefused(err):
		return unauthorized("the broker has refused the login: %v", err)
	}
	return nil
}

func (b *broker) failDial(err error) {
	b.dialError = err
	b.failure = refusalOf(err)
	if b.failure == nil {
		b.failure = newError(wire.CondDetachForced, "the broker cannot be reached")
		b.failureKind = unreachable
	}
	b.handleRefusal(err)
	b.dialled.Set()
	b.remove(err)
}

// handleRefusal tries the next address, or else records a problem for operators, if err means that the
// broker refused the connection. The hop does not count as down, because it may accept other clients.
func (b *broker) handleRefusal(err error) {
	e, isClose := errors.AsType[*engine.ConnectionError](err)
	b.failureKind = b.failureKind.atOpen(err)
	if (!isClose && !b.failureKind.isRefusedOpen()) || b.hop == nil || b.hasPredecessor() {
		return
	}
	reason := fmt.Sprint("it has refused a client: ", err)
	if isClose && e.Condition == wire.CondConnectionRedirect {
		host, _ := e.Info.Get("network-host")
		port, _ := e.Info.Get("port")
		reason = fmt.Sprintf("it redirects clients to %v:%v, and the router follows no redirect: route to that broker", host, port)
	}
	isRefusal := b.failureKind.isRefusedOpen() || e.Remote // A node that is stopping closes with amqp:connection:forced.
	isRetried := isRefusal && b.dialNextAddress(clip(reason))
	if b.failureKind.isRefusedOpen() && !isRetried {
		b.client.router.setRefusal(b.hop, clip(reason))
	}
}

// mayBeSkipped reports whether the next route of a group may be tried after this connection has
// failed. It returns false if the client's id is in use at the broker. Otherwise two JMS clients
// with the same id could both connect.
func (b *broker) mayBeSkipped() bool {
	field, _ := b.failure.Info.Get("invalid-field")
	return b.failureKind.isUnreachable() || (b.failureKind.isRefusedOpen() && fmt.Sprint(field) != "container-id")
}

// Closed handles the end of the broker connection. If the client depends on that connection, the
// client's own connection is closed too, so that its reconnect logic runs.
func (b *broker) Closed(err error) {
	if b.conn == nil { // The attempt has failed, and dial goes on.
		return
	}
	if b.hop != nil {
		b.hop.connections.Add(-1)
		b.client.router.removeFromServer(b)
	}
	if b.renewal.timer != nil {
		b.renewal.timer.Stop()
	}
	err = b.withoutToken(err)
	b.failure = b.lossOf(err)
	if b.failure.Condition == wire.CondConnectionForced {
		b.failureKind = unreachable
	}
	if !b.hasAnswered && time.Since(b.openedAt) < failover.MinDialTimeout {
		b.handleRefusal(err)
	}
	if b.hop != nil && !b.isClosing && !b.failureKind.isRefusedOpen() {
		b.client.router.Addresses.NoteLoss(b.Name, b.renewal.address)
	}
	hasLostLogin := errors.Is(err, engine.ErrLoginExpired) && !b.servesOnlyStandbys()
	if !b.isClosing && !b.hasPredecessor() && (b.isVital() || hasLostLogin) {
		b.endClient(err)
		b.client.router.Log.Info("client disconnected: its connection to a broker has ended",
			"hop", b.Name, "from", b.client.conn.RemoteAddr().String(), "reason", err)
	}
	b.remove(err)
}

// endClient schedules the end of the client's connection, because this one has ended with err. If
// neither the broker nor the router has closed it, the client gets no close either: some libraries
// recover only from what they would see on a direct connection.
func (b *broker) endClient(err error) {
	c := b.client
	if !c.farewell.isDue() {
		_, wasClosed := errors.AsType[*engine.ConnectionError](err)
		c.farewell.hangsUp = !wasClosed && b.hop != nil
		c.closeFor(b.lossOf(err))
	}
}

// lossOf returns the error to send to the client when the connection has ended with err.
func (b *broker) lossOf(err error) *wire.Error {
	refusal := refusalOf(err)
	isUnauthorized := refusal != nil && refusal.Condition == wire.CondUnauthorizedAccess
	isOutdated := b.conn.Token().HasExpired() || b.hasOlderToken() // The client's own login is good.
	if errors.Is(err, engine.ErrLoginExpired) || (isUnauthorized && isOutdated) {
		return newError(wire.CondConnectionForced, "the router's token at the broker has expired: connect again")
	}
	return cmp.Or(refusal, newError(wire.CondConnectionForced, "the connection to the broker is lost"))
}

// isEnding reports whether the connection accepts no more far ends. A failed connection still holds
// its existing far ends until remove has notified them all.
func (b *broker) isEnding() bool { return b.isClosing || b.failure != nil }

// isVital reports whether the client depends on this connection for a link, a transaction or its
// home.
func (b *broker) isVital() bool {
	for far := range b.ends.All {
		if far.isVital() && (far.isAttached || far.role() == currentEnd) { // A link may move before its attach is answered.
			return true
		}
	}
	return (b.isHome() && b.client.phase != opening) || b.transactions > 0 // Answer may yet choose another home.
}

// isHome reports whether the connection is the one that the client keeps to its home.
func (b *broker) isHome() bool {
	isAtHome := b.client.home.name != "" && b.Key != "" && b.Key == b.client.home.at.key
	return b.hasServed && isAtHome && !b.isSuperseded()
}

// remove forgets a connection that has ended or that never opened.
func (b *broker) remove(cause error) {
	c := b.client
	c.brokers = except(c.brokers, b)
	for _, s := range c.sessions.All {
		s.far.Delete(b)
	}
	if b.hop != nil {
		c.router.releaseHop(b.hop)
	}
	b.gone.Set()
	if b.hasPredecessor() && !b.isClosing { // Some brokers refuse a connection only after their open.
		b.renewal.replaces.restore(cmp.Or(cause, errors.New("the broker has closed the new connection")))
	}
	for far := range b.ends.All {
		far.handleBrokerGone(cause)
	}
	b.renewal.replaces = nil
}

// lingerUnused is how long a connection without links is kept. Some clients attach a sender for
// each message.
const lingerUnused = time.Second

func (c *Client) closeUnusedBrokers() {
	for _, b := range c.brokers {
		switch {
		case b.ends.Len() > 0 || b.transactions > 0:
			b.unusedSince = time.Time{}
		case b.isHome():
			b.unusedSince = time.Time{}
			b.replaceIfVacating()
		case b.isClosing:
		default:
			if b.unusedSince.IsZero() {
				b.unusedSince = time.Now()
			}
			closeAt := b.unusedSince.Add(lingerUnused)
			c.wakeAt(closeAt)
			if isPast(closeAt) {
				b.close(nil)
			}
		}
	}
}

// close sends a close frame after the pending output. The broker may still have messages to read,
// so only the idle timeout limits the wait for its answer. A deadline applies if the connection
// never served the client, or if the router is shutting down.
func (b *broker) close(e *wire.Error) {
	if b.conn == nil {
		return
	}
	b.isClosing = true
	b.conn.Engine.Close(e)
	if !b.hasServed || b.client.router.stopped.Err() != nil {
		b.conn.CloseLocked(nil)
	}
}

// abort ends the connection without a close frame, once all output has been written to the socket.
// Brokers treat unsettled deliveries differently after an abort than after a close.
func (b *broker) abort(cause error) {
	if b.conn == nil {
		return
	}
	b.isClosing = true
	if isWritten(b.conn) || b.client.router.stopped.Err() != nil {
		b.conn.AbortLocked(errors.Join(errors.New("the client's connection is lost"), cause))
	}
}
