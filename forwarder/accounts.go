package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// These types say who a client is, and what it may do.
type (
	// Users is the set of users who may log in. It is an interface with these methods:
	//
	//   - Account(name string) *Account returns a user's account, or nil if there is no such user.
	//   - Logins() *Logins returns the checker of the users' passwords, or nil if nobody has one.
	//
	// If it also has a method HasScopedOperators() bool that reports true, hops without an entry in
	// [Hops.By] may only send replies.
	Users = dataplane.Users
	// Tokens verifies the JWTs that clients log in with. It is an interface with one method:
	//
	//	Verify(ctx context.Context, token string) (*Account, error)
	//
	// The account must have Name and Expires. The error is logged and shown to the client, so it must not
	// contain the token. When [Node.SetAccess] is given a different value, or one that cannot be compared,
	// the connections that logged in with a token are closed.
	Tokens = dataplane.Tokens
	// Account says what a client may do. Its fields are:
	//
	//	Name string            the user's name
	//	Role Role              what the client may do at $management
	//	Send, Receive *Grants  the addresses that it may send to and receive from
	//	Expires time.Time      when its token expires, or zero for any other login
	//	Edits *EditLists       the routes that an operator is limited to, or nil for no limit
	Account = access.Account
	// Role says what a client may do at $management. Its String method returns the name that
	// configuration files use.
	Role = access.Role
	// Grants is an immutable set of addresses that a client may use, made by [NewGrants]. A nil
	// *Grants allows all plain names and no address with a scheme. Its method Allow(address) reports
	// whether the client may use an address, and always allows the router's reply addresses.
	Grants = access.Grants
	// EditLists limits the routes that a scoped operator may edit. It is immutable, and has two
	// fields of type []string.
	//
	// Edit lists the names that the operator's routes may match. If it is empty, the operator may
	// edit nothing. EditTo lists the addresses that these routes may lead to. If it is nil, they
	// may lead to null, and to "route:" followed by an entry of Edit.
	EditLists = access.EditLists
	// Logins checks the passwords of a fixed set of users. It is made by [NewLogins], and is safe
	// for concurrent use. An unknown user takes as long to refuse as a wrong password. Its method
	// Check(user, password) reports whether a password is correct.
	Logins = amqp.Logins
	// Verifier is what a server stores of a password for one SCRAM mechanism (RFC 5802). It cannot
	// be used to log in. Its fields are Mechanism, Iterations, Salt, StoredKey and ServerKey. Its
	// String method returns the form used in the users file, which [ParseVerifier] reads.
	Verifier = amqp.Verifier
)

// These are the values of [Role]. Each role includes the ones before it.
const (
	RoleNone     = access.RoleNone     // may not use $management
	RoleViewer   = access.RoleViewer   // may read the table and the node's state
	RoleOperator = access.RoleOperator // may also edit the table and start traces
	RoleAdmin    = access.RoleAdmin    // may do everything
)

// NewGrants returns grants that allow the addresses matching the patterns, which are written as in
// the table. It returns an error if a pattern is invalid.
func NewGrants(patterns []string) (*Grants, error) { return access.NewGrants(patterns) }

// MakeVerifiers hashes a password for each SCRAM mechanism. Zero iterations means 50000. It returns
// an error if the password is empty or the user's name is invalid.
func MakeVerifiers(user, password string, iterations int) ([]Verifier, error) {
	return amqp.MakeVerifiers(user, password, iterations)
}

// ParseVerifier parses the text that a [Verifier]'s String method returns.
func ParseVerifier(text string) (Verifier, error) { return amqp.ParseVerifier(text) }

// NewLogins returns a [Logins] that checks passwords against the verifiers, which are keyed by user
// name. The salts shown for unknown users are derived from secret. An empty secret is replaced by a
// random one.
func NewLogins(secret []byte, verifiers map[string][]Verifier) *Logins {
	return amqp.NewLogins(secret, verifiers)
}
