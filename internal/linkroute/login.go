package linkroute

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// credentials are what a client has shown by PLAIN. The zero value is ANONYMOUS.
type credentials struct{ user, password string }

// login is the login of a client that a broker judges.
type login struct {
	isBrokers bool // the router has not verified the client
	credentials

	// early is the connection to the home on which the broker has accepted the login. Its open has to
	// wait for the client's.
	early    net.Conn
	earlyKey string
}

func (l *login) closeEarly() {
	if l.early != nil {
		l.early.Close()
		l.early = nil
	}
}

// DelegatesLogin decides whether the home's broker judges the client's login, and reports that. Without a
// home route it does, so that any client gets as far as the error of its open. It needs no lock, and is called
// before the connection is served.
func (c *Client) DelegatesLogin() bool {
	g, _ := c.view.LookupLink(c.home.name, false)
	c.login.isBrokers = len(g.Matches) == 0 ||
		slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return m.Hop != nil && c.r.Node.Broker(m.Hop).ClientLogin })
	return c.login.isBrokers
}

// LoginName returns the name with which a broker has let the client in, or "".
func (c *Client) LoginName() string { return clip(c.login.user) }

// maxSameLogins bounds the logins with the same credentials that wait for a verdict. Those beyond it get theirs
// with the answer to their open. A loop of homes would otherwise dial without end, since only an open can show it.
const maxSameLogins = 16

// Verify has the home's broker judge a login, which is ANONYMOUS if user is empty. It releases the lock while
// it waits. The error is one that an engine.Exchange returns.
func (c *Client) Verify(user, password string) error {
	c.login.credentials = credentials{user, password}
	defer c.r.countLogin(c.login.credentials, -1)
	if c.r.countLogin(c.login.credentials, 1) > maxSameLogins {
		return nil
	}
	c.follow()
	var err error
	for _, d := range c.home.order {
		addresses, problem := c.dialOptions(&d.broker)
		if problem != nil {
			return nil // Answer tells the client.
		}
		hasStandby := len(c.home.order) > 1
		c.conn.Pause()
		nc, failure := c.logInAt(d.broker.Name, addresses, hasStandby)
		c.conn.Lock()
		switch err = failure; {
		case err == nil:
			c.login.early, c.login.earlyKey = nc, d.key
			c.home.settleAt(d.key)
			return nil
		case errors.Is(err, amqp.ErrInsecurePlain), user == "" && errors.Is(err, engine.ErrProtocolHeader):
			return nil // Answer refuses the first, and does without SASL for the second.
		case isLoginRefused(err):
			return amqp.LoginFailure(user, fmt.Sprintf("at %s: %v", d.broker.Name, err))
		}
	}
	if err == nil || user == "" {
		return nil // Answer tells the client why there is no home.
	}
	return fmt.Errorf("%w: no broker of the home could verify the login: %v", engine.ErrUnanswered, err)
}

func (r *Router) countLogin(who credentials, by int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.logins[who] + by
	if r.logins[who] = n; n == 0 {
		delete(r.logins, who)
	}
	return n
}

// logInAt connects to a hop and logs in. The caller holds no lock.
func (c *Client) logInAt(name string, addresses []amqp.DialOptions, hasStandby bool) (nc net.Conn, err error) {
	hop := c.r.useHop(name)
	defer c.r.releaseHop(hop)
	err = c.dialEach(hop, addresses, hasStandby, func(ctx context.Context, o amqp.DialOptions) (err error) {
		nc, err = amqp.DialLogin(ctx, o)
		return err
	})
	return nc, err
}

// isLoginRefused reports whether a broker is there and does not want the client.
func isLoginRefused(err error) bool {
	if e, ok := errors.AsType[*engine.LoginError](err); ok {
		return e.Code == wire.SASLAuth
	}
	return errors.Is(err, engine.ErrAuthentication) || errors.Is(err, engine.ErrNoMechanism) || errors.Is(err, amqp.ErrHungUpAfterLogin)
}

// Answer connects to the home, and makes ours the broker's answer to the client's open. It releases the lock
// while it waits.
func (c *Client) Answer(ours *wire.Open) *wire.Error {
	defer c.login.closeEarly()
	if c.home.isByContainer { // That id was not known at the login.
		c.home.at = placement{}
	}
	c.isStale = true // The open may show a loop.
	c.follow()
	problem := c.home.problem
	for _, d := range c.home.order {
		c.home.settleAt(d.key)
		b, err := c.brokerFor(&d, len(c.home.order) > 1)
		if problem = err; err != nil {
			break
		}
		c.await(b.dialled)
		if b.conn != nil {
			return c.answerAs(b, ours)
		}
		if problem = b.failure; !b.isUnreachable {
			break
		}
	}
	if problem.Condition == wire.CondDetachForced { // Clients reconnect after this condition.
		problem = &wire.Error{Condition: wire.CondConnectionForced, Description: problem.Description}
	}
	ours.Properties = append(slices.Clip(ours.Properties), wire.KV{Key: wire.EstablishmentFailed, Value: true})
	return problem
}

// answerAs gives the client the open of a broker. If that has refused the client, the client gets no further.
func (c *Client) answerAs(b *broker, ours *wire.Open) *wire.Error {
	theirs := b.conn.Engine.Remote()
	ours.OfferedCapabilities, ours.Properties = theirs.OfferedCapabilities, without(theirs.Properties, "failover-server-list", nodeIDProperty)
	if theirs.IsRefusal() || !b.conn.Engine.IsOpen() {
		b.isClosing = true
		b.conn.CloseLocked(nil)
		c.await(b.gone)
		return b.failure
	}
	c.phase, c.told = open, b.prefixes
	return nil
}

// await releases the lock until done is closed.
func (c *Client) await(done <-chan struct{}) {
	c.conn.Pause()
	<-done
	c.conn.Lock()
}

// nodeIDProperty is how routers recognise each other. It does not pass, since what two routers say to each
// other holds for one connection.
const nodeIDProperty = "fingerpost-node-id"

// dialOptions returns how the client's own connection to a broker is dialled.
func (c *Client) dialOptions(b *Broker) ([]amqp.DialOptions, *wire.Error) {
	addresses, err := b.Dial()
	if err != nil {
		return nil, unauthorized("%v", err)
	}
	theirs := c.conn.Engine.Remote()
	for i := range addresses {
		o := &addresses[i]
		o.Lock = c.conn.Mutex()
		o.Engine.ContainerID, o.Engine.OfferedCapabilities, o.Engine.DesiredCapabilities = theirs.ContainerID, theirs.OfferedCapabilities, theirs.DesiredCapabilities
		o.Engine.Properties = append(without(theirs.Properties, nodeIDProperty, pathProperty), wire.KV{Key: wire.Symbol(pathProperty), Value: append(pathOf(theirs), c.r.ID)})
		if !b.ClientLogin {
			o.Engine.ContainerID = c.containerAt(b)
			continue
		}
		// No other mechanism may be tried: EXTERNAL would log the client in by the router's certificate.
		o.User, o.Password, o.PLAIN, o.Mechanisms = c.login.user, c.login.password, c.login.user != "", []string{"PLAIN", "ANONYMOUS"}
		o.Tokens = nil
		if strings.HasPrefix(theirs.Hostname, "vhost:") {
			o.Engine.Hostname = theirs.Hostname
		}
	}
	return addresses, nil
}
