package linkroute_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/routetable"
)

// certBroker asks for a certificate. It accepts each login that has the secret "s3cret".
type certBroker struct {
	version     uint16 // the highest of TLS, or 0
	isOptional  bool   // it finishes a handshake without a certificate
	isWebSocket bool
	delay       time.Duration // of a refusal

	at       *routetable.Hop
	listener *amqp.Listener

	mu          sync.Mutex
	trustsCerts bool  // it accepts any login that comes with a certificate
	refusal     error // its answer to other logins; nil is the outcome auth
	logins      []string
}

// certWorld has a home with login: client and a certificate.
type certWorld struct {
	*world
	ca  *certs.Authority
	hop *dataplane.Hop
}

const certHop = "amqps://broker:5671"

// certScene makes the brokers the addresses of the home's hop.
func certScene(t *testing.T, test func(w *certWorld), brokers ...*certBroker) {
	setUp := func(w *world, _ *dataplane.Options, home *dataplane.ListenOptions) {
		w.core = admin.New(w.table, admin.Options{})
		home.SASL = []string{"PLAIN", "XOAUTH2", "MSSBCBS", "ANONYMOUS"}
	}
	scene(t, func(plain *world) {
		go diagnosis.Register(plain.core, plain.node).Watch(plain.Context())
		w := &certWorld{world: plain, ca: certs.New(plain)}
		w.hop = &dataplane.Hop{ClientLogin: true, TLS: &tls.Config{RootCAs: w.ca.Pool, Certificates: []tls.Certificate{w.ca.Pair(w, "router")}}}
		for _, b := range brokers {
			w.serve(b, "127.0.0.1:0")
			w.hop.Failover = append(w.hop.Failover, b.at)
		}
		w.hop.Dial = w.hop.Failover[0]
		w.hop.Failover = w.hop.Failover[1:]
		w.reload()
		w.add("MAIN", certHop, asLink)
		test(w)
	}, setUp)
}

func (w *certWorld) reload() {
	w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{certHop: new(*w.hop)}})
}

func (w *certWorld) serve(b *certBroker, address string) {
	port := must(w.net.Listen(address))
	at := netip.MustParseAddrPort(port.Addr().String())
	b.at = &routetable.Hop{Scheme: "amqps", Host: at.Addr().String(), Port: at.Port()}
	o := amqp.ListenOptions{TLS: &tls.Config{
		Certificates: []tls.Certificate{w.ca.Pair(w, "broker")}, ClientCAs: w.ca.Pool, ClientAuth: tls.RequireAndVerifyClientCert, MaxVersion: b.version,
	}}
	if b.isOptional {
		o.TLS.ClientAuth = tls.VerifyClientCertIfGiven
	}
	listener := amqp.ListenOn(port, o)
	b.listener = listener
	w.Cleanup(func() { listener.Close(w.Context()) })
	newConn := func(nc net.Conn) *amqp.Conn {
		var conn *amqp.Conn
		judge := func(c amqp.Credentials) error {
			conn.Pause()
			defer conn.Lock()
			return b.judge(c, amqp.CertificateUser(nc) != "")
		}
		var config engine.Config
		for _, name := range []string{"PLAIN", "XOAUTH2", "MSSBCBS", "ANONYMOUS"} {
			m, _ := amqp.Delegated(name, judge)
			config.Mechanisms = append(config.Mechanisms, m)
		}
		conn = amqp.NewConn(nc, config, nil, func(*amqp.Conn) amqp.Owner { return amqp.IdleOwner{} })
		return conn
	}
	if !b.isWebSocket {
		go listener.Serve(newConn, nil)
		return
	}
	b.at.Scheme = "wss"
	server := &http.Server{Handler: listener.WebSocket(amqp.WebSocketOptions{}, newConn, nil), ErrorLog: log.New(io.Discard, "", 0)}
	w.Cleanup(func() { server.Close() })
	go server.Serve(tls.NewListener(port, o.TLS))
}

