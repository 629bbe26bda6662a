package linkroute_test

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// tokenBroker is a broker with one queue, which takes no new token. A login lasts for tokenLife.
type tokenBroker struct {
	endsLogins      bool        // it closes a connection whose login has expired
	refusal         *wire.Error // with which it answers attaches and messages on such a connection
	allowsOne       bool        // it closes a second connection right after its open
	keepConnections bool        // of its hop
	annotations     string      // the encoded section that begins each of its messages
	url             string

	mu        sync.Mutex // of all connections
	ready     []string
	delivered int
	conns     []*tokenConn
	links     []*tokenLink
}

type tokenConn struct {
	engine.NoHandler
	b         *tokenBroker
	conn      *amqp.Conn
	expiresAt time.Time
}

type tokenLink struct {
	amqp.IdleRelay
	c         *tokenConn
	engine    *engine.Link
	address   string
	unsettled []*engine.OutDelivery
}

// start starts the broker, and makes it a hop with tokens.
func (w *world) start(b *tokenBroker) *tokenBroker {
	port := must(w.net.Listen("127.0.0.1:0"))
	w.Cleanup(func() { port.Close() })
	go b.serve(port)
	b.url = "amqp://" + port.Addr().String()
	var tokens amqp.TokenSource = &issuer{subject: func() string { return "router" }}
	if b.keepConnections {
		tokens = amqp.ForLoginOnly(tokens)
	}
	w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{b.url: {User: "router", Tokens: tokens}}})
	return b
}

// clientOf starts the broker as the home, and returns a client that asks to be the sole one with its id.
func (w *world) clientOf(b *tokenBroker) *peer {
	w.add("MAIN", w.start(b).url, asLink)
	return w.dial(w.home, soleOpen).begin()
}

var soleOpen = &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"sole-connection-for-container"}}

func (b *tokenBroker) serve(port net.Listener) {
	for {
		nc, err := port.Accept()
		if err != nil {
			return
		}
		c := &tokenConn{b: b, expiresAt: time.Now().Add(tokenLife)}
		config := engine.Config{Claimer: c, Mechanisms: []engine.Mechanism{amqp.Plain(func(_, _ string) bool { return true })}}
		c.conn = amqp.NewConn(nc, config, &b.mu, func(*amqp.Conn) amqp.Owner { return c })
		expiry := time.AfterFunc(tokenLife, func() {
			if b.endsLogins {
				c.conn.Close(&engine.ConnectionError{Condition: wire.CondUnauthorizedAccess})
			}
		})
		go func() {
			c.conn.Serve()
			expiry.Stop()
		}()
	}
}

func (b *tokenBroker) publish(texts ...string) {
	b.mu.Lock()
	b.ready = append(b.ready, texts...)
	links := slices.Clone(b.links)
	b.mu.Unlock()
	for _, l := range links {
		l.c.conn.Do(l.deliver)
	}
}

// brokerState is what a tokenBroker has seen. Connections are numbered from 1.
type brokerState struct {
	Dialled, Delivered int
	Open               []int
	At                 map[string]int // the connection of each address that has a link
	Ready              []string
}

func (b *tokenBroker) state() brokerState {
	pass(0)
	b.mu.Lock()
	defer b.mu.Unlock()
	s := brokerState{Dialled: len(b.conns), Delivered: b.delivered, At: map[string]int{}, Ready: slices.Clone(b.ready)}
	for i, c := range b.conns {
		if c.conn.Engine.IsOpen() {
			s.Open = append(s.Open, i+1)
		}
	}
	for _, l := range b.links {
		s.At[l.address] = slices.Index(b.conns, l.c) + 1
	}
	return s
}

// Opened refuses a connection that asks to be the sole one and is not, as Artemis does.
func (c *tokenConn) Opened() {
	hasOther := slices.ContainsFunc(c.b.conns, func(x *tokenConn) bool { return x.conn.Engine.IsOpen() })
	c.b.conns = append(c.b.conns, c)
	if hasOther && (c.b.allowsOne || len(c.conn.Engine.Remote().DesiredCapabilities) > 0) {
		c.conn.CloseLocked(&engine.ConnectionError{Condition: wire.CondInvalidField})
	}
}

func (*tokenConn) AfterInput(bool)                                         {}
func (*tokenConn) BeforeFlush()                                            {}
func (*tokenConn) TakeWork() amqp.Work                                     { return nil }
func (*tokenConn) ClaimTransfer(*engine.Link, *wire.Transfer, []byte) bool { return false }

// refusal is nil while the broker serves the connection.
func (c *tokenConn) refusal() *wire.Error {
	if time.Now().Before(c.expiresAt) {
		return nil
	}
	return c.b.refusal
}

func (c *tokenConn) ClaimLink(el *engine.Link) bool {
	l, answer := &tokenLink{c: c, engine: el}, *el.Remote()
	el.SetRelay(l)
	switch {
	case c.refusal() != nil:
		el.SendDetach(true, c.refusal())
		return true
	case !el.IsSender():
		l.address = answer.Target.Address
	case answer.Source.Dynamic:
		answer.Source.Address, l.address = "temporary", "maker"
	default:
		l.address = answer.Source.Address
	}
	c.b.links = append(c.b.links, l)
	el.AnswerRelayed(&answer)
	if !el.IsSender() {
		el.SetCredit(100, false)
	}
	return true
}

func (l *tokenLink) deliver() {
	for b := l.c.b; l.engine.IsSender() && l.engine.IsUsable() && l.engine.Credit() > 0 && len(b.ready) > 0; b.delivered++ {
		out := &engine.OutDelivery{Context: b.ready[0]}
		payload := append([]byte(b.annotations), message("", b.ready[0])...)
		l.engine.SendPart(out, &wire.Transfer{Tag: []byte{1}, HasTag: true, HasMessageFormat: true}, payload)
		b.ready, l.unsettled = b.ready[1:], append(l.unsettled, out)
	}
}

func (l *tokenLink) HandleFlow(f *wire.Flow) {
	l.deliver()
	if f.Echo {
		l.engine.SendFlow(nil)
	}
}

func (l *tokenLink) HandleTransfer(in *engine.InDelivery, _ *wire.Transfer, payload []byte) {
	if e := l.c.refusal(); e != nil {
		in.SendState((&wire.State{Kind: wire.Rejected, Error: e}).Append(nil), true)
		return
	}
	var m wire.Message
	if err := m.Parse(payload); err != nil {
		panic(err)
	}
	l.c.b.ready = append(l.c.b.ready, string(m.Data[0]))
	in.SendState(accepted, true)
}

func (l *tokenLink) HandleReceiverState(out *engine.OutDelivery, _ []byte, _ bool) {
	l.unsettled = slices.DeleteFunc(l.unsettled, func(x *engine.OutDelivery) bool { return x == out })
}

func (l *tokenLink) HandleDetach(d *wire.Detach) { l.engine.SendDetach(d.Closed, nil) }

func (l *tokenLink) Dropped(error) {
	b := l.c.b
	b.links = slices.DeleteFunc(b.links, func(x *tokenLink) bool { return x == l })
	for _, out := range slices.Backward(l.unsettled) {
		b.ready = slices.Insert(b.ready, 0, out.Context.(string))
	}
}
