package app

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

const (
	withHTTP  = "http: {listen: '127.0.0.1:0'}\n"
	scramOnly = "users: users.yaml\nlisteners: [{url: 'amqp://127.0.0.1:0', sasl: [SCRAM-SHA-256]}]\n"
	everyPort = "listeners: [{url: 'amqp://127.0.0.1:0'}, {url: 'ws://127.0.0.1:0'}, {url: 'rembus+ws://127.0.0.1:0'}]\n"
	openHTTP  = "http: {listen: '127.0.0.1:0', sasl: [SCRAM-SHA-256, PLAIN, ANONYMOUS]}\n"
	openToAll = "users: users.yaml\nmesh: {authenticated: false}\nlisteners: [{url: 'amqp://127.0.0.1:0', sasl: [PLAIN, ANONYMOUS]}, " +
		"{url: 'ws://127.0.0.1:0', sasl: [PLAIN, ANONYMOUS]}, {url: 'rembus+ws://127.0.0.1:0'}]\n"
	proxied    = "X-Forwarded-For: 192.0.2.1"
	otherHost  = "Host: other.example"
	asUpgrade  = "Upgrade: websocket"
	pagesPaths = "/ /topology /edri/topology /health /edri/health /edri/health-check-status"
)

// site is a running router with the users alice (admin) and nora (no role).
type site struct {
	*tableDir
	app *App
	at  map[string]string // host:port by scheme

	httpTLS *tls.Config // for requests to the HTTP listener, if it has TLS
}

func newSite(t *testing.T, config string) *site {
	t.Parallel()
	return newTableDir(t).open(config)
}

func (d *tableDir) open(config string) *site {
	d.Helper()
	s := &site{tableDir: d, at: map[string]string{}}
	file := d.keep("users.yaml", usersFile(d, map[string]string{"alice": "secret", "nora": "secret"}))
	if _, err := users.Put(file, users.Edit{Name: "nora", Role: new(access.RoleNone)}); err != nil {
		d.Fatal(err)
	}
	d.write("router.yaml", config)
	var ready bytes.Buffer
	var err error
	if s.app, err = Start(func() (Config, error) { return ReadConfig(d.path("router.yaml")) }, slog.New(slog.NewTextHandler(d.log, nil)), &ready); err != nil {
		d.Fatal(err)
	}
	d.Cleanup(s.app.Stop)
	for word := range strings.FieldsSeq(ready.String()) {
		if scheme, address, ok := strings.Cut(word, "://"); ok {
			s.at[scheme] = address
		}
	}
	return s
}

func (s *site) reload(config string) {
	s.Helper()
	s.write("router.yaml", config)
	if err := s.app.Reload(); err != nil {
		s.Fatal(err)
	}
}