func (b *certBroker) address() string { return fmt.Sprintf("%s:%d", b.at.Host, b.at.Port) }

func (b *certBroker) judge(c amqp.Credentials, hasCertificate bool) error {
	login := c.Mechanism() + " " + c.User
	if strings.HasPrefix(c.User, "fingerpost-check-") {
		login = c.Mechanism() + " check"
	}
	if hasCertificate {
		login += " +cert"
	}
	b.mu.Lock()
	b.logins = append(b.logins, login)
	isTaken := c == c.WithLogin(c.User, "s3cret") || (b.trustsCerts && hasCertificate)
	refusal := b.refusal
	delay := b.delay
	b.mu.Unlock()
	if isTaken {
		return nil
	}
	time.Sleep(delay)
	if refusal != nil {
		return refusal
	}
	return amqp.LoginFailure(c.User, "wrong password")
}

func (b *certBroker) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// saw checks the logins at a broker since the last call.
func (w *certWorld) saw(b *certBroker, want ...string) {
	w.Helper()
	pass(0)
	var got []string
	b.change(func() { got, b.logins = b.logins, nil })
	w.wantEqual("the list of logins", got, want)
}

// gets checks the outcome of a login at the home, and connects the client if it is accepted.
func (w *certWorld) gets(code uint8, mechanism wire.Symbol, response string) *peer {
	w.Helper()
	p, _ := w.logInBy(w.home, mechanism, []byte(response))
	w.wantEqual("the SASL outcome", expect[*wire.SASLOutcome](p).Code, code)
	if code == wire.SASLOK {
		p.sendOpen()
		p.begin()
	}
	return p
}

const (
	alicePlain    = "\x00alice\x00s3cret"
	aliceToken    = "user=alice\x01auth=Bearer s3cret\x01\x01"
	guessedPlain  = "\x00eve\x00guess"
	checkWithCert = "PLAIN check +cert"
	aliceWithCert = "PLAIN alice +cert"
	withheld      = "hop amqps://broker certificate-withheld"
)

func eachTransport(t *testing.T, test func(*testing.T, *certBroker)) {
	t.Run("TLS 1.2", func(t *testing.T) { test(t, &certBroker{version: tls.VersionTLS12}) })
	t.Run("TLS 1.3", func(t *testing.T) { test(t, &certBroker{}) })
	t.Run("WebSocket", func(t *testing.T) { test(t, &certBroker{isWebSocket: true}) })
}

func TestABrokerThatChecksPasswordsGetsTheCertificate(t *testing.T) {
	eachTransport(t, func(t *testing.T, b *certBroker) {
		certScene(t, func(w *certWorld) {
			w.gets(wire.SASLOK, "PLAIN", alicePlain)
			w.gets(wire.SASLAuth, "PLAIN", guessedPlain)
			w.gets(wire.SASLOK, "PLAIN", "\x00\x00s3cret") // RabbitMQ's clients send a token without a name.
			w.gets(wire.SASLOK, "XOAUTH2", aliceToken)
			w.saw(b, checkWithCert, aliceWithCert, "PLAIN eve +cert", "PLAIN  +cert", "XOAUTH2 check +cert", "XOAUTH2 alice +cert")
			w.hasProblems()

			w.gets(wire.SASLAuth, "ANONYMOUS", "")
			w.gets(wire.SASLAuth, "PLAIN", "\x00alice\x00")
			w.gets(wire.SASLAuth, "XOAUTH2", "user=alice\x01auth=Bearer \x01\x01")
			w.gets(wire.SASLAuth, "MSSBCBS", "")
			w.saw(b)
			w.wantContains("the reason", w.hasProblems(withheld), "no password or token")
			w.gets(wire.SASLOK, "PLAIN", alicePlain)
			w.saw(b, aliceWithCert)
			pass(5 * time.Minute)
			w.hasProblems()
		}, b)
	})
}

