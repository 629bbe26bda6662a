package routetable

import "github.com/fingerpost/fingerpost/internal/route/address"

// MaxTextBytes is the length limit of a pattern, an address and an expansion. A message with a
// longer address matches nothing.
const MaxTextBytes = address.MaxBytes

// NullAddress is the address of a route that discards.
const NullAddress = address.Null

// Hop is a parsed and normalised address. It has these fields and methods:
//
//	Scheme string             lower case: amqp, amqps, null or a reserved scheme
//	User, Password string     percent-decoded; HasUser and HasPass say whether they are present
//	Host string, Port uint16  of amqp and amqps: lower case, no brackets, the default port filled in
//	Name string               what follows the host's slash, or "scheme:"; HasName says whether it is present
//	Text string               the canonical text, with userinfo masked
//	Key string                the canonical text with userinfo: equal keys are one hop; never show it
//	IsName() bool             whether the hop is a name, which is looked up again in the table
//	LookupName() string       the text to look up: NAME for route:NAME, and otherwise Text
//	String() string           Text
type Hop = address.Hop

// ParseHop parses an address of one of these forms:
//
//	null
//	scheme:name                                          a reserved scheme
//	[amqp[s]://][user[:password]@]host[:port][/name]     every other
//
// The rules are Qpid Messenger's. The scheme ends at a "://" before any other slash. The name begins
// at the next slash and is not decoded. Userinfo ends at the first "@" and is percent-decoded. The
// port begins at the last colon, and brackets hold an IPv6 address.
//
// Unlike Messenger, ParseHop refuses an empty host or port, a port that is not a number up to 65535,
// an IPv6 address without brackets, an unknown scheme, and "~". The error is a *RefusedError.
func ParseHop(text string) (*Hop, error) { return address.ParseHop(text) }

// MaskUserinfo replaces the userinfo of an address or template with "***". If the text is
// ambiguous, it errs on the side of hiding: a password that contains an unescaped slash is hidden
// too.
func MaskUserinfo(text string) string { return address.MaskUserinfo(text) }
