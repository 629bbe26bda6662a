package tokenlogin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/base/shownurl"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

// IsURL reports whether Options.JWKS is a URL, and not a file.
func IsURL(location string) bool { return strings.Contains(location, "://") }

// Check returns what is wrong with the options, and the name of that option in the configuration. It reads a file
// of keys, and asks no server.
func (o Options) Check() (key string, err error) {
	switch {
	case o.Issuer == "":
		return "issuer", errors.New("it is missing: write the iss of the tokens, such as https://login.example/realms/main")
	case o.Audience == "":
		return "audience", errors.New("it is missing: write the aud that tokens for the router have, such as fingerpost")
	case slices.Contains(o.Claims, ""):
		return "claims", errors.New("an entry is empty: write the name of a claim, such as scp or realm_access.roles")
	case o.Refresh != 0 && o.Refresh < time.Second:
		return "refresh", errors.New("write 1s or more")
	}
	if o.JWKS == "" || strings.HasPrefix(strings.ToLower(o.Issuer), "http://") {
		if err := checkURL(o.Issuer); err != nil {
			return "issuer", err
		}
	}
	if IsURL(o.JWKS) {
		return "jwks", checkURL(o.JWKS)
	}
	if o.JWKS != "" {
		_, err = newKeySource(o).load(context.Background())
	}
	return "jwks", err
}

// checkURL returns an error unless keys from a URL can be trusted.
func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || (u.Scheme != "https" && u.Scheme != "http") {
		return errors.New("write a URL without a login, such as https://login.example/PATH") // The text may hold a password.
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	if u.Scheme == "http" && !ip.IsLoopback() && u.Hostname() != "localhost" {
		return fmt.Errorf("%.200q: http:// is allowed on loopback only: write https://", shownurl.Of(text))
	}
	return nil
}

// keySource reads the issuer's keys.
type keySource struct {
	Options
	client http.Client
}

// maxRedirects is the bound of net/http's own policy, which CheckRedirect replaces.
const maxRedirects = 10

func newKeySource(o Options) *keySource {
	return &keySource{o, http.Client{
		Transport: &backoff.Transport{Next: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}},
		CheckRedirect: func(r *http.Request, before []*http.Request) error {
			if len(before) >= maxRedirects {
				return errors.New("too many redirects")
			}
			return checkURL(r.URL.String())
		},
	}}
}

func (s *keySource) load(ctx context.Context) (keys *jwks.Set, err error) {
	location := s.JWKS
	var text []byte
	switch {
	case location == "":
		if location, err = s.discover(ctx); err == nil {
			text, err = s.get(ctx, location)
		}
	case IsURL(location):
		text, err = s.get(ctx, location)
	default:
		text, err = smallfile.ReadText(location, jwks.MaxBytes)
	}
	if err != nil {
		return nil, err
	}
	if keys, err = jwks.Parse(text); err != nil {
		return nil, fmt.Errorf("%s: %w", shownurl.Of(location), err)
	}
	return keys, nil
}

// discover returns the URL of the keys (OpenID Connect Discovery 1.0, 4).
func (s *keySource) discover(ctx context.Context) (string, error) {
	location := strings.TrimSuffix(s.Issuer, "/") + "/.well-known/openid-configuration"
	text, err := s.get(ctx, location)
	if err != nil {
		return "", err
	}
	location = shownurl.Of(location)
	var document struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(text, &document); err != nil {
		return "", fmt.Errorf("%s: %w", location, err)
	}
	if document.Issuer != "" && document.Issuer != s.Issuer {
		return "", fmt.Errorf("%s names the issuer %.200q: correct oauth.issuer", location, document.Issuer)
	}
	if err := checkURL(document.Keys); err != nil {
		return "", fmt.Errorf("%s: jwks_uri: %w", location, err)
	}
	return document.Keys, nil
}

func (s *keySource) get(ctx context.Context, location string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, shownurl.InError(err)
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, shownurl.InError(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: status %d", shownurl.Of(location), response.StatusCode)
	}
	text, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, jwks.MaxBytes))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", shownurl.Of(location), err)
	}
	return text, nil
}
