package dataplane_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// opaques are messages of a format that is not AMQP's.
var opaques = []struct{ name, body string }{
	{"no sections", "\x01\x02 no section of AMQP"},
	{"nothing", ""},
	{"what looks like a header with a ttl", "\x00\x53\x70\xc0\x04\x03\x40\x40\x43"},
	{"what looks like properties with a to", "\x00\x53\x73\xc0\x09\x03\x40\x40\xa1\x04ELSE"},
	{"what looks like annotations of a node", "\x00\x53\x72\xc1\x12\x02\xa3\x09x-opt-via\xa1\x04here"},
	{"more than a frame", strings.Repeat("opaque", 50_000)},
	{"more than is held at once", strings.Repeat("opaque", 400_000)},
}

// A message of another format passes as it is, over one node and over two, and the last knows what the one before put in front of it.
func TestAMessageOfAnotherFormatIsOpaque(t *testing.T) {
	for _, nodes := range []int{1, 2, 3} {
		c := chain(t, nodes)
		h := c[len(c)-1].recv("NAME")
		h.conn.Do(func() { h.lax = true })
		h.auto = func(a *arrival) { a.incoming.Settle(isAccepted) }
		h.credit(100)
		s := c[0].send("NAME")
		for i, m := range opaques {
			x := s.putBytes([]byte(m.body), 0x1234)
			if got := s.outcome(x); got != "accepted" {
				t.Errorf("%s, %d nodes: got %s, want accepted", m.name, nodes, got)
			}
			if a := h.message(i); a.raw != m.body || a.format != 0x1234 {
				t.Errorf("%s, %d nodes: got format %#x and %d bytes, want %#x and %d, the same", m.name, nodes, a.format, len(a.raw), 0x1234, len(m.body))
			}
		}
	}
}

// What needs more of a message than its bytes refuses one of another format, or does without.
func TestWhatAMessageOfAnotherFormatCannotDo(t *testing.T) {
	r := start(t, dataplane.Options{RouteWait: time.Millisecond}, "NAME --> route:NEXT")
	back := start(t, dataplane.Options{}, "NAME --> "+r.hop)
	r.rows(row{"ROUND", "amqp://" + back.hop + "/ROUND", nil})
	back.rows(row{"ROUND", "amqp://" + r.hop + "/ROUND", nil})
	for _, c := range []struct{ target, want string }{
		{"", "rejected amqp:not-found"},
		{"ROUND", "rejected amqp:not-found"},
	} {
		s := r.send(c.target)
		if got := s.outcome(s.putBytes([]byte("\x00\x53\x73\xc0\x09\x03\x40\x40\xa1\x04NAME"), 7)); got != c.want {
			t.Errorf("to %q: got %s, want %s", c.target, got, c.want)
		}
	}
}

// A hop that is no node gets nothing in front of it.
func TestAPeerThatIsNoNodeGetsAnotherFormatAsItIs(t *testing.T) {
	r := start(t, dataplane.Options{})
	p := listenAsPeer(t)
	r.rows(row{"NAME", "amqp://" + p.address, nil})
	s := r.send("NAME")
	x := s.putBytes([]byte("opaque"), 7)
	if got := s.outcome(x); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	if got := <-p.came; got != "opaque" {
		t.Errorf("got %q, want opaque", got)
	}
}

// quietPeer is a peer that is no node: it takes what it is sent.
type quietPeer struct {
	*manualClient
	address string
	came    chan string
}

func (p *quietPeer) Opened() {}
func (p *quietPeer) Attached(l *engine.Link) {
	l.Accept(l.Remote().Source, l.Remote().Target, 10, engine.AttachOptions{})
}
func (p *quietPeer) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	p.came <- string(payload)
	d.Settle(isAccepted)
}
func (p *quietPeer) Detached(*engine.Link, error) {}

func listenAsPeer(t *testing.T) *quietPeer {
	t.Helper()
	p := &quietPeer{manualClient: &manualClient{t: t, changed: make(chan struct{})}, came: make(chan string, 10)}
	ln, err := amqp.ListenWith("127.0.0.1:0", amqp.ListenOptions{})
	if err != nil {
		t.Fatal(err)
	}
	p.address = ln.Addr().String()
	over := make(chan struct{})
	go func() {
		defer close(over)
		ln.Serve(func(nc net.Conn) *amqp.Conn {
			return amqp.NewConn(nc, engine.Config{ContainerID: "peer"}, nil, func(c *amqp.Conn) amqp.Owner { p.conn = c; return p })
		}, nil)
	}()
	t.Cleanup(func() { ln.Close(within(t)); <-over })
	return p
}
