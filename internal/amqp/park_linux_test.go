package amqp

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// parkedEnd is the server end of a connection whose client is a bare socket.
type parkedEnd struct {
	*testing.T
	*Conn
	client net.Conn
	ended  chan error
}

func newParkedEnd(t *testing.T) *parkedEnd {
	x := &parkedEnd{T: t, ended: make(chan error, 1)}
	l, err := Listen("127.0.0.1:0")
	x.check(err)
	accepted := make(chan *Conn, 1)
	go l.Serve(func(nc net.Conn) *Conn {
		c := NewConn(nc, engine.Config{ContainerID: "server"}, nil, func(*Conn) Owner { return IdleOwner{} })
		accepted <- c
		return c
	}, func(_ *Conn, err error) { x.ended <- err })
	x.client, err = net.Dial("tcp", l.Addr().String())
	x.check(err)
	t.Cleanup(func() { x.client.Close(); l.Close(context.Background()) })
	x.send([]byte("AMQP\x00\x01\x00\x00"))
	x.send(frameOf((&wire.Open{ContainerID: "client", MaxFrameSize: 512, ChannelMax: 999}).Append))
	x.Conn = <-accepted
	<-x.Ready()
	x.await("the first tick parks the connection", x.isParked)
	return x
}

func frameOf(appendTo func([]byte) []byte) []byte { return frameOn(0, appendTo) }

func frameOn(channel uint16, appendTo func([]byte) []byte) []byte {
	buf, start := wire.BeginFrame(nil, wire.FrameAMQP, channel)
	return wire.EndFrame(appendTo(buf), start)
}

func (x *parkedEnd) check(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *parkedEnd) send(b []byte) {
	_, err := x.client.Write(b)
	x.check(err)
}

func (x *parkedEnd) isParked() bool { return x.parking.wake != nil }

// await calls holds under the lock until it returns true.
func (x *parkedEnd) await(what string, holds func() bool) {
	x.Helper()
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		done := false
		x.Do(func() { done = holds() })
		if done {
			return
		}
	}
	x.Fatal("timed out:", what)
}

func TestParkingLosesNoInputWheneverItComes(t *testing.T) {
	t.Parallel()
	x := newParkedEnd(t)
	const sessions = 100
	for i := range uint16(sessions) {
		begin := frameOn(i, (&wire.Begin{IncomingWindow: 1, OutgoingWindow: 1}).Append)
		x.send(begin[:i%10])
		x.tick()
		if i%2 == 0 { // The others race with the input.
			x.await("parked within a frame", func() bool { x.askToPark(); return x.isParked() })
		}
		x.send(begin[i%10:])
	}
	x.await("all sessions have begun", func() bool { return x.Engine.Sessions() == sessions })
}

func TestAParkedConnectionEndsLikeAnyOther(t *testing.T) {
	t.Parallel()
	errAborted := errors.New("aborted")
	closeFrame := frameOf((&wire.Close{}).Append)
	for _, c := range []struct {
		name string
		end  func(*parkedEnd)
		want error
	}{
		{"the peer hangs up", func(x *parkedEnd) { x.client.(*net.TCPConn).CloseWrite() }, io.EOF},
		{"the peer closes", func(x *parkedEnd) { x.send(closeFrame) }, nil},
		{"the owner closes", func(x *parkedEnd) { x.Close(nil); x.tick(); x.send(closeFrame) }, nil},
		{"the owner aborts", func(x *parkedEnd) { x.Abort(errAborted) }, errAborted},
		{"somebody closes the socket", func(x *parkedEnd) { x.nc.Close(); x.tick() }, net.ErrClosed},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			x := newParkedEnd(t)
			c.end(x)
			select {
			case err := <-x.ended:
				if !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			case <-time.After(longestTick / 2):
				t.Fatal("the connection has not ended")
			}
		})
	}
}
