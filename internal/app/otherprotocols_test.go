package app

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	amqp091       = "AMQP\x00\x00\x09\x01"
	relayingToAll = "listeners: [{url: 'amqp://127.0.0.1:0', home: MAIN, otherProtocols: home}]\n" + withHTTP
)

// serveTCP serves each connection of a new port until the test ends, and returns its address.
func serveTCP(t *testing.T, serve func(net.Conn)) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go func() { serve(nc); nc.Close() }()
		}
	}()
	return ln.Addr().String()
}

// echoBroker returns the URL of a broker that repeats what it gets, and says its name after the client's end.
func echoBroker(t *testing.T, name string) string {
	return "amqp://" + serveTCP(t, func(nc net.Conn) { echo(nc, name) })
}

func echo(nc net.Conn, name string) {
	io.Copy(nc, nc)
	io.WriteString(nc, name)
}

// clientHops returns the key hops, with login: client for each URL.
func clientHops(urls ...string) string {
	text := "hops:\n"
	for _, url := range urls {
		text += fmt.Sprintf("  - {url: '%s', login: client}\n", url)
	}
	return text
}

func (s *site) addHome(url string, options ...routetable.Column) {
	s.Helper()
	if _, err := s.app.table.Add("MAIN", url, append(options, routetable.WithMode(routetable.ModeLink))...); err != nil {
		s.Fatal(err)
	}
}

// say sends a text and a half-close, and returns all that comes back.
func say(nc net.Conn, text string) string {
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	go func() {
		io.WriteString(nc, text)
		nc.(interface{ CloseWrite() error }).CloseWrite()
	}()
	got, _ := io.ReadAll(nc)
	return string(got)
}

func (s *site) wantAnswer(nc net.Conn, text, want string) {
	s.Helper()
	if got := say(nc, text); got != want {
		s.Errorf("%.40q got the answer %.40q, want %.40q\n%s", text, got, want, s.log)
	}
}

// openOther returns a connection that has been relayed to an echoBroker.
func (s *site) openOther() net.Conn {
	s.Helper()
	nc := s.via("amqp", "")
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	io.WriteString(nc, "x")
	if _, err := nc.Read(make([]byte, 1)); err != nil {
		s.Fatalf("%v\n%s", err, s.log)
	}
	return nc
}

func (s *site) wantEnded(nc net.Conn) {
	s.Helper()
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadAll(nc); err != nil && err.(net.Error).Timeout() {
		s.Error("the connection stays open")
	}
}

func (s *site) awaitLog(text string) {
	s.Helper()
	s.eventually("the log has "+text, func() bool { return strings.Contains(s.log.String(), text) })
}

func TestOtherProtocolsReachTheHomeByteForByte(t *testing.T) {
	broker := echoBroker(t, "!")
	s := newSite(t, relayingToAll+clientHops(broker))
	s.addHome(broker)
	large := make([]byte, 4<<20)
	rand.Read(large)
	for _, text := range []string{amqp091, "\x10", "AMQP", "CONNECT\n\n\x00", amqp091 + string(large)} {
		s.wantAnswer(s.via("amqp", ""), text, text+"!")
	}
	s.wantAnswer(s.via("amqp", ""), "", "")
	if got := say(s.via("amqp", "192.0.2.7"), amqp091); !strings.HasPrefix(got, "AMQP\x03\x01") {
		t.Errorf("a PROXY header of a stranger got the answer %q", got)
	}
}

func TestAMQPIsStillServedBesideOtherProtocols(t *testing.T) {
	broker := "amqp://" + newTableDir(t).open("listeners: [{url: 'amqp://127.0.0.1:0'}]").at["amqp"]
	s := newSite(t, relayingToAll+clientHops(broker))
	s.addHome(broker)
	if err := s.receive("orders", "amqp", ""); err != nil {
		t.Fatal(err)
	}
	if all := s.app.node.Connections(); len(all) != 1 || all[0].PassedLinks != 1 {
		t.Errorf("got %+v, want one client with a passed link", all)
	}
}

