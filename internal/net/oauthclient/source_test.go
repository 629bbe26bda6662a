package oauthclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/testutil/bubble"
	"github.com/fingerpost/fingerpost/internal/testutil/issuer"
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
	bubble.Test(t, func(t *testing.T) {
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
