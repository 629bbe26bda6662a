package tokenlogin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/issuer"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

var noLog = slog.New(slog.DiscardHandler)

func start(t *testing.T, o Options) *Verifier {
	t.Helper()
	if key, err := o.Check(); err != nil {
		t.Fatal(key, err)
	}
	v := Start(o, noLog)
	t.Cleanup(v.Close)
	return v
}

func TestClaimsGiveAnAccountOrARefusal(t *testing.T) {
	t.Parallel()
	i := issuer.New(t)
	v := start(t, Options{Issuer: i.URL, Audience: "router"})
	type c = issuer.Claims
	for _, test := range []struct {
		change c // nil removes a claim
		want   string
	}{
		{c{}, "ann none send=true receive=false <nil>"},
		{c{"aud": []string{"other", "router"}}, "ann none send=true"},
		{c{"scope": "openid fingerpost.role:viewer"}, "ann viewer send=false receive=false"},
		{c{"scope": []string{"fingerpost.receive:a/*", "fingerpost.role:admin", "fingerpost.role:viewer"}}, "ann admin send=false receive=true"},
		{c{"scope": "fingerpost.role:admin fingerpost.edit:a/* fingerpost.edit-to:amqp://b/*"}, "ann operator send=false receive=false &{[a/*] [amqp://b/*]}"},
		{c{"scope": "fingerpost.edit:a/*"}, "ann operator send=false receive=false &{[a/*] []}"},
		{c{"scope": "fingerpost.edit:a/* fingerpost.role:viewer"}, "ann viewer"},
		{c{"scope": "fingerpost.edit-to:null"}, "ann none"},
		{c{"scope": "fingerpost.role:operator Fingerpost.edit:a/*"}, "lower case"},
		{c{"scope": nil, "scp": "fingerpost.role:viewer"}, "oauth.claims names: scope"},
		{c{"typ": "Bearer"}, "ann none"},
		{c{"typ": "ID"}, "log in with an access token"},
		{c{"cnf": c{"jkt": "x"}}, "bound to a key"},
		{c{"scope": "openid rabbitmq.read:*/*"}, "no scope for the router"},
		{c{"scope": nil}, "no scope for the router"},
		{c{"scope": "fingerpost.role:operator fingerpost.edits:a/*"}, "write role, send"},
		{c{"scope": "fingerpost.role:operator fingerpost.edit:"}, "a value must follow"},
		{c{"scope": "fingerpost.role:operator fingerpost.edit:*/a"}, "literal"},
		{c{"scope": "fingerpost.role:root"}, "no such role"},
		{c{"iss": i.URL + "/"}, "issuer is"},
		{c{"iss": nil}, "issuer is"},
		{c{"aud": "other"}, "not for the audience"},
		{c{"aud": nil}, "not for the audience"},
		{c{"exp": nil}, "no expiry"},
		{c{"exp": "never"}, "claims are wrong"},
		{c{"exp": time.Now().Unix()}, "has expired"},
		{c{"nbf": time.Now().Add(time.Hour).Unix()}, "not valid yet"},
		{c{"sub": nil}, "sub must have"},
		{c{"sub": "ann\naudit"}, "sub must have"},
		{c{"padding": strings.Repeat("x", jwks.MaxToken)}, "up to 16 KiB"},
	} {
		claims := i.Claims("ann", "router", time.Hour, "fingerpost.send:a/*")
		maps.Copy(claims, test.change)
		maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
		a, err := v.Verify(t.Context(), i.Sign(claims))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s %s send=%t receive=%t %v", a.Name, a.Role, a.Send.Allow("a/1"), a.Receive.Allow("a/1"), a.Edits)
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%.100v: got %q, want %q", test.change, got, test.want)
		}
	}

	good := i.Token("ann", "router", time.Hour, "fingerpost.send:a/*")
	parts := strings.Split(good, ".")
	for _, algorithm := range []string{"none", "HS256", "PS256", "RS256"} {
		header := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":%q}`, algorithm))
		for _, signature := range []string{"", parts[2]} {
			if _, err := v.Verify(t.Context(), header+"."+parts[1]+"."+signature); err == nil {
				t.Errorf("a token with another header is accepted: %s", algorithm)
			}
		}
	}
	first, _ := v.Verify(t.Context(), good)
	second, _ := v.Verify(t.Context(), i.Token("bob", "router", time.Minute, "fingerpost.send:a/*"))
	if first.Send != second.Send {
		t.Error("tokens with the same list do not share its grants")
	}
}

