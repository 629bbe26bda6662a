package linkroute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
	"github.com/fingerpost/fingerpost/internal/base/stack"
)

// broker is a client's own connection to one broker. Links that the broker attaches are refused.
type broker struct {
	engine.NoHandler
	Broker
	client *Client
	hop    *hopState // nil for the router itself

	trying   *amqp.Conn       // the latest connection attempt; set by the dialling goroutine
	settings amqp.Destination // the settings of the latest attempt
	conn     *amqp.Conn       // nil until the broker has opened
	server   *server          // nil until the broker has opened, and for the router itself
	prefixes prefixes         // the address prefixes in the broker's open frame
	dialled  amqp.Latch       // set after conn or failure has been set
	gone     amqp.Latch       // set when the connection has ended

	ends         smallmap.Map[*farEnd, struct{}]
	transactions int // number of transactions bound to this connection
	// hasServed is set once the connection has answered the client's open or served one of its
	// links.
	hasServed   bool
	hasAnswered bool // the broker has answered an attach
	openedAt    time.Time
	unusedSince time.Time // zero while it is in use
	isClosing   bool
	renewal     brokerRenewal
	login       brokerLogin
	refusals    openRefusals

	failure        *wire.Error // why the connection ended, worded for the client
	dialError      error       // why the connection never opened
	isUnreachable  bool        // the failure was not a refusal by the broker
	hasRefusedOpen bool        // the broker accepted the login, then refused the connection
}

// maxBrokers bounds the connections of one client.
const maxBrokers = 64

// brokerFor returns the client's connection to a destination for a new session, and dials it if
// necessary.
func (c *Client) brokerFor(d *destination, hasStandby bool) (*broker, *wire.Error) {
	var previous, outdated *broker
	for _, b := range c.brokers {
		switch {
		case b.Key != d.key:
		case b.isClosing:
			previous = b
		case !b.renewal.isOutdated:
			return b, nil
		default:
			outdated = b
		}
	}
	switch {
	case c.ctx.Err() != nil:
		return nil, newError(wire.CondDetachForced, "the router is shutting down")
	// Keep half of maxBrokers free for other brokers.
	case outdated != nil && len(c.brokers) >= maxBrokers/2:
		outdated.restore(errors.New("the client's sessions use too many connections"))
		return outdated, nil
	case len(c.brokers) >= maxBrokers:
		return nil, newError(wire.CondResourceLimitExceeded, "the links of one connection are passed to at most %d brokers", maxBrokers)
	}
	addresses, err := c.addressesOf(&d.broker)
	if err != nil {
		return nil, err
	}
	b := c.addBroker(d.broker)
	if outdated != nil && outdated.isInUse() {
		addresses = b.succeed(outdated, addresses)
		previous = nil
	}
	go b.dial(previous, addresses, hasStandby) // Client.Defer waits for it.
	return b, nil
}

// addBroker adds a connection that has not been dialled yet, and returns it.
func (c *Client) addBroker(to Broker) *broker {
	b := &broker{Broker: to, client: c, login: brokerLogin{accepted: c.login.serial}}
	if b.Key != "" {
		b.hop = c.router.useHop(b.Name)
	}
	c.brokers = append(c.brokers, b)
	return b
}

// addressesOf returns the dial options for each of a broker's addresses, in order.
func (c *Client) addressesOf(b *Broker) ([]amqp.DialOptions, *wire.Error) {
	if b.Key == "" {
		nc, err := c.host.DialSelf()
		if err != nil {
			return nil, newError(wire.CondDetachForced, "%v", err)
		}
		config := engine.Config{ContainerID: c.conn.Engine.Remote().ContainerID, IdleTimeout: -1}
		return []amqp.DialOptions{{LoggedIn: nc, Lock: c.conn.Mutex(), Engine: config}}, nil
	}
	if c.login.early != nil && c.login.earlyKey == b.Key {
		return c.onBehalf(b, c.takeEarly()), nil
	}
	return c.dialOptions(b)
}

// dial runs until the broker has opened, or cannot be reached. It first waits for the end of the
// client's previous connection to that broker, which has the same container id.
func (b *broker) dial(previous *broker, addresses []amqp.DialOptions, hasStandby bool) {
	stack.Grow8K()
	if previous != nil {
		<-previous.gone.Wait()
	}
	hop := b.hop
	if b.renewal.replaces != nil { // The broker is not down while it serves the client.
		hop = nil
	}
	d := dialling{broker: &b.Broker, hop: hop, addresses: addresses, refused: b.refusals.addresses(), hasStandby: hasStandby, client: b.client.conn}
	err := b.client.router.dialEach(b.client.ctx, d, b.dialAt)
	if err != nil {
		b.client.conn.Do(func() { b.failDial(err) })
	}
}

