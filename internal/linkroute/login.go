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
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/routetable"
)

// At a listener that has a home, the client should not be able to tell the router from that broker. So
// the router holds back its own answers until the broker has given its:
//
//	the client sends   the router                                          with
//	its login          logs in at the home, if that has login: client      Verify
//	its open           opens there, and answers with the broker's open     Answer
//
// Verify keeps its socket for Answer, so that the broker sees one login.

// login holds a client's login when a broker verifies it.
type login struct {
	isBrokers   bool // a broker verifies the client, not the router
	credentials amqp.Credentials
	serial      uint64      // identifies the token in credentials; see tokenOffer
	offer       *tokenOffer // nil unless the home has yet to answer a new token

	// early is the connection to the home on which the broker has accepted the login. It cannot be
	// opened until the client's open arrives.
	early    []amqp.DialOptions // a single element, with LoggedIn set
	earlyKey string
	earlyHop string // the hop at whose address early is counted
}

// takeEarly hands the early connection over to the caller.
func (c *Client) takeEarly() []amqp.DialOptions {
	early := c.login.early
	c.login.early = nil
	c.router.Addresses.Count(c.login.earlyHop, early[0].Address, -1)
	return early
}

func (c *Client) closeEarly() {
	if c.login.early != nil {
		c.takeEarly()[0].LoggedIn.Close()
	}
}

// DelegatesLogin decides and reports whether the home's broker verifies the client's login. If the
// home has no route, it returns true, so that any client gets far enough to see the error in the
// answer to its open. It needs no lock, and is called before the connection is served.
func (c *Client) DelegatesLogin() bool {
	g, _ := c.view.LookupLink(c.home.name, false)
	c.login.isBrokers = len(g.Matches) == 0 ||
		slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return m.Hop != nil && c.router.Node.Broker(m.Hop).ClientLogin })
	return c.login.isBrokers
}

// LoginName returns the user name with which a broker accepted the client, or "".
func (c *Client) LoginName() string { return clip(c.login.credentials.User) }

// maxSameLogins limits the concurrent logins with the same credentials that wait for a broker's
// verdict. Further logins get their verdict with the answer to their open. Without this limit, a
// loop of homes would dial forever, because a loop can be detected only in an open frame.
const maxSameLogins = 16

// Verify asks the home's broker to verify a login. It releases the lock while it waits. The error
// is suitable as the result of an engine.Exchange.
func (c *Client) Verify(who amqp.Credentials) error {
	c.login.credentials = who
	defer c.router.countLogin(who, -1)
	if c.router.countLogin(who, 1) > maxSameLogins {
		return nil
	}
	c.follow()
	deadline := time.Now().Add(amqp.HandshakeTimeout)
	var err error
	var tried string
	for _, d := range c.home.order {
		addresses, problem := c.dialOptions(&d.broker)
		if problem != nil {
			return nil // Answer tells the client.
		}
		hasStandby := len(c.home.order) > 1
		c.conn.Pause()
		early, failure := c.logInAt(&d.broker, addresses, hasStandby)
		c.conn.Lock()
		tried = d.broker.Name
		err = failure
		switch {
		case err == nil:
			c.login.early = []amqp.DialOptions{early}
			c.login.earlyKey = d.key
			c.login.earlyHop = d.broker.Name
			c.home.settleAt(d.key)
			return nil
		case errors.Is(err, amqp.ErrInsecurePlain), who.IsAnonymous() && errors.Is(err, engine.ErrProtocolHeader):
			return nil // Answer refuses the first case, and skips SASL in the second.
		case isLoginRefused(err):
			c.router.countRefusalAt(d.broker.Name, refusedLogin)
			return amqp.LoginFailure(who.User, fmt.Sprintf("at %s: %v", d.broker.Name, err))
		}
	}
	// For an anonymous client, Answer dials again without SASL. At a silent home, that would only
	// double the client's wait.
	mayDialAgain := who.IsAnonymous() && !isPast(deadline)
	if err == nil || mayDialAgain {
		return nil // Answer finds out why there is no home.
	}
	c.router.countRefusalAt(tried, refusedUnreachable)
	return fmt.Errorf("%w: no broker of the home could verify the login: %v", engine.ErrUnanswered, err)
}

func (r *Router) countLogin(who amqp.Credentials, by int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.logins[who] + by
	r.logins[who] = n
	if n == 0 {
		delete(r.logins, who)
	}
	return n
}

