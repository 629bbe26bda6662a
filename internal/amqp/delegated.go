package amqp

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Credentials are a client's login, stored so that it can be repeated at brokers. They are
// comparable, and the zero value is ANONYMOUS.
type Credentials struct {
	User string // the name that the client has given, if any

	mechanism   wire.Symbol
	response    string
	hasResponse bool
}

// IsAnonymous reports whether the client has used ANONYMOUS, or no SASL.
func (c Credentials) IsAnonymous() bool { return c.mechanism == "" }

// Mechanism returns the name of the SASL mechanism.
func (c Credentials) Mechanism() string { return string(cmp.Or(c.mechanism, mechAnonymous)) }

// Password returns the password of a login by PLAIN, and otherwise "".
func (c Credentials) Password() string {
	if c.mechanism != mechPlain {
		return ""
	}
	return c.response[len(c.User)+2:]
}

// WithPassword returns a login by PLAIN with the same name.
func (c Credentials) WithPassword(password string) Credentials {
	return Credentials{User: c.User, mechanism: mechPlain, response: "\x00" + c.User + "\x00" + password, hasResponse: true}
}

// HasSecret reports whether the client has given a password or a token that is not empty.
func (c Credentials) HasSecret() bool {
	if c.mechanism != mechXOAuth2 {
		return c.Password() != ""
	}
	_, rest, _ := strings.Cut(strings.ToLower(c.response), "auth=bearer ")
	token, _, _ := strings.Cut(rest, "\x01")
	return strings.TrimSpace(token) != ""
}

// WithLogin returns another user's login: by XOAUTH2 if c has that mechanism, and otherwise by PLAIN.
func (c Credentials) WithLogin(user, secret string) Credentials {
	if c.mechanism != mechXOAuth2 {
		return Credentials{User: user}.WithPassword(secret)
	}
	return Credentials{User: user, mechanism: mechXOAuth2, response: "user=" + user + "\x01auth=Bearer " + secret + "\x01\x01", hasResponse: true}
}

func (c Credentials) initialResponse() []byte {
	if !c.hasResponse {
		return nil
	}
	return []byte(c.response)
}

// ShowsSecret reports whether a mechanism sends a password or a token as it is, and so needs TLS.
func ShowsSecret(mechanism string) bool {
	return mechanism == string(mechPlain) || mechanism == string(mechXOAuth2)
}

// IsOnlyDelegated reports whether only a broker can verify a login with this mechanism.
func IsOnlyDelegated(mechanism string) bool {
	return mechanism == string(mechXOAuth2) || mechanism == string(mechCBS)
}

// Delegated returns the server side of a mechanism whose logins the function judge verifies. ok is
// false if such a login cannot be repeated at a broker. judge returns an error as engine.Exchange
// does. The connection has no user afterwards.
func Delegated(mechanism string, judge func(Credentials) error) (_ engine.Mechanism, ok bool) {
	d := delegated{wire.Symbol(mechanism), judge}
	ok = d.mechanism == mechPlain || d.mechanism == mechAnonymous || IsOnlyDelegated(mechanism)
	return engine.Mechanism{Name: d.mechanism, Start: func() engine.Exchange { return d }}, ok
}

type delegated struct {
	mechanism wire.Symbol
	judge     func(Credentials) error
}

func (d delegated) Step(response []byte) (challenge []byte, user string, done bool, err error) {
	if response == nil && ShowsSecret(string(d.mechanism)) {
		return []byte{}, "", false, nil // The client sends its secret in answer to an empty challenge.
	}
	c := Credentials{mechanism: d.mechanism, response: string(response), hasResponse: response != nil}
	switch d.mechanism {
	case mechAnonymous:
		c = Credentials{}
	case mechPlain: // A token may be as long as a frame, and RabbitMQ's clients send no name with it.
		name, password, err := parsePlain(response)
		if err != nil {
			return nil, "", false, err
		}
		c = Credentials{User: name}.WithPassword(password)
	case mechXOAuth2: // user=NAME ^A auth=Bearer TOKEN ^A ^A
		first, _, hasMore := strings.Cut(c.response, "\x01")
		if name, ok := strings.CutPrefix(first, "user="); ok && hasMore {
			c.User = name
		}
	}
	return nil, "", true, d.judge(c)
}
