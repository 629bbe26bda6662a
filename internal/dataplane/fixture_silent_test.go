package dataplane_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
)

// outage is a way to fall silent, and the time within which a standby must take over.
type outage struct {
	name  string
	start func(*memnet.Network, string) func()
	limit time.Duration
}

// These are the ways in which a peer falls silent, and the brokers that suffer them.
var (
	powerLoss = outage{"power loss", (*memnet.Network).Cut, 10 * time.Second}
	freeze    = outage{"freeze", (*memnet.Network).Freeze, 25 * time.Second}

	likeRabbitMQ = brokerScript{config: engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: "RabbitMQ"}}}}
)

// hit begins the outage at a URL. It lasts until end is called, or the test ends.
func (o outage) hit(t *testing.T, url string) (end func()) {
	end = o.start(networkOf(t).(*memnet.Network), strings.TrimPrefix(url, "amqp://"))
	t.Cleanup(end)
	return end
}

// startWithBrokers starts a router whose routes name the two brokers as $A and $B.
func startWithBrokers(t *testing.T, script brokerScript, o dataplane.Options, routes ...string) (r *router, a, b *broker) {
	a = startBroker(t, script)
	b = startBroker(t, script)
	r = start(t, o)
	r.mergeLines(strings.NewReplacer("$A", a.url, "$B", b.url).Replace(strings.Join(routes, "\n")))
	return r, a, b
}

// firstOfTwo is a failover group for startWithBrokers.
var firstOfTwo = []string{"q --> $A/q ; pick=first", "q --> $B/q ; pick=first"}
