package forwarder

import (
	"net"
	"net/http"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/routetable"
)

// These types say who may connect and what they may do.
type (
	Account          = admin.Account         // a client's Name, Role, and Grants to Send and Receive
	Role             = admin.Role            // what a client may do at $management
	Grants           = admin.Grants          // the addresses that a client may use; nil is all plain names
	EditLists        = admin.EditLists       // the routes that a scoped operator may edit
	Logins           = amqp.Logins           // checks passwords; see NewLogins
	Verifier         = amqp.Verifier         // what a server stores of a password
	SASLMechanism    = engine.Mechanism      // the server side of a SASL mechanism
	SASLExchange     = engine.Exchange       // one authentication in progress
	TrustPolicy      = trust.Policy          // decides which clients are local
	TrustPeer        = trust.Peer            // how a connection arrived; the zero value is remote
	WebSocketOptions = amqp.WebSocketOptions // the Origins that browsers may connect from
)

// Each role includes the ones before it.
const (
	RoleNone     = admin.RoleNone     // may not use $management
	RoleViewer   = admin.RoleViewer   // reads
	RoleOperator = admin.RoleOperator // edits the table
	RoleAdmin    = admin.RoleAdmin    // may do everything
)

// NewGrants allows the addresses that match the patterns, which are written as in the table.
func NewGrants(patterns []string) (*Grants, error) { return admin.NewGrants(patterns) }

// MakeVerifiers hashes a password for each SCRAM mechanism. Zero iterations selects the default.
func MakeVerifiers(user, password string, iterations int) ([]Verifier, error) {
	return amqp.MakeVerifiers(user, password, iterations)
}

// ParseVerifier reads the text that Verifier.String returns.
func ParseVerifier(text string) (Verifier, error) { return amqp.ParseVerifier(text) }

// NewLogins checks passwords against each user's verifiers. The secret derives the salts shown for
// unknown users; an empty secret is replaced by a random one.
func NewLogins(secret []byte, verifiers map[string][]Verifier) *Logins {
	return amqp.NewLogins(secret, verifiers)
}

// SocketPeer describes a connection that carries no HTTP, for TrustPolicy.Local.
func SocketPeer(remote net.Addr) TrustPeer { return trust.SocketPeer(remote) }

// RequestPeer describes an HTTP request, for TrustPolicy.Local.
func RequestPeer(r *http.Request) TrustPeer { return trust.RequestPeer(r) }

// These types report what becomes of messages. Core.Traces leads to them.
type (
	Traces           = admin.Traces           // the running traces; Start begins one
	Trace            = admin.Trace            // the records that one reader has yet to Take
	TraceBatch       = admin.TraceBatch       // some records, and how many were skipped
	TracedMessage    = admin.TracedMessage    // the record of one message
	TracedRoute      = admin.TracedRoute      // a route that it matched
	TracedCopy       = admin.TracedCopy       // one of its copies
	TracedDeadLetter = admin.TracedDeadLetter // its dead letter, or a copy's
	Feed             = admin.Feed             // the messages of a watch or a trace, for a management client
)

// These types make up an Outcome.
type (
	OutcomeKind   = wire.StateKind // one of the Outcome constants
	DeliveryState = wire.State     // an outcome with its details (AMQP 1.0 part 3, 3.4)
	AMQPError     = wire.Error     // the Condition and Description of a rejection
	Symbol        = wire.Symbol    // an AMQP symbol, such as an error condition
	Map           = wire.Map       // an ordered AMQP map
	KV            = wire.KV        // one entry of a Map
)

// The kinds of Outcome.
const (
	OutcomeAccepted = wire.Accepted
	OutcomeRejected = wire.Rejected
	OutcomeReleased = wire.Released
	OutcomeModified = wire.Modified
)

// MemoryAccount is one protocol's share of a Budget. Budget.Account returns it.
type MemoryAccount = memory.Account

// These types belong to the management endpoint. A program needs them only if it calls New in
// place of NewNode, to run commands itself or to list entities of its own.
type (
	Core        = admin.Core        // authorises commands and applies them to one table
	CoreOptions = admin.Options     // what a Core reports about its node
	Caller      = admin.Caller      // who sends a command
	Command     = admin.Command     // one edit of the table; see ParseCommand
	Provider    = admin.Provider    // lists the entities of one type
	Entity      = admin.Entity      // the attributes of one managed object
	Reply       = admin.Reply       // the answer to a management request
	Watch       = admin.Watch       // the table changes that follow a reply
	RowCounters = admin.RowCounters // the counters of one route
	Outcomes    = admin.Outcomes    // copies by their outcome
	Traffic     = admin.Traffic     // the outcomes and rates of a route or a hop
	ActiveRoute = admin.ActiveRoute // a route that has had messages lately
)

// NewCore returns the Core that New needs. Close it after the node has stopped.
func NewCore(table *routetable.Table, o CoreOptions) *Core { return admin.New(table, o) }

// ParseCommand makes a Command from a management operation, such as "ADD", and its arguments.
func ParseCommand(operation string, arguments map[string]any) (Command, error) {
	return admin.ParseCommand(operation, arguments)
}
