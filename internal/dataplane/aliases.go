package dataplane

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
	// Account says what a client may do. Its fields are:
	//
	//   - Name string: the user's name.
	//   - Role [Role]: what the client may do at $management.
	//   - Send, Receive *[Grants]: the addresses that it may send to and receive from.
	//   - Expires time.Time: when its token expires, or zero for any other login.
	//   - Edits *[EditLists]: the routes that an operator is limited to, or nil for no limit.
	//
	// Its method Caller(remote string) returns the [Caller] that has the account's rights. HasToken
	// reports whether the client logged in with a token, and IsScoped whether it has edit lists.
	// Scope returns those lists as a [routetable.Scope].
	Account = admin.Account
	// Role says what a client may do at $management. It is one of [RoleNone], [RoleViewer],
	// [RoleOperator] and [RoleAdmin], in ascending order. Its String method returns the name that
	// configuration files use.
	Role = admin.Role
	// Grants is an immutable set of addresses that a client may use, made by [NewGrants]. A nil
	// *Grants allows all plain names and no address with a scheme.
	//
	// Its method Allow(address) reports whether the client may use an address, and always allows
	// the router's reply addresses. Cover(address) is the same without that exception.
	Grants = admin.Grants
	// EditLists limits the routes that a scoped operator may edit. It is immutable, and has two
	// fields of type []string.
	//
	// Edit lists the names that the operator's routes may match. If it is empty, the operator may
	// edit nothing. EditTo lists the addresses that these routes may lead to. If it is nil, they
	// may lead to null, and to "route:" followed by an entry of Edit.
	EditLists = admin.EditLists
	// Logins checks the passwords of a fixed set of users. It is made by [NewLogins], and is safe
	// for concurrent use. An unknown user takes as long to refuse as a wrong password.
	//
	// Its method Check(user, password) reports whether a password is correct. Name(given) returns
	// the stored spelling of a user's name. Plain() and SCRAM(mechanism) return the [SASLMechanism]
	// for these users.
	Logins = amqp.Logins
	// Verifier is what a server stores of a password for one SCRAM mechanism (RFC 5802). It cannot
	// be used to log in. Its fields are Mechanism, Iterations, Salt, StoredKey and ServerKey. Its
	// String method returns the form used in the users file, which [ParseVerifier] reads.
	Verifier = amqp.Verifier
	// SASLMechanism is the server side of a SASL mechanism. Its fields are:
	//
	//   - Name [Symbol]: the mechanism's name, such as "PLAIN".
	//   - Start func() [SASLExchange]: begins one authentication.
	//   - IdleTimeout time.Duration: if not zero, the idle timeout for clients that use the
	//     mechanism.
	//
	// It serves the router itself.
	SASLMechanism = engine.Mechanism
	// SASLExchange is the server side of one authentication. It is an interface with one method:
	//
	//	Step(response []byte) (challenge []byte, user string, done bool, err error)
	//
	// Step takes the client's response, of which the first may be nil. It returns the next
	// challenge, or the authenticated user with done set to true.
	//
	// It serves the router itself.
	SASLExchange = engine.Exchange
	// TrustPolicy decides which clients are local, and so are trusted without a login. Its field
	// DistrustLoopback makes no client local. Its field Hosts lists the router's DNS names, where
	// "*" matches every name. The zero value trusts loopback and lists no names.
	//
	// Its method Local(peer) reports whether a [TrustPeer] connected directly from this machine.
	// CheckHost(peer) returns an error if an HTTP request reached a loopback listener under a name
	// that is not listed, as happens in DNS rebinding.
	TrustPolicy = trust.Policy
	// TrustPeer is an opaque record of how a connection arrived, for a [TrustPolicy] to judge.
	// [SocketPeer] and [RequestPeer] return one. The zero value is a remote peer.
	//
	// It serves the router itself.
	TrustPeer = trust.Peer
	// WebSocketOptions configures AMQP over WebSocket. Its only field, Origins []string, lists the
	// other origins whose web pages may connect. The zero value is usable.
	WebSocketOptions = amqp.WebSocketOptions
)

