package linkroute_test

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// mute is a broker with one address, which does not say whether that is a queue or a topic. It takes no new token,
// and ends a login after tokenLife.
type mute struct {
	isTopic, ignoresDrains bool
	isExclusive            bool          // its queue serves only the oldest link
	allowsOneConnection    bool          // it closes any other right after its open
	hasRival               bool          // another consumer takes what returns to its queue when a link ends
	isHasty                bool          // it finds nothing for a drain that comes together with a detach
	maxUnsettled           int           // of a link; 0 is no limit
	keepsLogins            bool          // it lets a connection outlive its token
	checksOnlyAtLogin      bool          // its hop has keepConnections
	offers                 []wire.Symbol // its capabilities
	properties             wire.Map      // of its open
	isStrict               bool          // it refuses a connection beside a sole one, and a link steals its name from other connections
	returnDelay            time.Duration // before the messages of a link that has ended are back in the queue
	pause                  time.Duration // for which the first connection is not read, from just before its renewal

	mu                           sync.Mutex // of all connections
	ready                        []string   // of the queue
	links                        []*muteLink
	expired, returned            int
	lastDetach                   time.Time
	history                      []string // the names of links that attach, and their detaches
	connections, soleConnections int
	opened                       []*amqp.Conn
	sole                         *amqp.Conn    // the latest of those
	capabilities                 []wire.Symbol // of the latest link's source
	consumed                     []string      // what was accepted or rejected
	deadLetters                  []string      // what was rejected
	reusedNames                  []string      // of links that were attached before their name's detach had its answer
}

type muteConn struct {
	engine.NoHandler
	b    *mute
	conn *amqp.Conn

	detachedAt map[string]time.Time
}

type muteLink struct {
	amqp.IdleRelay
	c         *muteConn
	engine    *engine.Link
	ready     *[]string
	unsettled []*engine.OutDelivery
	rest      []byte // of the last of them, while it is being sent
}

type pausedConn struct {
	net.Conn
	from, to time.Time
}

func (c pausedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if time.Now().After(c.from) {
		time.Sleep(time.Until(c.to))
	}
	return n, err
}

func (b *mute) serve(port net.Listener) {
	for {
		nc, err := port.Accept()
		if err != nil {
			return
		}
		if from := time.Now().Add(tokenLife/2 - time.Second); b.pause > 0 {
			nc, b.pause = pausedConn{nc, from, from.Add(b.pause)}, 0
		}
		c := &muteConn{b: b, detachedAt: map[string]time.Time{}}
		config := engine.Config{Claimer: c, OfferedCapabilities: b.offers, Properties: b.properties, Mechanisms: []engine.Mechanism{amqp.Plain(func(_, _ string) bool { return true })}}
		c.conn = amqp.NewConn(nc, config, &b.mu, func(*amqp.Conn) amqp.Owner { return c })
		expiry := time.AfterFunc(tokenLife, func() {
			c.conn.Do(func() { b.expired++ })
			c.conn.Close(&engine.ConnectionError{Condition: wire.CondUnauthorizedAccess})
		})
		if b.keepsLogins {
			expiry.Stop()
		}
		go func() {
			c.conn.Serve()
			expiry.Stop()
		}()
	}
}

// priorityOf returns the number of exclamation marks in a text.
func priorityOf(text string) uint8 { return uint8(strings.Count(text, "!")) }

// enqueue puts a message behind all of at least its priority.
func enqueue(ready *[]string, text string) {
	i := len(*ready)
	for i > 0 && priorityOf((*ready)[i-1]) < priorityOf(text) {
		i--
	}
	*ready = slices.Insert(*ready, i, text)
}

func (b *mute) publish(text string) {
	b.mu.Lock()
	if !b.isTopic {
		enqueue(&b.ready, text)
	}
	for _, l := range b.links {
		if b.isTopic {
			enqueue(l.ready, text)
		}
	}
	b.mu.Unlock()
	b.deliver()
}

