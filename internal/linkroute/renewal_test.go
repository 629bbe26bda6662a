package linkroute_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

const tokenLife = 20 * time.Second

// issuer gives out tokens that name their subject and expiry, and verifies them.
type issuer struct {
	subject func() string
	rights  *access.Grants
}

func (i *issuer) Token(context.Context, time.Time) (amqp.Token, error) {
	expiry := time.Now().Add(tokenLife)
	text := fmt.Sprint(base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"test"}`)), ".", i.subject(), ".", expiry.UnixNano())
	return amqp.Token{Password: text, RenewAt: expiry.Add(-tokenLife / 2), Expiry: expiry}, nil
}

func (*issuer) Discard(amqp.Token) {}

func (i *issuer) Verify(_ context.Context, token string) (*access.Account, error) {
	parts, expiry := strings.Split(token, "."), int64(0)
	fmt.Sscan(parts[2], &expiry)
	if parts[1] == "forged" {
		return nil, errors.New("the signature is wrong")
	}
	return &access.Account{Name: parts[1], Send: i.rights, Receive: i.rights, Expires: time.Unix(0, expiry)}, nil
}

// behindTokens leads the address news to a second router, which takes the tokens of a subject. It returns that router's address.
func (w *world) behindTokens(subject func() string, mode routetable.Column) (*dataplane.Node, string) {
	tokens := &issuer{subject, must(access.NewGrants([]string{"**"}))}
	next := must(dataplane.NewNode(routetable.New(), dataplane.Options{Name: "next", Network: &w.net}))
	w.Cleanup(func() { next.Stop(w.Context()) })
	next.SetAccess(dataplane.Access{Tokens: tokens})
	at := must(next.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", SASL: []string{"PLAIN", "ANONYMOUS"}})).String()
	w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{"amqp://" + at: {User: "router", Tokens: tokens}}})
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
				unsettled := in.awaitMessage("slow").DeliveryID
				pass(tokenLife + 5*time.Second)
				consumer.settle(unsettled, accepted)
				w.wantEqual("the outcome", producer.outcome(sent).Kind, wire.Accepted)
				w.stall(3 * tokenLife)
				carry(out, in, "later")
				consumer.wantSilence()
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
					w.wantEqual("it is the first connection", c.ID == first, false)
				}
			})
		})
	}
}

func declared(name, address string, capability wire.Symbol) *wire.Attach {
	a := receiver(name, address)
	a.Source.Capabilities = []wire.Symbol{capability}
	return a
}

// beginAnother begins a further session of a client, for attaches only.
func (p *peer) beginAnother(channel uint16) (attach func(handle uint32, a *wire.Attach)) {
	send := func(x performative) {
		buf, start := wire.BeginFrame(nil, wire.FrameAMQP, channel)
		p.nc.Write(wire.EndFrame(x.Append(buf), start))
	}
	send(&wire.Begin{IncomingWindow: p.window, OutgoingWindow: 1 << 20, HandleMax: 1000})
	return func(handle uint32, a *wire.Attach) {
		a.Handle = handle
		send(a)
		expect[*wire.Attach](p)
	}
}

func TestASessionOfSendersAndQueueReceiversFollowsEachToken(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{endsLogins: true}
		client := w.clientOf(b)
		out := client.attach(0, sender("s", "out")).attached()
		expect[*wire.Flow](client)
		in := client.attach(1, declared("r", "in", "queue")).attached()
		for i := range 5 {
			w.wantEqual("the outcome", client.outcome(out.say(fmt.Sprint(i))).Kind, wire.Accepted)
			in.grant(1)
			in.settle(in.awaitMessage(fmt.Sprint(i)).DeliveryID, accepted)
			w.stall(tokenLife / 2)
			pass(100 * time.Millisecond)
			for _, ok := client.next(0); ok; _, ok = client.next(0) { // The sender's credit is topped up.
			}
		}
		pass(2 * time.Second)
		w.wantEqual("the broker", b.state(), brokerState{Dialled: 6, Delivered: 5, Open: []int{6}, At: map[string]int{"in": 6, "out": 6}, Ready: []string{}})
	})
}

func TestEveryOtherSessionStaysWholeWithItsNewLinks(t *testing.T) {
	browser, dynamic := declared("r", "in", "queue"), receiver("r", "")
	browser.Source.DistributionMode, dynamic.Source.Dynamic = "copy", true
	for name, a := range map[string]*wire.Attach{
		"a topic": declared("r", "in", "topic"), "an undeclared address": receiver("r", "in"),
		"a browser": browser, "a temporary queue": dynamic, "a management link": receiver("r", "$management"),
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				b := &tokenBroker{}
				client := w.clientOf(b)
				client.attach(0, declared("early", "early", "queue")).attached()
				pinned := client.attach(1, a).attached()
				w.stall(2 * tokenLife)
				client.attach(2, declared("late", "late", "queue")).attached()
				w.wantEqual("the connections so far", b.state().Dialled, 1)

				client.beginAnother(1)(0, declared("other", "other", "queue"))
				at := b.state().At
				w.wantEqual("the connections of the links", []int{at["early"], at["late"], at["other"]}, []int{1, 1, 2})

				pinned.send(&wire.Detach{Handle: 1, Closed: true})
				expect[*wire.Detach](client)
				pass(2 * time.Second)
				w.wantEqual("the links afterwards", b.state().At, map[string]int{"early": 2, "late": 2, "other": 2})
				w.wantEqual("the open connections", b.state().Open, []int{2})
			})
		})
	}
}

func TestAStreamReaderKeepsItsConnectionAtARenewal(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{annotations: streamAnnotations}
		in := w.clientOf(b).attach(0, receiver("r", "/queues/log")).attached()
		b.publish("seventh")
		in.grant(1)
		in.settle(in.awaitMessage("seventh").DeliveryID, accepted)
		w.stall(tokenLife)
		w.wantEqual("the connection of the reader", b.state().At, map[string]int{"/queues/log": 1})
	})
}

func TestLinksToATemporaryQueueUseTheConnectionThatMadeIt(t *testing.T) {
	scene(t, func(w *world) {
		b, dynamic := &tokenBroker{}, receiver("maker", "")
		dynamic.Source.Dynamic = true
		client := w.clientOf(b)
		client.attach(0, dynamic).attached()
		w.stall(tokenLife)
		attach := client.beginAnother(1)
		attach(0, declared("other", "other", "queue"))
		attach(1, receiver("replies", "temporary"))
		w.wantEqual("the links", b.state().At, map[string]int{"maker": 1, "temporary": 1, "other": 2})
	})
}

func TestARenewalTakesNoMessageAheadOfTheClientsCredit(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{}
		in := w.clientOf(b).attach(0, receiver("r", "in")).attached()
		b.publish("first", "second", "third")
		in.grant(1)
		in.awaitMessage("first")
		w.stall(3 * tokenLife)
		in.wantSilence()
		w.wantEqual("the broker", b.state(), brokerState{Dialled: 1, Delivered: 1, Open: []int{1}, At: map[string]int{"in": 1}, Ready: []string{"second", "third"}})
	})
}

func TestWithKeepConnectionsOnlyNewSessionsGetANewToken(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{keepConnections: true}
		client := w.clientOf(b)
		client.attach(0, declared("early", "early", "queue")).attached()
		w.stall(2 * tokenLife)
		client.attach(1, declared("late", "late", "queue")).attached()
		w.wantEqual("the connections so far", b.state().Dialled, 1)
		client.beginAnother(1)(0, declared("other", "other", "queue"))
		w.stall(2 * tokenLife)
		w.wantEqual("the links", b.state().At, map[string]int{"early": 1, "late": 1, "other": 2})
	})
}

func TestAClientWithoutLinksKeepsItsHomeAndItsId(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{endsLogins: true}
		client := w.clientOf(b)
		w.stall(3 * tokenLife)
		pass(2 * time.Second)
		client.wantSilence()
		w.wantEqual("the open connections", b.state().Open, []int{7})

		second := w.dial(w.home, soleOpen)
		expect[string](second)
		expect[*wire.Open](second)
		w.wantEqual("the second client's error", string(second.closed().Condition), wire.CondInvalidField)
	})
}

func TestAClientStaysIfTheBrokerRefusesASecondConnection(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{allowsOne: true}
		client := w.clientOf(b)
		in := client.attach(0, declared("r", "in", "queue")).attached()
		for i := range uint16(6) {
			w.stall(tokenLife / 2)
			client.beginAnother(i+1)(0, receiver(fmt.Sprint(i), "other"))
		}
		b.publish("late")
		in.grant(1)
		in.awaitMessage("late")
		w.wantEqual("the links", b.state().At, map[string]int{"in": 1, "other": 1})
	})
}

func TestTheEndOfALoginIsALostConnection(t *testing.T) {
	scene(t, func(w *world) {
		client := w.clientOf(&tokenBroker{endsLogins: true})
		client.attach(0, declared("r", "in", "topic")).attached()
		w.wantEqual("the condition", string(client.closed().Condition), wire.CondConnectionForced)
	})
}

var refusalsOfAnExpiredToken = map[string]*wire.Error{
	"unauthorized":       {Condition: wire.CondUnauthorizedAccess},
	"in Artemis's words": {Condition: wire.CondInternalError, Description: "AMQ229031: Unable to validate user"},
}

func TestAClientDoesNotSeeTheRefusalOfAnExpiredToken(t *testing.T) {
	for name, refusal := range refusalsOfAnExpiredToken {
		t.Run("a message, "+name, func(t *testing.T) {
			scene(t, func(w *world) {
				client := w.clientOf(&tokenBroker{refusal: refusal, keepConnections: true})
				out := client.attach(0, sender("s", "out")).attached()
				expect[*wire.Flow](client)
				w.stall(tokenLife)
				out.say("late")
				w.wantEqual("the condition", string(client.closed().Condition), wire.CondConnectionForced)
			})
		})
		t.Run("a link, "+name, func(t *testing.T) {
			scene(t, func(w *world) {
				client := w.clientOf(&tokenBroker{refusal: refusal})
				client.attach(0, declared("r", "in", "topic")).attached()
				w.stall(tokenLife)
				client.attach(1, sender("s", "out")).attached()
				w.wantEqual("the condition", string(client.closed().Condition), wire.CondConnectionForced)
			})
		})
	}
}

func TestAClientSeesARefusalUnderAValidToken(t *testing.T) {
	scene(t, func(w *world) {
		b := &tokenBroker{refusal: &wire.Error{Condition: wire.CondUnauthorizedAccess}}
		client := w.clientOf(b)
		b.conns[0].conn.Do(func() { b.conns[0].expiresAt = time.Now() })
		w.wantEqual("the condition", string(client.attach(0, sender("s", "out")).awaitRefusal().Condition), wire.CondUnauthorizedAccess)
	})
}

func TestAHopSendsAgainWhatAnExpiredTokenWasRefused(t *testing.T) {
	for name, refusal := range refusalsOfAnExpiredToken {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				b := w.start(&tokenBroker{refusal: refusal, keepConnections: true})
				w.add("out", b.url+"/out")
				client := w.dial(w.plain).begin()
				out := client.attach(0, sender("s", "out")).attached()
				expect[*wire.Flow](client)
				for i := range 4 {
					w.wantEqual("the outcome", client.outcome(out.say(fmt.Sprint(i))).Kind, wire.Accepted)
					w.stall(tokenLife / 2)
				}
				w.wantEqual("the queue", b.state().Ready, []string{"0", "1", "2", "3"})
				w.wantEqual("the connections", b.state().Dialled, 2)
			})
		})
	}
}

func TestOnlyASourceOfADeclaredQueueFollows(t *testing.T) {
	for capability, dialled := range map[string]int{"queue": 4, "topic": 1, "other": 1} {
		t.Run(capability, func(t *testing.T) {
			scene(t, func(w *world) {
				b := w.start(&tokenBroker{})
				in := w.dial(w.plain).begin().attach(0, receiver("r", "news")).attached()
				in.grant(10)
				w.wantEqual("the error", w.node.SetSources([]dataplane.Source{{Name: "in", URL: b.url + "/in", To: "news", Capabilities: []string{capability}}}), nil)
				pass(time.Second)
				for i := range 3 {
					b.publish(fmt.Sprint(i))
					held := in.awaitMessage(fmt.Sprint(i)).DeliveryID
					w.stall(tokenLife / 2)
					in.settle(held, accepted)
					pass(time.Second)
				}
				w.wantEqual("the connections and deliveries", []int{b.state().Dialled, b.state().Delivered}, []int{dialled, 3})
			})
		})
	}
}

func TestAHopWithOnlyPreSettledMessagesNoticesAnExpiredToken(t *testing.T) {
	scene(t, func(w *world) {
		b := w.start(&tokenBroker{refusal: refusalsOfAnExpiredToken["unauthorized"], keepConnections: true})
		w.add("out", b.url+"/out")
		client := w.dial(w.plain).begin()
		out := client.attach(0, sender("s", "out")).attached()
		expect[*wire.Flow](client)
		for i := range 4 {
			out.transfer(wire.Transfer{Settled: true}, message("", fmt.Sprint(i)))
			w.stall(tokenLife / 2)
		}
		w.wantContains("the queue", fmt.Sprint(b.state().Ready), "3")
	})
}
