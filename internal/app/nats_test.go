package app

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

func TestTheServerNameSurvivesARestart(t *testing.T) {
	seen := map[string]bool{}
	for _, n := range []NATS{{Cluster: "10.0.0.1:6222"}, {Cluster: "10.0.0.2:6222"}, {Cluster: ":6222"}, {Cluster: ":6223"}, {Cluster: ":6222", ServerName: "a"}} {
		c := Config{Name: "shared", NATS: n}
		if name := c.serverName("first"); name != c.serverName("second") || seen[name] {
			t.Errorf("%+v: got %s", n, name)
		} else {
			seen[name] = true
		}
	}
	// The Raft logs in a state directory know their members by this name.
	if got := (&Config{State: "state", NATS: NATS{Cluster: ":6222"}}).serverName("id"); got != "broker-id" {
		t.Errorf("got %s, want broker-id", got)
	}
}

// natsCertificate returns the common name in the certificate of the router's NATS.
func natsCertificate(t *testing.T, a *App, pool *x509.CertPool) string {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(a.nats.URL(), "nats://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	bufio.NewReader(c).ReadString('\n') // The greeting comes before TLS.
	secured := tls.Client(c, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})
	if err := secured.Handshake(); err != nil {
		t.Fatal(err)
	}
	return secured.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// awaitStreams returns at a heartbeat of the component broker, which has then created its streams. nats-server reads its
// options without a lock when it creates one, and the race detector reports that if they are reloaded meanwhile.
func awaitStreams(t *testing.T, a *App) {
	t.Helper()
	heard := make(chan struct{})
	hear := sync.OnceFunc(func() { close(heard) })
	if _, err := a.nats.Subscribe("$KV.SERVING.>", "", func(*nats.Message) { hear() }); err != nil {
		t.Fatal(err)
	}
	select {
	case <-heard:
	case <-time.After(20 * time.Second):
		t.Fatal("the component broker sends no heartbeat")
	}
}

func TestTheCertificateOfNATSIsReadAgain(t *testing.T) {
	t.Parallel()
	d, ca := newTableDir(t), certs.New(t)
	issue := func(name string) {
		cert, key := ca.Issue(t, name)
		d.keep("nats.pem", append(cert, key...))
	}
	issue("first")
	d.write("components.yaml", "platform: lab")
	d.write("router.yaml", "listeners: [{url: 'amqp://127.0.0.1:0'}]\ncomponents: {file: components.yaml}\n"+
		"nats: {listen: '127.0.0.1:0', tls: {cert: nats.pem, key: nats.pem}}\n")
	a, _ := d.start(d.path("router.yaml"))
	awaitStreams(t, a)

	issue("reloaded")
	if err := a.Reload(); err != nil || natsCertificate(t, a, ca.Pool) != "reloaded" {
		t.Errorf("a reload does not take the certificate: %v", err)
	}
	d.keep("nats.pem", []byte("broken"))
	if err := a.Reload(); err == nil || natsCertificate(t, a, ca.Pool) != "reloaded" {
		t.Errorf("a broken certificate is not refused: %v", err)
	}
	issue("followed")
	if !poll.Until(poll.Patience, 20*time.Millisecond, func() bool { return natsCertificate(t, a, ca.Pool) == "followed" }) {
		t.Fatal("the file is not followed")
	}
}
