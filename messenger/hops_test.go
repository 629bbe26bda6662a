package messenger_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/messenger"
)

var _ map[messenger.Options]bool // Options stays comparable.

func withHop(name string, hop messenger.Hop) messenger.Options {
	return messenger.Options{Hops: &messenger.Hops{By: map[string]*messenger.Hop{expand(name): &hop}}}
}

func wantErrorText(t *testing.T, err error, want string) {
	t.Helper()
	if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "secret") {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestBadHopsAreRefused(t *testing.T) {
	for want, o := range map[string]messenger.Options{
		"write the key":      withHop("amqp://u:secret@h", messenger.Hop{}),
		"has a login":        withHop("amqp://h", messenger.Hop{Dial: "ws://u:secret@h"}),
		"has a path":         withHop("amqp://h", messenger.Hop{Dial: "amqp://h/vhost"}),
		"it has no TLS":      withHop("amqps://h", messenger.Hop{Failover: []string{"amqp://other"}}),
		"no address uses it": withHop("amqp://h", messenger.Hop{TLS: &tls.Config{}}),
		"needs a User":       withHop("amqp://h", messenger.Hop{Password: "secret"}),
		"another key":        {Hops: &messenger.Hops{By: map[string]*messenger.Hop{"amqp://h": nil, "amqp://H:5672": nil}}},
	} {
		_, err := messenger.New(o)
		wantErrorText(t, err, want)
	}
}

func TestAHopHasItsOwnLoginTLSAndProxy(t *testing.T) {
	authority := certs.New(t)
	server := newMessenger(t, messenger.Options{})
	ln, err := server.Listen(within(t), "amqps://127.0.0.1:0", &messenger.ListenOptions{
		TLS:          &tls.Config{Certificates: []tls.Certificate{authority.Pair(t, "server")}},
		Authenticate: func(user, password string) bool { return user == "own" && password == "secret" },
	})
	must(t, err)
	var tunnels atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		tunnels.Add(1)
		far, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		defer far.Close()
		near, _, _ := w.(http.Hijacker).Hijack()
		defer near.Close()
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(far, near)
		io.Copy(near, far)
	}))
	defer proxy.Close()
	name := "amqps://" + ln.Addr().String()
	o := withHop(name, messenger.Hop{
		User: "own", Password: "secret", TLS: &tls.Config{RootCAs: authority.Pool}, Proxy: &url.URL{Scheme: "http", Host: proxy.Listener.Addr().String()},
	})
	o.User = "common"
	putTo(t, newMessenger(t, o), name+"/q")
	must(t, get(t, server).Accept())
	if tunnels.Load() != 1 {
		t.Error("the proxy was not used")
	}
}

// countedTokens fails once, and then gives the tokens "2", "3" and so on.
type countedTokens struct{ calls int }

func (s *countedTokens) Token() (*oauth2.Token, error) {
	s.calls++
	if s.calls == 1 {
		return nil, errors.New("the issuer is down")
	}
	return &oauth2.Token{AccessToken: fmt.Sprint(s.calls), Expiry: time.Now().Add(time.Hour)}, nil
}

func TestHops(t *testing.T) {
	inWorld(t, "a hop fails over between its addresses", func(t *testing.T, w *world) {
		m := w.messengerWith(withHop("@A", messenger.Hop{Failover: []string{expand("@B")}}), "q --> @A/q")
		subscribe(t, m, "q", nil)
		w.want("A=1", consumers)
		w.stop("A")
		wantState(t, putTo(t, m, "q"), messenger.Accepted)
		w.want("B=1", consumers)
		w.start("A")
		w.pass(20 * time.Second)
		w.brokers["B"].cut()
		w.pass(time.Second)
		w.want("A=1", consumers)
	})
	for idle, leftWithin := range map[time.Duration]time.Duration{0: 30 * time.Second, time.Second: 4 * time.Second} {
		inWorld(t, fmt.Sprint("a frozen address is left, with the idle time-out ", idle), func(t *testing.T, w *world) {
			m := w.messengerWith(withHop("@A", messenger.Hop{Failover: []string{expand("@B")}, IdleTimeout: idle}), "q --> @A/q")
			subscribe(t, m, "q", nil)
			defer w.network.Freeze(brokerAddresses["A"])()
			w.pass(leftWithin)
			if hop := m.Hops()[0]; hop.Address != brokerAddresses["B"] || hop.Subscriptions != 1 {
				t.Errorf("got %+v", hop)
			}
		})
	}
	inWorld(t, "a refused token is replaced", func(t *testing.T, w *world) {
		w.stop("A")
		w.startAs("A", engine.Config{RequireSASL: true, Mechanisms: []engine.Mechanism{amqp.Plain(func(_, token string) bool { return token == "3" })}})
		m := w.messengerWith(withHop("@A", messenger.Hop{Tokens: messenger.OAuth2(&countedTokens{})}), "q --> @A/q")
		wantState(t, putTo(t, m, "q"), messenger.Accepted)
	})
	inWorld(t, "the log says why a login was withheld", func(t *testing.T, w *world) {
		m := w.messenger("")
		subscribe(t, m, "@A/q", nil)
		putTo(t, w.messenger("* --> @A/q"), "@B/q")
		w.stop("B")
		w.startAs("B", engine.Config{RequireSASL: true, Mechanisms: []engine.Mechanism{amqp.Plain(func(_, _ string) bool { return true })}})
		d := get(t, m)
		wantState(t, put(t, m, &messenger.Message{Address: d.Message.Address, Raw: d.Raw()}), messenger.Released)
		if n := w.log.count("name it in a route"); n != 1 {
			t.Errorf("the hint was logged %d times", n)
		}
	})
	inWorld(t, "Hops follows an outage", func(t *testing.T, w *world) {
		m := w.filled(0)
		want := func(want string) {
			t.Helper()
			hop := m.Hops()[0]
			if got := fmt.Sprint(hop.State, " ", hop.LastError != nil, hop.Connects, hop.Queued, hop.Sent, hop.Accepted, hop.Failed); got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
		want("idle false 0 0 0 0 0")
		wantState(t, putTo(t, m, "q"), messenger.Accepted)
		want("up false 1 0 1 1 0")
		w.stop("A")
		putTo(t, m, "q")
		want("down true 1 1 1 1 0")
		w.pass(60 * time.Second)
		want("down true 1 0 1 1 1")
		w.start("A")
		wantState(t, putTo(t, m, "q"), messenger.Accepted)
		want("up true 2 0 2 2 1")
	})
}

func TestZerosAndRareFieldsArrive(t *testing.T) {
	m := newMessenger(t, messenger.Options{})
	sent := messenger.Message{
		Address: listen(t, m), Value: "x", ContentEncoding: "gzip", UserID: "ann", ReplyToGroupID: "g",
		AbsoluteExpiry: messenger.Timestamp(5e12).Time(), HasPriority: true, HasGroupSequence: true,
	}
	put(t, m, &sent)
	d := get(t, m)
	sent.UserID = ""
	if !reflect.DeepEqual(*d.Message, sent) || d.UserID() != "ann" {
		t.Errorf("got %+v from %q", d.Message, d.UserID())
	}
}