// These are the values of [Role]. Each role includes the ones before it.
const (
	// RoleNone may not use $management.
	RoleNone = admin.RoleNone
	// RoleViewer may read the table and the node's state.
	RoleViewer = admin.RoleViewer
	// RoleOperator may also edit the table and start traces.
	RoleOperator = admin.RoleOperator
	// RoleAdmin may do everything.
	RoleAdmin = admin.RoleAdmin
)

// NewGrants returns grants that allow the addresses matching the patterns, which are written as in
// the table. It returns an error if a pattern is invalid.
func NewGrants(patterns []string) (*Grants, error) { return admin.NewGrants(patterns) }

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

// SocketPeer returns the [TrustPeer] for a connection that does not use HTTP.
//
// It serves the router itself.
func SocketPeer(remote net.Addr) TrustPeer { return trust.SocketPeer(remote) }

// RequestPeer returns the [TrustPeer] for an HTTP request.
//
// It serves the router itself.
func RequestPeer(r *http.Request) TrustPeer { return trust.RequestPeer(r) }

// These types report what happens to individual messages. To start a trace, call the Traces method
// of [Core].
type (
	// Traces is the set of a node's running traces. Its method Start(caller, pattern) returns a new
	// [Trace] of the messages whose address matches a route pattern, and requires [RoleOperator].
	// Any reports whether a trace is running, and Len returns their number.
	//
	// It serves the router itself.
	Traces = admin.Traces
	// Trace buffers the records of one trace for one reader. It never blocks the node: records that
	// do not fit are skipped and counted. It is safe for concurrent use.
	//
	// Wait on the channel that Ready returns, and then call Take, which returns a [TraceBatch] of
	// the oldest records. Close ends the trace. SetCapacity(records) shrinks the buffer, for a
	// reader that wants only a sample.
	//
	// It serves the router itself.
	Trace = admin.Trace
	// TraceBatch is a part of a trace. Its field Messages is a slice of *[TracedMessage]. Its field
	// Skipped counts the matching messages that were left out since the previous batch.
	//
	// It serves the router itself.
	TraceBatch = admin.TraceBatch
	// TracedMessage records what happened to one message. It holds no body, no password, and no
	// property except the address. Its fields are:
	//
	//   - Time: when the message arrived.
	//   - Sender, User, Remote: the sender's name, login and network address.
	//   - Address: the address that it was routed by.
	//   - To: its own address, if that differs.
	//   - Target: its link's target, if its own address is another.
	//   - PreSettled: whether it was sent pre-settled.
	//   - Routes, Copies: slices of [TracedRoute] and [TracedCopy].
	//   - Omitted: how many routes and copies those slices leave out.
	//   - DeadLetter: a *[TracedDeadLetter], or nil.
	//   - Outcome, Error: the sender's outcome, or "dropped" or "held", and any error.
	//   - Millis: the milliseconds from its arrival to that outcome.
	//
	// It serves the router itself.
	TracedMessage = admin.TracedMessage
	// TracedRoute is a route that a traced message matched. Its fields are Pattern and Address.
	//
	// It serves the router itself.
	TracedRoute = admin.TracedRoute
	// TracedCopy records what happened to one copy of a traced message. Its fields are:
	//
	//   - Hop: the last hop that was tried.
	//   - Outcome, Error: the copy's outcome and any error.
	//   - Millis: the milliseconds from the message's arrival to the copy's end.
	//   - Optional: whether the sender's outcome ignored the copy.
	//   - Retries: how often the copy was retried.
	//   - DeadLetter: a *[TracedDeadLetter], or nil.
	//
	// It serves the router itself.
	TracedCopy = admin.TracedCopy
	// TracedDeadLetter is the dead letter of a traced message or copy. Its fields are the
	// dead-letter Name, the Reason for the failure, and whether the dead letter was Accepted.
	//
	// It serves the router itself.
	TracedDeadLetter = admin.TracedDeadLetter
	// Feed is the stream of messages that a [Watch] or a trace sends to a management client. It is
	// an interface with these methods:
	//
	//   - ReplyTo returns the address to send the messages to.
	//   - Ready returns a channel that signals when Next may have a message.
	//   - Next returns the next encoded message, or nil, and the position after it.
	//   - Mark returns the position before the first message.
	//   - Missed(mark) reports that the messages after a position did not reach the client.
	//   - Close ends the feed.
	//
	// It serves the router itself.
	Feed = admin.Feed
)

