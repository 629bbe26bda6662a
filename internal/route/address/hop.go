package address

import "strings"

// MaxBytes is the length limit of an address.
const MaxBytes = 64 << 10

// Null is the address of a route that discards.
const Null = "null"

// IsNull reports whether text is Null in any letter case.
func IsNull(text string) bool { return len(text) == len(Null) && strings.EqualFold(text, Null) }

// Hop is a parsed and normalised address.
type Hop struct {
	Scheme   string // lower case: amqp, amqps, null or a reserved scheme
	User     string // percent-decoded
	Password string // percent-decoded
	HasUser  bool
	HasPass  bool
	Host     string // amqp and amqps only; lower case, without brackets
	Port     uint16 // amqp and amqps only; the given port, or the default
	// Name is the text after "scheme:". For amqp it is the raw text after the first slash.
	Name    string
	HasName bool   // distinguishes an empty name from an absent name
	Text    string // canonical: lower-case scheme and host, port unless it is the default, userinfo masked
	Key     string // canonical with userinfo: equal keys are the same hop; never shown
}

// IsName reports whether the hop is a name, which is looked up in the table again.
func (h *Hop) IsName() bool { return TraitsOf(h.Scheme).Name }

// IsDialled reports whether the hop is an amqp or amqps URL. It is false for nil.
func (h *Hop) IsDialled() bool { return h != nil && (h.Scheme == "amqp" || h.Scheme == "amqps") }

// HasServerOf reports whether two dialled hops have the same host and port.
func (h *Hop) HasServerOf(other *Hop) bool { return h.Host == other.Host && h.Port == other.Port }

// LookupName returns the text to look up for a name: NAME for route:NAME, and otherwise the
// canonical text.
func (h *Hop) LookupName() string {
	if h.Scheme == "route" {
		return h.Name
	}
	return h.Text
}

// WithName returns the hop of a name at the bare host h.
func WithName(h Hop, name string) *Hop {
	h.Name = name
	h.HasName = true
	h.Text += "/" + name
	h.Key += "/" + name
	return &h
}

// String returns the canonical text with userinfo masked, so a hop is safe to print.
func (h Hop) String() string { return h.Text }

// Mask replaces userinfo wherever an address is shown.
const Mask = "***"

// MaskUserinfo replaces the userinfo of an address or template by Mask. In doubt it hides more: a
// password with a raw slash in it is hidden too.
func MaskUserinfo(address string) string {
	if strings.IndexByte(address, '@') < 0 {
		return address
	}
	if _, ok := ReservedScheme(address); ok {
		return address
	}
	start := 0
	if i := strings.Index(address, "://"); i >= 0 && strings.IndexByte(address, '/') == i+1 {
		start = i + 3
	}
	authority, _, _ := strings.Cut(address[start:], "/")
	if i := strings.IndexByte(authority, '@'); i >= 0 {
		return address[:start] + Mask + address[start+i:]
	}
	if i := strings.LastIndexByte(authority, ':'); i >= 0 && !AllDigits(authority[i+1:]) && !strings.HasPrefix(authority, "[") {
		return address[:start] + Mask + address[strings.LastIndexByte(address, '@'):]
	}
	return address
}
