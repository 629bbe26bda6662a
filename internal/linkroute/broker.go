package linkroute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
	"github.com/fingerpost/fingerpost/internal/base/stack"
)

// A broker is to see each client as it would without the router, so each client gets a connection of
// its own to it. The dial runs in a goroutine, and far ends wait in broker.ends meanwhile:
//
//	brokerFor --> dialling ---- Opened ----> open ---- close, abort ----> closing
//	              conn is nil                  |                             |
//	                 | failDial                | Closed                      | Closed
//	                 +-------------------------+---------> remove <----------+
//
// Opened attaches the far ends that have waited. brokerend.go has the ways to remove.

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

	failure     *wire.Error // why the connection ended, worded for the client
	dialError   error       // why the connection never opened
	failureKind failureKind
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
		theirs := c.conn.Engine.Remote()
		config := engine.Config{ContainerID: theirs.ContainerID, IdleTimeout: -1}
		if name, ok := theirs.Properties.Get("product"); ok { // It decides which outcomes the client is told.
			config.Properties = wire.Map{{Key: wire.Symbol("product"), Value: name}}
		}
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

// noteAnswer records that the broker has answered an attach, which clears the hop's refusal.
func (b *broker) noteAnswer() {
	if !b.hasAnswered && b.hop != nil {
		b.client.router.setRefusal(b.hop, "")
		b.noteTaken()
	}
	b.hasAnswered = true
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

// AfterInput and BeforeFlush have nothing to do.
func (b *broker) AfterInput(bool) {}
func (b *broker) BeforeFlush()    {}

// TakeWork delegates to the owner of the client's connection, whose lock is being released. That
// owner calls Client.Flush.
func (b *broker) TakeWork() amqp.Work { return b.client.conn.Owner().TakeWork() }

// AwaitRoom keeps the broker's connection from being read while the client is too far behind.
func (b *broker) AwaitRoom(quit <-chan struct{}) { b.client.toClient.await(b.trying, quit) }
