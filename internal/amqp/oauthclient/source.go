package oauthclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/base/shownurl"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

const (
	// fetchTimeout bounds a request to the issuer.
	fetchTimeout = 10 * time.Second

	// fetchInterval is the least time between two requests, however many connections ask.
	fetchInterval = 250 * time.Millisecond

	// staleWait is how long a dial waits for a new token while the old token is still valid.
	staleWait = time.Second

	// unknownLife is how long a token without an expiry is used for new connections.
	unknownLife = time.Minute

	// firstBackOff is how long a refused token stays in use if the previous token was refused too.
	firstBackOff = 10 * time.Second

	// provenAge is the age from which a token is assumed to have worked. Its refusal resets the
	// back-off.
	provenAge = time.Minute
)

// Options says where tokens come from.
type Options struct {
	TokenURL               string
	ClientID, ClientSecret string
	Scopes                 []string
	Parameters             map[string]string // further fields of the request
	TLS                    *tls.Config       // nil uses the system's CAs
}

// Source is an amqp.TokenSource.
type Source struct {
	config clientcredentials.Config
	client *http.Client

	mu        sync.Mutex    // guards what follows; a leaf
	token     amqp.Token    // the latest token; zero before the first
	fetchAt   time.Time     // when a new token becomes due
	fetching  chan struct{} // closed when the request under way has ended; nil if there is none
	fetchedAt time.Time     // when the latest request ended
	failure   error         // the error of that request

	receivedAt time.Time     // when token came
	isRefused  bool          // a broker has refused token since then
	backOff    time.Duration // the time from receivedAt to the next request, if token is refused
}

// New returns a source. It fetches nothing until a token is needed.
func New(o Options) *Source {
	parameters := url.Values{}
	for name, value := range o.Parameters {
		parameters.Set(name, value)
	}
	return &Source{
		config: clientcredentials.Config{
			TokenURL: o.TokenURL, ClientID: o.ClientID, ClientSecret: o.ClientSecret, Scopes: o.Scopes, EndpointParams: parameters,
		},
		client: &http.Client{
			Transport: &backoff.Transport{
				Next: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: o.TLS, DisableKeepAlives: true},
			},
			// A redirect would take the secret to an address that nobody has configured.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// Token returns the latest token, and first fetches a new one if that has used half of its life. While the
// issuer fails, the old token serves until it expires.
func (s *Source) Token(ctx context.Context, expiresAfter time.Time) (amqp.Token, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasToken(expiresAfter) || !time.Now().Before(s.fetchAt) {
		s.awaitFetch(ctx, s.hasToken(expiresAfter) && !s.isRefused)
	}
	switch {
	case s.hasToken(expiresAfter):
		return s.token, nil
	case s.fetching != nil:
		return amqp.Token{}, s.errorOf(errors.New("the issuer has not answered in time"))
	case s.failure != nil:
		return amqp.Token{}, s.failure
	}
	return amqp.Token{}, s.errorOf(errors.New("the issuer has no newer token"))
}

// hasToken reports whether the latest token is valid and expires after a time. The caller holds mu.
func (s *Source) hasToken(expiresAfter time.Time) bool {
	t := &s.token
	lastsLongEnough := t.Expiry.IsZero() || (t.Expiry.After(expiresAfter) && time.Now().Before(t.Expiry))
	return t.Password != "" && lastsLongEnough
}

// Discard makes the next request come sooner. After a first refusal it comes at once, and each
// further refusal in a row backs off longer. A broker that refuses every token would otherwise use
// up the issuer's quota. The refused token stays in use meanwhile, since the fault may be the
// broker's and get fixed. Discard never postpones a request, so renewals get their tokens in time.
func (s *Source) Discard(refused amqp.Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token.Password != refused.Password || s.isRefused {
		return
	}
	if time.Since(s.receivedAt) >= provenAge {
		s.backOff = 0
	}
	wait := min(s.backOff, s.fetchAt.Sub(s.receivedAt))
	s.isRefused = true
	s.fetchAt = s.receivedAt.Add(wait)
	s.backOff = max(2*wait, firstBackOff)
}

// awaitFetch starts a request unless one is under way, and waits for it. It releases mu meanwhile.
func (s *Source) awaitFetch(ctx context.Context, hasOld bool) {
	if s.fetching == nil {
		s.fetching = make(chan struct{})
		// The fetch outlives a dial that gives up, and its token serves the next dial.
		go s.fetch(s.fetchedAt.Add(fetchInterval))
	}
	if hasOld {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, staleWait)
		defer cancel()
	}
	done := s.fetching
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (s *Source) fetch(notBefore time.Time) {
	time.Sleep(time.Until(notBefore))
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), oauth2.HTTPClient, s.client), fetchTimeout)
	defer cancel()
	answer, err := s.config.Token(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.fetching)
	s.fetching = nil
	s.fetchedAt = time.Now()
	s.failure = nil
	if err != nil {
		s.failure = s.errorOf(err)
		return
	}
	if !s.isRefused {
		s.backOff = 0
	}
	s.receivedAt = s.fetchedAt
	s.isRefused = false
	expiry := expiryOf(answer)
	if answer.AccessToken == s.token.Password { // Some issuers hand out one token until it has nearly expired.
		expiry = s.token.Expiry
	}
	s.token = amqp.Token{Password: answer.AccessToken, Expiry: expiry}
	s.fetchAt = s.fetchedAt.Add(unknownLife)
	if !expiry.IsZero() {
		s.fetchAt = s.fetchedAt.Add(expiry.Sub(s.fetchedAt) / 2)
		s.token.RenewAt = s.fetchAt
	}
}

// expiryOf returns the earlier of expires_in and a JWT's claim exp, or zero if there is neither.
// The claim only sets a timer, so the signature is not verified. A claim in the past is ignored, as
// a sign of a wrong clock.
func expiryOf(t *oauth2.Token) time.Time {
	if exp := jwks.UnverifiedExpiry(t.AccessToken); time.Now().Before(exp) && (t.Expiry.IsZero() || exp.Before(t.Expiry)) {
		return exp
	}
	return t.Expiry
}

// errorCode matches the codes of RFC 6749, 5.2, and their like.
var errorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// errorOf describes a failure without the issuer's own text, which may repeat the secret.
func (s *Source) errorOf(err error) error {
	reason := err.Error()
	if e, ok := errors.AsType[*url.Error](err); ok {
		reason = e.Err.Error()
	}
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		reason = fmt.Sprintf("the issuer answers %d %s", e.Response.StatusCode, http.StatusText(e.Response.StatusCode))
		if errorCode.MatchString(e.ErrorCode) && !strings.Contains(e.ErrorCode, s.config.ClientSecret) {
			reason += ": " + e.ErrorCode
		}
	}
	return fmt.Errorf("fetch a token from %s: %s", shownurl.Of(s.config.TokenURL), reason)
}
