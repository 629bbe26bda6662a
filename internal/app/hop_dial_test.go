package app

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
)

// startProxy starts an HTTP proxy for the user u with the password "p w". It counts its tunnels.
func startProxy(t *testing.T) (address string, tunnels *atomic.Int32) {
	tunnels = new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("u:p w")) {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		far, err := net.Dial("tcp", r.Host)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		near, _, _ := http.NewResponseController(w).Hijack()
		tunnels.Add(1)
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { io.Copy(far, near); far.Close() }()
		io.Copy(near, far)
		near.Close()
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), tunnels
}

func TestHopsAreDialledAtAnotherURLAndThroughAProxy(t *testing.T) {
	t.Parallel()
	there, here, ca := newTableDir(t), newTableDir(t), certs.New(t)
	cert, key := ca.Issue(t, "router")
	there.keep("cert.pem", cert)
	there.keep("key.pem", key)
	there.write("t.routes", "* --> null\n")
	far := there.open(`
users: users.yaml
tables: t.routes
listeners: [{url: 'amqp://127.0.0.1:0'}, {url: 'ws://127.0.0.1:0'}]
http: {listen: '127.0.0.1:0', tls: {cert: cert.pem, key: key.pem}}`)
	proxy, tunnels := startProxy(t)
	here.keep("ca.pem", ca.PEM)
	here.write("password", "secret\n")
	here.write("proxy-password", "p w\n")
	const alice = "user: alice, password: {file: password}"
	viaProxy := "proxy: 'http://u@" + proxy + "', proxyPassword: {file: proxy-password}, "
	hops := map[string]string{
		"alice":       "dial: 'amqp://" + far.at["amqp"] + "', " + alice,
		"nora":        "dial: 'amqp://" + far.at["amqp"] + "', user: nora, password: {file: password}",
		"websocket":   "dial: 'ws://" + far.at["ws"] + "', " + alice,
		"tunnel":      "dial: 'amqp://" + far.at["amqp"] + "', " + viaProxy + alice,
		"secure":      "dial: 'wss://" + far.at["https"] + "/amqp?a=b', ca: ca.pem, " + viaProxy + alice,
		"wrong-path":  "dial: 'wss://" + far.at["https"] + "/none', ca: ca.pem, " + alice,
		"wrong-proxy": "dial: 'ws://" + far.at["ws"] + "', proxy: 'http://u:hunter2@" + proxy + "', " + alice,
	}
	config, table := "listeners: [{url: 'amqp://127.0.0.1:0'}]\ntables: t.routes\nshutdownGrace: 1ms\nhops:\n", ""
	for name, settings := range hops {
		config += fmt.Sprintf("- {url: 'amqp://%s.invalid', %s}\n", name, settings)
		table += fmt.Sprintf("%s --> amqp://%[1]s.invalid/q\npassed-%[1]s --> amqp://%[1]s.invalid/q ; mode=link\n", name)
	}
	here.write("t.routes", table)
	conn, err := amqp.Dial(t.Context(), "amqp://"+here.open(config).at["amqp"], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for name := range hops {
		addresses, isWrong := []string{name, "passed-" + name}, strings.HasPrefix(name, "wrong")
		if isWrong {
			addresses = addresses[:1]
		}
		for _, address := range addresses {
			sender, err := session.NewSender(t.Context(), address, nil)
			if err == nil && isWrong {
				go sender.Send(t.Context(), amqp.NewMessage([]byte("m")), nil) // That makes the router dial.
			} else if err == nil {
				err = sender.Send(t.Context(), amqp.NewMessage([]byte("m")), nil)
			}
			if err != nil {
				t.Errorf("%s: %v", address, err)
			}
		}
	}
	if got := tunnels.Load(); got != 4 {
		t.Errorf("the proxy has opened %d tunnels, want two for each of its hops", got)
	}
	for _, reason := range []string{"407 Proxy Authentication Required", "404"} {
		here.eventually("the log has "+reason, func() bool { return strings.Contains(here.log.String(), reason) })
	}
	if strings.Contains(here.log.String(), "hunter2") {
		t.Errorf("the log has a password:\n%s", here.log)
	}
}

func TestAReloadNamesTheConnectionsThatKeepOldHopSettings(t *testing.T) {
	t.Parallel()
	there, here := newTableDir(t), newTableDir(t)
	there.write("t.routes", "* --> null\n")
	far := there.open("tables: t.routes\nlisteners: [{url: 'amqp://127.0.0.1:0'}]")
	here.write("t.routes", "sent --> amqp://b.invalid/q\npassed --> amqp://b.invalid/q ; mode=link\n")
	config := "listeners: [{url: 'amqp://127.0.0.1:0'}]\ntables: t.routes\nshutdownGrace: 1ms\nhops: [{url: 'amqp://b.invalid', dial: 'amqp://" + far.at["amqp"] + "', %s}]"
	s := here.open(fmt.Sprintf(config, "virtualHost: one"))
	conn, err := amqp.Dial(t.Context(), "amqp://"+s.at["amqp"], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{"sent", "passed"} {
		sender, err := session.NewSender(t.Context(), address, nil)
		if err != nil || sender.Send(t.Context(), amqp.NewMessage([]byte("m")), nil) != nil {
			t.Fatalf("cannot send to %s: %v", address, err)
		}
	}
	reason := func() string { return s.app.node.Hops()[0].Reason }
	if s.reload(fmt.Sprintf(config, "virtualHost: one, idleTimeout: 9s")); reason() != "" {
		t.Errorf("after a change that leads nowhere else: %s", reason())
	}
	s.reload(fmt.Sprintf(config, "virtualHost: two"))
	all := s.app.node.Connections()
	if want := fmt.Sprintf("with each of these ids: %d %d", all[0].ID, all[1].ID); !strings.HasSuffix(reason(), want) || !strings.Contains(here.log.String(), want) {
		t.Errorf("got the reason %q, want %q there and in the log:\n%s", reason(), want, here.log)
	}
	for _, c := range all {
		s.app.node.CloseConnection(fmt.Sprint(c.ID))
	}
	here.eventually("the warning ends", func() bool { return !strings.Contains(reason(), "--close") })
}
