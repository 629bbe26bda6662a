package oauthclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/issuer"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

// endpoint is a token endpoint in memory. Its tokens are t1, t2, ... and last for a minute.
type endpoint struct {
	issued atomic.Int32
	isDown atomic.Bool
}

func (e *endpoint) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	if e.isDown.Load() {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"error": "invalid_client", "error_description": "hunter2 is wrong"}`)
	} else {
		fmt.Fprintf(w, `{"access_token": "t%d", "expires_in": 60}`, e.issued.Add(1))
	}
	return w.Result(), nil
}

func TestATokenIsSharedRenewedAndOutlastsItsIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := &endpoint{}, New(Options{TokenURL: "https://issuer.invalid/token", ClientID: "router", ClientSecret: "hunter2"})
		s.client.Transport = e
		want := func(password string) amqp.Token {
			t.Helper()
			token, err := s.Token(t.Context(), time.Time{})
			if token.Password != password {
				t.Errorf("got %q, %v, want %s", token.Password, err, password)
			}
			return token
		}
		var dials sync.WaitGroup
		for range 10 {
			dials.Go(func() { want("t1") })
		}
		dials.Wait()
		if left := time.Until(want("t1").RenewAt); left != 30*time.Second {
			t.Errorf("the token is renewed after %v", left)
		}
		time.Sleep(30 * time.Second)
		s.Discard(want("t2"))
		last := want("t3")

		e.isDown.Store(true)
		time.Sleep(45 * time.Second)
		want("t3")
		if _, err := s.Token(t.Context(), last.Expiry); err == nil {
			t.Error("a connection would be renewed with the token that it has")
		}
		time.Sleep(15 * time.Second)
		if _, err := s.Token(t.Context(), time.Time{}); err == nil || !strings.HasSuffix(err.Error(), "401 Unauthorized: invalid_client") {
			t.Errorf("after the expiry: got %v", err)
		}
		e.isDown.Store(false)
		want("t4")
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestABrokerThatRefusesEveryTokenCostsFew(t *testing.T) {
	for _, test := range []struct{ life, lasts, most int }{{86400, 60, 4}, {86400, 3 * 86400, 20}, {4, 60, 32}} {
		synctest.Test(t, func(t *testing.T) {
			issued, s := 0, New(Options{TokenURL: "https://issuer.invalid/token", Parameters: map[string]string{"audience": "broker"}})
			s.client.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
				if got := r.FormValue("audience"); got != "broker" {
					t.Errorf("the audience is %q", got)
				}
				issued++
				w := httptest.NewRecorder()
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprintf(w, `{"access_token": "t%d", "expires_in": %d}`, issued, test.life)
				return w.Result(), nil
			})
			lasts := time.Duration(test.lasts) * time.Second
			for began := time.Now(); time.Since(began) < lasts; time.Sleep(min(lasts/600, 30*time.Second)) {
				token, err := s.Token(t.Context(), time.Time{})
				if err != nil || time.Now().After(token.RenewAt) {
					t.Fatalf("%+v: got an old token or %v", test, err)
				}
				s.Discard(token)
			}
			if issued < 3 || issued > test.most {
				t.Errorf("%+v: %d tokens were fetched", test, issued)
			}
		})
	}
}

func TestRetryAfterIsObeyed(t *testing.T) {
	for _, isDate := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			requests, s := 0, New(Options{TokenURL: "https://issuer.invalid/token", ClientSecret: "hunter2"})
			s.client.Transport.(*backoff.Transport).Next = roundTripper(func(r *http.Request) (*http.Response, error) {
				if requests++; requests > 1 {
					return new(endpoint).RoundTrip(r)
				}
				w := httptest.NewRecorder()
				w.Header().Set("Retry-After", "3600")
				if isDate {
					w.Header().Set("Retry-After", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
				}
				w.WriteHeader(http.StatusTooManyRequests)
				return w.Result(), nil
			})
			for range 6 {
				if _, err := s.Token(t.Context(), time.Time{}); err == nil || !strings.Contains(err.Error(), "429") {
					t.Errorf("got %v, want an error with %q", err, "429")
				}
				time.Sleep(10 * time.Minute)
			}
			if _, err := s.Token(t.Context(), time.Time{}); err != nil || requests != 2 {
				t.Errorf("after an hour and %d requests: %v", requests, err)
			}
		})
	}
}

func TestAJWTExpiresByItsOwnClaim(t *testing.T) {
	token := issuer.New(t).Token("router", "broker", time.Hour)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": %q}`, token)
	}))
	defer server.Close()
	got, err := New(Options{TokenURL: server.URL}).Token(t.Context(), time.Time{})
	if left := time.Until(got.Expiry); err != nil || left < 50*time.Minute || left > time.Hour {
		t.Errorf("the token expires in %v: %v", left, err)
	}
}
