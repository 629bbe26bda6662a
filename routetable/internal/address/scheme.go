package address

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
	Mode               Mode
}

// TraitsOf returns the traits of a lower-case scheme. It is the only list of the reserved schemes.
func TraitsOf(scheme string) Traits {
	switch scheme {
	case "link", "peer", "relay-conn", "event-conn", "grpc", "nats", "replay", "admin":
		return Traits{Reserved: true}
	case "route":
		return Traits{Reserved: true, Name: true}
	case "topic":
		return Traits{Reserved: true, Name: true, Mode: AllRoutes, PubSub: true, AllowsNoSubscriber: true}
	case "event":
		return Traits{Reserved: true, Name: true, Mode: AllRoutes, PubSub: true}
	case "relay", "rpc", "comp", "node":
		return Traits{Reserved: true, Name: true, Mode: FirstGroup}
	case "web":
		return Traits{Reserved: true, Name: true, Mode: FirstRoute}
	}
	return Traits{}
}

// MaxSchemeBytes is the length of the longest reserved scheme.
const MaxSchemeBytes = len("relay-conn")

// ReservedScheme returns the reserved scheme that name begins with, in lower case.
func ReservedScheme(name string) (scheme string, ok bool) {
	for i := 0; i < len(name) && i <= MaxSchemeBytes; i++ {
		switch c := name[i]; {
		case c|0x20 >= 'a' && c|0x20 <= 'z' || c == '-':
		case c == ':' && i > 0:
			if scheme = lower(name[:i]); TraitsOf(scheme).Reserved {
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
	scheme, _ := ReservedScheme(name)
	return TraitsOf(scheme).Mode
}
