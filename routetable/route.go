package routetable

import (
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Pick says how the routes of a group are used.
type Pick uint8

// The picks. The zero value is PickAll.
const (
	// PickAll sends a copy to each route of the group.
	PickAll Pick = iota
	// PickAny sends a copy to one route, which the group's Balance chooses.
	PickAny
	// PickFirst sends a copy to the first available route. The other routes are standbys.
	PickFirst
)

// Balance says how a group with PickAny chooses a route.
type Balance uint8

// The balances. The first route of a group decides the group's balance.
const (
	// LeastBusy chooses the least busy hop. It is the default.
	LeastBusy Balance = iota
	// RoundRobin chooses each route in turn.
	RoundRobin
	// Weighted chooses routes in proportion to their Weight.
	Weighted
	// Hash chooses by the message property that HashKey names, so equal values go to the same
	// route.
	Hash
)

// The fixed origins. Other origins contain a name: routes from a file have "file:NAME", and learned
// routes have origins such as "link:7" or "peer:NAME/3/s2".
const (
	// OriginOperator is the origin of routes that people and management clients add.
	OriginOperator = "operator"
	// OriginCluster is a configured origin whose routes an operator's load does not replace.
	OriginCluster = "cluster"
	// OriginSystem is the origin of the router's own routes, which are not persisted.
	OriginSystem = "system"
)

// OriginMember begins the origins of the routes to receivers at other members of a cluster: "member:b/7".
const OriginMember = "member:"

// Route is one entry of the table: pattern → address, asserted by an origin. A Route that a table
// returned is immutable and shared.
type Route struct {
	// Pattern says which addresses the route matches. See [ValidatePattern].
	Pattern string
	// Address is where the route leads, as it was first written. [NullAddress] discards messages.
	Address string

	// The one-byte columns are adjacent, so that they share a machine word.

	// Pick says how many routes of the group get a copy.
	Pick Pick
	// Balance says how a group with PickAny chooses a route.
	Balance Balance
	// Fallback makes the route apply only if no other required route matches.
	Fallback bool
	// Optional means that the route's copy does not affect the sender's outcome.
	Optional bool
	// DynamicHost allows captured text to supply the whole host of Address.
	DynamicHost bool
	// Durability is the durability of the target of the link that the router dials.
	Durability Durability
	// Encode says how captured text is written into Address.
	Encode Encoding
	// Mode says whether the route forwards messages or passes links.
	Mode Mode

	// Weight is the route's relative share under the balances Weighted and Hash. 0 counts as 1.
	Weight int
	// HashKey names the property that the balance Hash uses. Empty means group-id.
	HashKey string
	// Order sorts the routes of the table, lowest first. Routes of equal Order keep their
	// positions.
	Order int
	// When is a predicate that must hold; see docs/reference/route-syntax.md. An empty When always holds.
	When string
	// Selector is a JMS selector that must hold in addition to When. An empty Selector always
	// holds.
	Selector string
	// Timeout is the delivery timeout. 0 means the router's default.
	Timeout time.Duration
	// Retry is the number of retries after the first attempt. -1 leaves it unset, so the router's
	// default applies, under which only the timeout limits retries.
	Retry int
	// Capabilities lists the capabilities of the target of the link that the router dials. The
	// names are separated by commas, without spaces or duplicates.
	Capabilities string
	// DeadLetter is the name that failed messages are sent to. Empty means the router's default.
	DeadLetter string
	// Origin says who added the route. Empty means [OriginOperator].
	Origin string
	// Note is free text.
	Note string
	// Name is an operator's own name for the route, for use in management. It is usually empty.
	Name string

	// ID identifies the route for as long as it is in the table, which sets it. It is 0 for a Route
	// that is not in a table.
	ID uint64

	// Set by ParseFile: where the route was read.
	line, column int

	// Set by the table.
	pos      int64     // the position; table order is (Order, pos)
	compiled *compiled // the compiled form of the texts above
	key      uint64    // the key of the record that the route was decoded from, or 0

	// Most lookups read only these fields and the group, which follows them in memory (decodedRoute).
	group *Group // a group that holds only this route
	plain bool   // the pattern matches only its own text
	// simple means that group can be a lookup's result unchanged. The route is a required message
	// route with a usable literal address, is not a fallback, and competes with no other route.
	simple bool

	barrier barrier          // see route_reach.go
	form    *pattern.Pattern // see route_form.go; usually nil
}

// compiled holds the parsed forms of a route's texts, so that they are parsed only once.
type compiled struct {
	pattern  *pattern.Pattern
	template *template
	when     *When // nil if the route has no predicate
	// key is the normalised address, with a mark for a standby. It distinguishes the routes of a
	// pattern.
	key     string
	match   [1]Match // the Result, Hop and Problem of a literal address
	hop     Hop      // the hop of a literal address; match[0].Hop points here
	warning string   // describes a likely mistake in a literal address, or is empty
}

// NewRoute returns a route with every column at its default.
func NewRoute(pattern, address string) Route {
	return Route{Pattern: pattern, Address: address, Retry: -1}
}

// Configured reports whether origin is an origin of configured routes: "operator" (or empty),
// "cluster" or "file:…". Revisions count the changes of configured routes, and edits apply to them
// by default.
//
// It serves the router itself.
func Configured(origin string) bool {
	return origin == "" || origin == OriginOperator || origin == OriginCluster || strings.HasPrefix(origin, "file:")
}

// Learned reports whether origin is an origin of learned routes, which the router adds for its
// clients. That is every origin that is neither configured nor [OriginSystem].
//
// It serves the router itself.
func Learned(origin string) bool { return !Configured(origin) && origin != OriginSystem }

// isLive reports whether the routes of origin last only as long as a connection, and so are not
// stored. That is true of learned routes, except the routes of named peers and components
// (peer:NAME/…, component:…), which outlive a connection. An anonymous peer, whose name is a random
// UUID, counts as live.
func isLive(origin string) bool {
	if !Learned(origin) {
		return false
	}
	scheme, rest, _ := strings.Cut(origin, ":")
	if scheme == "peer" {
		name, _, _ := strings.Cut(rest, "/")
		return address.IsAnonymousPeer(name)
	}
	return scheme != "component"
}

// before reports whether r comes before o in the table.
func (r *Route) before(o *Route) bool {
	if r.Order != o.Order {
		return r.Order < o.Order
	}
	if r.pos != o.pos {
		return r.pos < o.pos
	}
	return slotOf(r.ID) < slotOf(o.ID)
}

func compareRoutes(a, b *Route) int {
	switch {
	case a.ID == b.ID:
		return 0
	case a.before(b):
		return -1
	}
	return 1
}

func (r *Route) orderKey() persistent.OrderKey {
	return persistent.OrderKey{Pos: r.pos, Order: int32(r.Order), Slot: slotOf(r.ID)}
}

// hasPredicate reports whether the route tests the properties of a message.
func (r *Route) hasPredicate() bool { return r.When != "" || r.Selector != "" }

// Predicate returns the route's When and Selector, compiled into one. It is nil if the route has
// neither, or is not from a table.
//
// It serves the router itself.
func (r *Route) Predicate() *When {
	if r.compiled == nil {
		return nil
	}
	return r.compiled.when
}

// fits reports whether the route's pattern fits addr. A plain pattern is only compared with it.
func (r *Route) fits(addr string) bool {
	if r.plain {
		return r.group.Pattern == addr
	}
	return r.compiled.pattern.Fits(addr)
}