// These types make up an [Outcome].
type (
	// OutcomeKind is the kind of an [Outcome]: [OutcomeAccepted], [OutcomeRejected],
	// [OutcomeReleased] or [OutcomeModified].
	//
	// It serves the router itself.
	OutcomeKind = wire.StateKind
	// DeliveryState is an outcome with its details (AMQP 1.0 part 3, 3.4). Its field Kind is an
	// [OutcomeKind]. A rejection sets Error, an *[AMQPError]. A modified outcome sets the booleans
	// DeliveryFailed and UndeliverableHere, and may set Annotations, a [Map] to merge into the
	// message's annotations. The other fields belong to states that are not outcomes.
	//
	// It serves the router itself.
	DeliveryState = wire.State
	// AMQPError is the error of a rejection (AMQP 1.0 part 2, 2.8.14). Its fields are Condition, a
	// required [Symbol] such as "amqp:not-found", Description, a string, and Info, a [Map]. A
	// pointer to it implements error.
	//
	// It serves the router itself.
	AMQPError = wire.Error
	// Symbol is a string type for an AMQP symbol, such as an error condition.
	//
	// It serves the router itself.
	Symbol = wire.Symbol
	// Map is an AMQP map, as a slice of [KV]. It keeps its order, and its keys may have any type.
	//
	// It serves the router itself.
	Map = wire.Map
	// KV is one entry of a [Map]. It is a struct with the fields Key and Value, both of type any.
	//
	// It serves the router itself.
	KV = wire.KV
)

// These are the values of [OutcomeKind].
const (
	// OutcomeAccepted means that the receiver has taken responsibility for the message.
	OutcomeAccepted = wire.Accepted
	// OutcomeRejected means that the receiver refused the message as invalid.
	OutcomeRejected = wire.Rejected
	// OutcomeReleased means that the message was not processed, and can safely be sent again.
	OutcomeReleased = wire.Released
	// OutcomeModified means that the message was not accepted, but may have been partly processed.
	OutcomeModified = wire.Modified
)

// MemoryAccount counts one protocol's share of a [Budget], whose Account method returns it. It is
// safe for concurrent use. Its main methods are:
//
//   - Add(bytes) counts bytes as held, or as freed if negative. It never blocks.
//   - Used returns the bytes that the account holds.
//   - Fits(size) reports whether one queue may grow to size bytes.
//   - Tight reports whether half of the budget is used.
//   - Budget returns the budget that the account belongs to.
//
// It serves the router itself.
type MemoryAccount = memory.Account

