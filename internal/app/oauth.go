package app

import (
	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/tokenlogin"
)

// OAuth names the issuer of the tokens that clients log in with.
type OAuth struct {
	// Issuer must equal the `iss` of a token, such as `https://login.example/realms/main`.
	Issuer string `yaml:"issuer"`
	// Audience must be in the `aud` of a token.
	Audience string `yaml:"audience"`
	// JWKS is the file or URL of the issuer's public keys: RSA, ECDSA or Ed25519. They are read every 20 s,
	// and when a token has an unknown key. While that fails, the known keys stay in use. `http://` is
	// allowed on loopback only; `https://` is verified with the system's CAs. Default: the `jwks_uri` of
	// `ISSUER/.well-known/openid-configuration`.
	JWKS string `yaml:"jwks"`
}

func (o OAuth) on() bool { return o != OAuth{} }

// check says what is wrong, and under which key. It asks no server.
func (o OAuth) check() (key string, err error) {
	if !o.on() {
		return "", nil
	}
	key, err = tokenlogin.Options(o).Check()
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

// loginKey names a key that gives the router logins, for a warning.
func (c *Config) loginKey() string {
	if c.Users == "" {
		return "oauth"
	}
	return "users"
}

// useOAuth returns the verifier for a setting, which is nil if that is off. An unchanged setting keeps its
// verifier, and with it the known keys and the clients' connections.
func (s *secrets) useOAuth(o OAuth) forwarder.Tokens {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.tokens.Load(); v != nil && OAuth(v.Options()) != o {
		v.Close()
		s.tokens.Store(nil)
	}
	if !o.on() {
		return nil
	}
	if s.tokens.Load() == nil {
		s.tokens.Store(tokenlogin.Start(tokenlogin.Options(o), s.log))
	}
	return s.tokens.Load()
}
