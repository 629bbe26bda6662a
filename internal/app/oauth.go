package app

import (
	"reflect"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/tokenlogin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// OAuth names the issuer of the tokens that clients log in with.
type OAuth struct {
	// Issuer must equal the `iss` of a token, such as `https://login.example/realms/main`.
	Issuer string `yaml:"issuer"`
	// Audience must be in the `aud` of a token.
	Audience string `yaml:"audience"`
	// JWKS is the file or URL of the issuer's public keys: RSA, ECDSA or Ed25519. They are read at
	// the interval `refresh`, and when a token has an unknown key. While they cannot be read, the
	// known keys stay in use. `http://` is allowed on loopback only; `https://` is verified with
	// the system's CAs. Default: the `jwks_uri` of `ISSUER/.well-known/openid-configuration`.
	JWKS string `yaml:"jwks"`
	// Claims lists the claims that hold scopes, each as a string or an array, such as `[scp, roles,
	// permissions, realm_access.roles]`. The scopes of all listed claims are combined. A dot
	// selects a member of a nested object, unless a claim has the whole dotted name. Default:
	// `[scope]`.
	Claims []string `yaml:"claims"`
	// Refresh is how often the keys are read, and so how long a withdrawn key still works. It is at
	// least 1 s. Default: `20s`.
	Refresh Duration `yaml:"refresh"`
}

func (o OAuth) on() bool {
	return o.Issuer+o.Audience+o.JWKS != "" || len(o.Claims) > 0 || o.Refresh != 0
}

func (o OAuth) options() tokenlogin.Options {
	return tokenlogin.Options{Issuer: o.Issuer, Audience: o.Audience, JWKS: o.JWKS, Claims: o.Claims, Refresh: time.Duration(o.Refresh)}
}

// check says what is wrong, and under which key. It asks no server.
func (o OAuth) check() (key string, err error) {
	if !o.on() {
		return "", nil
	}
	key, err = o.options().Check()
	return "." + key, err
}

// files returns the settings that name a file.
func (o *OAuth) files() []*string {
	if tokenlogin.IsURL(o.JWKS) {
		return nil
	}
	return []*string{&o.JWKS}
}

// hasLogins reports whether a client could log in with a password or a token.
func (c *Config) hasLogins() bool { return c.Users != "" || c.OAuth.on() }

// loginKey returns the configuration key that enables logins, for use in a warning.
func (c *Config) loginKey() string {
	if c.Users == "" {
		return "oauth"
	}
	return "users"
}

// useOAuth returns the verifier for a setting, which is nil if that is off. An unchanged setting keeps its
// verifier, and with it the known keys and the clients' connections.
func (s *secrets) useOAuth(o OAuth) dataplane.Tokens {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.tokens.Load(); v != nil && !reflect.DeepEqual(v.Options(), o.options()) {
		v.Close()
		s.tokens.Store(nil)
	}
	if !o.on() {
		return nil
	}
	if s.tokens.Load() == nil {
		s.tokens.Store(tokenlogin.Start(o.options(), s.log))
	}
	return s.tokens.Load()
}
