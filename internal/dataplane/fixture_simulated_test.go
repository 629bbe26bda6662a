package dataplane_test

import (
	"context"
	"flag"
	"net"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/race"
)

// tick is the period of a node's clock.
const tick = 250 * time.Millisecond

// simulatedStart is the time at which each simulated test begins.
var simulatedStart = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// networks has the network of each simulated test.
var networks sync.Map

// simulated runs a test on a simulated clock, with its routers, brokers and clients connected
// in memory. The test has to start them all itself, and must not wait while it holds a mutex that they
// need: the clock stands still while a goroutine waits for a mutex or a real socket.
func simulated(t *testing.T, test func(*testing.T)) {
	// Its goroutines wake each other at every tick, which costs a third less on one processor. The detector
	// finds a race there too. The flag -cpu chooses otherwise.
	if race.Enabled && flag.Lookup("test.cpu").Value.String() == "" {
		runtime.GOMAXPROCS(1)
		defer runtime.SetDefaultGOMAXPROCS()
	}
	synctest.Test(t, func(t *testing.T) {
		networks.Store(t, &memnet.Network{})
		t.Cleanup(func() { networks.Delete(t) })
		test(t)
	})
}

// rerunSimulated runs the calling test again as a simulated one, and reports true. In that second run it
// reports false. It spares a test the indentation:
//
//	if rerunSimulated(t, TestName) {
//		return
//	}
func rerunSimulated(t *testing.T, test func(*testing.T)) bool {
	if _, ok := networks.Load(t); ok {
		return false
	}
	if name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name(); !strings.HasSuffix(name, "."+t.Name()) {
		t.Fatalf("it would run %s in its place", name)
	}
	simulated(t, test)
	return true
}

// casesSeen counts the calls of runSimulated, by the name of the outermost test.
var casesSeen sync.Map

// runSimulated is t.Run for a simulated test. The race detector makes it up to ten times as dear, and gets a test's first
// case and a sample of the others. "make test" runs all without it.
func runSimulated(t *testing.T, name string, test func(*testing.T)) {
	outermost, _, _ := strings.Cut(t.Name(), "/")
	seen, _ := casesSeen.LoadOrStore(outermost, new(atomic.Int32))
	if position := seen.(*atomic.Int32).Add(1) - 1; !race.Enabled || isInSample(int(position), simulatedStep) {
		t.Run(name, func(t *testing.T) { simulated(t, test) })
	}
}

// isInSample reports whether a case runs: if its position is a multiple of step, or if -run names subtests.
func isInSample(position, step int) bool {
	isNamed := strings.Contains(flag.Lookup("test.run").Value.String(), "/")
	return isNamed || position%step == 0
}

// pass lets simulated time pass, and returns when nothing more happens.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func networkOf(t testing.TB) dataplane.Network {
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
