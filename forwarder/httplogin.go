package forwarder

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/trust"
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
	errNoCertificate = errors.New("a login is required: show the client certificate of a user")
	errWrongPassword = errors.New("wrong user name or password")
)

// Authenticate returns the account that an HTTP request proves, by Basic authentication or by its
// client certificate. The error is fit to be shown to the client.
//
// Failures count together with those of AMQP logins from the same address, so the call may wait
// for some seconds or return amqp.ErrTooManyLogins. A correct password is hashed only once for
// each reading of the users file.
func (n *Node) Authenticate(r *http.Request) (*admin.Account, error) {
	a := n.access.Load()
	offered := a.http.mechanisms()
	takesPasswords := a.takesPasswords()
	if user, password, ok := r.BasicAuth(); ok && takesPasswords {
		return n.checkPassword(r, a.Users, user, password)
	}
	if user := amqp.VerifiedUser(r.TLS); user != "" && slices.Contains(offered, "EXTERNAL") {
		if account := a.user(user); account != nil {
			return account, nil
		}
	}
	if takesPasswords {
		return nil, errNoCredentials
	}
	return nil, errNoCertificate
}

// TakesPasswords reports whether an HTTP request can log in with a name and a password.
func (n *Node) TakesPasswords() bool { return n.access.Load().takesPasswords() }

func (a *access) takesPasswords() bool {
	return a.Users != nil && slices.ContainsFunc(a.http.mechanisms(), func(m string) bool { return m != "ANONYMOUS" && m != "EXTERNAL" })
}

func (n *Node) checkPassword(r *http.Request, users Users, user, password string) (*admin.Account, error) {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	from := net.TCPAddrFromAddrPort(remote)

	// A correct password waits too. Otherwise a guesser would learn the result from the delay.
	if err := n.guard.Wait(from, r.Context().Done()); err != nil {
		if errors.Is(err, amqp.ErrTooManyLogins) {
			n.reportFailedLogin(from, err)
		}
		return nil, err
	}
	if account := accountOf(users, user, password); account != nil {
		return account, nil
	}
	n.guard.Failed(from, time.Now())
	n.reportFailedLogin(from, amqp.LoginFailure(user, "HTTP Basic: wrong user name or password"))
	return nil, errWrongPassword
}

// Reauthenticate returns the account of a user whose password Authenticate has accepted before, or nil
// if it would not now. It neither waits nor counts a failure, so it must never be given a guess.
func (n *Node) Reauthenticate(user, password string) *admin.Account {
	if a := n.access.Load(); a.takesPasswords() {
		return accountOf(a.Users, user, password)
	}
	return nil
}

func accountOf(users Users, user, password string) *admin.Account {
	if logins := users.Logins(); logins.Check(user, password) {
		return users.Account(logins.Name(user))
	}
	return nil
}
