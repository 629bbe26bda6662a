package interop

import (
	"context"
	"crypto/tls"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestForeignClientsLogInOverTLS(t *testing.T) {
	f := newFortress(t, "PLAIN, EXTERNAL, SCRAM-SHA-256", "")
	for _, kind := range []string{rhea, proton} {
		t.Run(kind+" by PLAIN", func(t *testing.T) {
			wait := receiveBy(t, kind, f.at("alice"), "orders", 3)
			b := batchOf{address: "orders", to: "orders", id: kind, count: 3, sizes: []int{10, 100_000}}
			wantAllOutcomes(t, kind, sendBy(t, kind, f.at("alice"), b), "accepted")
			sameMessages(t, kind, wait(), b.want())
			refusedSend(t, kind, f.at("alice"), "other", "amqp:unauthorized-access")
			refusedLogin(t, kind, strings.Replace(f.at("alice"), "s3cret", "guess", 1))
			refusedLogin(t, kind, f.at("mallory"))
		})
		t.Run(kind+" by EXTERNAL", func(t *testing.T) {
			f.as(t, "carol")
			wait := receiveBy(t, kind, f.at(""), "news", 1)
			b := batchOf{address: "news", to: "news", id: kind, count: 1, sizes: []int{10}}
			wantAllOutcomes(t, kind, sendBy(t, kind, f.at(""), b), "accepted")
			sameMessages(t, kind, wait(), b.want())
			f.as(t, "mallory") // signed by the same authority, and no user
			refusedLogin(t, kind, f.at(""))
		})
	}
}

// refusedSend attaches a sender that is refused.
func refusedSend(t testing.TB, kind, url, address, condition string) {
	t.Helper()
	p := client(t, kind, "send", "--url", url, "--address", address, "--to", address, "--count", "1")
	if e := p.expect("error"); e.text("condition") != condition {
		t.Errorf("%s to %s: got %v, want %s", kind, address, e, condition)
	}
	p.wait()
}

// refusedLogin connects in vain.
func refusedLogin(t testing.TB, kind, url string) {
	t.Helper()
	p := client(t, kind, "send", "--url", url, "--address", "orders", "--to", "orders", "--count", "1")
	p.expect("error")
	p.wait()
}

func TestGoClientsLogInOverTLS(t *testing.T) {
	f := newFortress(t, "PLAIN, EXTERNAL", "")
	f.write(t, "password", []byte("s3cret\n"))
	carol, err := tls.LoadX509KeyPair(f.path("carol.crt"), f.path("carol.key"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		sasl amqp.SASLType
		cert []tls.Certificate
		ok   bool
	}{
		{"PLAIN", amqp.SASLTypePlain("alice", "s3cret"), nil, true},
		{"a wrong password", amqp.SASLTypePlain("alice", "guess"), nil, false},
		{"EXTERNAL", amqp.SASLTypeExternal(""), []tls.Certificate{carol}, true},
		{"EXTERNAL for another", amqp.SASLTypeExternal("alice"), []tls.Certificate{carol}, false},
		{"EXTERNAL without a certificate", amqp.SASLTypeExternal(""), nil, false},
		{"ANONYMOUS", amqp.SASLTypeAnonymous(), nil, false},
	} {
		conn, err := amqp.Dial(within(t), f.at(""), &amqp.ConnOptions{SASLType: c.sasl, TLSConfig: &tls.Config{RootCAs: f.ca.Pool, Certificates: c.cert}})
		if (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
		if err == nil {
			conn.Close()
		}
	}
	old := &tls.Config{RootCAs: f.ca.Pool, MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}
	if _, err := amqp.Dial(within(t), f.at(""), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("alice", "s3cret"), TLSConfig: old}); err == nil {
		t.Error("TLS 1.1 is taken")
	}
	for _, c := range []struct {
		args   string
		status int
	}{
		{"--user alice --password-file password --ca ca.crt list", 0},
		{"--user alice --password-file password list", 3}, // the authority is not the system's
		{"--user alice --password-file ca.crt --ca ca.crt list", 3},
		{"--cert carol.crt --key carol.key --ca ca.crt send news hello --settled", 0},
		{"--cert carol.crt --key carol.key --ca ca.crt list", 1}, // no role
	} {
		args := []string{"--url", f.at("")}
		for a := range strings.FieldsSeq(c.args) {
			if _, err := os.Stat(f.path(a)); err == nil {
				a = f.path(a)
			}
			args = append(args, a)
		}
		p := start(t, "routectl", routectlProgram, args...)
		if status := p.wait(); status != c.status {
			t.Errorf("routectl %s: exit status %d, want %d\n%s", c.args, status, c.status, p.log)
		}
	}
}

// A router dials another by TLS, and logs in by SCRAM, as its configuration says; and the library does.
func TestRoutersAndTheLibraryLogInOverTLS(t *testing.T) {
	last := newFortress(t, "SCRAM-SHA-512, EXTERNAL", "")
	last.write(t, "password", []byte("s3cret\n"))
	last.write(t, "t.routes", []byte("BY-PASSWORD --> amqps://"+last.addr+"/orders\nBY-CERTIFICATE --> amqps://localhost:"+portOf(last.addr)+"/news\n"))
	last.write(t, "first.yaml", []byte("tables: [t.routes]\nlisteners: [{url: \"amqp://127.0.0.1:0\"}]\nhops:\n"+
		"  - {url: \"amqps://127.0.0.1:1\", user: x, passwordFile: password, ca: ca.crt}\n"+
		"  - {url: \"amqps://"+last.addr+"\", user: alice, passwordFile: password, ca: ca.crt}\n"+
		"  - {url: \"amqps://localhost:"+portOf(last.addr)+"\", cert: carol.crt, key: carol.key, ca: ca.crt}\n"))
	p := start(t, "first router", routerProgram, "--config", last.path("first.yaml"))
	addr, _ := strings.CutPrefix(p.line(), "ready amqp://")

	pair, err := tls.LoadX509KeyPair(last.path("carol.crt"), last.path("carol.key"))
	if err != nil {
		t.Fatal(err)
	}
	inbox := func(user string, o messenger.Options, address string) *messenger.Messenger {
		t.Helper()
		m, err := messenger.New(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			defer cancel()
			m.Close(ctx)
		})
		if _, err := m.Subscribe(within(t), user+last.addr+"/"+address, nil); err != nil {
			t.Fatalf("subscribe to %s: %v", address, err)
		}
		return m
	}
	orders := inbox("amqps://"+url.UserPassword("alice", "s3cret").String()+"@", messenger.Options{TLS: &tls.Config{RootCAs: last.ca.Pool}}, "orders")
	news := inbox("amqps://", messenger.Options{TLS: &tls.Config{RootCAs: last.ca.Pool, Certificates: []tls.Certificate{pair}}}, "news")
	for i, c := range []struct {
		name string
		to   *messenger.Messenger
	}{{"BY-PASSWORD", orders}, {"BY-CERTIFICATE", news}} {
		sender, err := dialGo(t, "amqp://"+addr).NewSender(within(t), c.name, nil)
		if err != nil {
			t.Fatal(err)
		}
		sent := make(chan string, 1)
		go func() { sent <- sendOne(t, sender, amqp.NewMessage([]byte{byte(i)})) }()
		d, err := c.to.Get(within(t))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if err := d.Accept(); err != nil {
			t.Fatal(err)
		}
		if got := <-sent; got != "accepted" {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}