func TestScopesComeFromTheNamedClaims(t *testing.T) {
	t.Parallel()
	i := issuer.New(t)
	v := start(t, Options{Issuer: i.URL, Audience: "router", Claims: []string{"scp", "roles", "permissions", "realm_access.roles", "https://a.example/roles"}})
	const edit = "fingerpost.edit:a/*"
	for name, shape := range map[string]issuer.Claims{
		"Entra ID, a user":         {"scp": "openid " + edit},
		"Entra ID, an application": {"roles": []string{edit}},
		"Okta":                     {"scp": []string{"openid", edit}},
		"Auth0":                    {"permissions": []string{edit}},
		"Auth0, a custom claim":    {"https://a.example/roles": []string{edit}},
		"Keycloak":                 {"typ": "Bearer", "realm_access": issuer.Claims{"roles": []string{"offline_access", edit}}},
		"two claims":               {"scp": "fingerpost.role:admin", "roles": []string{edit}},
	} {
		claims := i.Claims("ann", "router", time.Hour, "fingerpost.send:a/*") // The claim scope is not named.
		maps.Copy(claims, shape)
		switch a, err := v.Verify(t.Context(), i.Sign(claims)); {
		case err != nil:
			t.Errorf("%s: Verify: %v", name, err)
		case !a.IsScoped() || a.Role.String() != "operator":
			t.Errorf("%s: scoped is %v and the role is %s, want true and operator", name, a.IsScoped(), a.Role)
		case a.Send.Allow("a/1"):
			t.Errorf("%s: the account may send to a/1, want the claim scope ignored", name)
		}
	}
}

func TestOnlyTheTypesOfAccessTokensPass(t *testing.T) {
	for typ, passes := range map[string]bool{`"JWT"`: true, `"application/at+JWT"`: true, `"logout+jwt"`: false, `"dpop+jwt"`: false} {
		header := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":"RS256","typ":%s}`, typ))
		if err := new(claims).checkKind(jwks.TypeOf(header + ".e30.AA")); (err == nil) != passes {
			t.Errorf("%s: got %v", typ, err)
		}
	}
}

func TestARoleBesideAnEditScopeIsWarnedOfOnce(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	i := issuer.New(t)
	v := Start(Options{Issuer: i.URL, Audience: "router"}, slog.New(slog.NewTextHandler(&log, nil)))
	for range 2 {
		v.Verify(t.Context(), i.Token("ann", "router", time.Hour, "fingerpost.role:operator", "fingerpost.edit:a/*"))
		v.Verify(t.Context(), i.Token("bob", "router", time.Hour, "fingerpost.edit:a/*"))
	}
	v.Close()
	if got := log.String(); strings.Count(got, "sub=ann") != 1 || strings.Contains(got, "bob") {
		t.Errorf("the log is %q", got)
	}
}

func TestKeysAreReadAsOftenAsAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loads atomic.Int64
		c := startKeyCache(func(context.Context) (*jwks.Set, error) {
			if loads.Add(1) == 1 {
				return nil, errors.New("down")
			}
			return &jwks.Set{}, nil
		}, time.Hour, noLog)
		defer c.close()
		time.Sleep(time.Hour + time.Minute)
		if n := loads.Load(); n != 3 {
			t.Errorf("got %d loads, want a failure, its retry, and one an hour later", n)
		}
	})
}

