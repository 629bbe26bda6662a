package app

import (
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

const (
	optionalCert = "tls: {cert: cert.pem, key: key.pem, clientCA: ca.pem}"
	requiredCert = "tls: {cert: cert.pem, key: key.pem, clientCA: ca.pem, requireCert: true}"
)

// keepAuthority writes the files that optionalCert and requiredCert name.
func (d *tableDir) keepAuthority() *certs.Authority {
	ca := certs.New(d)
	cert, key := ca.Issue(d, "router")
	d.keep("cert.pem", cert)
	d.keep("key.pem", key)
	d.keep("ca.pem", ca.PEM)
	return ca
}

// passesTLS reports whether a server accepts a handshake. In TLS 1.3 only the next read shows that.
func passesTLS(address string, config *tls.Config, first string) bool {
	nc, err := tls.Dial("tcp", address, config)
	if err != nil {
		return false
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	io.WriteString(nc, first)
	nc.CloseWrite()
	_, err = nc.Read(make([]byte, 1))
	return err == nil || err == io.EOF
}

func TestRequireCertHoldsForEveryProtocolAfterAReload(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	ca := d.keepAuthority()
	broker := echoBroker(t, "!")
	config := func(files string) string {
		return fmt.Sprintf(`listeners:
  - {url: 'amqps://127.0.0.1:0', home: MAIN, otherProtocols: home, %[1]s}
  - {url: 'wss://127.0.0.1:0', %[1]s}
  - {url: 'rembus+wss://127.0.0.1:0', %[1]s}
  - {url: 'rembus+tls://127.0.0.1:0', %[1]s}
http: {listen: '127.0.0.1:0', %[1]s}
`, files) + clientHops(broker)
	}
	s := d.open(config(optionalCert))
	s.addHome(broker)
	const get = "GET / HTTP/1.0\r\n\r\n"
	check := func(who string, client *tls.Config, want bool) {
		t.Helper()
		for _, x := range [][2]string{
			{"amqps", "AMQP\x03\x01\x00\x00"}, {"amqps", amqp091}, {"wss", get}, {"rembus+wss", get}, {"rembus+tls", ""}, {"https", get},
		} {
			if got := passesTLS(s.at[x[0]], client, x[1]); got != want {
				t.Errorf("%s at %s with %q: passes the handshake: %t, want %t", who, x[0], x[1], got, want)
			}
		}
	}
	var withSessions []*tls.Config
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		client := &tls.Config{RootCAs: ca.Pool, MaxVersion: version, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		check("a client without a certificate, before the reload", client, true)
		withSessions = append(withSessions, client)
		if !passesTLS(s.at["amqps"], client, amqp091) { // The session to resume is that of the first listener.
			t.Fatal("no session")
		}
	}
	s.reload(config(requiredCert))
	for _, client := range withSessions {
		check("a client without a certificate", client, false)
	}
	check("another CA's client", &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{certs.New(t).Pair(t, "alice")}}, false)
	check("a client with a certificate", &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair(t, "alice")}}, true)
	if got := s.problemsFor(access.RoleAdmin); len(got) > 0 {
		t.Errorf("got the problems %q", got)
	}
}

func TestRequireCertAsksForThePasswordToo(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	ca := d.keepAuthority()
	broker := "amqp://" + newTableDir(t).open("users: users.yaml\nlisteners: [{url: 'amqp://127.0.0.1:0', sasl: [PLAIN]}]").at["amqp"]
	s := d.open("listeners: [{url: 'amqps://127.0.0.1:0', home: MAIN, sasl: [PLAIN], " + requiredCert + "}]\n" + clientHops(broker))
	s.addHome(broker)
	device := []tls.Certificate{ca.Pair(t, "device")}
	for _, x := range []struct {
		password string
		shown    []tls.Certificate
		want     bool
	}{{"secret", device, true}, {"wrong", device, false}, {"secret", nil, false}} {
		c, err := amqp.Dial(t.Context(), "amqps://"+s.at["amqps"], &amqp.ConnOptions{
			SASLType: amqp.SASLTypePlain("alice", x.password), TLSConfig: &tls.Config{RootCAs: ca.Pool, Certificates: x.shown},
		})
		if err == nil {
			c.Close()
		}
		if (err == nil) != x.want {
			t.Errorf("password %s and %d certificates: got %v", x.password, len(x.shown), err)
		}
	}
}

