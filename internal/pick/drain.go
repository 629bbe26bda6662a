package pick

import (
	"cmp"
	"strings"

	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// DrainPrefix precedes the name of the hop in the name of a drain's object in the table.
const DrainPrefix = "drain/"

// Drained is a dialled endpoint, or one target at that endpoint. It has no login, so it covers
// every login. It may also be the receivers that are attached to a name.
type Drained struct {
	Endpoint string // scheme://host[:port], or route:NAME
	Target   string // empty for all targets
}

// EndpointOf returns the endpoint and the target of a hop. ok is false if the hop is not dialled.
func EndpointOf(h *routetable.Hop) (_ Drained, ok bool) {
	if !h.IsDialled() {
		return Drained{}, false
	}
	authority, _, _ := strings.Cut(strings.Replace(h.Text, "://", "", 1), "/")
	authority = authority[len(h.Scheme):]
	return Drained{h.Scheme + "://" + authority[strings.LastIndexByte(authority, '@')+1:], h.Name}, true
}

// ParseEndpoint is EndpointOf for an address as a route has it.
func ParseEndpoint(address string) (_ Drained, ok bool) {
	h, err := routetable.ParseHop(address)
	if err != nil {
		return Drained{}, false
	}
	return EndpointOf(h)
}

// ParseDrained is ParseEndpoint, but also reads route:NAME.
func ParseDrained(address string) (_ Drained, ok bool) {
	h, err := routetable.ParseHop(address)
	switch {
	case err != nil:
		return Drained{}, false
	case h.Scheme == "route":
		return Drained{Endpoint: "route:" + h.Name}, true
	}
	return EndpointOf(h)
}

// ReceiversOf returns the drain that covers the receivers of a pattern. For taps and for a wildcard it
// returns the zero value, which is in no set of drains.
func ReceiversOf(pattern string, areTaps bool) Drained {
	if name, isLiteral := routepattern.LiteralOf(pattern); isLiteral && !areTaps {
		return Drained{Endpoint: "route:" + name}
	}
	return Drained{}
}

// Name returns the name whose receivers h stands for. ok is false if h is dialled.
func (h Drained) Name() (name string, ok bool) { return strings.CutPrefix(h.Endpoint, "route:") }

func (h Drained) String() string {
	if h.Target == "" {
		return h.Endpoint
	}
	return h.Endpoint + "/" + h.Target
}

// Compare orders drains by their endpoints, and then by their targets.
func (h Drained) Compare(other Drained) int {
	return cmp.Or(strings.Compare(h.Endpoint, other.Endpoint), strings.Compare(h.Target, other.Target))
}

// Covers reports whether draining h drains x.
func (h Drained) Covers(x Drained) bool {
	return h.Endpoint == x.Endpoint && (h.Target == "" || h.Target == x.Target)
}

// Drains is the set of drained hops. It is replaced, and never changed.
type Drains map[Drained]bool

// DrainsOf returns the drains of a table.
func DrainsOf(s *routetable.Snapshot) Drains { return ParseDrains(ListDrains(s)) }

// ListDrains returns the address of each hop that a table has drained.
func ListDrains(s *routetable.Snapshot) (addresses []string) {
	for name := range s.Objects() {
		if address, ok := strings.CutPrefix(name, DrainPrefix); ok {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// ParseDrains reads the result of ListDrains.
func ParseDrains(addresses []string) Drains {
	drains := Drains{}
	for _, address := range addresses {
		if h, ok := ParseDrained(address); ok {
			drains[h] = true
		}
	}
	return drains
}

// Covers reports whether h, or its whole endpoint, is drained.
func (s Drains) Covers(h Drained) bool { return s[h] || s[Drained{Endpoint: h.Endpoint}] }

// downReason says why a match is down, for a table without a router.
func (s Drains) downReason(_ *routetable.Group, m *routetable.Match) string {
	if h, _ := ParseDrained(m.Hop.Text); s.Covers(h) {
		return DownDrained
	}
	return ""
}

// CoversTarget is Covers for a target at a hop's endpoint.
func (s Drains) CoversTarget(hop *routetable.Hop, target string) bool {
	if len(s) == 0 {
		return false
	}
	h, _ := EndpointOf(hop)
	h.Target = target
	return s.Covers(h)
}