func TestKeysFollowTheIssuer(t *testing.T) {
	t.Parallel()
	i := issuer.New(t)
	token := func() string { return i.Token("ann", "router", 100*365*24*time.Hour, "fingerpost.role:viewer") }
	first, firstKeys := token(), i.JWKS()
	i.Rotate()
	second, bothKeys := token(), i.JWKS()
	i.RetireOldKeys()

	synctest.Test(t, func(t *testing.T) {
		var published atomic.Value // if it is empty, the issuer does not answer
		var loads atomic.Int64
		published.Store(firstKeys)
		v := &Verifier{options: Options{Issuer: i.URL, Audience: "router"}, keys: startKeyCache(func(ctx context.Context) (*jwks.Set, error) {
			loads.Add(1)
			if text := published.Load().([]byte); text != nil {
				return jwks.Parse(text)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}, defaultRefresh, noLog)}
		defer v.Close()
		want := func(when, token string, accepted bool, within time.Duration) {
			t.Helper()
			began := time.Now()
			if _, err := v.Verify(t.Context(), token); (err == nil) != accepted || time.Since(began) > within {
				t.Errorf("%s: got %v after %v", when, err, time.Since(began))
			}
		}
		after := func(keys []byte) {
			published.Store(keys)
			time.Sleep(30 * time.Second)
			synctest.Wait()
		}
		want("at the start", first, true, 0)
		for range 100 {
			want("an unknown key", second, false, 0)
		}
		if n := loads.Load(); n > 2 {
			t.Errorf("unknown keys caused %d loads", n)
		}
		time.Sleep(askEvery)
		published.Store(bothKeys)
		want("a key that is new", second, true, 0)

		after(i.JWKS())
		want("a withdrawn key", first, false, 0)
		after(nil)
		want("a known key without the issuer", second, true, 0)
		want("an unknown key without the issuer", first, false, maxWait)
		if _, err := v.Verify(t.Context(), first); !strings.Contains(err.Error(), "cannot load the issuer's keys") {
			t.Errorf("the refusal does not name the outage: %v", err)
		}
		after([]byte(`{"error": "maintenance"}`))
		want("a known key after a bad answer", second, true, 0)
		after(bothKeys)
		published.Store([]byte(nil))
		want("a key that no login has asked for", first, true, 0)
		after([]byte(`{"keys": []}`))
		want("no key is left", second, false, 0)
	})
}

func TestKeysComeFromAFileOrAURL(t *testing.T) {
	t.Parallel()
	i, file := issuer.New(t), filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, i.JWKS(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, location := range []string{file, i.URL + issuer.JWKSPath} {
		v := start(t, Options{Issuer: i.URL, Audience: "router", JWKS: location})
		if _, err := v.Verify(t.Context(), i.Token("ann", "router", time.Hour, "fingerpost.role:viewer")); err != nil {
			t.Errorf("%s: %v", location, err)
		}
	}
	if n := i.Requests(issuer.DiscoveryPath); n != 0 {
		t.Errorf("the discovery document was read %d times", n)
	}
}

// The other host of these cases is never dialled: the transport refuses all but the test's server.
func TestKeysAreNotFetchedFromWhereTheyCouldBeForged(t *testing.T) {
	t.Parallel()
	const elsewhere = "http://keys.invalid/jwks"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch kind, _, _ := strings.Cut(r.URL.Path[1:], "/"); kind {
		case "redirect":
			http.Redirect(w, r, elsewhere, http.StatusFound)
		case "plain":
			fmt.Fprintf(w, `{"jwks_uri": %q}`, elsewhere)
		case "file":
			fmt.Fprint(w, `{"jwks_uri": "keys.json"}`)
		case "other":
			fmt.Fprint(w, `{"issuer": "https://other.invalid"}`)
		}
	}))
	defer server.Close()
	for kind, want := range map[string]string{"redirect": "loopback only", "plain": "loopback only", "file": "write a URL", "other": "names the issuer"} {
		s := newKeySource(Options{Issuer: server.URL + "/" + kind})
		s.client.Transport.(*backoff.Transport).Next.(*http.Transport).Proxy = func(r *http.Request) (*url.URL, error) {
			if r.URL.Host != server.Listener.Addr().String() {
				return nil, errors.New("another host was asked")
			}
			return nil, nil
		}
		if _, err := s.load(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", kind, err, want)
		}
	}
}

func FuzzParseScopes(f *testing.F) {
	f.Add("openid fingerpost.role:admin fingerpost.send:glob:a/{b,c} fingerpost.edit:a/* fingerpost.edit-to:route:a/*")
	f.Fuzz(func(t *testing.T, claim string) {
		r, err := parseScopes(claim)
		if err == nil && !r.isScoped() && slices.ContainsFunc(strings.Fields(claim), func(s string) bool {
			return strings.HasPrefix(s, "fingerpost.edit")
		}) {
			t.Errorf("%q has lost its limit", claim)
		}
	})
}