func TestRequireCertNeedsAClientCA(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	d.keepAuthority()
	const files = "tls: {cert: cert.pem, key: key.pem, requireCert: true}"
	for config, want := range map[string]string{
		"listeners: [{url: 'amqps://127.0.0.1:0', " + files + "}]":           "listeners[0].tls.requireCert: requireCert needs clientCA",
		"http: {listen: '127.0.0.1:0', " + files + "}":                       "http.tls.requireCert: requireCert needs clientCA",
		"listeners: [{url: 'amqp://127.0.0.1:0', tls: {requireCert: true}}]": "has no TLS",
	} {
		d.write("router.yaml", config)
		c, err := ReadConfig(d.path("router.yaml"))
		if err == nil {
			err = Check(c)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", config, err, want)
		}
	}
}

func TestCheckAndStatusWarnOfAnIdleClientCAAndOfNoLogin(t *testing.T) {
	const (
		noEffect = "listeners[0].tls.clientCA (no-effect)"
		noLogin  = "listeners[0].sasl (no-login)"
	)
	amqps := func(keys string) string { return "listeners: [{url: 'amqps://127.0.0.1:0', " + keys + "}]\n" }
	for _, x := range []struct{ name, config, want string }{
		{"EXTERNAL is offered by default", amqps(optionalCert), ""},
		{"sasl lacks EXTERNAL", amqps("sasl: [PLAIN], "+optionalCert) + "users: users.yaml\n", noEffect},
		{"the broker checks logins", amqps("home: PASSING, " + optionalCert), noEffect},
		{"the broker checks PLAIN", amqps("home: PASSING, sasl: [EXTERNAL, PLAIN], " + optionalCert), noEffect},
		{"the certificate is required", amqps("home: PASSING, sasl: [PLAIN], " + requiredCert), ""},
		{"the router checks logins at this home", amqps("home: OWN, sasl: [EXTERNAL], " + optionalCert), ""},
		{"EXTERNAL cannot be passed on", amqps("home: PASSING, sasl: [EXTERNAL], " + optionalCert), noLogin},
		{"SCRAM cannot be passed on", amqps("home: PASSING, sasl: [SCRAM-SHA-256], "+requiredCert) + "users: users.yaml\n", noLogin},
		{"nobody checks PLAIN", amqps("home: OWN, sasl: [PLAIN, XOAUTH2], " + requiredCert), noLogin},
		{"Rembus", "listeners: [{url: 'rembus+tls://127.0.0.1:0', " + optionalCert + "}]\n", noEffect},
		{"HTTP", amqps(optionalCert) + "http: {listen: '127.0.0.1:0', sasl: [ANONYMOUS], " + optionalCert + "}\n", "http.tls.clientCA (no-effect)"},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			d := newTableDir(t)
			d.keepAuthority()
			d.write("homes.routes", "PASSING --> amqp://127.0.0.1:1 ; mode=link\nOWN --> amqp://127.0.0.1:2 ; mode=link\n")
			s := d.open(x.config + "tables: [homes.routes]\n" + clientHops("amqp://127.0.0.1:1"))
			c, err := ReadConfig(d.path("router.yaml"))
			if err != nil {
				t.Fatal(err)
			}
			var checked journal.Journal
			Warn(c, slog.New(slog.NewTextHandler(&checked, nil)))
			got := strings.Join(s.problemsFor(access.RoleAdmin), "\n")
			if x.want == "" {
				if got != "" || checked.Has("no effect") || checked.Has("no login") {
					t.Errorf("got the problems %q, and the warnings %s", got, checked.String())
				}
				return
			}
			reason, ok := strings.CutPrefix(got, "warning configuration "+x.want+": ")
			if !ok || !checked.Has(reason) || !strings.Contains(s.log.String(), reason) {
				t.Errorf("got the problems %q, want %s, also from --check and at the start:\n%s\n%s", got, x.want, checked.String(), s.log)
			}
		})
	}
}
