package load

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"slices"
	"time"
)

// WriteCertificate writes a self-signed certificate for 127.0.0.1 and its key to one PEM file. It
// returns the configuration of a client that trusts only that certificate.
func WriteCertificate(path string) (*tls.Config, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	host := net.IPv4(127, 0, 0, 1)
	template := &x509.Certificate{NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{host}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, err
	}
	text := slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	client := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: host.String()}
	client.RootCAs.AppendCertsFromPEM(text)
	return client, os.WriteFile(path, text, 0o600)
}
