package dataplane_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// lateNetwork delays what a node reads on the connections that it dials, which bring the announcements.
type lateNetwork struct {
	dataplane.Network
	delay atomic.Int64
}

type lateConn struct {
	net.Conn
	network *lateNetwork
}

func (n *lateNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return lateConn{nc, n}, nil
}

func (c lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == nil {
		time.Sleep(time.Duration(c.network.delay.Load()))
	}
	return n, err
}

func startLatePair(t *testing.T, delay time.Duration) (c cluster, service *manualClient) {
	late := &lateNetwork{Network: networkOf(t)}
	c = cluster{start(t, dataplane.Options{}), start(t, dataplane.Options{Network: late})}
	c.introduce()
	service = c[1].accepting("service")
	c.awaitAgreement()
	late.delay.Store(int64(delay))
	t.Cleanup(func() {
		late.delay.Store(0)
		pass(delay)
	})
	return c, service
}

func TestAReplyDoesNotOvertakeItsReceiver(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c, service := startLatePair(t, 80*time.Millisecond)
		requests, replies := c[0].send("service"), c[1].send("")
		for i := range 10 {
			address := fmt.Sprint("reply-", i)
			c[0].recv("gone-at-once").close()
			requester := c[0].accepting(address)
			began := time.Now()
			requests.put(body("", 1), false)
			service.message(i)
			if took := time.Since(began); took > time.Second/2 {
				t.Errorf("the request took %v", took)
			}
			replies.mustSend(body(address, 1), "accepted")
			requester.close()
		}
		requests.wantAcceptedAtOnce(requests.put(body("", 1), false))
	})
}

func TestTheWaitForAnnouncementsIsBoundedAndKeepsTheOrder(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c, service := startLatePair(t, 4*time.Second)
		c[0].recv("reply")
		s := c[0].send("service")
		for size := range 5 {
			s.put(body("", size+1), false)
			pass(500 * time.Millisecond)
		}
		if n := service.arrived(); n != 5 {
			t.Fatalf("%d of 5 have arrived", n)
		}
		for i := range 4 {
			if service.message(i).size >= service.message(i+1).size {
				t.Errorf("message %d is out of order", i)
			}
		}
	})
}

func TestAPreSettledMessageReachesAReceiverThatHasRestartedUnannounced(t *testing.T) {
	for name, kind := range map[string][]attachOption{"a subscriber": nil, "a worker": {asQueue}} {
		runSimulated(t, name, func(t *testing.T) {
			c, _ := startLatePair(t, 200*time.Millisecond)
			first := c[0].recv("news", kind...).accepts()
			s := c[1].send("news")
			pass(2 * time.Second)
			s.putNumbers(1, true)
			pass(2 * time.Second)
			first.wantEachOnce(1)

			first.close()
			second := c[0].recv("news", kind...).accepts()
			s.putNumbers(10, true)
			pass(2 * time.Second)
			second.wantEachOnce(10)
		})
	}
}

func TestAnAttachIsAnsweredWhenTheOtherMembersKnowItsReceiver(t *testing.T) {
	for name, isSettled := range map[string]bool{"unsettled": false, "pre-settled": true} {
		runSimulated(t, name, func(t *testing.T) {
			c, _ := startLatePair(t, 200*time.Millisecond)
			first := c[1].recv("news").accepts()
			s := c[1].send("news")
			second := c[0].recv("news").accepts()
			s.putNumbers(3, isSettled)
			pass(2 * time.Second)
			first.wantEachOnce(3)
			second.wantEachOnce(3)
		})
	}
}

func TestASilentMemberDelaysOneAttachOnly(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c, _ := startLatePair(t, 4*time.Second)
		began := time.Now()
		for i := range 5 {
			c[0].recv(fmt.Sprint("news-", i))
		}
		if took := time.Since(began); took < time.Second || took > 3*time.Second {
			t.Errorf("the attaches took %v", took)
		}
	})
}

func TestAnAttachDoesNotWaitForAMemberThatIsJoining(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := cluster{start(t, dataplane.Options{}), start(t, dataplane.Options{})}
		began := time.Now()
		c.introduce()
		for i := range 20 {
			c[i%2].recv(fmt.Sprint("news-", i))
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the attaches took %v", took)
		}
	})
}
