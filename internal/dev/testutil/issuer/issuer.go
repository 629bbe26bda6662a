package issuer

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// The paths that an Issuer serves.
const (
	DiscoveryPath = "/.well-known/openid-configuration"
	JWKSPath      = "/jwks"
	TokenPath     = "/token"
)

// Claims is the payload of a token.
type Claims = map[string]any

// Client is a client of the token endpoint, and describes the claims of its tokens. Their sub claim
// is the client's id.
type Client struct {
	Secret   string
	Audience string
	Scopes   []string      // if nil, the scopes that the request asks for
	Lifetime time.Duration // 0 is an hour
}

// Issuer serves a discovery document, its keys, and tokens by the client credentials grant. Its methods may be
// called from any goroutine.
type Issuer struct {
	URL string // the value of the claim iss

	test testing.TB

	mu       sync.Mutex        // guards what follows
	keys     []jose.JSONWebKey // the last key signs
	keysMade int
	clients  map[string]Client
	requests map[string]int // request counts, keyed by path
	isDown   bool
}

// New starts an issuer with one key and no client. It stops when the test ends.
func New(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{test: t, clients: map[string]Client{}, requests: map[string]int{}}
	i.Rotate()
	server := httptest.NewUnstartedServer(i)
	i.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return i
}

// SetClient adds or replaces a client.
func (i *Issuer) SetClient(id string, c Client) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.clients[id] = c
}

// SetDown makes the issuer answer every request with status 503, or serve again.
func (i *Issuer) SetDown(isDown bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.isDown = isDown
}

// Requests returns how many requests a path has had.
func (i *Issuer) Requests(path string) int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.requests[path]
}

// Rotate adds a key, which signs from now on. The older keys stay published.
func (i *Issuer) Rotate() {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	i.check(err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keysMade++
	i.keys = append(i.keys, jose.JSONWebKey{Key: key, KeyID: fmt.Sprint("key-", i.keysMade), Algorithm: string(jose.RS256), Use: "sig"})
}

// RetireOldKeys stops publishing all keys but the one that signs.
func (i *Issuer) RetireOldKeys() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = i.keys[len(i.keys)-1:]
}

// JWKS returns the published keys as JSON.
func (i *Issuer) JWKS() []byte {
	i.mu.Lock()
	defer i.mu.Unlock()
	var set jose.JSONWebKeySet
	for _, key := range i.keys {
		set.Keys = append(set.Keys, key.Public())
	}
	data, err := json.Marshal(set)
	i.check(err)
	return data
}

// PublicKey returns the signing key as PEM, and its id, for a server that cannot read a JWKS over
// plain HTTP.
func (i *Issuer) PublicKey() (text, id string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	key := i.keys[len(i.keys)-1].Public()
	der, err := x509.MarshalPKIXPublicKey(key.Key)
	i.check(err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), key.KeyID
}

// Claims returns the claims of a valid token, which the caller may change before it calls Sign.
func (i *Issuer) Claims(subject, audience string, lifetime time.Duration, scopes ...string) Claims {
	now := time.Now()
	return Claims{
		"iss": i.URL, "sub": subject, "aud": audience, "iat": now.Unix(), "exp": now.Add(lifetime).Unix(),
		"jti": rand.Text(), "scope": strings.Join(scopes, " "),
	}
}

// Sign returns a JWT with exactly these claims, signed with RS256.
func (i *Issuer) Sign(claims Claims) string {
	i.mu.Lock()
	key := i.keys[len(i.keys)-1]
	i.mu.Unlock()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, (&jose.SignerOptions{}).WithType("JWT"))
	i.check(err)
	payload, err := json.Marshal(claims)
	i.check(err)
	signed, err := signer.Sign(payload)
	i.check(err)
	token, err := signed.CompactSerialize()
	i.check(err)
	return token
}

// Token returns a valid token.
func (i *Issuer) Token(subject, audience string, lifetime time.Duration, scopes ...string) string {
	return i.Sign(i.Claims(subject, audience, lifetime, scopes...))
}

// ServeHTTP lets a test serve the issuer at a second address too, such as one with TLS.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	i.requests[r.URL.Path]++
	isDown := i.isDown
	i.mu.Unlock()
	switch {
	case isDown:
		reply(w, http.StatusServiceUnavailable, Claims{"error": "temporarily_unavailable"})
	case r.URL.Path == DiscoveryPath:
		reply(w, http.StatusOK, Claims{"issuer": i.URL, "jwks_uri": i.URL + JWKSPath, "token_endpoint": i.URL + TokenPath})
	case r.URL.Path == JWKSPath:
		reply(w, http.StatusOK, json.RawMessage(i.JWKS()))
	case r.URL.Path == TokenPath && r.Method == http.MethodPost:
		i.serveToken(w, r)
	default:
		http.NotFound(w, r)
	}
}

// serveToken is the client credentials grant (RFC 6749, 4.4).
func (i *Issuer) serveToken(w http.ResponseWriter, r *http.Request) {
	id := r.PostFormValue("client_id")
	secret := r.PostFormValue("client_secret")
	if user, password, ok := r.BasicAuth(); ok {
		id, _ = url.QueryUnescape(user) // A malformed value is empty, and names no client.
		secret, _ = url.QueryUnescape(password)
	}
	i.mu.Lock()
	client, known := i.clients[id]
	i.mu.Unlock()
	switch {
	case !known || client.Secret != secret:
		reply(w, http.StatusUnauthorized, Claims{"error": "invalid_client"})
	case r.PostFormValue("grant_type") != "client_credentials":
		reply(w, http.StatusBadRequest, Claims{"error": "unsupported_grant_type"})
	default:
		scopes := client.Scopes
		lifetime := cmp.Or(client.Lifetime, time.Hour)
		if scopes == nil {
			scopes = strings.Fields(r.PostFormValue("scope"))
		}
		token := i.Token(id, client.Audience, lifetime, scopes...)
		reply(w, http.StatusOK, Claims{"access_token": token, "token_type": "Bearer", "expires_in": int(lifetime.Seconds())})
	}
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // It fails only if the client has gone.
}

// check fails the test. It panics too, since t.Fatal must not be called from a handler's goroutine.
func (i *Issuer) check(err error) {
	if err != nil {
		i.test.Error("test issuer:", err)
		panic(err)
	}
}
