package admin

import (
	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// Caller identifies the sender of a request. In-process adapters set only Via. The history records
// User, and Remote or else Via.
type Caller struct {
	User     string // the authenticated name; empty for ANONYMOUS
	HasToken bool   // a token gave the name
	Remote   string // host:port of the connection, for logs, errors and the history
	// the request's way in: "link:7", "mesh", "relay", "file:default.yaml", "signal"
	Via  string
	Role access.Role
	// Scope holds the routes that the caller may edit. nil allows all routes, and everything else
	// that the role allows.
	Scope *routetable.Scope

	audited *bool  // whether the request has its line in the audit log; see Attempt
	replyTo string // the request's reply address, which is not masked for this caller
}

// CallerOf returns the caller who has an account's name and rights, at a remote address. Every Caller of a
// client must come from here, so that none lacks the account's scope.
func CallerOf(a *access.Account, remote string) Caller {
	return Caller{User: a.Name, HasToken: a.HasToken(), Remote: remote, Role: a.Role, Scope: a.Scope()}
}

// Identity returns what must be compared in place of User, because a token may have the name of another user. It is
// not for display.
func (c Caller) Identity() string {
	if c.HasToken {
		return "\x01" + c.User // No name has a control character.
	}
	return c.User
}

// May returns nil if the caller has the role, and otherwise an error that refuses the action what.
func (c Caller) May(role access.Role, what string) error { return c.may(role, what) }

// may implements May. The status is 401 for an anonymous caller without a role, and otherwise 403.
func (c Caller) may(role access.Role, what string) error {
	if c.Role >= role && role == access.RoleAdmin {
		return c.mayAffectAll(what)
	}
	if c.Role >= role {
		return nil
	}
	if c.Role == access.RoleNone && c.User == "" {
		return refuse(StatusUnauthorized, "%s needs role %s: not authenticated", what, role)
	}
	return refuse(StatusForbidden, "%s needs role %s, this caller has %s", what, role, c.Role)
}