func basic(user, password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// request sends "METHOD /path", or a GET of "/path", to the listener of a scheme. After an upgrade
// the returned connection carries the WebSocket's payload.
func (s *site) request(scheme, target string, headers ...string) (*http.Response, net.Conn) {
	s.Helper()
	method, path, ok := strings.Cut(target, " ")
	if !ok {
		method, path = "GET", target
	}
	r, err := http.NewRequest(method, "http://"+s.at[scheme]+path, nil)
	if err != nil {
		s.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	if r.Header.Get("Upgrade") != "" {
		r.Header.Set("Connection", "Upgrade")
		r.Header.Set("Sec-WebSocket-Version", "13")
		r.Header.Set("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==")
		r.Header.Set("Sec-WebSocket-Protocol", "amqp")
	}
	nc, err := net.Dial("tcp", s.at[scheme])
	if err != nil {
		s.Fatal(err)
	}
	if scheme == "http" && s.httpTLS != nil {
		nc = tls.Client(nc, s.httpTLS)
	}
	s.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	if err := r.Write(nc); err != nil {
		s.Fatal(err)
	}
	in := bufio.NewReader(nc)
	w, err := http.ReadResponse(in, r)
	if err != nil {
		s.Fatal(err)
	}
	if w.StatusCode != http.StatusSwitchingProtocols {
		return w, nil
	}
	already, _ := in.Peek(in.Buffered())
	return w, websocket.NewStream(nc, already, true)
}

// want checks the status of a request to the HTTP listener, and returns the body.
func (s *site) want(status int, target string, headers ...string) string {
	s.Helper()
	w, _ := s.request("http", target, headers...)
	body, _ := io.ReadAll(w.Body)
	if w.StatusCode != status {
		s.Errorf("%s %q: got %d %.100s, want %d", target, headers, w.StatusCode, body, status)
	}
	return string(body)
}

// dial opens an AMQP connection, by PLAIN if there is a user.
func (s *site) dial(scheme, user string, headers ...string) (*amqp.Conn, error) {
	s.Helper()
	o := &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}
	if user != "" {
		o.SASLType = amqp.SASLTypePlain(user, "secret")
	}
	var c *amqp.Conn
	var err error
	if scheme == "amqp" {
		c, err = amqp.Dial(s.Context(), "amqp://"+s.at[scheme], o)
	} else if w, nc := s.request(scheme, "/amqp", append(headers, asUpgrade)...); nc != nil {
		c, err = amqp.NewConn(s.Context(), nc, o)
	} else {
		body, _ := io.ReadAll(w.Body)
		err = errors.New(string(body))
	}
	if err == nil {
		s.Cleanup(func() { c.Close() })
	}
	return c, err
}

// receive attaches a receiver, and returns why that or the connection failed.
func (s *site) receive(address, scheme, user string, headers ...string) error {
	s.Helper()
	c, err := s.dial(scheme, user, headers...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
	defer cancel()
	session, err := c.NewSession(ctx, nil)
	if err == nil {
		_, err = session.NewReceiver(ctx, address, nil)
	}
	return err
}

// isLocal tells a local ANONYMOUS client by its right to receive from topics.
func (s *site) isLocal(scheme string, headers ...string) bool {
	s.Helper()
	err := s.receive("topic:t", scheme, "", headers...)
	if err != nil && !strings.Contains(err.Error(), "unauthorized-access") {
		s.Fatal(err)
	}
	return err == nil
}

func (s *site) wantClosed(c *amqp.Conn) {
	s.Helper()
	select {
	case <-c.Done():
	case <-time.After(20 * time.Second):
		s.Error("the connection stays open")
	}
}

func TestHTTPRequiresLoginsWhereAMQPDoes(t *testing.T) {
	s := newSite(t, scramOnly+withHTTP)
	for path := range strings.FieldsSeq(pagesPaths) {
		s.want(401, path)
		s.want(401, path, "Accept: text/html")
		s.want(403, path, basic("nora", "secret"))
		s.want(200, path, basic("alice", "secret"))
	}
	s.want(401, "/", basic("alice", "wrong"))
	s.want(401, "/", basic("nobody", "secret"))
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		s.want(200, path)
	}
	if s.receive("a", "http", "") == nil {
		t.Error("ANONYMOUS gets in at /amqp")
	}
	if err := s.receive("a", "http", "alice"); err != nil {
		t.Error(err)
	}
	if err := users.Remove(s.path("users.yaml"), "alice"); err != nil {
		t.Fatal(err)
	}
	s.reload(scramOnly + withHTTP)
	s.want(401, "/", basic("alice", "secret"))
}

func TestAReloadChangesTheHTTPPolicy(t *testing.T) {
	const base = openToAll
	s := newSite(t, base+openHTTP)
	s.want(200, "/", basic("a proxy's own", "login"))
	anonymous, err := s.dial("http", "")
	if err != nil {
		t.Fatal(err)
	}
	s.reload(base + "http: {listen: '127.0.0.1:0', sasl: [SCRAM-SHA-256], metrics: login, hosts: [other.example]}")
	s.wantClosed(anonymous)
	s.want(401, "/", otherHost)
	s.want(401, "/metrics")
	s.want(403, "/metrics", basic("nora", "secret"))
	s.want(200, "/metrics", basic("alice", "secret"))
	s.want(200, "/healthz")
	if !s.isLocal("ws") || strings.Contains(s.log.String(), "need a restart") {
		t.Errorf("the ws listener changed too, or a restart is asked for:\n%s", s.log)
	}
}

func TestHTTPAndAMQPShareTheCountOfFailedLogins(t *testing.T) {
	s := newSite(t, scramOnly+withHTTP)
	for range 5 {
		s.want(401, "/", basic("alice", "wrong"))
		if _, err := s.dial("http", "nobody"); err == nil {
			t.Fatal("an unknown user gets in")
		}
	}
	// The address is slowed down now: a queue of attempts forms, and those beyond it are turned away.
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	r, _ := http.NewRequestWithContext(ended, "GET", "/", nil)
	r.RemoteAddr = "127.0.0.1:9"
	r.SetBasicAuth("alice", "secret")
	for range 1000 {
		if _, err := s.app.node.Authenticate(r); err != nil && strings.Contains(err.Error(), "too many") {
			r.RemoteAddr = "192.0.2.1:9"
			if _, err := s.app.node.Authenticate(r); err != nil {
				t.Errorf("another address: %v", err)
			}
			return
		}
	}
	t.Error("ten failures slow nobody down")
}

func TestACertificateOpensThePages(t *testing.T) {
	t.Parallel()
	d, ca := newTableDir(t), newAuthority(t)
	cert, key := ca.issue("router")
	d.keep("tls.crt", cert)
	d.keep("tls.key", key)
	d.keep("ca.crt", ca.pem)
	s := d.open("users: users.yaml\nhttp: {listen: '127.0.0.1:0', sasl: [EXTERNAL], tls: {cert: tls.crt, key: tls.key, clientCA: ca.crt}}")
	for user, want := range map[string]int{"alice": 200, "nora": 403, "nobody": 401} {
		pair, err := tls.X509KeyPair(ca.issue(user))
		if err != nil {
			t.Fatal(err)
		}
		config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
		config.RootCAs.AddCert(ca.cert)
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		w, err := client.Get("https://alice:secret@" + s.at["https"]) // the password does not count here
		if err != nil {
			t.Fatal(err)
		}
		w.Body.Close()
		if w.StatusCode != want {
			t.Errorf("%s: got %d, want %d", user, w.StatusCode, want)
		}
	}
}

func TestClientsOfAProxyAreNotLocal(t *testing.T) {
	s := newSite(t, openToAll+openHTTP)
	for _, scheme := range []string{"http", "ws"} {
		if !s.isLocal(scheme) || s.isLocal(scheme, proxied) {
			t.Errorf("%s: a client is not local exactly without a proxy", scheme)
		}
		if s.receive("a", scheme, "alice") != nil || s.receive("a", scheme, "alice", proxied) == nil {
			t.Errorf("%s: PLAIN without TLS is not offered exactly to local clients", scheme)
		}
	}
	for _, path := range []string{"/router/manager", "/router/link"} {
		s.want(101, path, asUpgrade)
		s.want(401, path, asUpgrade, proxied)
	}
	s.want(200, "/admin/broker_config", basic("boss", ""))
	s.want(403, "/admin/broker_config", basic("boss", ""), "X-Real-IP: 192.0.2.1")
}

func TestWithoutTrustInLoopbackNobodyIsLocal(t *testing.T) {
	s := newSite(t, everyPort+withHTTP)
	_, component := s.request("http", "/router/manager", asUpgrade)
	s.eventually("the component is closed", func() bool { // it may register just behind a reload
		s.reload(everyPort + withHTTP + "trustLoopback: false")
		component.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		_, err := component.Read(make([]byte, 1))
		var timeout net.Error
		return err != nil && !errors.As(err, &timeout)
	})
	for _, scheme := range []string{"amqp", "ws", "http"} {
		if s.isLocal(scheme) {
			t.Errorf("%s: the client is local", scheme)
		}
	}
	s.want(401, "/router/manager", asUpgrade)
	s.want(403, "/admin/broker_config", basic("boss", ""))
}

func TestTheGatewayRefusesForeignPages(t *testing.T) {
	s := newSite(t, everyPort+"http: {listen: '127.0.0.1:0', origins: ['https://app.example']}")
	for _, header := range []string{"Origin: https://other.example", "Sec-Fetch-Site: cross-site"} {
		for _, target := range []string{"POST /topic", "POST /", "/version"} {
			if body := s.want(403, target, header); !strings.Contains(body, "http.origins") {
				t.Errorf("%s: %s", target, body)
			}
		}
	}
	for target, status := range map[string]int{"POST /topic": 200, "/version": 200, "OPTIONS /topic": 204} {
		w, _ := s.request("http", target, "Origin: https://app.example", "Sec-Fetch-Site: cross-site", "Access-Control-Request-Method: POST")
		if got := w.Header.Get("Access-Control-Allow-Origin"); w.StatusCode != status || got != "https://app.example" {
			t.Errorf("%s: got %d for %q", target, w.StatusCode, got)
		}
	}
}

func TestAnUnknownHostIsRefused(t *testing.T) {
	s := newSite(t, everyPort+"http: {listen: '127.0.0.1:0', hosts: [router.example]}")
	for path := range strings.FieldsSeq(pagesPaths + " /amqp /router/manager /router/link /api/d/relay/connect /version /no/such/page") {
		if body := s.want(403, path, otherHost); !strings.Contains(body, "http.hosts") {
			t.Errorf("%s: %s", path, body)
		}
	}
	s.want(403, "POST /metrics", otherHost) // this would publish to a topic
	for _, scheme := range []string{"ws", "rembus+ws"} {
		for host, want := range map[string]int{otherHost: 403, "Host: router.example:80": 101} {
			if w, _ := s.request(scheme, "/", host, asUpgrade); w.StatusCode != want {
				t.Errorf("%s, %s: got %d", scheme, host, w.StatusCode)
			}
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		s.want(200, path, otherHost)
	}
	for _, host := range []string{"localhost:1", "[::1]:1", "192.0.2.1", "Router.Example:1"} {
		s.want(200, "/", "Host: "+host)
	}
}

func TestCredentialsExemptFromTheHostCheck(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	d.write("tokens.yaml", "[{token: event-secret, name: e}]")
	d.write("keys.json", `{"keys": {"a": {"token": "relay-secret", "domain": "d", "relay": true, "P": ["*"], "S": []}}}`)
	d.write("sensor", "mesh-secret\n")
	s := d.open(everyPort + "users: users.yaml\nevents: {tokens: tokens.yaml}\nrelay: {keys: keys.json}\nmesh: {keys: ., authenticated: false}\n" +
		"http: {listen: '127.0.0.1:0', sasl: [PLAIN, ANONYMOUS], allowInsecurePlain: true}")
	s.want(200, "/", otherHost, basic("alice", "secret"))
	s.want(403, "/", otherHost, basic("alice", "wrong"))
	s.want(101, "/router/manager?token=event-secret", otherHost, asUpgrade)
	s.want(403, "/router/manager?token=wrong", otherHost, asUpgrade)
	s.want(101, "/api/d/relay/connect?token=relay-secret", otherHost, asUpgrade)
	s.want(403, "/api/d/relay/connect?token=wrong", otherHost, asUpgrade)
	s.want(200, "POST /topic", otherHost, basic("sensor", "mesh-secret"))
	s.want(403, "POST /topic", otherHost, basic("unproven", ""))
	if err := s.receive("a", "http", "alice", otherHost); err != nil {
		t.Error(err)
	}
	if err := s.receive("a", "http", "", otherHost); err == nil || !strings.Contains(err.Error(), "http.hosts") {
		t.Errorf("ANONYMOUS: %v", err)
	}
}

func TestWarningsOfOpenPorts(t *testing.T) {
	const scram = "{url: 'amqp://0.0.0.0:1', sasl: [SCRAM-SHA-256]}"
	for config, want := range map[string][]string{
		everyPort + withHTTP:                        nil,
		"listeners: [{url: 'amqp://0.0.0.0:1'}]":    {"amqp://0.0.0.0:1 can send to and receive"},
		"listeners: [{url: 'rembus+tcp://[::]:1'}]": {"mesh.authenticated"},
		everyPort + "http: {listen: ':1'}":          {"see routes and clients"},
		scramOnly + withHTTP:                        nil,
		openToAll + openHTTP:                        nil,
		"users: u\nlisteners: [" + scram + ", {url: 'amqp://localhost', sasl: [ANONYMOUS]}]\n" + openHTTP: {"events.tokens"},
		"users: u\nlisteners: [" + scram + ", {url: 'amqp://localhost', sasl: [ANONYMOUS]}]\n" + withHTTP: nil,

		"anonymousRole: operator\nlisteners: [{url: 'ws://router.example:1'}]":                               {"change the routing table"},
		scramOnly + "events: {tokens: t}\nhttp: {listen: ':1'}":                                              {"unencrypted"},
		scramOnly + "events: {tokens: t}\nhttp: {listen: 'localhost:1', sasl: [ANONYMOUS]}":                  {"http.sasl"},
		"users: u\nlisteners: [" + scram + ", {url: 'rembus+ws://localhost'}]":                               nil,
		"users: u\nlisteners: [" + scram + ", {url: 'rembus+ws://localhost'}]\nmesh: {authenticated: false}": {"mesh.authenticated"},
	} {
		c, err := parseConfig([]byte(config))
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		(&App{config: c, log: slog.New(slog.NewTextHandler(&log, nil))}).warnOfExposures()
		if strings.Count(log.String(), "\n") != len(want) || len(want) > 0 && !strings.Contains(log.String(), want[0]) {
			t.Errorf("%s\ngot  %swant %q", config, &log, want)
		}
	}
}

func TestWarningsOfHomes(t *testing.T) {
	const home, plain = "{url: 'amqp://localhost:1', home: MAIN, send: [a]}", "{url: 'amqp://localhost:2'}"
	for config, want := range map[string]string{
		"listeners: [" + home + ", " + plain + "]":                               "",
		"listeners: [" + home + "]\nhttp: {listen: 'localhost:3'}":               "",
		"listeners: [" + home + ", {url: 'rembus+tcp://localhost'}]":             "routectl cannot reach",
		"listeners: [{url: 'amqp://[::]:1', home: M, send: [a]}, " + plain + "]": "if it admits anybody",
	} {
		c, err := parseConfig([]byte(config))
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		Warn(c, slog.New(slog.NewTextHandler(&log, nil)))
		if (log.Len() == 0) != (want == "") || !strings.Contains(log.String(), want) {
			t.Errorf("%s\ngot  %swant %q", config, &log, want)
		}
	}
}

func TestBadAccessSettings(t *testing.T) {
	for config, want := range map[string]string{
		"http: {sasl: [SCRAM-SHA-256]}":                       "http.sasl[0]: SCRAM-SHA-256 needs users",
		"http: {sasl: [BASIC]}":                               "http.sasl[0]: no mechanism",
		"http: {sasl: [EXTERNAL]}":                            "clientCA",
		"http: {metrics: closed}":                             "write open or login",
		"http: {metrics: login}":                              "login needs users",
		"http: {hosts: ['https://a.example']}":                "http.hosts[0]",
		"http: {hosts: [a.example, 'a.example:80']}":          "http.hosts[1]",
		"users: u\nhttp: {metrics: login, sasl: [ANONYMOUS]}": "nobody could log in",
		"users: u\nhttp: {listen: ':1', sasl: [PLAIN]}":       "allowInsecurePlain",

		"users: u\ntrustLoopback: false\nlisteners: [{url: 'amqp://localhost', sasl: [PLAIN]}]": "allowInsecurePlain",
	} {
		c, err := parseConfig([]byte(config))
		if err == nil {
			_, err = c.validate()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", config, err, want)
		}
	}
}

func TestAListenerTurnsTheWaitForARouteOff(t *testing.T) {
	s := newSite(t, "listeners: [{url: 'amqp://127.0.0.1:0', routeWait: 0s}]\nlimits: {routeWait: 1h}\n")
	c, err := s.dial("amqp", "")
	if err != nil {
		t.Fatal(err)
	}
	session, err := c.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := session.NewSender(t.Context(), "logs", nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := sender.Send(ctx, amqp.NewMessage([]byte("x")), nil); err == nil || !strings.Contains(err.Error(), "amqp:not-found") {
		t.Errorf("got %v, want amqp:not-found", err)
	}
}

func TestRejectFailuresAppliesToItsListenerAndFollowsAReload(t *testing.T) {
	const listeners = "listeners: [{url: 'amqp://127.0.0.1:0', rejectFailures: true}]\n"
	s := newSite(t, listeners+"http: {listen: '127.0.0.1:0', rejectFailures: false}\n")
	senders := map[string]*amqp.Sender{}
	for _, scheme := range []string{"amqp", "http"} {
		c, err := s.dial(scheme, "")
		if err != nil {
			t.Fatal(err)
		}
		session, err := c.NewSession(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		declining := &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}, Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("n = 1")}}
		if _, err = session.NewReceiver(t.Context(), "work", declining); err != nil {
			t.Fatal(err)
		}
		if senders[scheme], err = session.NewSender(t.Context(), "work", nil); err != nil {
			t.Fatal(err)
		}
	}
	check := func(scheme string, wantError bool) {
		t.Helper()
		err := senders[scheme].Send(t.Context(), amqp.NewMessage([]byte("x")), nil)
		if (err != nil) != wantError || err != nil && !strings.Contains(err.Error(), "fingerpost:released") {
			t.Errorf("%s: got %v, want a rejection: %v", scheme, err, wantError)
		}
	}
	check("amqp", true)
	check("http", false)
	s.reload(listeners + "http: {listen: '127.0.0.1:0'}\n")
	check("http", true)
}
