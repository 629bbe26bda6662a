package linkroute_test

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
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
	maxUnsettled           int           // of a link; 0 is no limit
	pause                  time.Duration // for which the first connection is not read, from just before its renewal

	mu                sync.Mutex // of all connections
	ready             []string   // of the queue
	links             []*muteLink
	expired, returned int
	reusedNames       []string // of links that were attached before their name's detach had its answer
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
		config := engine.Config{Claimer: c, Mechanisms: []engine.Mechanism{amqp.Plain(func(_, _ string) bool { return true })}}
		c.conn = amqp.NewConn(nc, config, &b.mu, func(*amqp.Conn) amqp.Owner { return c })
		expiry := time.AfterFunc(tokenLife, func() {
			c.conn.Do(func() { b.expired++ })
			c.conn.Close(&engine.ConnectionError{Condition: wire.CondUnauthorizedAccess})
		})
		go func() {
			c.conn.Serve()
			expiry.Stop()
		}()
	}
}

func (b *mute) publish(text string) {
	b.mu.Lock()
	b.ready = append(b.ready, text)
	links := slices.Clone(b.links)
	for _, l := range links {
		if b.isTopic {
			*l.ready = append(*l.ready, text)
		}
	}
	b.mu.Unlock()
	for _, l := range links {
		l.c.conn.Do(l.deliver)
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
	el.SetRelay(l)
	time.AfterFunc(85*time.Millisecond, func() { c.conn.Do(func() { el.AnswerRelayed(&answer) }) }) // A message may come meanwhile.
	c.b.links = append(c.b.links, l)
	return true
}

func (l *muteLink) deliver() {
	for l.engine.IsUsable() && l.engine.Credit() > 0 && len(*l.ready) > 0 && len(l.unsettled) != cmp.Or(l.c.b.maxUnsettled, -1) {
		text := (*l.ready)[0]
		out := &engine.OutDelivery{Context: text}
		if _, done := l.engine.SendPart(out, &wire.Transfer{Tag: []byte{1}, HasTag: true, HasMessageFormat: true}, message("", text)); !done {
			return
		}
		*l.ready, l.unsettled = (*l.ready)[1:], append(l.unsettled, out)
	}
}

func (l *muteLink) Resume() { l.deliver() }

func (l *muteLink) HandleFlow(f *wire.Flow) {
	if l.deliver(); f.Drain && !l.c.b.ignoresDrains && (len(*l.ready) == 0 || l.engine.Credit() == 0) {
		l.engine.FinishDrain(nil)
	} else if f.Echo {
		l.engine.SendFlow(nil)
	}
}

func (l *muteLink) HandleReceiverState(out *engine.OutDelivery, state []byte, _ bool) {
	if l.unsettled = slices.DeleteFunc(l.unsettled, func(x *engine.OutDelivery) bool { return x == out }); wire.PeekState(state) != wire.Accepted {
		*l.ready = slices.Insert(*l.ready, 0, out.Context.(string))
	}
	l.deliver()
}

// detachTime is how long the broker takes to answer the detach of a link that has no message.
const detachTime = 25 * time.Millisecond

func (l *muteLink) HandleDetach(d *wire.Detach) {
	closed := d.Closed
	if len(l.unsettled) > 0 {
		l.engine.SendDetach(closed, nil)
		return
	}
	l.c.detachedAt[l.engine.Name()] = time.Now()
	time.AfterFunc(detachTime, func() { l.c.conn.Do(func() { l.engine.SendDetach(closed, nil) }) })
}

func (l *muteLink) Dropped(error) {
	b := l.c.b
	for _, out := range slices.Backward(l.unsettled) {
		*l.ready = slices.Insert(*l.ready, 0, out.Context.(string))
		b.returned++
	}
	b.links = slices.DeleteFunc(b.links, func(x *muteLink) bool { return x == l })
}

// A receiver with a credit of 5 settles a message every 150 ms, and keeps each for at least 300 ms. The first renewal
// is due after 10 s.
func TestARenewalLosesAndRepeatsNothingOfAnUndeclaredAddress(t *testing.T) {
	type traffic struct {
		isTopic, ignoresDrains, areEqual bool
		backlog                          int           // is published at 9 s
		every                            time.Duration // between the further messages; 0 for none
		mayReturn                        bool          // a probe is needed
	}
	cases := map[string]traffic{
		"a busy topic":                         {isTopic: true, every: 160 * time.Millisecond},
		"a busy topic of equal messages":       {isTopic: true, every: 160 * time.Millisecond, areEqual: true},
		"a topic with a backlog":               {isTopic: true, backlog: 40},
		"a busy topic with a backlog":          {isTopic: true, backlog: 30, every: 700 * time.Millisecond},
		"a topic whose broker ignores drains":  {isTopic: true, backlog: 30, ignoresDrains: true},
		"a busy queue":                         {every: 160 * time.Millisecond},
		"a queue that is never empty":          {backlog: 300, mayReturn: true},
		"a queue of equal messages":            {backlog: 300, areEqual: true, mayReturn: true},
		"an idle queue that ignores drains":    {ignoresDrains: true},
		"a busy queue that ignores drains too": {ignoresDrains: true, every: 160 * time.Millisecond, mayReturn: true},
	}
	for name := range cases {
		for _, way := range []string{"passed link", "source"} {
			t.Run(way+"/"+name, func(t *testing.T) {
				scene(t, func(w *world) {
					c := cases[name]
					b := &mute{isTopic: c.isTopic, ignoresDrains: c.ignoresDrains}
					in := w.receiveFrom(b, way == "source")
					var sent []string
					publish := func() {
						sent = append(sent, map[bool]string{false: fmt.Sprint(len(sent)), true: "same"}[c.areEqual])
						b.publish(sent[len(sent)-1])
					}
					var got []string
					var unsettled []uint32
					var arrivedAt []time.Duration
					began := time.Now()
					for at := time.Duration(0); at < 3*tokenLife; at = time.Since(began) {
						if at >= time.Second && at < 2*tokenLife && c.every > 0 && at%c.every == 0 {
							publish()
						}
						for ; at >= 9*time.Second && c.backlog > 0; c.backlog-- {
							publish()
						}
						for f, ok := in.next(0); ok; f, ok = in.next(0) {
							if transfer, isTransfer := f.body.(*wire.Transfer); isTransfer {
								var m wire.Message
								w.equal("the error", m.Parse(f.payload), nil)
								got, unsettled, in.count = append(got, string(m.Data[0])), append(unsettled, transfer.DeliveryID), in.count+1
								arrivedAt = append(arrivedAt, at)
							} else if _, isFlow := f.body.(*wire.Flow); !isFlow {
								w.Fatalf("got %s", f)
							}
						}
						if at%(150*time.Millisecond) == 0 {
							if len(unsettled) > 0 && at-arrivedAt[0] >= 300*time.Millisecond {
								in.settle(unsettled[0], accepted)
								unsettled, arrivedAt = unsettled[1:], arrivedAt[1:]
							}
							in.grant(uint32(5 - len(unsettled)))
						}
						pass(10 * time.Millisecond)
					}
					w.equal("what has arrived", got, sent)
					b.mu.Lock()
					defer b.mu.Unlock()
					w.equal("the number of expired logins", b.expired, 0)
					w.equal("the names that were used too early", b.reusedNames, []string(nil))
					w.equal("a queue has had messages back", !c.isTopic && !c.mayReturn && b.returned > 0, false)
				})
			})
		}
	}
}

// receiveFrom starts the broker, and returns a client's receiver of its address.
func (w *world) receiveFrom(b *mute, bySource bool, capabilities ...string) *end {
	port := must(w.net.Listen("127.0.0.1:0"))
	w.Cleanup(func() { port.Close() })
	go b.serve(port)
	url := "amqp://" + port.Addr().String()
	tokens := &issuer{subject: func() string { return "router" }}
	w.node.SetHops(forwarder.Hops{By: map[string]*forwarder.Hop{url: {User: "router", Tokens: tokens}}})
	if bySource {
		w.equal("the error", w.node.SetSources([]forwarder.Source{{Name: "in", URL: url + "/news", To: "news", Capabilities: capabilities}}), nil)
	} else {
		w.add("news", url+"/news", asLink)
	}
	a := receiver("r", "news")
	for _, name := range capabilities {
		a.Source.Capabilities = append(a.Source.Capabilities, wire.Symbol(name))
	}
	return w.dial(w.plain).begin().attach(0, a).attached()
}
