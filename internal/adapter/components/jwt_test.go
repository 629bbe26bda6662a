package components

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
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
