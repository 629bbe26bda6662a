package components

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/fingerpost/fingerpost/internal/adapter/components/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// issuer signs the tokens of service accounts.
type issuer struct {
	kid string
	key ed25519.PrivateKey
}

func newIssuer(kid string) issuer {
	return issuer{kid, ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32s", kid))}
}

func (s issuer) token(account string, expires time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode(fmt.Appendf(nil, `{"alg":"EdDSA","kid":%q}`, s.kid)) + "." +
		encode(fmt.Appendf(nil, `{"exp":%d,"kubernetes.io":{"serviceaccount":{"name":%q}}}`, expires.Unix(), account))
	return signed + "." + encode(ed25519.Sign(s.key, []byte(signed)))
}

func (s issuer) keySet(t *testing.T) *auth.KeySet {
	public := base64.RawURLEncoding.EncodeToString(s.key.Public().(ed25519.PublicKey))
	set, err := auth.ParseJWKS(fmt.Appendf(nil, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}]}`, s.kid, public))
	if err != nil {
		t.Fatal(err)
	}
	set.Namespace = "*"
	return set
}

// kubernetes is an API that knows some tokens.
func kubernetes(t *testing.T, known map[string]string) *httptest.Server {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct {
			Kind string
			Spec struct{ Token string }
		}
		if r.URL.Path != "/apis/authentication.k8s.io/v1/tokenreviews" || r.Method != "POST" || r.Header.Get("Authorization") != "Bearer own" ||
			json.NewDecoder(r.Body).Decode(&q) != nil || q.Kind != "TokenReview" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		name, ok := known[q.Spec.Token]
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"status":{"authenticated":%t,"user":{"username":%q}}}`, ok, name)
	}))
	t.Cleanup(s.Close)
	return s
}

// A component with a service account's token is judged by its claim, its signature, and Kubernetes.
func TestTokensOfServiceAccounts(t *testing.T) {
	later := time.Now().Add(time.Hour)
	local, remote := newIssuer("local"), newIssuer("remote")
	elsewhere := remote.token("hello-frontend-aaaaaaa", later)
	stolen := remote.token("hello-frontend-aaaaaaa", later.Add(time.Second))
	foreign := remote.token("hello-frontend-aaaaaaa", later.Add(2*time.Second))
	api := kubernetes(t, map[string]string{elsewhere: "system:serviceaccount:default:hello-frontend-aaaaaaa", stolen: "system:serviceaccount:default:other",
		foreign: "system:serviceaccount:elsewhere:hello-frontend-aaaaaaa"})
	own := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(own, []byte("own\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	review, err := auth.NewTokenReview(auth.TokenReviewOptions{URL: api.URL, TokenFile: own, Namespace: "default"})
	if err != nil {
		t.Fatal(err)
	}
	x := startBroker(t, Options{Verifiers: []auth.Verifier{local.keySet(t), review}})
	for _, c := range []struct {
		name, token string
		ok          bool
	}{
		{"by a key", local.token("hello-frontend-aaaaaaa", later), true},
		{"of another account", local.token("hello-backend-bbbbbbb", later), false},
		{"expired", local.token("hello-frontend-aaaaaaa", later.Add(-2*time.Hour)), false},
		{"by Kubernetes", elsewhere, true},
		{"that Kubernetes knows by another name", stolen, false},
		{"of another namespace", foreign, false},
		{"that Kubernetes does not know", remote.token("hello-frontend-aaaaaaa", later.Add(time.Minute)), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := frontend
			w.token = c.token
			s := x.begin(w)
			err := s.register(w)
			if (err == nil) != c.ok {
				t.Errorf("register: got %v, want success to be %v", err, c.ok)
			}
		})
	}
	w := httpsrv
	w.token = local.token("lab-httpsrv", later)
	x.connect(w)
}

// By TLS, a component may also show a certificate of its account.
func TestCertificatesOfComponents(t *testing.T) {
	x := startBroker(t, Options{})
	ca := newSelfSigned(t)
	s, err := x.broker.Listen("127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{ca.pair("broker")}, ClientCAs: ca.pool, ClientAuth: tls.VerifyClientCertIfGiven,
	})
	x.must(err)
	served := make(chan struct{})
	go func() { defer close(served); s.Serve() }()
	defer func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		s.Close(ctx)
		<-served
	}()
	for name, ok := range map[string]bool{"hello-frontend-aaaaaaa": true, "hello-backend-bbbbbbb": false, "": false} {
		t.Run(name, func(t *testing.T) {
			c := &tls.Config{RootCAs: ca.pool, ServerName: "127.0.0.1"}
			if name != "" {
				c.Certificates = []tls.Certificate{ca.pair(name)}
			}
			conn, err := grpc.NewClient("passthrough:///"+s.Addr().String(), grpc.WithTransportCredentials(credentials.NewTLS(c)), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(frames{})))
			x.must(err)
			defer conn.Close()
			ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(t.Context(), "app", "hello", "component", "frontend", "hash", frontend.hash, "id", "x", "platform", "lab", "type", objects.TypeKubeFox))
			defer cancel()
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{StreamName: "Subscribe", ServerStreams: true, ClientStreams: true}, "/kubefox.proto.v1.Broker/Subscribe")
			x.must(err)
			me := &standin{t: t, id: proto.Component{Type: objects.TypeKubeFox, App: "hello", Name: "frontend", Hash: frontend.hash, ID: "x"}, stream: stream, ended: make(chan struct{})}
			if err := me.register(who{}); (err == nil) != ok {
				t.Errorf("register: got %v, want success to be %v", err, ok)
			}
			cancel()
			<-me.ended
		})
	}
}

func TestTheCauseOfARefusalSaysWhatToMend(t *testing.T) {
	review, err := auth.NewTokenReview(auth.TokenReviewOptions{URL: kubernetes(t, nil).URL})
	if err != nil {
		t.Fatal(err)
	}
	x := startBroker(t, Options{Verifiers: []auth.Verifier{review}})
	for want, c := range map[string]Credentials{
		"system:auth-delegator":                 {Token: newIssuer("any").token("a", time.Time{})},
		`"alice", not "hello-frontend-aaaaaaa"`: {Certificate: &x509.Certificate{Subject: pkix.Name{CommonName: "alice"}}},
	} {
		c.Platform, c.ID = "lab", proto.Component{Type: objects.TypeKubeFox, App: "hello", Name: "frontend", Hash: frontend.hash}
		if err := x.broker.authorize(t.Context(), &c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// selfSigned signs certificates for 127.0.0.1.
type selfSigned struct {
	t    *testing.T
	pool *x509.CertPool
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newSelfSigned(t *testing.T) *selfSigned {
	a := &selfSigned{t: t, pool: x509.NewCertPool()}
	pair := a.pair("authority")
	a.cert, a.key = pair.Leaf, pair.PrivateKey.(*ecdsa.PrivateKey)
	a.pool.AddCert(a.cert)
	return a
}

func (a *selfSigned) pair(name string) tls.Certificate {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, NotBefore: time.Unix(0, 0), NotAfter: time.Now().Add(time.Hour),
		IsCA: a.cert == nil, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = form, key
	}
	der, err := x509.CreateCertificate(rand.Reader, form, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}