func TestABrokerThatLogsInByCertificateGetsNone(t *testing.T) {
	eachTransport(t, func(t *testing.T, b *certBroker) {
		b.trustsCerts = true
		standby := &certBroker{}
		certScene(t, func(w *certWorld) {
			w.gets(wire.SASLAuth, "PLAIN", guessedPlain)
			w.wantContains("the reason", w.hasProblems(withheld), "accepts any password")
			w.gets(wire.SASLAuth, "PLAIN", alicePlain)
			w.gets(wire.SASLAuth, "ANONYMOUS", "")
			w.wantEqual("a client without SASL", w.dial(w.home).begin().closed().Condition, unauthorized)
			w.add("orders", certHop, asLink)
			w.wantEqual("a client without a home", w.dial(w.plain).begin().attach(0, sender("s", "orders")).awaitRefusal().Condition, unauthorized)
			w.saw(b, checkWithCert)
			w.saw(standby)
			w.hasProblems(withheld) // No address is down.

			w.add("audit", certHop+"/audit")
			client := w.dial(w.plain).begin()
			audit := client.attach(0, sender("s", "audit")).attached()
			expect[*wire.Flow](client)
			id := audit.say("x")
			w.saw(b, "ANONYMOUS  +cert") // A message route keeps the certificate.
			client.outcome(id)
		}, b, standby)
	})
}

func TestNoSessionWithTheCertificateIsResumedForAClient(t *testing.T) {
	eachTransport(t, func(t *testing.T, b *certBroker) {
		b.trustsCerts = true
		b.isOptional = true
		certScene(t, func(w *certWorld) {
			w.gets(wire.SASLOK, "PLAIN", alicePlain)
			w.gets(wire.SASLAuth, "PLAIN", guessedPlain)
			w.gets(wire.SASLAuth, "ANONYMOUS", "")
			w.saw(b, checkWithCert, "PLAIN alice", "PLAIN eve", "ANONYMOUS ")
			w.hasProblems(withheld)
			w.reload()
			w.hasProblems()
		}, b)
	})
}

func TestAHangUpProvesNothing(t *testing.T) {
	b := &certBroker{refusal: engine.ErrUnanswered}
	certScene(t, func(w *certWorld) {
		w.gets(wire.SASLAuth, "PLAIN", alicePlain)
		w.gets(wire.SASLAuth, "PLAIN", alicePlain)
		w.saw(b, checkWithCert)
		w.wantContains("the reason", w.hasProblems(withheld), "has not refused a wrong password")

		b.change(func() { b.refusal = nil })
		pass(5 * time.Second)
		w.gets(wire.SASLOK, "PLAIN", alicePlain)
		w.saw(b, checkWithCert, aliceWithCert)
		w.hasProblems()
	}, b)
}

func TestEachAddressIsAskedByItself(t *testing.T) {
	checking := &certBroker{}
	trusting := &certBroker{trustsCerts: true}
	certScene(t, func(w *certWorld) {
		w.hop.Spread = true
		w.reload()
		for range 2 {
			w.gets(wire.SASLOK, "PLAIN", alicePlain)
			w.gets(wire.SASLAuth, "PLAIN", alicePlain)
		}
		w.saw(checking, checkWithCert, aliceWithCert, aliceWithCert)
		w.saw(trusting, checkWithCert)
		w.wantContains("the reason", w.hasProblems(withheld), trusting.address())
	}, checking, trusting)
}

func TestABrokerThatIsDownRefusesNobody(t *testing.T) {
	live := &certBroker{}
	backup := &certBroker{isOptional: true}
	certScene(t, func(w *certWorld) {
		live.listener.Stop()
		w.gets(wire.SASLOK, "PLAIN", alicePlain)
		w.saw(backup, checkWithCert, aliceWithCert)
		backup.listener.Stop()
		client, _ := w.logIn(w.home, "alice", "s3cret")
		w.wantEqual("the answer", expect[error](client), io.EOF)
		w.dial(w.home).getsNoOpen()
	}, live, backup)
}

