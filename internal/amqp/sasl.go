package amqp

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The supported SASL mechanisms.
const (
	mechAnonymous = wire.Symbol("ANONYMOUS")
	mechPlain     = wire.Symbol("PLAIN")
	mechExternal  = wire.Symbol("EXTERNAL")

	// A server end only passes these on: see Delegated.
	mechXOAuth2 = wire.Symbol("XOAUTH2")
	mechCBS     = wire.Symbol("MSSBCBS") // Azure's: no login, since tokens follow on a link to $cbs
)

// Anonymous returns the server side of ANONYMOUS (RFC 4505), which admits any client without a user
// name.
func Anonymous() engine.Mechanism {
	return engine.Mechanism{Name: mechAnonymous, Start: func() engine.Exchange { return anonymous{} }}
}

type anonymous struct{}

func (anonymous) Step([]byte) ([]byte, string, bool, error) { return nil, "", true, nil }

// Plain returns the server side of PLAIN (RFC 4616). verify reports whether the password is the
// user's.
func Plain(verify func(user, password string) bool) engine.Mechanism {
	return plain{verify, func(user string) string { return user }}.mechanism()
}

// Plain is the server side of PLAIN for these users.
func (l *Logins) Plain() engine.Mechanism { return plain{l.Check, l.Name}.mechanism() }

var errMalformedPlain = fmt.Errorf("%w: PLAIN response is malformed", engine.ErrAuthentication)

// parsePlain reads [authorisation id] NUL user NUL password. The user may be empty.
func parsePlain(response []byte) (user, password string, err error) {
	parts := bytes.SplitN(response, []byte{0}, 4)
	if len(parts) != 3 {
		return "", "", errMalformedPlain
	}
	user = string(parts[1])
	if len(parts[0]) > 0 && string(parts[0]) != user {
		return "", "", LoginFailure(user, "logging in on behalf of another user is not supported")
	}
	return user, string(parts[2]), nil
}

type plain struct {
	verify func(user, password string) bool
	name   func(given string) string // returns the name that the connection is known by
}

func (p plain) mechanism() engine.Mechanism {
	return engine.Mechanism{Name: mechPlain, Start: func() engine.Exchange { return p }}
}

func (p plain) Step(response []byte) ([]byte, string, bool, error) {
	if response == nil {
		return []byte{}, "", false, nil // the client sends its answer to an empty challenge
	}
	if len(response) > maxSASLMessage {
		return nil, "", false, fmt.Errorf("%w: a PLAIN response of %d bytes", engine.ErrAuthentication, len(response))
	}
	user, password, err := parsePlain(response)
	if err != nil {
		return nil, "", false, err
	}
	if user == "" {
		return nil, "", false, errMalformedPlain
	}
	if !p.verify(user, password) {
		return nil, "", false, LoginFailure(user, "wrong user name or password")
	}
	return nil, p.name(user), true, nil
}

// External returns the server side of EXTERNAL (RFC 4422, appendix A), for a user whom a
// certificate has identified. known reports whether that user exists. If it is nil, the user is
// assumed to exist.
func External(user string, known func() bool) engine.Mechanism {
	return engine.Mechanism{Name: mechExternal, Start: func() engine.Exchange { return external{user, known} }}
}

type external struct {
	user  string
	known func() bool
}

// Step treats a missing initial response as an empty one, because some clients send none and cannot
// handle a challenge.
func (e external) Step(response []byte) ([]byte, string, bool, error) {
	if len(response) > 0 && string(response) != e.user {
		return nil, "", false, LoginFailure(e.user, "logging in on behalf of another user is not supported")
	}
	if e.known != nil && !e.known() {
		return nil, "", false, LoginFailure(e.user, "the certificate names an unknown user")
	}
	return nil, e.user, true, nil
}

// maxUserName bounds the name in a certificate.
const maxUserName = 255

// CertificateUser returns the user that a client's certificate proves, which is the common name of
// its subject. It returns "" if the connection has no TLS or no verified certificate, or if the
// name is too long or not printable.
func CertificateUser(nc net.Conn) string {
	t := Secured(nc)
	if t == nil {
		return ""
	}
	return VerifiedUser(new(t.ConnectionState()))
}

// VerifiedUser is CertificateUser for the TLS state of an HTTP request, which may be nil.
func VerifiedUser(state *tls.ConnectionState) string {
	if state == nil {
		return ""
	}
	chains := state.VerifiedChains
	if len(chains) == 0 || len(chains[0]) == 0 {
		return ""
	}
	name := chains[0][0].Subject.CommonName
	if len(name) > maxUserName || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return ""
	}
	return name
}

