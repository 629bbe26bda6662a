package passthrough

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// end is one end of a connection through memory that can be half closed.
type end struct {
	net.Conn // is read
	out      net.Conn
}

func (e end) Write(p []byte) (int, error) { return e.out.Write(p) }
func (e end) CloseWrite() error           { return e.out.Close() }
func (e end) Close() error                { return errors.Join(e.Conn.Close(), e.out.Close()) }

func newEnds() (a, b end) {
	a.Conn, b.out = net.Pipe()
	b.Conn, a.out = net.Pipe()
	return a, b
}

// startRelay returns the outer ends of a relayed connection, of which the broker has read the first byte.
func startRelay(s *Server) (client, broker end) {
	client, accepted := newEnds()
	broker, dialled := newEnds()
	dial := func(context.Context, string) (net.Conn, string, error) { return dialled, "hop", nil }
	go s.Serve(Client{Conn: accepted, First: []byte("x"), Dial: dial})
	broker.Read(make([]byte, 1))
	return client, broker
}

func TestAClientThatHasFinishedSendingMayListenForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, broker := startRelay(NewServer())
		client.CloseWrite()
		io.ReadAll(broker)
		time.Sleep(time.Hour)
		go func() { io.WriteString(broker, "late"); broker.Close() }()
		if got, err := io.ReadAll(client); string(got) != "late" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestOnceTheBrokerHasFinishedAConnectionLastsWhileBytesMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer()
		client, broker := startRelay(s)
		broker.CloseWrite()
		go io.Copy(io.Discard, broker)
		for range 10 {
			time.Sleep(linger / 2)
			if _, err := io.WriteString(client, "more"); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2*linger + time.Second)
		if s.Len() != 0 {
			t.Error("the idle connection stays")
		}
	})
}

func TestACrowdGetsThroughToASlowBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer()
		defer s.Stop()
		var crowd sync.WaitGroup
		for range 10 * maxUnanswered {
			crowd.Go(func() {
				client, broker := startRelay(s)
				time.Sleep(stallTimeout * 2 / 3)
				go io.WriteString(broker, "y")
				client.Read(make([]byte, 1))
			})
		}
		crowd.Wait() // One that is refused never reaches its broker, which synctest reports as a deadlock.
		if len(s.unanswered.groups) != 0 {
			t.Error("answered connections are still counted")
		}
	})
}