func TestOtherProtocolsAreListedLimitedAndClosed(t *testing.T) {
	broker := echoBroker(t, "!")
	s := newSite(t, relayingToAll+clientHops(broker)+"limits: {connectionsPerHost: 2}\n")
	s.addHome(broker)
	first, second := s.openOther(), s.openOther()
	for target, want := range map[string]string{
		"/metrics":            `fingerpost_open_connections{class="other-protocol"} 2`,
		"/api/v1/connections": `"class":"other-protocol","container":"","hop":"` + broker + `"`,
		"/api/v1/hops":        `"passedConnections":2`,
	} {
		if got := s.want(200, target); !strings.Contains(got, want) {
			t.Errorf("%s: %s is not in %.2000s", target, want, got)
		}
	}
	s.wantAnswer(s.via("amqp", ""), amqp091, "")
	if _, err := s.dial("amqp", ""); err == nil {
		t.Error("an AMQP client got in beyond the limit")
	}

	s.want(204, fmt.Sprint("DELETE /api/v1/connections/", s.app.node.Connections()[0].ID), "Content-Type: application/json")
	s.wantEnded(first)
	s.eventually("room for another", func() bool { return say(s.via("amqp", ""), "x") == "x!" })
	s.app.node.Stop(t.Context())
	s.wantEnded(second)
}

func TestOtherProtocolsStayWhileNewOnesFollowTheHome(t *testing.T) {
	old, next, closed := echoBroker(t, "old"), echoBroker(t, "next"), echoBroker(t, "closed")
	s := newSite(t, relayingToAll+clientHops(old, next))
	s.wantAnswer(s.via("amqp", ""), "x", "")
	s.awaitLog("has no link route")
	s.addHome(old)
	early := s.openOther()

	const lacksLogin = " lacks login: client"
	replace := func(query, url string) string {
		r, _ := http.NewRequest("PUT", "http://"+s.at["http"]+"/api/v1/table"+query, strings.NewReader("MAIN --> "+url+" ; mode=link\n"))
		r.Header.Set("Content-Type", "text/vnd.fingerpost.routes")
		r.Close = true
		w, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Body.Close()
		body, _ := io.ReadAll(w.Body)
		return string(body)
	}
	for _, query := range []string{"?dryRun=true", ""} {
		if got := replace(query, closed); !strings.Contains(got, closed+lacksLogin) {
			t.Errorf("the edit%s does not warn: %s", query, got)
		}
	}
	s.awaitLog("the home MAIN: the hop " + closed + lacksLogin)
	s.wantAnswer(s.via("amqp", ""), "x", "")

	replace("", next)
	s.wantAnswer(s.via("amqp", ""), "x", "xnext")
	s.reload(relayingToAll + clientHops(old))
	s.awaitLog("the home MAIN: the hop " + next + lacksLogin)
	s.wantAnswer(s.via("amqp", ""), "x", "")
	s.wantAnswer(early, "x", "xold")
	if want := "fingerpost_other_protocols_refused_total 3"; !strings.Contains(s.want(200, "/metrics"), want) {
		t.Errorf("the metrics lack %s", want)
	}
}

func TestOtherProtocolsAreDialledAsTheHopSays(t *testing.T) {
	broker, down := echoBroker(t, "!"), "amqp://"+ports.Reserve(t)
	proxy := serveTCP(t, func(nc net.Conn) {
		if r, err := http.ReadRequest(bufio.NewReader(nc)); err == nil {
			io.WriteString(nc, "HTTP/1.1 200 OK\r\n\r\n")
			echo(nc, r.Host)
		}
	})
	for _, c := range []struct{ name, keys, want, logged string }{
		{"dial", "dial: '" + broker + "'", "x!", ""},
		{"failover", "dial: '" + down + "', failover: ['" + broker + "']", "x!", ""},
		{"a proxy", "proxy: 'http://" + proxy + "', allowInsecurePlain: true", "xbroker.invalid:5672", ""},
		{"no TLS beyond loopback", "proxy: 'http://" + proxy + "'", "", "has no TLS"},
		{"WebSocket", "dial: 'ws" + strings.TrimPrefix(broker, "amqp") + "'", "", "is dialled by WebSocket"},
		{"a broker that is down", "dial: '" + down + "'", "", "cannot be reached"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t, relayingToAll+"hops: [{url: 'amqp://broker.invalid:5672', login: client, "+c.keys+"}]")
			s.addHome("amqp://broker.invalid:5672")
			s.wantAnswer(s.via("amqp", ""), "x", c.want)
			s.awaitLog(c.logged)
		})
	}
}

func TestOtherProtocolsShareAGroupOfHomes(t *testing.T) {
	down, a, b := "amqp://"+ports.Reserve(t), echoBroker(t, "a"), echoBroker(t, "b")
	s := newSite(t, relayingToAll+clientHops(down, a, b))
	for _, url := range []string{down, a, b} {
		s.addHome(url, routetable.WithPick(routetable.PickAny))
	}
	got := map[string]int{}
	for range 8 {
		got[say(s.via("amqp", ""), "x")]++
	}
	if len(got) != 2 || got["xa"] == 0 || got["xb"] == 0 {
		t.Errorf("got the answers %v", got)
	}
}

