package address

import "uuid"

// Mode says which of the routes that match an address are used.
type Mode uint8

// The modes.
const (
	TableMode    Mode = iota // the table's match mode decides
	AllRoutes                // every matching route
	FirstPattern             // the routes of the first matching pattern
	FirstGroup               // the first matching group
	FirstRoute               // the first matching route
)

// Traits describes a scheme. A scheme that is not reserved has the zero value.
type Traits struct {
	Reserved           bool // the scheme belongs to the product, so it is never read as a host
	Name               bool // an address of the scheme is looked up in the table again
	PubSub             bool // AMQP clients publish and subscribe to its names
	AllowsNoSubscriber bool // a message to a name without a route is dropped, not refused
	// Neighbours is set if the scheme's hops may be neighbouring routers, or if neighbouring
	// routers may send to its names.
	Neighbours bool
	Mode       Mode
	// OnlyFrom names another scheme. If it is set, this scheme's hops accept only messages that
	// were sent to names of that scheme.
	OnlyFrom string
}

type scheme struct {
	name string
	Traits
}

// schemes is the only list of the reserved schemes. byLength sets Reserved.
var schemes = []scheme{
	{name: "link"},
	{"peer", Traits{Neighbours: true}},
	{name: "relay-conn"},
	{"event-conn", Traits{OnlyFrom: "event"}},
	{name: "grpc"},
	{name: "nats"},
	{"replay", Traits{OnlyFrom: "event"}},
	{name: "admin"},
	{"route", Traits{Name: true}},
	{"topic", Traits{Name: true, Mode: AllRoutes, PubSub: true, AllowsNoSubscriber: true, Neighbours: true}},
	{"rpc", Traits{Name: true, Mode: FirstGroup}},
	{"relay", Traits{Name: true, Mode: FirstGroup}},
	{"event", Traits{Name: true, Mode: AllRoutes, PubSub: true}},
	{"web", Traits{Name: true, Mode: FirstRoute}},
	{"comp", Traits{Name: true, Mode: FirstGroup}},
	{"node", Traits{Name: true, Mode: FirstGroup}},
}

// byLength indexes schemes, so that a lookup compares few names.
var byLength = func() (index [MaxSchemeBytes + 1][]scheme) {
	for _, s := range schemes {
		s.Reserved = true
		index[len(s.name)] = append(index[len(s.name)], s)
	}
	return index
}()

// IsPubSub reports whether AMQP clients publish and subscribe to the names of a lower-case scheme.
func IsPubSub(scheme string) bool { return TraitsOf(scheme).PubSub }

// AllowsNoSubscriber reports whether a message to a name of a lower-case scheme is dropped, and not
// refused, when the name has no route.
func AllowsNoSubscriber(scheme string) bool { return TraitsOf(scheme).AllowsNoSubscriber }

// IsTopic reports whether an address has a scheme that allows no subscriber, as "topic:" and "event:" do.
func IsTopic(address string) bool {
	scheme, _ := ReservedScheme(address)
	return AllowsNoSubscriber(scheme)
}

// TraitsOf returns the traits of a lower-case scheme.
func TraitsOf(name string) Traits {
	if name == "" || len(name) > MaxSchemeBytes {
		return Traits{}
	}
	for _, s := range byLength[len(name)] {
		if s.name[0] == name[0] && s.name == name {
			return s.Traits
		}
	}
	return Traits{}
}

// Schemes returns the reserved schemes.
func Schemes() []string {
	names := make([]string, len(schemes))
	for i, s := range schemes {
		names[i] = s.name
	}
	return names
}

// NeighbourSchemes returns the scheme of the hops that are neighbouring routers, and the schemes of
// the names to which those routers may send.
func NeighbourSchemes() (hop string, names []string) {
	for _, s := range schemes {
		if s.Neighbours && s.Name {
			names = append(names, s.name)
		} else if s.Neighbours {
			hop = s.name
		}
	}
	return hop, names
}

// MaxSchemeBytes is the length of the longest reserved scheme.
const MaxSchemeBytes = len("relay-conn")

// ReservedScheme returns the reserved scheme that name begins with, in lower case.
func ReservedScheme(name string) (scheme string, ok bool) {
	for i := 0; i < len(name) && i <= MaxSchemeBytes; i++ {
		switch c := name[i]; {
		case (c|0x20 >= 'a' && c|0x20 <= 'z') || c == '-':
		case c == ':' && i > 0:
			scheme = lower(name[:i])
			if TraitsOf(scheme).Reserved {
				return scheme, true
			}
			return "", false
		default:
			return "", false
		}
	}
	return "", false
}

// ModeOf returns the mode of the scheme that name, or a prefix of a name, begins with.
func ModeOf(name string) Mode {
	scheme, ok := ReservedScheme(name)
	if !ok {
		return TableMode
	}
	return TraitsOf(scheme).Mode
}

// IsAlsoPlain reports whether a name with a reserved scheme is also a plain name. That is true of
// "topic://news", which is how some clients write a topic of their broker.
func IsAlsoPlain(name string) bool {
	const scheme, slashes = "topic", "://"
	const end = len(scheme) + len(slashes)
	return len(name) >= end && name[len(scheme):end] == slashes && lower(name[:len(scheme)]) == scheme
}

// IsAnonymousPeer reports whether the NAME of peer:NAME is empty, a number, or a UUID with its dashes.
// Rembus keeps no state for such peers.
func IsAnonymousPeer(name string) bool {
	if name == "" || AllDigits(name) {
		return true
	}
	_, err := uuid.Parse(name)
	return err == nil && len(name) == 36
}
