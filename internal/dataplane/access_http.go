package dataplane

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// HTTPAccess is the part of [Access] that concerns HTTP.
type HTTPAccess struct {
	// Hosts are the DNS names under which listeners on loopback answer HTTP and WebSocket clients
	// that do not log in. IP addresses and localhost need no entry; "*" matches every name.
	Hosts []string

	// SASL is [ListenOptions.SASL] for the handler of [Node.WebSocket]. It also governs
	// [Node.Authenticate] and [Node.Anonymous].
	SASL []string
	// AllowInsecurePlain is [ListenOptions.AllowInsecurePlain] for the handler of [Node.WebSocket].
	AllowInsecurePlain bool
	// WholeOnly is [ListenOptions.WholeOnly] for the handler of [Node.WebSocket].
	WholeOnly bool
	// RejectFailures is [ListenOptions.RejectFailures] for the handler of [Node.WebSocket].
	RejectFailures bool
	// PassFailures is [ListenOptions.PassFailures] for the handler of [Node.WebSocket].
	PassFailures bool
	// RouteBy is [ListenOptions.RouteBy] for the handler of [Node.WebSocket].
	RouteBy string
}

// Trust returns the current policy on local peers and host names.
func (n *Node) Trust() trust.Policy { return n.access.Load().trust }

// Anonymous returns the account of an HTTP request that does not log in. This is the account that
// an ANONYMOUS AMQP client would get from the same address. It returns nil if the request has to
// log in.
func (n *Node) Anonymous(r *http.Request) *access.Account {
	account, _ := n.access.Load().account("", &clientOrigin{from: trust.RequestPeer(r)})
	return account
}

var (
	errNoCredentials = errors.New("a login is required: send the name and password of a user (HTTP Basic)")
	errNoToken       = errors.New("a login is required: send a token (Authorization: Bearer TOKEN)")
	errNoLogin       = errors.New("a login is required: send the name and password of a user (HTTP Basic), or a token that has not expired (Authorization: Bearer TOKEN)")
	errNoCertificate = errors.New("a login is required: show the client certificate of a user")
	errNoUsers       = errors.New("a login is required, and this listener takes none: give the router users, or name ANONYMOUS in http.sasl and set anonymousRole")
	errWrongPassword = errors.New("wrong user name or password")
)

// Authenticate returns the account of an HTTP request that logs in by Basic authentication, a
// Bearer token or a client certificate. A token may also be given as the password. The error is
// safe to show to the client.
//
// Failures are counted together with failed AMQP logins from the same address. After many failures
// the call may wait for some seconds, or return an error at once. A correct password is hashed only
// once each time the users file is read.
func (n *Node) Authenticate(r *http.Request) (*access.Account, error) {
	a := n.access.Load()
	offered := a.http.mechanisms()
	takesPasswords := a.takesPasswords()
	if token, ok := a.tokenOf(r); ok {
		return n.listeners.checkLogin(r, "", func() (*access.Account, error) { return a.Tokens.Verify(r.Context(), token) })
	}
	if user, password, ok := r.BasicAuth(); ok && takesPasswords {
		return n.listeners.checkLogin(r, user, func() (*access.Account, error) { return a.checkPassword(user, password) })
	}
	if user := amqp.VerifiedUser(r.TLS); user != "" && slices.Contains(offered, "EXTERNAL") {
		if account := a.user(user); account != nil {
			return account, nil
		}
	}
	switch {
	case !takesPasswords && r.TLS == nil:
		return nil, errNoUsers
	case !takesPasswords:
		return nil, errNoCertificate
	case a.Users == nil:
		return nil, errNoToken
	case a.Tokens != nil:
		return nil, errNoLogin
	}
	return nil, errNoCredentials
}

// tokenOf returns the token that a request logs in with, if tokens are accepted.
func (a *accessRules) tokenOf(r *http.Request) (token string, ok bool) {
	if !a.takesTokens() {
		return "", false
	}
	if _, password, ok := r.BasicAuth(); ok {
		return password, amqp.IsJWT(password)
	}
	return BearerToken(r)
}

// BearerToken returns the token in a request's Authorization header (RFC 6750, 2.1).
func BearerToken(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

// TakesTokens reports whether an HTTP request can log in with a token.
func (n *Node) TakesTokens() bool { return n.access.Load().takesTokens() }

func (a *accessRules) takesTokens() bool { return a.Tokens != nil && a.takesPasswords() }

// TakesPasswords reports whether an HTTP request can log in with a password or a token.
func (n *Node) TakesPasswords() bool { return n.access.Load().takesPasswords() }

func (a *accessRules) takesPasswords() bool {
	return a.hasLogins() && slices.ContainsFunc(a.http.mechanisms(), func(m string) bool { return m != "ANONYMOUS" && m != "EXTERNAL" })
}

// checkLogin runs the check of a password or a token, and throttles an address that keeps failing.
// user is the name that the client gave.
func (ls *listenerSet) checkLogin(r *http.Request, user string, check func() (*access.Account, error)) (*access.Account, error) {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	from := net.TCPAddrFromAddrPort(remote)

	// A correct password waits too. Otherwise a guesser would learn the result from the delay.
	if err := ls.guard.Wait(from, r.Context().Done()); err != nil {
		if errors.Is(err, amqp.ErrTooManyLogins) {
			ls.reportFailedLogin(from, err)
		}
		return nil, err
	}
	account, err := check()
	if err == nil {
		return account, nil
	}
	ls.guard.Failed(from, time.Now())
	ls.reportFailedLogin(from, amqp.LoginFailure(user, "HTTP: "+err.Error()))
	return nil, err
}

// Reauthenticate returns the current account for a password or token that [Node.Authenticate] has
// accepted before, or nil if it is no longer valid. It neither waits nor counts failures, so never
// call it with unverified credentials.
func (n *Node) Reauthenticate(user, password string) (account *access.Account) {
	switch a := n.access.Load(); {
	case a.takesTokens() && amqp.IsJWT(password):
		noWait, cancel := context.WithCancel(n.ctx)
		cancel()
		if verified, err := a.Tokens.Verify(noWait, password); err == nil {
			account = verified
		}
	case a.takesPasswords():
		account, _ = a.checkPassword(user, password)
	}
	return account
}

func (a *accessRules) checkPassword(user, password string) (*access.Account, error) {
	if a.Users != nil && a.logins().Check(user, password) {
		if account := a.Users.Account(a.logins().Name(user)); account != nil {
			return account, nil
		}
	}
	return nil, errWrongPassword
}