func (b *mute) deliver() {
	b.mu.Lock()
	links := slices.Clone(b.links)
	b.mu.Unlock()
	for _, l := range links {
		l.c.conn.Do(l.deliver)
	}
}

func (b *mute) expiredLogins() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.expired
}

func (b *mute) countLinks() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.links)
}

func (c *muteConn) Opened() {
	if slices.Contains(c.conn.Engine.Remote().DesiredCapabilities, "sole-connection-for-container") {
		if c.b.isStrict && slices.ContainsFunc(c.b.opened, func(x *amqp.Conn) bool { return x.Engine.IsOpen() }) {
			c.conn.CloseLocked(&engine.ConnectionError{Condition: wire.CondInvalidField})
			return
		}
		c.b.soleConnections, c.b.sole = c.b.soleConnections+1, c.conn
	} else if c.b.isStrict && c.b.sole != nil && c.b.sole.Engine.IsOpen() {
		c.conn.CloseLocked(&engine.ConnectionError{Condition: wire.CondInvalidField})
	}
	c.b.opened = append(c.b.opened, c.conn)
	if c.b.connections++; c.b.connections > 1 && c.b.allowsOneConnection {
		time.AfterFunc(time.Millisecond, func() { c.conn.Close(&engine.ConnectionError{Condition: wire.CondInvalidField}) })
	}
}

func (*muteConn) AfterInput(bool)                                    {}
func (*muteConn) BeforeFlush()                                       {}
func (*muteConn) TakeWork() amqp.Work                                { return nil }
func (*muteConn) ClaimTransfer(*engine.Link, *wire.Transfer, []byte) {}

func (c *muteConn) ClaimLink(el *engine.Link) bool {
	l, answer := &muteLink{c: c, engine: el, ready: &c.b.ready}, *el.Remote()
	if c.b.isTopic {
		l.ready = new([]string)
	}
	if time.Since(c.detachedAt[el.Name()]) < detachTime {
		c.b.reusedNames = append(c.b.reusedNames, el.Name())
	}
	for _, other := range c.b.links {
		if c.b.isStrict && other.engine.Name() == el.Name() {
			go other.c.conn.Do(func() { other.engine.SendDetach(true, &wire.Error{Condition: "amqp:link:stolen"}) })
		}
	}
	if answer.Source != nil {
		c.b.capabilities = answer.Source.Capabilities
	}
	el.SetRelay(l)
	time.AfterFunc(85*time.Millisecond, func() { c.conn.Do(func() { el.AnswerRelayed(&answer) }) }) // A message may come meanwhile.
	c.b.links, c.b.history = append(c.b.links, l), append(c.b.history, el.Name())
	return true
}

func (l *muteLink) hasReady() bool {
	return len(*l.ready) > 0 && (!l.c.b.isExclusive || l.c.b.links[0] == l)
}

func (l *muteLink) deliver() {
	for l.engine.IsUsable() {
		out, t := &engine.OutDelivery{}, wire.Transfer{Tag: []byte{1}, HasTag: true, HasMessageFormat: true}
		if l.rest != nil {
			out = l.unsettled[len(l.unsettled)-1]
		} else if l.engine.Credit() > 0 && l.hasReady() && len(l.unsettled) != cmp.Or(l.c.b.maxUnsettled, -1) {
			text := (*l.ready)[0]
			m := wire.Message{Header: &wire.Header{Priority: priorityOf(text), HasPriority: true}, Data: [][]byte{[]byte(text)}}
			out.Context, l.rest = text, must(m.Append(nil))
			*l.ready, l.unsettled = (*l.ready)[1:], append(l.unsettled, out)
		} else {
			break
		}
		n, done := l.engine.SendPart(out, &t, l.rest)
		if l.rest = l.rest[n:]; !done {
			return
		}
		l.rest = nil
	}
	if l.engine.IsUsable() && l.engine.Draining() && !l.c.b.ignoresDrains && (!l.hasReady() || l.engine.Credit() == 0) {
		l.engine.FinishDrain(nil)
	}
}