// logInAt connects to a hop and logs in. It returns the address that has answered, with LoggedIn
// set. The caller holds no lock, and later removes the connection from the count of that address.
func (c *Client) logInAt(b *Broker, addresses []amqp.DialOptions, hasStandby bool) (at amqp.DialOptions, err error) {
	hop := c.router.useHop(b.Name)
	defer c.router.releaseHop(hop)
	d := dialling{broker: b, hop: hop, addresses: addresses, hasStandby: hasStandby, client: c.conn}
	err = c.router.dialEach(c.ctx, d, func(ctx context.Context, o amqp.DialOptions) (err error) {
		at = o
		at.LoggedIn, err = amqp.DialLogin(ctx, o)
		if err == nil {
			c.router.Addresses.Count(b.Name, o.Address, 1)
		}
		return err
	})
	return at, err
}

// isLoginRefused reports whether err means that a broker was reached and rejected the login.
func isLoginRefused(err error) bool {
	if e, ok := errors.AsType[*engine.LoginError](err); ok {
		return e.Code == wire.SASLAuth
	}
	return errors.Is(err, engine.ErrAuthentication) || errors.Is(err, engine.ErrNoMechanism) || errors.Is(err, amqp.ErrHungUpAfterLogin)
}

// Answer connects to the home, and fills in ours from the broker's answer to the client's open. A
// broker that is down or refuses the client is skipped. Answer releases the lock while it waits.
// The error is suitable as the result of engine.Config.Answer.
func (c *Client) Answer(ours *engine.Answer) error {
	defer c.closeEarly()
	if c.home.isByContainer { // The container id was not known at login.
		c.home.at = placement{}
	}
	c.markStale() // The open may show a loop.
	c.follow()
	order := c.home.order
	if len(order) == 0 {
		return refuse(ours, c.home.problem)
	}
	var last, down *broker
	for i, d := range order {
		c.home.settleAt(d.key)
		b, problem := c.brokerFor(&d, len(order) > 1)
		if problem != nil {
			return refuse(ours, problem)
		}
		hasStandby := i < len(order)-1
		isTaken := c.awaitVerdict(b, hasStandby)
		for !isTaken && b.refusals.next != nil {
			b = b.refusals.next
			isTaken = c.awaitVerdict(b, hasStandby)
		}
		if isTaken {
			b.noteTaken()
			c.phase = open
			c.router.noteServed(order, &d)
			c.told = cmp.Or(b.prefixes, c.recordedPrefixes())
			imitate(ours, b.conn.Engine.Remote())
			return nil
		}
		if !b.mayBeSkipped() {
			return c.failAs(b, ours)
		}
		last = b
		if b.isDown() {
			down = b
		}
	}
	return c.failAs(cmp.Or(down, last), ours) // A broker that is down might accept the next try.
}

// homeDownProperty marks the open with which a router refuses another one because its home is down.
// A hang-up would look like a refused login.
const homeDownProperty = "fingerpost-home-down"

// isDown reports whether the broker could not be reached, either by this router or by a router in
// between.
func (b *broker) isDown() bool {
	if b.conn == nil {
		return b.failureKind.isUnreachable()
	}
	_, isBehindRouter := b.conn.Engine.Remote().Properties.Get(homeDownProperty)
	return isBehindRouter
}

// failAs ends the client's connection in the same way that the broker ended the router's.
func (c *Client) failAs(b *broker, ours *engine.Answer) error {
	b.hop.countRefusal(b.refusalKind())
	isRouter := len(pathOf(c.conn.Engine.Remote())) > 0
	switch {
	case b.isDown() && isRouter:
		ours.Properties = append(slices.Clip(ours.Properties), wire.KV{Key: wire.Symbol(homeDownProperty), Value: true})
		return refuse(ours, b.failure)
	case b.conn != nil && !b.isDown():
		imitate(ours, b.conn.Engine.Remote())
		return connectionError(b.failure)
	case b.isDown(), errors.Is(b.dialError, amqp.ErrHungUpAfterLogin):
		// Send no open. Clients would mistake the router's open for the broker's, and check its
		// product and version.
		return fmt.Errorf("%w: the home %s has sent no open: %v",
			engine.ErrUnanswered, b.Name, cmp.Or[error](b.dialError, connectionError(b.failure)))
	default:
		return refuse(ours, b.failure)
	}
}

// closeFollowsWithin is how long the client waits to see whether a broker's open was only the start
// of a refusal. Not every broker marks such an open, or writes it together with the close.
const closeFollowsWithin = 50 * time.Millisecond