func TestAMoveAsksTheNewBroker(t *testing.T) {
	certScene(t, func(w *certWorld) {
		trusting := &certBroker{trustsCerts: true}
		w.serve(trusting, "127.0.0.1:0")
		url := "amqps://" + trusting.address()
		w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{certHop: w.hop, url: {ClientLogin: true, TLS: w.hop.TLS}}})
		client := w.gets(wire.SASLOK, "PLAIN", alicePlain)
		w.add("orders", url, asLink)
		w.wantEqual("the refusal", client.attach(0, sender("s", "orders")).awaitRefusal().Condition, unauthorized)
		w.saw(trusting, checkWithCert)
	}, &certBroker{})
}

func TestAChangedBrokerIsNoticed(t *testing.T) {
	for name, event := range map[string]func(*certWorld, *certBroker){
		"after a reload": func(w *certWorld, _ *certBroker) { w.reload() },
		"after a restart": func(w *certWorld, b *certBroker) {
			b.listener.Close(w.Context())
			w.serve(b, b.address())
		},
		"after a long time without clients": func(*certWorld, *certBroker) { pass(20 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			b := &certBroker{}
			certScene(t, func(w *certWorld) {
				w.gets(wire.SASLOK, "PLAIN", alicePlain)
				w.saw(b, checkWithCert, aliceWithCert)
				b.change(func() { b.trustsCerts = true })
				event(w, b)
				pass(time.Millisecond)
				w.gets(wire.SASLAuth, "PLAIN", guessedPlain)
				w.saw(b, checkWithCert)
			}, b)
		})
	}
}

func TestSilenceKeepsOnlyAnAnswerThatStillHolds(t *testing.T) {
	for name, event := range map[string]func(*certWorld, *certBroker){
		"a start":  nil,
		"a reload": func(w *certWorld, _ *certBroker) { w.reload() },
		"changed files": func(w *certWorld, _ *certBroker) {
			w.hop.TLS = &tls.Config{RootCAs: w.ca.Pool, Certificates: []tls.Certificate{w.ca.Pair(w, "router")}}
			w.reload()
		},
		"a lost broker": func(w *certWorld, b *certBroker) {
			b.listener.Close(w.Context())
			w.serve(b, b.address())
		},
		"an expired answer": func(*certWorld, *certBroker) { pass(20 * time.Minute) },
	} {
		t.Run("not after "+name, func(t *testing.T) {
			const silence = 8 * time.Second
			b := &certBroker{}
			certScene(t, func(w *certWorld) {
				if event != nil {
					w.gets(wire.SASLOK, "PLAIN", alicePlain)
				}
				b.change(func() { b.delay = silence })
				if event != nil {
					for range 2 { // The first answer would have expired by the end.
						pass(10 * time.Minute)
						w.gets(wire.SASLOK, "PLAIN", alicePlain)
						pass(silence)
						w.gets(wire.SASLOK, "PLAIN", alicePlain)
					}
					event(w, b)
					pass(time.Millisecond)
				}
				w.gets(wire.SASLAuth, "PLAIN", alicePlain)
				pass(silence)
			}, b)
		})
	}
}

func TestAnotherProtocolWithoutTheCertificateMarksNothingDown(t *testing.T) {
	certScene(t, func(w *certWorld) {
		port := must(w.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "MAIN", OtherProtocols: true}))
		client := must(w.net.Dial(w.Context(), port.String()))
		defer client.Close()
		io.WriteString(client, "CONNECT\n\n\x00")
		answer, _ := io.ReadAll(client)
		w.wantEqual("the answer", string(answer), "")
		w.hasProblems(withheld)
	}, &certBroker{version: tls.VersionTLS12})
}