func (l *muteLink) Resume() { l.deliver() }

func (l *muteLink) HandleFlow(f *wire.Flow) {
	if f.Drain && l.c.b.isHasty && time.Since(l.c.b.lastDetach) == 0 {
		l.c.b.lastDetach = time.Time{}
		l.engine.FinishDrain(nil)
	}
	if l.deliver(); f.Echo {
		l.engine.SendFlow(nil)
	}
}

func (l *muteLink) HandleReceiverState(out *engine.OutDelivery, state []byte, _ bool) {
	l.unsettled = slices.DeleteFunc(l.unsettled, func(x *engine.OutDelivery) bool { return x == out })
	if kind := wire.PeekState(state); kind == wire.Accepted || kind == wire.Rejected {
		if l.c.b.consumed = append(l.c.b.consumed, out.Context.(string)); kind == wire.Rejected {
			l.c.b.deadLetters = append(l.c.b.deadLetters, out.Context.(string))
		}
	} else {
		*l.ready = slices.Insert(*l.ready, 0, out.Context.(string))
	}
	l.deliver()
}

// detachTime is how long the broker takes to answer the detach of a link that has no message.
const detachTime = 25 * time.Millisecond

func (l *muteLink) HandleDetach(d *wire.Detach) {
	closed := d.Closed
	l.c.b.lastDetach = time.Now()
	l.c.b.history = append(l.c.b.history, fmt.Sprint("detach, closed ", closed))
	if len(l.unsettled) > 0 {
		l.engine.SendDetach(closed, nil)
		return
	}
	l.c.detachedAt[l.engine.Name()] = time.Now()
	time.AfterFunc(detachTime, func() { l.c.conn.Do(func() { l.engine.SendDetach(closed, nil) }) })
}

func (l *muteLink) Dropped(error) {
	b := l.c.b
	b.links = slices.DeleteFunc(b.links, func(x *muteLink) bool { return x == l })
	if b.returnDelay == 0 {
		l.giveBack()
		return
	}
	time.AfterFunc(b.returnDelay, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		l.giveBack()
	})
}

func (l *muteLink) giveBack() {
	b := l.c.b
	for _, out := range slices.Backward(l.unsettled) {
		if b.returned++; !b.hasRival {
			*l.ready = slices.Insert(*l.ready, 0, out.Context.(string))
		}
	}
	go b.deliver()
}

// leadTo starts the broker, and leads "news" to its address.
func (w *world) leadTo(b *mute, bySource bool, capabilities ...string) {
	port := must(w.net.Listen("127.0.0.1:0"))
	w.Cleanup(func() { port.Close() })
	go b.serve(port)
	url := "amqp://" + port.Addr().String()
	var tokens forwarder.TokenSource = &issuer{subject: func() string { return "router" }}
	if b.checksOnlyAtLogin {
		tokens = amqp.ForLoginOnly(tokens)
	}
	w.node.SetHops(forwarder.Hops{By: map[string]*forwarder.Hop{url: {User: "router", Tokens: tokens}}})
	if bySource {
		w.equal("the error", w.node.SetSources([]forwarder.Source{{Name: "in", URL: url + "/news", To: "news", Capabilities: capabilities}}), nil)
	} else {
		w.add("news", url+"/news", asLink)
	}
}

// receiveFrom starts the broker, and returns a client's receiver of its address.
func (w *world) receiveFrom(b *mute, bySource bool, capabilities ...string) *end {
	w.leadTo(b, bySource, capabilities...)
	a := receiver("r", "news")
	for _, name := range capabilities {
		a.Source.Capabilities = append(a.Source.Capabilities, wire.Symbol(name))
	}
	return w.dial(w.plain).begin().attach(0, a).attached()
}
