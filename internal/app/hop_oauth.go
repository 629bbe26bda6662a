package app

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/oauthclient"
)

// HopOAuth says where the tokens for a hop come from.
type HopOAuth struct {
	// TokenURL is the issuer's token endpoint. `http://` is allowed on loopback only. It is reached through
	// the proxy that `HTTPS_PROXY` names, if any. Default: required.
	TokenURL string `yaml:"tokenURL"`
	// ClientID is the router's name at the issuer. Default: required.
	ClientID string `yaml:"clientID"`
	// ClientSecret is the router's secret at the issuer. Default: required.
	ClientSecret Secret `yaml:"clientSecret"`
	// ClientSecretFile is short for `clientSecret: {file: PATH}`.
	ClientSecretFile string `yaml:"clientSecretFile"`
	// Scopes are the scopes to ask for. Default: the issuer chooses the scopes.
	Scopes []string `yaml:"scopes"`
	// Parameters are further fields of the token request, such as `{audience: "https://broker.example"}`
	// for Auth0, or `resource`.
	Parameters map[string]string `yaml:"parameters"`
	// CA is the PEM file of the CAs that verify the issuer's certificate. Default: the system's CAs.
	CA string `yaml:"ca"`
	// KeepConnections keeps links on their connection when the router gets a new token. Set it for a
	// broker that checks a token only at login, as Qpid Broker-J does. Do not set it [for
	// Artemis](brokers.md#when-a-token-expires).
	KeepConnections bool `yaml:"keepConnections"`
}

func (o *HopOAuth) isSet() bool {
	return o.TokenURL+o.ClientID+o.ClientSecretFile+o.CA != "" || len(o.Scopes)+len(o.Parameters) > 0 || o.KeepConnections
}

// checkOAuth says what is wrong with the hop's oauth, and under which key, without reading files.
func (h *Hop) checkOAuth() (key string, err error) {
	o := &h.OAuth
	if !o.isSet() {
		return "", nil
	}
	switch u, err := url.Parse(o.TokenURL); {
	case err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "" || u.User != nil:
		return ".oauth.tokenURL", errors.New("write the issuer's token endpoint as https://HOST/PATH, without a login")
	case u.Scheme == "http" && !strings.EqualFold(u.Hostname(), "localhost") && !net.ParseIP(u.Hostname()).IsLoopback():
		return ".oauth.tokenURL", errors.New("http:// would show the client secret, and is allowed on loopback only: write https://")
	case o.ClientID == "":
		return ".oauth.clientID", errors.New("it is missing: write the router's name at the issuer")
	case o.ClientSecretFile == "":
		return ".oauth", errors.New("the secret is missing: set clientSecret or clientSecretFile")
	case h.PasswordFile != "":
		return ".oauth", errors.New("the token is the password: remove password and passwordFile, or oauth")
	case len(h.SASL) > 0 && !slices.ContainsFunc(h.SASL, amqp.ShowsSecret):
		return ".sasl", errors.New("a token is sent by PLAIN or XOAUTH2: remove sasl, or add one of them")
	}
	for _, name := range slices.Sorted(maps.Keys(o.Parameters)) {
		isTaken := slices.Contains([]string{"grant_type", "client_id", "client_secret"}, name) || (name == "scope" && len(o.Scopes) > 0)
		if isTaken {
			return ".oauth.parameters", fmt.Errorf("the router sets %s itself: remove it", name)
		}
	}
	return "", nil
}

// source reads the files of a valid oauth setting, and returns its token source. After an error,
// key is the configuration key at fault.
func (o *HopOAuth) source() (_ amqp.TokenSource, key string, err error) {
	options := oauthclient.Options{
		TokenURL: o.TokenURL, ClientID: o.ClientID, Scopes: o.Scopes, Parameters: o.Parameters, TLS: &tls.Config{MinVersion: tls.VersionTLS12},
	}
	if options.ClientSecret, err = readPassword(o.ClientSecretFile); err != nil {
		return nil, ".clientSecretFile", err
	}
	if o.CA != "" {
		if options.TLS.RootCAs, err = readAuthorities(o.CA); err != nil {
			return nil, ".ca", err
		}
	}
	if o.KeepConnections {
		return amqp.ForLoginOnly(oauthclient.New(options)), "", nil
	}
	return oauthclient.New(options), "", nil
}
