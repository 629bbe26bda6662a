package auth

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/fingerpost/fingerpost/internal/base/jwks"
)

// secretClaims are the claims of the token in a Kubernetes Secret.
const secretClaims = `{"iss":"kubernetes/serviceaccount","kubernetes.io/serviceaccount/service-account.name":"a"}`

func TestTimesHeadersAndKeysOfTokens(t *testing.T) {
	t.Parallel()
	s, now := signers(t)[2], time.Unix(1_000_000, 0)
	p384, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keySet := func(extra map[string]any) *KeySet {
		key := map[string]any{"kty": "OKP", "crv": "Ed25519", "x": s.jwk["x"], "kid": "k"}
		maps.Copy(key, extra)
		text, _ := json.Marshal(map[string]any{"keys": []any{map[string]string{"kty": "future"}, jose.JSONWebKey{Key: &p384.PublicKey, KeyID: "p"}, key}})
		set, err := ParseJWKS(text)
		if err != nil {
			t.Fatal(err)
		}
		set.Namespace = "*"
		set.now = func() time.Time { return now }
		return set
	}
	valid := func(from, until int64) string {
		return fmt.Sprintf(`{"nbf":%d,"exp":%d,"kubernetes.io":{"serviceaccount":{"name":"a"}}}`, now.Unix()+from, now.Unix()+until)
	}
	const head = `{"alg":"EdDSA","kid":"k"}`
	for _, c := range []struct {
		name, token string
		key         map[string]any
		want        string
	}{
		{"keys of other kinds do no harm", s.compact(head, valid(0, 99)), nil, "a"},
		{"a token without kid is tried with every key", s.compact(`{"alg":"EdDSA"}`, valid(0, 99)), nil, "a"},
		{"nbf may be a minute ahead", s.compact(head, valid(60, 99)), nil, "a"},
		{"nbf may not be further ahead", s.compact(head, valid(61, 99)), nil, "refused"},
		{"exp has no leeway", s.compact(head, valid(-9, 0)), nil, "refused"},
		{"a critical extension is refused", s.compact(`{"alg":"EdDSA","kid":"k","crit":["x"],"x":1}`, valid(0, 99)), nil, "refused"},
		{"a key for signatures verifies", s.compact(head, valid(0, 99)), map[string]any{"use": "sig", "key_ops": []string{"verify"}}, "a"},
		{"a key for encryption is ignored", s.compact(head, valid(0, 99)), map[string]any{"use": "enc"}, "passed on"},
		{"a key for other operations is ignored", s.compact(head, valid(0, 99)), map[string]any{"key_ops": []string{"encrypt"}}, "passed on"},
		{"the token of a Secret is for the API server", s.compact(head, secretClaims), nil, "passed on"},
	} {
		got, err := keySet(c.key).Verify(t.Context(), c.token)
		if errors.Is(err, ErrPass) {
			got = "passed on"
		} else if err != nil {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s: got %s, %v", c.name, got, err)
		}
	}
}

func TestAnswersOfTokenReview(t *testing.T) {
	t.Parallel()
	token := (&signer{sign: func(b []byte) []byte { return b }}).compact(`{"alg":"RS256"}`, secretClaims)
	const account = "system:serviceaccount:lab:a"
	for _, c := range []struct {
		name, audience, tokenIsFor, user, want string
	}{
		{"the account is taken from the answer", "", "api", account, "a"},
		{"a token for the router's audience is accepted", "fp", "fp", account, "a"},
		{"a token for the API server is refused", "fp", "api", account, ""},
		{"an answer that ignores the audience is refused", "fp", "any", account, ""},
		{"a user with a prefix is refused", "", "api", "other-cluster:" + account, ""},
		{"a user that is no service account is refused", "", "api", "oidc:lab:a", ""},
		{"another namespace is refused", "", "api", "system:serviceaccount:x:lab:a", ""},
	} {
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var q tokenReview
			json.NewDecoder(r.Body).Decode(&q)
			if q.Spec.Audiences == nil {
				q.Spec.Audiences = []string{"api"}
			}
			if slices.Contains(q.Spec.Audiences, c.tokenIsFor) {
				q.Status.Audiences = []string{c.tokenIsFor}
			}
			q.Status.Authenticated, q.Status.User.Username = q.Status.Audiences != nil || c.tokenIsFor == "any", c.user
			json.NewEncoder(w).Encode(q)
		}))
		review, err := NewTokenReview(TokenReviewOptions{URL: api.URL, Namespace: "lab", Audience: c.audience})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := review.Verify(t.Context(), token); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: got %q, %v", c.name, got, err)
		}
		api.Close()
	}
}

var b64 = base64.RawURLEncoding

