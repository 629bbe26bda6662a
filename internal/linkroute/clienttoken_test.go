package linkroute_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// renewingClient has logged in with the token "first", and has management links at its home.
type renewingClient struct {
	*peer
	home                     *peer
	requests, requestsAtHome *end
	replies, repliesAtHome   *end
}

func openOf(product, version string) *wire.Open {
	return &wire.Open{ContainerID: "broker", ChannelMax: 9, Properties: wire.Map{
		{Key: wire.Symbol("product"), Value: product}, {Key: wire.Symbol("version"), Value: version},
	}}
}

func (w *world) renewingClient() *renewingClient {
	w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: {ClientLogin: true}, w.new.url: {ClientLogin: true}}})
	w.add("MAIN", w.old.url, asLink)
	w.add("jobs", w.new.url, asLink)
	c := &renewingClient{}
	c.peer, _ = w.logIn(w.home, "", "first")
	c.home, _ = w.old.judge(wire.SASLOK)
	c.loggedIn()
	c.home.answerOpen(openOf("RabbitMQ", "4.2.5"))
	c.begin()
	c.requests, c.requestsAtHome = passed(c.peer, c.home, 0, sender("management", "/management"))
	c.replies, c.repliesAtHome = passed(c.peer, c.home, 1, receiver("management", "/management"))
	passCredit(c.requestsAtHome, c.requests, 10)
	passCredit(c.replies, c.repliesAtHome, 10)
	return c
}

// renew sends a token in two frames, and lets the home answer with a status.
func (c *renewingClient) renew(token, status string) {
	request := &wire.Properties{MessageID: uint64(7), To: "/auth/tokens", Subject: "PUT", ReplyTo: "$me"}
	payload := must((&wire.Message{Properties: request, Value: []byte(token), HasValue: true}).Append(nil))
	c.requests.transfer(wire.Transfer{Settled: true, More: true}, payload[:len(payload)-2])
	c.requests.goOn(wire.Transfer{}, payload[len(payload)-2:])
	c.requestsAtHome.receive()
	reply := &wire.Message{Properties: &wire.Properties{CorrelationID: uint64(7), Subject: status}, HasValue: true}
	c.repliesAtHome.transfer(wire.Transfer{Settled: true}, must(reply.Append(nil)))
	c.replies.receive()
}

// dialJobs attaches a link at the new broker, and returns that broker before it has opened.
func (c *renewingClient) dialJobs(wantToken string) *peer {
	c.world.Helper()
	c.attach(2, receiver("r", "jobs"))
	p, init := c.world.new.judge(wire.SASLOK)
	c.world.wantEqual("the login", string(init.InitialResponse), "\x00\x00"+wantToken)
	return p
}

// readJobs attaches a link at the new broker, which answers with an open.
func (c *renewingClient) readJobs(wantToken string, open *wire.Open) *peer {
	c.world.Helper()
	p := c.dialJobs(wantToken)
	p.answerOpen(open)
	p.accept(2)
	expect[*wire.Attach](c.peer)
	return p
}

// routerOpen is the open of a broker that takes a token in a link property.
var routerOpen = &wire.Open{ContainerID: "router", ChannelMax: 9, OfferedCapabilities: []wire.Symbol{amqp.TokenRenewal}}

// awaitToken returns the token that an attach brings within two seconds, or nil.
func (p *peer) awaitToken() any {
	p.world.Helper()
	for pass(2 * time.Second); len(p.frames) > 0; {
		if a, ok := (<-p.frames).body.(*wire.Attach); ok {
			if token, ok := a.Properties.Get(amqp.TokenRenewal); ok {
				return token
			}
		}
	}
	return nil
}

func TestAClientsNewTokenFollowsItsLinks(t *testing.T) {
	for name, test := range map[string]func(w *world, c *renewingClient){
		"a new connection logs in with it": func(w *world, c *renewingClient) {
			c.renew("second", "204")
			pass(2 * time.Second)
			c.readJobs("second", routerOpen).wantSilence()
			c.home.wantSilence()
		},
		"an open connection gets it": func(w *world, c *renewingClient) {
			next := c.readJobs("first", routerOpen)
			c.renew("second", "204")
			w.wantEqual("the token", next.awaitToken(), "second")
		},
		"a connection gets it when it opens": func(w *world, c *renewingClient) {
			c.renew("second", "204")
			next := c.dialJobs("first")
			pass(2 * time.Second)
			next.answerOpen(routerOpen)
			w.wantEqual("the token", next.awaitToken(), "second")
		},
		"the home answers with an error": func(w *world, c *renewingClient) {
			c.renew("forged", "400")
			pass(2 * time.Second)
			c.dialJobs("first")
		},
		"the home closes after its 204": func(w *world, c *renewingClient) {
			next := c.readJobs("first", routerOpen)
			c.renew("forged", "204")
			pass(500 * time.Millisecond)
			c.home.send(&wire.Close{Error: &wire.Error{Condition: unauthorized, Description: "forged is invalid"}})
			w.wantEqual("the error", c.closed(), &wire.Error{Condition: unauthorized, Description: "(token) is invalid"})
			w.wantEqual("the token", next.awaitToken(), nil)
		},
		"a broker that takes none makes the client reconnect": func(w *world, c *renewingClient) {
			next := c.readJobs("first", openOf("RabbitMQ", "4.0.9"))
			c.renew("second", "204")
			pass(2 * time.Second)
			w.wantEqual("the frames", len(next.frames), 0)
			next.send(&wire.Close{Error: &wire.Error{Condition: unauthorized}})
			w.wantEqual("the condition", string(c.closed().Condition), wire.CondConnectionForced)
		},
		"so does one that only refuses its links": func(w *world, c *renewingClient) {
			next := c.readJobs("first", openOf("apache-activemq-artemis", "2.57.0"))
			c.renew("second", "204")
			pass(2 * time.Second)
			next.send(&wire.Detach{Handle: 2, Closed: true, Error: &wire.Error{Condition: unauthorized}})
			w.wantEqual("it is told to reconnect", strings.HasSuffix(c.closed().Description, "connect again"), true)
		},
		"a token that is not renewed ends the client": func(w *world, c *renewingClient) {
			c.readJobs("first", routerOpen).send(&wire.Close{Error: &wire.Error{Condition: unauthorized}})
			w.wantEqual("the condition", c.closed().Condition, unauthorized)
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) { test(w, w.renewingClient()) })
		})
	}
}