// awaitVerdict waits for a broker that is being dialled, and reports whether it accepts the client.
// If it does not, the connection has ended when awaitVerdict returns.
func (c *Client) awaitVerdict(b *broker, hasStandby bool) bool {
	c.await(b.dialled.Wait())
	if b.conn == nil {
		return false
	}
	isTaken := func() bool { return b.conn.Engine.IsOpen() && !b.conn.Engine.Remote().IsRefusal() }
	mayGoToOtherNode := b.hasLatelyRefused() && b.hasOtherAddress()
	if (hasStandby || mayGoToOtherNode) && isTaken() {
		c.conn.Pause()
		wake.After(b.gone.Wait(), closeFollowsWithin)
		c.conn.Lock()
	}
	if isTaken() {
		return true
	}
	b.isClosing = true
	b.conn.CloseLocked(nil)
	c.await(b.gone.Wait())
	return false
}

// imitate copies a broker's open into ours, within the router's own limits.
func imitate(ours *engine.Answer, theirs *wire.Open) {
	ours.ContainerID = theirs.ContainerID
	ours.IdleTimeout = theirs.IdleTimeout
	ours.MaxFrameSize = min(ours.MaxFrameSize, theirs.MaxFrameSize)
	ours.ChannelMax = min(ours.ChannelMax, theirs.ChannelMax)
	ours.OfferedCapabilities = theirs.OfferedCapabilities
	ours.DesiredCapabilities = theirs.DesiredCapabilities
	ours.Properties = without(theirs.Properties, "failover-server-list", nodeIDProperty)

	// Brokers announce half of their limit (AMQP 1.0 part 2, 2.4.5). RabbitMQ announces half of its
	// heartbeat setting, and waits two to three times that setting. Its blocking clients depend on
	// that.
	if product, _ := theirs.Properties.Get("product"); product == "RabbitMQ" {
		ours.MaxSilence = 5 * time.Duration(theirs.IdleTimeout) * time.Millisecond
	}
}

// refuse marks ours as an open with which the router itself refuses a client, and returns the error
// to close with.
func refuse(ours *engine.Answer, problem *wire.Error) error {
	ours.Properties = append(slices.Clip(ours.Properties), wire.KV{Key: wire.EstablishmentFailed, Value: true})
	e := connectionError(problem)
	if e.Condition == wire.CondDetachForced {
		e.Condition = wire.CondConnectionForced // Clients reconnect after this condition.
	}
	return e
}

func connectionError(e *wire.Error) *engine.ConnectionError {
	return &engine.ConnectionError{Condition: e.Condition, Text: e.Description, Info: e.Info}
}

// await releases the lock until done is closed.
func (c *Client) await(done <-chan struct{}) {
	c.conn.Pause()
	<-done
	c.conn.Lock()
}

// nodeIDProperty is the open property by which routers recognise each other. It is not passed on,
// because it applies to a single connection.
const nodeIDProperty = "fingerpost-node-id"

// dialOptions returns how the client's own connection to a broker is dialled.
func (c *Client) dialOptions(b *Broker) ([]amqp.DialOptions, *wire.Error) {
	addresses, err := b.Dial()
	if err != nil {
		return nil, unauthorized("%v", err)
	}
	return c.onBehalf(b, addresses), nil
}

// onBehalf puts the client's login and open into a broker's addresses, as far as they are known.
func (c *Client) onBehalf(b *Broker, addresses []amqp.DialOptions) []amqp.DialOptions {
	theirs := c.conn.Engine.Remote()
	for i := range addresses {
		o := &addresses[i]
		o.Lock = c.conn.Mutex()
		o.Client = c.conn
		o.Engine.ContainerID = theirs.ContainerID
		o.Engine.OfferedCapabilities = theirs.OfferedCapabilities
		o.Engine.DesiredCapabilities = theirs.DesiredCapabilities
		o.Engine.Properties = append(without(theirs.Properties, nodeIDProperty, pathProperty), wire.KV{
			Key:   wire.Symbol(pathProperty),
			Value: append(pathOf(theirs), c.router.ID),
		})
		if !b.ClientLogin {
			o.Engine.ContainerID = c.containerAt(b)
			continue
		}
		o.Passed = c.login.credentials
		o.User = ""
		o.Password = ""
		o.PLAIN = false
		o.Tokens = nil
		// No other mechanism may be tried: EXTERNAL would log the client in by the router's
		// certificate. dialLending decides whether the broker sees that certificate at all.
		o.Mechanisms = []string{o.Passed.Mechanism()}
		if c.namesVirtualHost() && !b.ForcesVirtualHost {
			o.Engine.Hostname = theirs.Hostname
		}
	}
	return addresses
}
