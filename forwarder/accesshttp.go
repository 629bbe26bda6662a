package forwarder

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// HTTPAccess is the part of Access that concerns HTTP. The zero value allows ANONYMOUS.
type HTTPAccess struct {
	// Hosts are the DNS names under which listeners on loopback answer HTTP and WebSocket clients
	// that do not log in. IP addresses and localhost need no entry; "*" matches every name.
	Hosts []string

	// These fields apply to the handler of Node.WebSocket as those of ListenOptions do to a
	// listener. SASL also governs Node.Authenticate and Node.Anonymous.
	SASL               []string
	AllowInsecurePlain bool
	WholeOnly          bool
	RejectFailures     bool
}

// Trust returns the current policy on local peers and host names.
func (n *Node) Trust() trust.Policy { return n.access.Load().trust }

// Anonymous returns the account of an HTTP request that does not log in: that of ANONYMOUS over
// AMQP from the same place. It returns nil if the request has to log in.
func (n *Node) Anonymous(r *http.Request) *admin.Account {
	account, _ := n.access.Load().account("", trust.RequestPeer(r), nil)
	return account
}

var (
	errNoCredentials = errors.New("a login is required: send the name and password of a user (HTTP Basic)")
	errNoToken       = errors.New("a login is required: send a token (Authorization: Bearer TOKEN)")
	errNoLogin       = errors.New("a login is required: send the name and password of a user (HTTP Basic), or a token that has not expired (Authorization: Bearer TOKEN)")
	errNoCertificate = errors.New("a login is required: show the client certificate of a user")
	errNoUsers       = errors.New("a login is required, and this listener takes none: give the router users, or set anonymousRole")
	errWrongPassword = errors.New("wrong user name or password")
)

// Authenticate returns the account that an HTTP request proves, by Basic authentication, a Bearer
// token or its client certificate. A token may also stand for the password. The error is fit to be shown to the client.
//
// Failures count together with those of AMQP logins from the same address, so the call may wait
// for some seconds or return amqp.ErrTooManyLogins. A correct password is hashed only once for
// each reading of the users file.
func (n *Node) Authenticate(r *http.Request) (*admin.Account, error) {
	a := n.access.Load()
	offered := a.http.mechanisms()
	takesPasswords := a.takesPasswords()
	if token, ok := a.tokenOf(r); ok {
		return n.checkLogin(r, "", func() (*admin.Account, error) { return a.Tokens.Verify(r.Context(), token) })
	}
	if user, password, ok := r.BasicAuth(); ok && takesPasswords {
		return n.checkLogin(r, user, func() (*admin.Account, error) { return a.checkPassword(user, password) })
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

// tokenOf returns the token that a request logs in with, if tokens are taken.
func (a *access) tokenOf(r *http.Request) (token string, ok bool) {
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

func (a *access) takesTokens() bool { return a.Tokens != nil && a.takesPasswords() }

// TakesPasswords reports whether an HTTP request can log in with a password or a token.
func (n *Node) TakesPasswords() bool { return n.access.Load().takesPasswords() }

func (a *access) takesPasswords() bool {
	return a.hasLogins() && slices.ContainsFunc(a.http.mechanisms(), func(m string) bool { return m != "ANONYMOUS" && m != "EXTERNAL" })
}

// checkLogin runs the check of a password or a token, and slows down whoever guesses. user is the name that the
// client gave.
func (n *Node) checkLogin(r *http.Request, user string, check func() (*admin.Account, error)) (*admin.Account, error) {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	from := net.TCPAddrFromAddrPort(remote)

	// A correct password waits too. Otherwise a guesser would learn the result from the delay.
	if err := n.guard.Wait(from, r.Context().Done()); err != nil {
		if errors.Is(err, amqp.ErrTooManyLogins) {
			n.reportFailedLogin(from, err)
		}
		return nil, err
	}
	account, err := check()
	if err == nil {
		return account, nil
	}
	n.guard.Failed(from, time.Now())
	n.reportFailedLogin(from, amqp.LoginFailure(user, "HTTP: "+err.Error()))
	return nil, err
}

// Reauthenticate returns the account of a user whose password or token Authenticate has accepted before, or
// nil if it would not now. It neither waits nor counts a failure, so it must never be given a guess.
func (n *Node) Reauthenticate(user, password string) (account *admin.Account) {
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

func (a *access) checkPassword(user, password string) (*admin.Account, error) {
	if a.Users != nil && a.Users.Logins().Check(user, password) {
		if account := a.Users.Account(a.Users.Logins().Name(user)); account != nil {
			return account, nil
		}
	}
	return nil, errWrongPassword
}
