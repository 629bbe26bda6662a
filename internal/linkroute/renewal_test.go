package linkroute_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

const tokenLife = 20 * time.Second

// issuer gives out tokens that name their subject and expiry, and verifies them.
type issuer struct {
	subject func() string
	rights  *admin.Grants
}

func (i *issuer) Token(context.Context, time.Time) (forwarder.Token, error) {
	expiry := time.Now().Add(tokenLife)
	text := fmt.Sprint(base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"test"}`)), ".", i.subject(), ".", expiry.UnixNano())
	return forwarder.Token{Password: text, RenewAt: expiry.Add(-tokenLife / 2), Expiry: expiry}, nil
}

func (*issuer) Discard(forwarder.Token) {}

func (i *issuer) Verify(_ context.Context, token string) (*admin.Account, error) {
	parts, expiry := strings.Split(token, "."), int64(0)
	if fmt.Sscan(parts[2], &expiry); parts[1] == "forged" {
		return nil, errors.New("the signature is wrong")
	}
	return &admin.Account{Name: parts[1], Send: i.rights, Receive: i.rights, Expires: time.Unix(0, expiry)}, nil
}

// behindTokens leads the address news to a second router, which takes the tokens of a subject. It returns that router's address.
func (w *world) behindTokens(subject func() string, mode routetable.Column) (*forwarder.Node, string) {
	tokens := &issuer{subject, must(admin.NewGrants([]string{"**"}))}
	next := must(forwarder.NewNode(routetable.New(), forwarder.Options{Name: "next", Network: &w.net}))
	w.Cleanup(func() { next.Stop(w.Context()) })
	next.SetAccess(forwarder.Access{Tokens: tokens})
	at := must(next.ListenWith(forwarder.ListenOptions{Address: "127.0.0.1:0", SASL: []string{"PLAIN", "ANONYMOUS"}})).String()
	w.node.SetHops(forwarder.Hops{By: map[string]*forwarder.Hop{"amqp://" + at: {User: "router", Tokens: tokens}}})
	w.add("news", "amqp://"+at+"/news", mode)
	return next, at
}

func TestAnotherRouterTakesANewTokenOnTheOpenConnection(t *testing.T) {
	for name, mode := range map[string]routetable.Mode{"link route": routetable.ModeLink, "message route": routetable.ModeMessage} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				_, at := w.behindTokens(func() string { return "router" }, routetable.WithMode(mode))
				if mode == routetable.ModeLink {
					at = w.plain
				}
				consumer, producer := w.dial(at).begin(), w.dial(w.plain).begin()
				in := consumer.attach(0, receiver("r", "news")).attached()
				in.grant(10)
				out := producer.attach(0, sender("s", "news")).attached()
				expect[*wire.Flow](producer)
				sent := out.say("slow")
				unsettled := in.hear("slow").DeliveryID
				pass(tokenLife + 5*time.Second)
				consumer.settle(unsettled, accepted)
				w.equal("the outcome", producer.outcome(sent).Kind, wire.Accepted)
				w.stall(3 * tokenLife)
				carry(out, in, "later")
				consumer.isQuiet()
			})
		})
	}
}

func TestANewTokenMustProveTheSameAccount(t *testing.T) {
	for _, later := range []string{"other", "forged"} {
		t.Run(later, func(t *testing.T) {
			scene(t, func(w *world) {
				changeAt := time.Now().Add(time.Second)
				next, _ := w.behindTokens(func() string { return map[bool]string{false: "router", true: later}[time.Now().After(changeAt)] }, asLink)
				w.dial(w.plain).begin().attach(0, sender("s", "news")).attached()
				first := next.Connections()[0].ID
				w.stall(2 * tokenLife)
				for _, c := range next.Connections() {
					w.equal("it is the first connection", c.ID == first, false)
				}
			})
		})
	}
}

// A broker allows one link to a durable subscription, and deletes the subscription with a link that is closed.
func TestADurableSubscriptionIsResumedOnTheNewConnection(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{}
		w.leadTo(b, false)
		a := receiver("subscription", "news")
		a.Source.Durable, a.Source.ExpiryPolicy, a.Source.Capabilities = 2, wire.ExpireNever, []wire.Symbol{"topic"}
		in := w.dial(w.plain, &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"sole-connection-for-container"}}).begin().attach(0, a).attached()
		in.grant(100)
		for i := range 5 {
			b.publish(fmt.Sprint(i))
			in.settle(in.hear(fmt.Sprint(i)).DeliveryID, accepted)
			w.stall(tokenLife / 2)
		}
		w.equal("the number of expired logins", b.expiredLogins(), 0)
		b.mu.Lock()
		defer b.mu.Unlock()
		w.equal("the links", b.history[:5], []string{"subscription", "detach, closed false", "subscription", "detach, closed false", "subscription"})
		w.equal("the number of sole connections", b.soleConnections, 1)
	})
}

func TestABrokerMayEnforceSoleConnectionsAndLinkNames(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{isStrict: true}
		w.leadTo(b, false)
		a := receiver("r", "news")
		a.Source.Capabilities = []wire.Symbol{"queue"}
		in := w.dial(w.plain, &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"sole-connection-for-container"}}).begin().attach(0, a).attached()
		in.grant(100)
		for i := range 5 {
			b.publish(fmt.Sprint(i))
			in.settle(in.hear(fmt.Sprint(i)).DeliveryID, accepted)
			w.stall(tokenLife / 2)
		}
		w.equal("the number of expired logins", b.expiredLogins(), 0)
	})
}

func TestClientsWithOneIdTakeTurnsAtTheTestConnection(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{isStrict: true}
		w.leadTo(b, false)
		open := &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"sole-connection-for-container"}}
		first, second := w.dial(w.plain, open).begin(), w.dial(w.plain, open).begin()
		first.attach(0, receiver("r", "news"))
		second.attach(0, receiver("r", "news"))
		pass(time.Second)
		w.equal("the number of links at the broker", b.countLinks(), 1)
	})
}

func TestARejectionOutlastsTheLoginOfItsSource(t *testing.T) {
	for name, hasLetters := range map[string]bool{"it becomes a dead letter": true, "it pauses the source": false} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				b, letters := &mute{}, w.dial(w.plain).begin().attach(0, receiver("letters", "dead")).attached()
				if letters.grant(10); hasLetters {
					w.equal("the error", w.node.SetDeadLetter("dead"), nil)
				}
				w.leadTo(b, true, "queue")
				client := w.dial(w.plain).begin()
				in := client.attach(0, receiver("r", "news")).attached()
				in.grant(10)
				b.publish("bad")
				held := in.hear("bad").DeliveryID
				pass(tokenLife + 3*time.Second)
				client.settle(held, (&wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondNotAllowed}}).Append(nil))
				var consumed []string
				if hasLetters {
					letters.settle(letters.hear("bad").DeliveryID, accepted)
					consumed = []string{"bad"}
				}
				pass(3 * time.Second)
				client.isQuiet()
				b.mu.Lock()
				defer b.mu.Unlock()
				w.equal("what has left the queue", b.consumed, consumed)
			})
		})
	}
}

func TestALinkWhoseAttachCrossesTheRenewalMoves(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{}
		w.leadTo(b, false)
		client, renewAt := w.dial(w.plain).begin(), time.Now().Add(tokenLife/2)
		first := client.attach(0, receiver("first", "news")).attached()
		pass(time.Until(renewAt) - 500*time.Millisecond)
		first.send(&wire.Detach{Closed: true})
		expect[*wire.Detach](client)
		pass(time.Until(renewAt) - 40*time.Millisecond)
		client.attach(1, receiver("second", "news")).attached()
		w.stall(tokenLife)
		client.isQuiet()
		w.equal("the number of expired logins", b.expiredLogins(), 0)
	})
}

func TestANoLocalReceiverKeepsItsConnection(t *testing.T) {
	scene(t, func(w *world) {
		b, a := &mute{keepsLogins: true}, receiver("r", "news")
		w.leadTo(b, false)
		a.Source.Filter = wire.Map{{Key: wire.Symbol("no-local"), Value: wire.Described{Descriptor: uint64(0x0000468c_00000003), Value: "NoLocalFilter{}"}}}
		w.dial(w.plain).begin().attach(0, a).attached()
		w.stall(2 * tokenLife)
		b.mu.Lock()
		defer b.mu.Unlock()
		w.equal("the number of connections", b.connections, 1)
	})
}

func TestEqualMessagesAreNotRepeatedAtABrokerThatKeepsLogins(t *testing.T) {
	for name, bySource := range map[string]bool{"link route": false, "source": true} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				const count = 600
				b := &mute{isTopic: true, keepsLogins: true, properties: wire.Map{{Key: wire.Symbol("product"), Value: "ActiveMQ"}}}
				in := w.receiveFrom(b, bySource, "topic")
				in.grant(2 * count)
				pass(time.Second)
				go func() {
					for range count {
						b.publish("same")
						time.Sleep(40 * time.Millisecond)
					}
					b.publish("last")
				}()
				for range count {
					in.settle(in.hear("same").DeliveryID, accepted)
				}
				in.hear("last")
			})
		})
	}
}

func TestAHopThatKeepsConnectionsPassesTheClientsOwnOpenAndAttach(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{isTopic: true, keepsLogins: true, offers: []wire.Symbol{amqp.SharedSubscriptions}, checksOnlyAtLogin: true}
		w.leadTo(b, false)
		a := receiver("r", "news")
		a.Source.Capabilities = []wire.Symbol{"topic"}
		in := w.dial(w.plain, &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"sole-connection-for-container"}}).begin().attach(0, a).attached()
		in.grant(1)
		w.stall(2 * tokenLife)
		b.publish("late")
		in.hear("late")
		b.mu.Lock()
		defer b.mu.Unlock()
		w.equal("the connections, the sole ones, the links and their capabilities", fmt.Sprint(b.connections, b.soleConnections, b.history, b.capabilities), "1 1 [r] [topic]")
	})
}

func TestOnlyATopicsOwnSubscriptionIsSharedForRenewals(t *testing.T) {
	topic, offers := []wire.Symbol{"topic"}, []wire.Symbol{"SHARED-SUBS"}
	for name, c := range map[string]struct {
		offers   []wire.Symbol
		source   wire.Source
		isShared bool
	}{
		"a topic":                    {offers, wire.Source{Capabilities: topic}, true},
		"a broker that cannot share": {nil, wire.Source{Capabilities: topic}, false},
		"a queue":                    {offers, wire.Source{Capabilities: []wire.Symbol{"queue"}}, false},
		"an undeclared address":      {offers, wire.Source{}, false},
		"a durable subscription":     {offers, wire.Source{Capabilities: topic, Durable: 2}, false},
		"a temporary topic":          {offers, wire.Source{Capabilities: []wire.Symbol{"topic", "temporary-topic"}}, false},
		"one that the client shares": {offers, wire.Source{Capabilities: []wire.Symbol{"topic", "shared"}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				b, a, client := &mute{offers: c.offers}, receiver("r", "news"), w.dial(w.plain).begin()
				w.leadTo(b, false)
				a.Source.Capabilities, a.Source.Durable = c.source.Capabilities, c.source.Durable
				client.attach(0, a)
				answer := expect[*wire.Attach](client)
				w.equal("the client's link name", answer.Name, "r")
				w.equal("the client's capabilities", answer.Source.Capabilities, c.source.Capabilities)
				want := c.source.Capabilities
				if c.isShared {
					want = []wire.Symbol{"topic", "shared", "global"}
				}
				b.mu.Lock()
				defer b.mu.Unlock()
				w.equal("the broker's capabilities", b.capabilities, want)
				w.equal("the broker sees the client's link name", b.history[0] == "r", !c.isShared)
			})
		})
	}
}

func TestAClientKeepsItsConnectionIfTheBrokerRefusesASecond(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{allowsOneConnection: true}
		w.leadTo(b, false)
		client := w.dial(w.plain).begin()
		first := client.attach(0, receiver("first", "news")).attached()
		pass(tokenLife/2 + time.Second)
		first.send(&wire.Detach{Closed: true})
		expect[*wire.Detach](client)
		second := client.attach(1, receiver("second", "news")).attached()
		second.grant(1)
		b.publish("later")
		second.hear("later")
	})
}

func TestALinkThatWaitsForItsMoveOutlivesItsLogin(t *testing.T) {
	scene(t, func(w *world) {
		old, next := &mute{}, &mute{}
		in := w.receiveFrom(old, false, "queue")
		old.publish("held")
		in.grant(1)
		held := in.hear("held").DeliveryID
		port := must(w.net.Listen("127.0.0.1:0"))
		w.Cleanup(func() { port.Close() })
		go next.serve(port)
		w.set("news", "amqp://"+port.Addr().String()+"/news", asLink)
		w.stall(tokenLife + time.Second)
		in.settle(held, accepted)
		next.publish("moved")
		in.grant(1)
		in.hear("moved")
		old.mu.Lock()
		defer old.mu.Unlock()
		w.equal("what the old queue has had accepted", old.consumed, []string{"held"})
	})
}
