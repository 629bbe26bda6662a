package app

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/net/balancer"
)

// arrival is what a broker sees of a connection.
type arrival struct {
	from                      string
	hasCertificate, isResumed bool
}

// watchedBroker is a router that stands for a broker, behind a port that demands a PROXY header and TLS.
type watchedBroker struct {
	addr     string
	arrivals chan arrival
}

func newWatchedBroker(t *testing.T, ca *certs.Authority) *watchedBroker {
	inner := newTableDir(t).open("users: users.yaml\nlisteners: [{url: 'amqp://127.0.0.1:0', sasl: [PLAIN, ANONYMOUS]}]").at["amqp"]
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln = balancer.Listen(ln, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, slog.New(slog.DiscardHandler))
	ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{ca.Pair(t, "broker")}, ClientAuth: tls.RequestClientCert})
	t.Cleanup(func() { ln.Close() })
	b := &watchedBroker{ln.Addr().String(), make(chan arrival, 100)}
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go b.serve(nc.(*tls.Conn), inner)
		}
	}()
	return b
}

func (b *watchedBroker) serve(c *tls.Conn, inner string) {
	defer c.Close()
	if c.Handshake() == nil {
		state := c.ConnectionState()
		b.arrivals <- arrival{c.RemoteAddr().String(), len(state.PeerCertificates) > 0, state.DidResume}
		relayTo(inner, c)
	}
}

func relayTo(address string, near net.Conn) {
	far, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		io.Copy(far, near)
		far.Close()
	}()
	io.Copy(near, far)
}

func (b *watchedBroker) next(s *site) arrival {
	s.Helper()
	select {
	case a := <-b.arrivals:
		return a
	case <-time.After(20 * time.Second):
		s.Fatalf("the broker has had no connection\n%s", s.log)
		return arrival{}
	}
}

// frontOf starts a router behind a load balancer, whose home is a hop with the given keys.
func frontOf(t *testing.T, ca *certs.Authority, keys string) (s *site, config string) {
	d := newTableDir(t)
	cert, key := ca.Issue(t, "router")
	d.keep("cert.pem", cert)
	d.keep("key.pem", key)
	d.keep("ca.pem", ca.PEM)
	config = `
listeners:
  - {url: 'amqp://127.0.0.1:0', home: MAIN, otherProtocols: home, allowInsecurePlain: true, ` + fromLoopback + `}
hops: [{url: 'amqps://broker.invalid', login: client, proxyProtocol: true, ca: ca.pem, cert: cert.pem, key: key.pem, ` + keys + `}]
`
	s = d.open(config)
	s.addHome("amqps://broker.invalid")
	return s, config
}

func (s *site) connectPassed(client string) {
	s.Helper()
	if _, err := amqp.NewConn(s.Context(), s.via("amqp", client), &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}); err != nil {
		s.Fatalf("%v\n%s", err, s.log)
	}
}

func TestAHopIsToldWhoseConnectionItIs(t *testing.T) {
	t.Parallel()
	ca := certs.New(t)
	proxy := serveTCP(t, func(nc net.Conn) {
		if r, err := http.ReadRequest(bufio.NewReader(nc)); err == nil {
			io.WriteString(nc, "HTTP/1.1 200 OK\r\n\r\n")
			relayTo(r.Host, nc)
		}
	})
	for name, keys := range map[string]string{
		"its own address": "dial: 'amqps://BROKER'",
		"a failover":      "dial: 'amqps://" + ports.Reserve(t) + "', failover: ['amqps://BROKER']",
		"an HTTP proxy":   "dial: 'amqps://BROKER', proxy: 'http://" + proxy + "'",
	} {
		t.Run(name, func(t *testing.T) {
			b := newWatchedBroker(t, ca)
			keys = strings.Replace(keys, "BROKER", b.addr, 1)
			s, config := frontOf(t, ca, keys)
			s.connectPassed("192.0.2.7")
			if got := b.next(s).from; got != "192.0.2.7:4000" {
				t.Errorf("a passed client comes from %s", got)
			}

			nc := s.via("amqp", "")
			fmt.Fprint(nc, "PROXY TCP6 2001:db8::7 ::1 4000 5672\r\n", amqp091)
			if got := b.next(s).from; got != "[2001:db8::7]:4000" {
				t.Errorf("a relayed client comes from %s", got)
			}

			s.reload(config + "sources: [{name: orders, to: orders, url: 'amqps://broker.invalid/orders'}]")
			if got := b.next(s).from; !strings.HasPrefix(got, "127.0.0.1:") {
				t.Errorf("a source comes from %s", got)
			}
		})
	}
}

func TestTLSSessionsAreResumedWithTheirOwnIdentityUntilAReload(t *testing.T) {
	t.Parallel()
	ca := certs.New(t)
	b := newWatchedBroker(t, ca)
	s, config := frontOf(t, ca, "dial: 'amqps://"+b.addr+"'")
	connectEach := func(when string, isResumed bool) {
		if _, err := amqp.NewConn(t.Context(), s.via("amqp", "192.0.2.6"), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("alice", "secret")}); err != nil {
			t.Fatalf("%v\n%s", err, s.log)
		}
		if !isResumed {
			if got := b.next(s); !strings.HasPrefix(got.from, "127.0.0.1:") || !got.hasCertificate || got.isResumed {
				t.Errorf("%s, the router's check of passwords arrives as %+v", when, got)
			}
		}
		if got := b.next(s); got != (arrival{"192.0.2.6:4000", true, true}) {
			t.Errorf("%s, a passed client with a password arrives as %+v", when, got)
		}
		s.connectPassed("192.0.2.7")
		if got := b.next(s); got != (arrival{"192.0.2.7:4000", false, isResumed}) {
			t.Errorf("%s, an anonymous passed client arrives as %+v", when, got)
		}
		nc := s.via("amqp", "192.0.2.8")
		io.WriteString(nc, amqp091)
		s.wantEnded(nc)
		if got := b.next(s); got != (arrival{"192.0.2.8:4000", false, isResumed}) {
			t.Errorf("%s, a relayed client arrives as %+v", when, got)
		}
	}
	connectEach("at first", false)
	connectEach("later", true)
	connectEach("still later", true)
	s.reload(config)
	connectEach("after a reload", false)
}
