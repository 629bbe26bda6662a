package app

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/messenger/component"
)

// issuer signs tokens for the component of componentsFile, by a key that is made of its number.
type issuer byte

func (i issuer) key() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i)}, ed25519.SeedSize))
}

func (i issuer) jwks() string {
	return fmt.Sprintf(`{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "%d", "x": %q}]}`, i, base64.RawURLEncoding.EncodeToString(i.key().Public().(ed25519.PublicKey)))
}

// token has audience as JSON.
func (i issuer) token(namespace, audience string) string {
	text := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"exp": 1e11, "aud": %s, "kubernetes.io": {"namespace": %q, "serviceaccount": {"name": "hello-web-aaaa"}}}`, audience, namespace)
	signed := text(fmt.Appendf(nil, `{"alg": "EdDSA", "kid": "%d"}`, i)) + "." + text(claims)
	return signed + "." + text(ed25519.Sign(i.key(), []byte(signed)))
}

// writeBroker writes the files of a router with a broker, which has these settings too, and gives the path of the configuration.
func (d *tableDir) writeBroker(settings string) string {
	d.write("components.yaml", strings.ReplaceAll(componentsFile, "'", "`"))
	d.write("router.yaml", "nats: off\nlisteners: [{url: 'amqp://127.0.0.1:0'}]\ncomponents: {file: components.yaml, grpc: '127.0.0.1:0', "+settings+"}\n")
	return d.path("router.yaml")
}

// admits tells whether the component gets in with a token.
func admits(t *testing.T, a *App, token string) bool {
	t.Helper()
	c, err := component.Connect(t.Context(), component.Options{
		Broker: a.components.grpc.Addr().String(), Platform: "lab", App: "hello", Name: "web", Hash: "aaaa", Token: token,
	})
	if err == nil {
		c.Close()
	}
	return err == nil
}

func TestAReloadTakesOtherKeysOfComponents(t *testing.T) {
	const old, next issuer = 1, 2
	d := newTableDir(t)
	d.write("keys.json", old.jwks())
	a, _ := d.start(d.writeBroker("jwks: {file: keys.json, namespace: lab}"))
	for _, file := range []string{next.jwks(), "broken"} {
		d.write("keys.json", file)
		if err := a.Reload(); (err != nil) != (file == "broken") {
			t.Errorf("%s: got %v", file, err)
		}
		for _, i := range []issuer{old, next} {
			if got := admits(t, a, i.token("lab", "null")); got != (i == next) {
				t.Errorf("%s: key %d: admitted is %v", file, i, got)
			}
		}
	}
}

func TestNamespaceAndAudienceOfSignedTokens(t *testing.T) {
	const (
		cluster issuer = 1
		narrow         = "jwks: {file: keys.json, namespace: lab, audience: router}"
		both           = "jwks: keys.json, tokenReview: {url: 'https://127.0.0.1:1', namespace: lab}"
	)
	d := newTableDir(t)
	d.write("keys.json", cluster.jwks())
	a, _ := d.start(d.writeBroker(narrow))
	for _, c := range []struct {
		settings, namespace, audience string
		want                          bool
	}{
		{narrow, "lab", `"router"`, true},
		{narrow, "lab", `["vault", {}, "router"]`, true},
		{narrow, "lab", `["vault"]`, false},
		{narrow, "lab", `null`, false},
		{narrow, "other", `"router"`, false},
		{both, "lab", `null`, true},
		{both, "other", `null`, false},
		{"jwks: keys.json", "lab", `null`, false},
		{"jwks: keys.json", "", `null`, false},
		{"jwks: {file: keys.json, namespace: '*'}", "other", `null`, true},
	} {
		d.writeBroker(c.settings)
		if err := a.Reload(); err != nil {
			t.Fatal(err)
		}
		if got := admits(t, a, cluster.token(c.namespace, c.audience)); got != c.want {
			t.Errorf("got %v for %+v", got, c)
		}
	}
}

// After a rotation the file lacks the signing key, and TokenReview must check the same audience.
func TestTokenReviewIsAskedForTheAudience(t *testing.T) {
	t.Parallel()
	const known, rotated issuer = 1, 2
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		question, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, `{"status": {"authenticated": %v, "audiences": ["fp"], "user": {"username": "system:serviceaccount:lab:hello-web-aaaa"}}}`,
			bytes.Contains(question, []byte(`"audiences":["fp"]`)))
	}))
	defer api.Close()
	for _, settings := range []string{
		"jwks: {file: keys.json, namespace: lab, audience: fp}, tokenReview: {url: %q}",
		"jwks: keys.json, tokenReview: {url: %q, namespace: lab, audience: fp}",
	} {
		d := newTableDir(t)
		d.write("keys.json", known.jwks())
		a, _ := d.start(d.writeBroker(fmt.Sprintf(settings, api.URL)))
		if !admits(t, a, rotated.token("lab", `"fp"`)) || admits(t, a, known.token("lab", `"api"`)) {
			t.Errorf("%s: the audience does not hold for both", settings)
		}
		d.writeBroker(fmt.Sprintf(strings.Replace(settings, "namespace: lab, ", "", 1), api.URL))
		if err := a.Reload(); err != nil || admits(t, a, rotated.token("lab", `"fp"`)) {
			t.Errorf("%s: without the namespace, a reviewed token is admitted, or the reload fails: %v", settings, err)
		}
	}
}