// signer signs tokens, and is a key of a file.
type signer struct {
	alg  string
	jwk  map[string]string
	sign func(signed []byte) []byte
}

func signers(t *testing.T) []signer {
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	point, err := e.PublicKey.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	return []signer{
		{"RS256", map[string]string{"kty": "RSA", "n": b64.EncodeToString(r.N.Bytes()), "e": b64.EncodeToString(big.NewInt(int64(r.E)).Bytes())}, func(b []byte) []byte {
			sum := sha256.Sum256(b)
			s, _ := rsa.SignPKCS1v15(rand.Reader, r, crypto.SHA256, sum[:])
			return s
		}},
		{"ES256", map[string]string{"kty": "EC", "crv": "P-256", "x": b64.EncodeToString(point[1:33]), "y": b64.EncodeToString(point[33:])}, func(b []byte) []byte {
			sum := sha256.Sum256(b)
			x, y, _ := ecdsa.Sign(rand.Reader, e, sum[:])
			s := make([]byte, 64)
			x.FillBytes(s[:32])
			y.FillBytes(s[32:])
			return s
		}},
		{"EdDSA", map[string]string{"kty": "OKP", "crv": "Ed25519", "x": b64.EncodeToString(public)}, func(b []byte) []byte { return ed25519.Sign(private, b) }},
	}
}

// token makes a token of an account.
func (s *signer) token(account string, expires time.Time, alg string) string {
	head := fmt.Sprintf(`{"alg":%q,"kid":%q}`, alg, s.alg)
	return s.compact(head, fmt.Sprintf(`{"exp":%d,"kubernetes.io":{"serviceaccount":{"name":%q}}}`, expires.Unix(), account))
}

// compact signs a header and claims.
func (s *signer) compact(head, body string) string {
	signed := b64.EncodeToString([]byte(head)) + "." + b64.EncodeToString([]byte(body))
	return signed + "." + b64.EncodeToString(s.sign([]byte(signed)))
}

func keySetText(t *testing.T, list []signer) *KeySet {
	t.Helper()
	var file struct {
		Keys []map[string]string `json:"keys"`
	}
	for _, s := range list {
		s.jwk["kid"] = s.alg
		file.Keys = append(file.Keys, s.jwk)
	}
	text, err := json.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	set, err := ParseJWKS(text)
	if err != nil {
		t.Fatal(err)
	}
	set.Namespace = "*"
	return set
}

func TestKeySet(t *testing.T) {
	list := signers(t)
	set := keySetText(t, list)
	later, earlier := time.Now().Add(time.Hour), time.Now().Add(-time.Hour)
	for i, s := range list {
		good := s.token("hello-frontend-aaaaaaa", later, s.alg)
		if got, err := set.Verify(t.Context(), good); err != nil || got != "hello-frontend-aaaaaaa" {
			t.Errorf("%s: got %q, %v", s.alg, got, err)
		}
		other := list[(i+1)%len(list)]
		for name, bad := range map[string]string{
			"expired":        s.token("a", earlier, s.alg),
			"without a name": s.token("", later, s.alg),
			"changed":        strings.Replace(good, ".", ".e30", 1),
			"alg none":       s.token("a", later, "none"),
			"another's alg":  s.token("a", later, other.alg),
			"signature cut":  good[:len(good)-4],
		} {
			if got, err := set.Verify(t.Context(), bad); err == nil {
				t.Errorf("%s %s: taken for %q", s.alg, name, got)
			}
		}
	}
	for _, text := range []string{"", "x", "a.b.c", "frontend-token", "a.b.c.d", strings.Repeat("a", jwks.MaxToken) + ".b.c"} {
		if _, err := set.Verify(t.Context(), text); !errors.Is(err, ErrPass) {
			t.Errorf("%.20q: got %v", text, err)
		}
	}
	for _, text := range []string{"", "{}", `{"keys":[{"kty":"oct"}]}`, `{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"}]}`, `{"keys":[{"kty":"EC","crv":"P-256","x":"AQ","y":"AQ"}]}`} {
		if _, err := ParseJWKS([]byte(text)); err == nil {
			t.Errorf("%s: taken", text)
		}
	}
}

func FuzzToken(f *testing.F) {
	f.Add("e30.e30.e30", "{}")
	f.Add(b64.EncodeToString([]byte(`{"alg":"RS256"}`))+"."+b64.EncodeToString([]byte(`{"kubernetes.io":{"serviceaccount":{"name":"x"}}}`))+".AA", `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
	f.Fuzz(func(t *testing.T, text, keys string) {
		if set, err := ParseJWKS([]byte(keys)); err == nil {
			if _, err := set.Verify(context.Background(), text); err == nil {
				t.Errorf("%q was taken", text)
			}
		}
		jwks.CheckHeader(text)
	})
}