func TestOtherProtocolsNeedTLSFromAfarAndNeverGetTheRoutersCertificate(t *testing.T) {
	t.Parallel()
	d, ca := newTableDir(t), certs.New(t)
	cert, key := ca.Issue(t, "router")
	d.keep("cert.pem", cert)
	d.keep("key.pem", key)
	d.keep("ca.pem", ca.PEM)
	secure := &tls.Config{Certificates: []tls.Certificate{ca.Pair(t, "broker")}, ClientAuth: tls.RequestClientCert}
	broker := "amqps://" + serveTCP(t, func(nc net.Conn) {
		c := tls.Server(nc, secure)
		c.Handshake()
		echo(c, fmt.Sprint(len(c.ConnectionState().PeerCertificates), " certificates"))
		c.Close()
	})
	const keys = "home: MAIN, otherProtocols: home, proxyProtocol: {from: [127.0.0.1/32]}"
	s := d.open(fmt.Sprintf(`
listeners:
  - {url: 'amqp://127.0.0.1:0', %s}
  - {url: 'amqps://127.0.0.1:0', %[1]s, tls: {cert: cert.pem, key: key.pem}}
hops: [{url: '%s', login: client, ca: ca.pem, cert: cert.pem, key: key.pem}]`, keys, broker))
	s.addHome(broker)
	s.awaitLog("relays only local clients")
	s.wantAnswer(s.via("amqp", "192.0.2.7"), amqp091, "")
	s.awaitLog("the client is not local")

	nc := tls.Client(s.via("amqps", "192.0.2.7"), &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"})
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	for range 2 { // A single byte, as of a STOMP heartbeat, must not wait for more.
		io.WriteString(nc, "x")
		if _, err := nc.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	if all := s.app.node.Connections(); len(all) != 1 || all[0].Remote != "192.0.2.7:4000" || all[0].Transport != "tls" {
		t.Errorf("got the connections %+v", all)
	}
	s.wantAnswer(nc, "y", "y0 certificates")
}

func TestALoopOfHomesEndsOtherProtocols(t *testing.T) {
	a, b := "amqp://"+ports.Reserve(t), "amqp://"+ports.Reserve(t)
	open := func(at, home string) *site {
		s := newTableDir(t).open("listeners: [{url: '" + at + "', home: MAIN, otherProtocols: home}]\n" + clientHops(home))
		s.addHome(home)
		return s
	}
	t.Parallel()
	s, other := open(a, b), open(b, a)
	nc := s.via("amqp", "")
	io.WriteString(nc, amqp091)
	s.wantEnded(nc)
	nc.Close()
	s.awaitLog("does not lead back to this listener")
	for _, n := range []*dataplane.Node{s.app.node, other.app.node} {
		s.eventually("no connection is left", func() bool { return len(n.Connections()) == 0 })
	}
}

func TestMistakesWithOtherProtocolsAreExplained(t *testing.T) {
	d, hops := newTableDir(t), clientHops("amqp://127.0.0.1:1")
	d.write("home.routes", "MAIN --> amqp://127.0.0.1:2 ; mode=link\n")
	for _, c := range []struct{ listener, rest, want string }{
		{"'amqp://127.0.0.1:0', home: MAIN, otherProtocols: MAIN", hops, `listeners[0].otherProtocols: "MAIN": write home`},
		{"'amqp://127.0.0.1:0', otherProtocols: home", hops, "set home too"},
		{"'ws://127.0.0.1:0', home: MAIN, otherProtocols: home", hops, "is for amqp:// and amqps://"},
		{"'amqp://127.0.0.1:0', home: MAIN, otherProtocols: home", "", "needs login: client"},
		{"'amqp://127.0.0.1:0', home: MAIN, otherProtocols: home", hops + "tables: [home.routes]", "amqp://127.0.0.1:2 lacks login: client"},
	} {
		var told bytes.Buffer
		config, err := d.readConfig("listeners: [{url: " + c.listener + "}]\n" + c.rest)
		if err == nil {
			err = Check(config)
		}
		if err == nil {
			Warn(config, slog.New(slog.NewTextHandler(&told, nil)))
		}
		if got := fmt.Sprint(err, told.String()); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.listener, got, c.want)
		}
	}
}
