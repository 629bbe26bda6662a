package dataplane_test

import (
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// wholeOnly gives the router as it is reached by a new listener that does not stream.
func (r *router) wholeOnly() *router {
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", WholeOnly: true})
	if err != nil {
		r.t.Fatal(err)
	}
	return &router{t: r.t, node: r.node, table: r.table, url: "amqp://" + addr.String(), hop: addr.String()}
}

// wholeOnlyOverHTTP is wholeOnly for the handler of Node.WebSocket. It takes one connection, which
// it relays from TCP to a WebSocket.
func (r *router) wholeOnlyOverHTTP() *router {
	r.node.SetAccess(dataplane.Access{HTTP: &dataplane.HTTPAccess{WholeOnly: true}})
	web := httptest.NewServer(r.node.WebSocket(transport.WebSocketOptions{}))
	r.t.Cleanup(web.Close)
	host := web.Listener.Addr().String()
	ws, err := net.Dial("tcp", host)
	if err == nil {
		ws, err = transport.DialWebSocket(r.t.Context(), ws, host, "/amqp")
	}
	if err != nil {
		r.t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { ln.Close(); ws.Close() })
	go func() {
		if nc, err := ln.Accept(); err == nil {
			go func() { io.Copy(nc, ws); nc.Close() }()
			io.Copy(ws, nc)
		}
	}()
	return &router{t: r.t, node: r.node, table: r.table, url: "amqp://" + ln.Addr().String(), hop: ln.Addr().String()}
}

func TestAListenerThatDoesNotStreamDeliversOnlyWholeMessages(t *testing.T) {
	t.Run("TCP", func(t *testing.T) { deliversOnlyWholeMessages(t, (*router).wholeOnly) })
	t.Run("HTTP", func(t *testing.T) { deliversOnlyWholeMessages(t, (*router).wholeOnlyOverHTTP) })
}

func deliversOnlyWholeMessages(t *testing.T, listen func(*router) *router) {
	r := startStreaming(t, patient)
	to, s, other := listen(r).recv("A"), r.send("A"), r.send("A")
	to.credit(10)
	m := large("", 6*mib)
	x := s.begin(m, false, 5*mib)
	r.awaitSent(x, 5*mib)
	r.awaitSpooling(true)
	other.put(text("", "small"), false)
	if got := to.message(0); got.size > 100 {
		t.Fatalf("the first to arrive has %d bytes", got.size)
	}
	x.rest()
	whole := to.message(1)
	to.accept(whole)
	if got := s.outcome(x.dispatch); got != "accepted" || sum(&whole.message) != sum(m) {
		t.Errorf("got %s", got)
	}
	r.awaitSpooling(false)
}

func TestAHopThatDoesNotStreamSeesNothingOfAMessageThatIsCutOff(t *testing.T) {
	b := startBroker(t, brokerScript{})
	r := startStreaming(t, b.settings(dataplane.Hop{WholeOnly: true}), "A --> "+b.url+"/q")
	s := r.send("A")
	x := s.begin(large("", 3*mib), false, 2*mib)
	r.until("it is a stream", func() bool { return r.counter("streamed") == 1 })
	x.abort()
	if got := s.outcome(s.put(body("", 2*mib), false)); got != "accepted" {
		t.Errorf("the next one: got %s", got)
	}
	if got := b.bodies(); !slices.Equal(got, []string{strings.Repeat("x", 20)}) {
		t.Errorf("stored: %q", got)
	}
	b.do(func() {
		if len(b.targets) != 1 {
			t.Errorf("the link was attached %d times", len(b.targets))
		}
	})
	r.until("no memory is counted", func() bool { return r.node.Kept()["memory"] == 0 })
}

func TestAMessageThatCannotBeSpooledWholeIsRejected(t *testing.T) {
	if rerunSimulated(t, TestAMessageThatCannotBeSpooledWholeIsRejected) {
		return
	}
	r := startStreaming(t, dataplane.Options{Spool: 1})
	r.wholeOnly().recv("A").credit(10)
	s := r.send("A")
	x := s.begin(large("", 6*mib), false, 5*mib)
	r.until("it is given up", func() bool { return r.counter("streamed") == 1 && r.node.StreamBytes() == 0 })
	x.rest()
	if got := s.outcome(x.dispatch); got != "rejected amqp:link:message-size-exceeded" {
		t.Errorf("got %s, want rejected amqp:link:message-size-exceeded", got)
	}
}

func TestAReceiverThatDoesNotStreamIsDetachedRatherThanSentAnAbort(t *testing.T) {
	r := startStreaming(t, dataplane.Options{StalledAfter: time.Minute})
	link := engine.AttachOptions{Role: engine.RoleReceiver, Source: &wire.Source{Address: "A", HasAddress: true}, Target: &wire.Target{}}
	to, s := r.wholeOnly().connect(link, engine.Config{Window: 2}), r.send("A") // so that its answer comes in mid-message
	to.conn.Do(func() { to.early = isRejected })
	to.credit(1)
	s.outcome(s.put(large("", 2*mib), false))
	to.until("it is detached", func() bool { return to.detached != nil && to.aborted == 0 })
}

func TestACutBetweenTwoSectionsLeavesAReceiverNoValidMessage(t *testing.T) {
	r := startStreaming(t, patient)
	to, s := r.recv("A"), r.send("A")
	to.credit(1)
	const section = mib + 8 // with its descriptor and length
	s.begin(&wire.Message{Data: [][]byte{make([]byte, mib), make([]byte, mib), make([]byte, mib)}}, false, 2*section)
	to.awaitBytes(2*section - 1)
	to.conn.Do(func() {
		if new(wire.Message).Parse(to.parts) == nil {
			t.Errorf("the %d bytes that it has are a message", len(to.parts))
		}
	})
}