// These types belong to the management endpoint. A program needs them only if it calls [New]
// instead of [NewNode], in order to run commands itself or to list its own entities.
type (
	// Core is the management endpoint of one table: it authorises commands and applies them. It is
	// made by [NewCore], and is safe for concurrent use. Its main methods are:
	//
	//   - Do(caller, command) applies a [Command] atomically, and returns the [routetable.Change]
	//     or an error.
	//   - DoAll(caller, commands, done) applies several commands, each as its own change, and calls
	//     done(i, err) for each. It is cheaper than calling Do repeatedly.
	//   - Answer(caller, message) answers an encoded AMQP Management request with a [Reply].
	//     AnswerAll answers several.
	//   - Register(provider) adds the entities of a [Provider], and Provider(kind) looks one up.
	//   - Table returns the table, for reading. Make changes with Do or DoAll.
	//   - Sync waits until the table has every edit that any member of the cluster has
	//     acknowledged.
	//   - Traces returns the node's [Traces].
	//   - Close disconnects the Core from the table, which stays open.
	//
	// It serves the router itself.
	Core = admin.Core
	// CoreOptions describes a node to its [Core]. The zero value is usable. Its fields are:
	//
	//   - Name, NodeID, Version: the node's display name, its id and the product's version.
	//   - Now: the clock. Nil means time.Now.
	//   - Counters: returns the router's counters, keyed by camel-case name. It may be nil.
	//   - RowCounters: returns the [RowCounters] of a route. It may be nil.
	//   - Choose: marks in a [routetable.Explanation] the hops that the node would choose now. It
	//     may be nil.
	//
	// It serves the router itself.
	CoreOptions = admin.Options
	// Caller identifies who sends a command, for authorisation and for the table's history. For a
	// client, get it from the Caller method of its [Account]. Its fields are:
	//
	//   - User: the authenticated name, or empty for ANONYMOUS.
	//   - HasToken: whether the name came from a token.
	//   - Remote: the host:port of the connection.
	//   - Via: the origin of an in-process command, such as "file:default.yaml".
	//   - Role: the caller's [Role].
	//   - Scope: the routes that it may edit, or nil for all.
	//
	// It serves the router itself.
	Caller = admin.Caller
	// Command is an opaque request to edit the table. [ParseCommand] returns one, and the Do method
	// of [Core] applies it.
	//
	// It serves the router itself.
	Command = admin.Command
	// Provider lists the managed entities of one type, such as connections. It is an interface
	// whose methods may be called from any goroutine:
	//
	//   - Type() string returns the type's short name.
	//   - Attributes() []string returns the attribute names, other than name, identity and type.
	//   - List() []Entity returns a new slice of new maps, in a stable order.
	//
	// It serves the router itself.
	Provider = admin.Provider
	// Entity is a map[string]any of one managed object's attributes. The values are strings,
	// booleans, numbers, []any and map[string]any. The attributes name, identity and type are
	// filled in if a [Provider] omits them.
	//
	// It serves the router itself.
	Entity = admin.Entity
	// Reply is the result of a management request. Its fields are:
	//
	//   - Message: the encoded answer, or nil if no answer is to be sent.
	//   - To: the request's reply-to address.
	//   - Watch: a *[Watch] whose messages follow the answer, or nil.
	//   - Trace: a [Feed] whose messages follow the answer, or nil.
	//   - Failure: the *[AMQPError] with which to reject a failed request without reply-to, or nil.
	//
	// The code that gets the Reply must close its Watch and Trace.
	//
	// It serves the router itself.
	Reply = admin.Reply
	// Watch streams the table's changes to one management client. A *Watch has the methods of a
	// [Feed], and its positions are generations of the table. A client that falls behind is
	// notified, and then gets a snapshot of the table and the changes after it. No change is left
	// out or sent twice.
	//
	// It serves the router itself.
	Watch = admin.Watch
	// RowCounters holds the counters of one route. Its uint64 field Matched counts messages, and
	// Copied, Delivered, Released and Dropped count copies. LastUsed is when the route was last
	// used, or the zero time if it never was.
	//
	// It serves the router itself.
	RowCounters = admin.RowCounters
	// Outcomes counts copies by outcome, in the uint64 fields Accepted, Rejected, Released and
	// Modified. Its method Failed returns the number of copies that were not accepted, and Add adds
	// another Outcomes.
	Outcomes = admin.Outcomes
	// Traffic describes the copies of a route or a hop. Its rates are per second, over the last 5
	// to 10 seconds. Its fields are:
	//
	//   - Outcomes: the totals, as [Outcomes].
	//   - Rate, FailureRate: the overall rate and the rate of failures.
	//   - Failing: whether most recent copies were sent and not accepted.
	//   - LastError, LastErrorAt: the latest failure and its time.
	//   - ReceiveRate: the part of a link route's Rate that brokers sent to receivers.
	Traffic = admin.Traffic
	// ActiveRoute is a route that has recently had messages or failures. Its field ID is the
	// route's id, and Failed counts its copies that were not accepted. Rate, FailureRate, Failing
	// and ReceiveRate are as in [Traffic].
	//
	// It serves the router itself.
	ActiveRoute = admin.ActiveRoute
)

// NewCore returns the [Core] that [New] needs. Close it after the node has stopped.
//
// It serves the router itself.
func NewCore(table *routetable.Table, o CoreOptions) *Core { return admin.New(table, o) }

// ParseCommand returns the [Command] for a management operation, such as "ADD", and its arguments.
// It returns an error if either is invalid.
//
// It serves the router itself.
func ParseCommand(operation string, arguments map[string]any) (Command, error) {
	return admin.ParseCommand(operation, arguments)
}
