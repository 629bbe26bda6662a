package app

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
)

func TestMetricsGiveTheExpiryOfTheCertificatesInUse(t *testing.T) {
	t.Parallel()
	d, ca := newTableDir(t), certs.New(t)
	cert, key := ca.Issue(t, "router")
	file := d.keep("cert.pem", slices.Concat(cert, ca.PEM))
	d.keep("key.pem", key)
	s := d.open(withHTTP + strings.ReplaceAll(`
state: state
listeners: [{url: 'amqp://127.0.0.1:0'}, {url: 'amqps://127.0.0.1:0', tls: {FILES}}]
hops: [{url: 'amqp://127.0.0.1:1'}, {url: 'amqps://127.0.0.1:2', FILES}]
cluster: {name: east}
nats: {listen: '127.0.0.1:0', tls: {FILES}}
`, "FILES", "cert: cert.pem, key: key.pem"))
	pair, _, err := keyPair(file, d.path("key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	root, err := x509.ParseCertificate(pair.Certificate[1]) // It was made first, so it expires first.
	if err != nil {
		t.Fatal(err)
	}
	d.keep("cert.pem", []byte("half written"))
	s.app.secret.check()
	page := s.want(200, "/metrics")
	for _, key := range []string{"listeners[1].tls", "hops[1]", "nats.tls"} {
		if want := fmt.Sprintf("fingerpost_certificate_expiry_seconds{file=%q,key=%q} %g\n", file, key, float64(root.NotAfter.Unix())); !strings.Contains(page, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if n := strings.Count(page, "fingerpost_certificate_expiry_seconds{"); n != 3 {
		t.Errorf("got %d series, want 3", n)
	}
}