// ErrInsecurePlain says that a peer offers only a login that would expose the password to
// eavesdroppers.
var ErrInsecurePlain = errors.New("the peer offers PLAIN only, and the connection has no TLS")

// clientSASL is the client side of a login. With a password it uses SCRAM, or PLAIN if that is
// safe. With a certificate it uses EXTERNAL, and otherwise ANONYMOUS.
type clientSASL struct {
	user, password string
	hasPassword    bool
	isToken        bool // the password comes from DialOptions.Tokens
	plain          bool // a password may be sent as plain text on this connection
	external       bool
	only           []wire.Symbol // the mechanisms to use, nil: any
	passed         Credentials   // see DialOptions.Passed

	chosen wire.Symbol
	scram  *scramClient
	err    error // why no mechanism was chosen
}

func newClientSASL(o *DialOptions) *clientSASL {
	s := &clientSASL{user: o.User, password: o.Password, hasPassword: o.PLAIN, external: o.HasCertificate(), passed: o.Passed}
	s.plain = o.AllowsPlain()
	s.isToken = o.Tokens != nil
	for _, m := range o.Mechanisms {
		s.only = append(s.only, wire.Symbol(m))
	}
	return s
}

// order returns the mechanisms that suit the credentials, best first.
func (s *clientSASL) order() (fit []wire.Symbol) {
	if !s.passed.IsAnonymous() {
		return []wire.Symbol{s.passed.mechanism}
	}
	if s.isToken {
		return []wire.Symbol{mechPlain, mechXOAuth2}
	}
	if s.hasPassword {
		for _, h := range scramHashes() {
			fit = append(fit, h.mechanism)
		}
		if IsJWT(s.password) { // A server must see a token to verify it.
			return slices.Insert(fit, 0, mechPlain)
		}
		return append(fit, mechPlain)
	}
	if s.external {
		return []wire.Symbol{mechExternal, mechAnonymous}
	}
	return []wire.Symbol{mechAnonymous}
}

// Choose picks the best mechanism that both sides support.
func (s *clientSASL) Choose(offered []wire.Symbol) (wire.Symbol, []byte, bool) {
	for _, m := range s.order() {
		if !slices.Contains(offered, m) || (s.only != nil && !slices.Contains(s.only, m)) {
			continue
		}
		if ShowsSecret(string(m)) && !s.plain {
			s.err = ErrInsecurePlain
			continue
		}
		initial, err := s.start(m)
		if err != nil {
			s.err = err
			continue
		}
		s.chosen = m
		return m, initial, true
	}
	return "", nil, false
}

func (s *clientSASL) start(m wire.Symbol) (initial []byte, err error) {
	if all, ok := s.outright(m); ok {
		return all, nil
	}
	if s.scram, err = newSCRAMClient(string(m), s.user, s.password); err != nil {
		return nil, err
	}
	return s.scram.first()
}

// outright returns the only message of a single-step mechanism. ok is false for a mechanism with
// several steps.
func (s *clientSASL) outright(m wire.Symbol) (all []byte, ok bool) {
	if !s.passed.IsAnonymous() {
		return s.passed.initialResponse(), true
	}
	switch m {
	case mechPlain:
		return []byte("\x00" + s.user + "\x00" + s.password), true
	case mechXOAuth2:
		return []byte("user=" + s.user + "\x01auth=Bearer " + s.password + "\x01\x01"), true
	case mechExternal:
		return []byte{}, true
	case mechAnonymous:
		return []byte("anonymous"), true
	}
	return nil, false
}

// Respond answers a challenge.
func (s *clientSASL) Respond(challenge []byte) ([]byte, error) {
	// Such a challenge describes a failure. The server sends the outcome after an empty response.
	if s.chosen == mechXOAuth2 && len(challenge) > 0 {
		return []byte{}, nil
	}
	if all, ok := s.outright(s.chosen); ok {
		return all, nil
	}
	if s.scram == nil {
		return nil, errors.New("a challenge before a mechanism was chosen")
	}
	return s.scram.respond(challenge)
}

// Finish checks that a server of SCRAM has proven that it knows the password.
func (s *clientSASL) Finish(additional []byte) error {
	if s.scram == nil {
		return nil
	}
	return s.scram.finish(additional)
}

// isLoopback reports whether host:port is on this machine. It judges by the text alone, so the only
// name that counts is localhost.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || (ip != nil && ip.IsLoopback())
}