// dialAt tries one address. The caller holds no lock.
func (b *broker) dialAt(ctx context.Context, o amqp.DialOptions) error {
	if b.hop != nil && !b.client.router.asksForHeartbeats(b.hop) {
		o.SpareHeartbeats()
	}
	if b.ClientLogin {
		o.Engine.HasLoginExpired = b.isStuckWithToken
	}
	_, err := amqp.Dial(ctx, o, func(conn *amqp.Conn) amqp.Owner {
		b.trying = conn
		b.settings = o.Destination
		b.renewal.address = o.Address
		return b
	})
	select {
	case <-b.dialled.Wait(): // The connection has opened, so Closed reports any later error.
		return nil
	default:
		return err
	}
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
		b.isUnreachable = true
	}
	b.handleRefusal(err)
	b.dialled.Set()
	b.remove(err)
}

// handleRefusal tries the next address, or else records a problem for operators, if err means that the
// broker refused the connection. The hop does not count as down, because it may accept other clients.
func (b *broker) handleRefusal(err error) {
	e, isClose := errors.AsType[*engine.ConnectionError](err)
	b.hasRefusedOpen = (!b.isUnreachable && isClose) || errors.Is(err, amqp.ErrHungUpAfterLogin)
	if (!isClose && !b.hasRefusedOpen) || b.hop == nil || b.hasPredecessor() {
		return
	}
	reason := fmt.Sprint("it has refused a client: ", err)
	if isClose && e.Condition == wire.CondConnectionRedirect {
		host, _ := e.Info.Get("network-host")
		port, _ := e.Info.Get("port")
		reason = fmt.Sprintf("it redirects clients to %v:%v, and the router follows no redirect: route to that broker", host, port)
	}
	isRefusal := b.hasRefusedOpen || e.Remote // A node that is stopping closes with amqp:connection:forced.
	isRetried := isRefusal && b.dialNextAddress(clip(reason))
	if b.hasRefusedOpen && !isRetried {
		b.client.router.setRefusal(b.hop, clip(reason))
	}
}

// noteAnswer records that the broker has answered an attach, which clears the hop's refusal.
func (b *broker) noteAnswer() {
	if !b.hasAnswered && b.hop != nil {
		b.client.router.setRefusal(b.hop, "")
		b.noteTaken()
	}
	b.hasAnswered = true
}

// mayBeSkipped reports whether the next route of a group may be tried after this connection has
// failed. It returns false if the client's id is in use at the broker. Otherwise two JMS clients
// with the same id could both connect.
func (b *broker) mayBeSkipped() bool {
	field, _ := b.failure.Info.Get("invalid-field")
	return b.isUnreachable || (b.hasRefusedOpen && fmt.Sprint(field) != "container-id")
}

// Opened attaches the links that have waited for the connection.
func (b *broker) Opened() {
	b.conn = b.trying
	b.hasServed = b.client.phase == opening || b.hasPredecessor()
	b.openedAt = time.Now()
	b.prefixes = prefixesIn(b.conn.Engine.Remote())
	b.dialled.Set()
	if b.hop != nil {
		b.hop.connections.Add(1)
		b.client.router.addToServer(b)
		b.hop.noteOpen(b.conn.Engine.Remote())
	}
	b.scheduleRenewal()
	b.followToken()
	byAge := func(x, y *farEnd) int { return cmp.Compare(x.serial, y.serial) }
	for _, far := range slices.SortedFunc(b.ends.Keys, byAge) {
		far.attach()
	}
}

// Attached refuses a link that the broker attaches toward the client, as two-way federation does.
// The broker usually reconnects for ever, so each hop gets one warning.
func (b *broker) Attached(l *engine.Link) {
	if b.hop != nil && !b.hop.hasAttachedLink.Swap(true) {
		b.client.router.Log.Warn("link refused: a broker cannot attach links toward a client through the router; connect federated brokers directly",
			"hop", b.Name, "client", b.client.conn.RemoteAddr().String(), "link", clip(l.Remote().Name))
	}
	l.Refuse(&engine.LinkError{
		Condition: wire.CondNotAllowed,
		Text:      "this connection does not accept links: the router passes only links that the client attaches",
	})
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
	b.isUnreachable = b.failure.Condition == wire.CondConnectionForced
	if !b.hasAnswered && time.Since(b.openedAt) < failover.MinDialTimeout {
		b.handleRefusal(err)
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
		c.farewell.setHangUp(!wasClosed && b.hop != nil)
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

// AfterInput and BeforeFlush have nothing to do.
func (b *broker) AfterInput(bool) {}
func (b *broker) BeforeFlush()    {}

// TakeWork delegates to the owner of the client's connection, whose lock is being released. That
// owner calls Client.Flush.
func (b *broker) TakeWork() amqp.Work { return b.client.conn.Owner().TakeWork() }

// AwaitRoom keeps the broker's connection from being read while the client is too far behind.
func (b *broker) AwaitRoom(quit <-chan struct{}) { b.client.toClient.await(b.trying, quit) }
