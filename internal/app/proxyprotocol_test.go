package app

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
)

const fromLoopback = "proxyProtocol: {from: [127.0.0.0/8]}"

// via connects to the listener of a scheme as a load balancer does, or without a header if client is empty.
func (s *site) via(scheme, client string) net.Conn {
	s.Helper()
	nc, err := net.Dial("tcp", s.at[scheme])
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { nc.Close() })
	if client != "" {
		fmt.Fprintf(nc, "PROXY TCP4 %s 127.0.0.1 4000 5672\r\n", client)
	}
	return nc
}

// getVia requests a path as a load balancer does. The status is 0 if there is no response.
func (s *site) getVia(scheme, client, path string) (status int, body string) {
	s.Helper()
	nc := s.via(scheme, client)
	fmt.Fprintf(nc, "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n", path)
	w, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		return 0, err.Error()
	}
	defer w.Body.Close()
	text, _ := io.ReadAll(w.Body)
	return w.StatusCode, string(text)
}

func (s *site) openAMQP(nc net.Conn) error {
	c, err := amqp.NewConn(s.Context(), nc, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err == nil {
		s.Cleanup(func() { c.Close() })
		_, err = c.NewSession(s.Context(), nil)
	}
	return err
}

func TestAProxiedClientHasItsOwnAddressAndIsNeverLocal(t *testing.T) {
	t.Parallel()
	d, ca := newTableDir(t), certs.New(t)
	cert, key := ca.Issue(t, "router")
	d.keep("cert.pem", cert)
	d.keep("key.pem", key)
	s := d.open(strings.ReplaceAll(`
limits: {connectionsPerHost: 1}
listeners:
- {url: 'amqp://127.0.0.1:0', FROM}
- {url: 'amqps://127.0.0.1:0', tls: {cert: cert.pem, key: key.pem}, FROM}
- {url: 'ws://127.0.0.1:0', FROM}
- {url: 'rembus+ws://127.0.0.1:0', FROM}
http: {listen: '127.0.0.1:0', FROM}
`, "FROM", fromLoopback))
	upgrade := func(nc net.Conn) net.Conn {
		ws, err := transport.DialWebSocket(t.Context(), nc, "localhost", "/amqp")
		if err != nil {
			t.Fatal(err)
		}
		return ws
	}
	for _, nc := range []net.Conn{
		s.via("amqp", "127.0.0.1"),
		tls.Client(s.via("amqps", "127.0.0.2"), &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"}),
		upgrade(s.via("ws", "127.0.0.3")),
		upgrade(s.via("http", "127.0.0.4")),
	} {
		if err := s.openAMQP(nc); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, c := range s.app.node.Connections() {
		got = append(got, c.Remote+" "+c.Role)
	}
	slices.Sort(got)
	if want := "[127.0.0.1:4000 none 127.0.0.2:4000 none 127.0.0.3:4000 none 127.0.0.4:4000 none]"; fmt.Sprint(got) != want {
		t.Errorf("got the connections %v, want %s", got, want)
	}
	if s.openAMQP(s.via("amqp", "127.0.0.3")) == nil {
		t.Error("connectionsPerHost does not count the client's address")
	}
	if s.openAMQP(s.via("amqp", "")) == nil {
		t.Error("a balancer got in without a header")
	}
	for _, scheme := range []string{"http", "rembus+ws"} {
		with, _ := s.getVia(scheme, "192.0.2.7", "/healthz")
		if without, _ := s.getVia(scheme, "", "/healthz"); with == 0 || without != 0 {
			t.Errorf("%s answers %d with a header, and %d without one", scheme, with, without)
		}
	}
	if status, body := s.getVia("http", "127.0.0.1", "/api/v1/routes"); status != 401 {
		t.Errorf("the API takes a proxied client for local: %d %s", status, body)
	}
}

func TestOnlyABalancerMaySendAHeader(t *testing.T) {
	const from = "proxyProtocol: {from: [192.0.2.1]}"
	s := newSite(t, "listeners: [{url: 'amqp://127.0.0.1:0', "+from+"}]\nhttp: {listen: '127.0.0.1:0', "+from+"}")
	if !s.isLocal("amqp") || !s.isLocal("http") {
		t.Error("a direct client on loopback is not local")
	}
	if s.openAMQP(s.via("amqp", "192.0.2.7")) == nil {
		t.Error("an AMQP client got in with a header")
	}
	if status, _ := s.getVia("http", "192.0.2.7", "/healthz"); status == 200 {
		t.Error("an HTTP client got in with a header")
	}
}

func TestBadBalancersAreRefused(t *testing.T) {
	t.Parallel()
	for config, want := range map[string]string{
		"http: {proxyProtocol: {from: []}}":                                          "http.proxyProtocol.from: list the networks",
		"http: {proxyProtocol: {from: [lb.example]}}":                                `http.proxyProtocol.from[0]: "lb.example": write a network`,
		"listeners: [{url: 'amqp://[::1]:1', proxyProtocol: {from: [10.0.0.0/33]}}]": "listeners[0].proxyProtocol.from[0]",
	} {
		c, err := parseConfig([]byte(config))
		if err == nil {
			err = Check(c)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", config, err, want)
		}
	}
}

func TestAHeaderFromAnUnlistedPeerIsNamedInTheLog(t *testing.T) {
	t.Parallel()
	s := newTableDir(t).open("listeners: [{url: 'amqp://127.0.0.1:0'}]")
	if s.openAMQP(s.via("amqp", "192.0.2.7")) == nil {
		t.Error("the header was taken")
	}
	s.eventually("the log names the key", func() bool { return strings.Contains(s.log.String(), "proxyProtocol.from") })
}
