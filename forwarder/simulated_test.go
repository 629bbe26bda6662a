package forwarder_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/testutil/memnet"
)

// networks has the network of each simulated test.
var networks sync.Map

// simulated runs a parallel test on a simulated clock, with its routers, brokers and clients connected
// in memory.
func simulated(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		networks.Store(t, &memnet.Network{})
		t.Cleanup(func() { networks.Delete(t) })
		test(t)
	})
}

// runSimulated is t.Run for a simulated test.
func runSimulated(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { simulated(t, test) })
}

// pass lets simulated time pass, and returns when nothing more happens.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func networkOf(t testing.TB) forwarder.Network {
	if n, ok := networks.Load(t); ok {
		return n.(*memnet.Network)
	}
	return loopback{}
}

type loopback struct{}

func (loopback) Listen(address string) (net.Listener, error) { return amqp.ListenTCP(address) }

func (loopback) Dial(ctx context.Context, address string) (net.Conn, error) {
	return amqp.DialTCP(ctx, address)
}

// listen opens a free port of the test's network.
func listen(t testing.TB) *amqp.Listener {
	port, err := networkOf(t).Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return amqp.ListenOn(port, amqp.ListenOptions{})
}
