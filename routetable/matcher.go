package routetable

import "strings"

// A Matcher finds the routes that apply to a message without allocating. The zero value works. Only
// one goroutine may use it at a time.
type Matcher struct {
	matched Matched
	rows    []*Route
}

// Matched identifies the routes that apply to a message. Two names with equal Keys and Mode get the
// same groups from [Snapshot.LookupInto], except for the addresses of routes with captures.
type Matched struct {
	// Keys lists the routes whose pattern fits and whose predicate holds, fallback and optional
	// routes included, in a deterministic order. In all snapshots of one table, equal keys mean the
	// same route with the same columns and position.
	Keys []uint64
	// Mode differs whenever the same Keys could give other groups.
	Mode uint8
	// Tested is set if a route whose pattern fits has a predicate.
	Tested bool
	// Plain is set if a route in Keys has a pattern that fits only this name.
	Plain bool
	// Selective describes the routes that are not optional, whose pattern fits and that have a
	// predicate, whether it holds or not.
	Selective Selective
}

// Selective is a set of kinds of routes with a predicate.
type Selective uint8

// The kinds of routes with a predicate.
const (
	SelectiveCopy      Selective = 1 << iota // a receiver's route (origin link:…) with pick all
	SelectiveCompeting                       // a receiver's route with another pick
	SelectiveOther                           // a route of any other origin
)

// selective returns the kind of a route that has a predicate. An optional route has none.
func (r *Route) selective() Selective {
	switch {
	case r.Optional:
		return 0
	case !strings.HasPrefix(r.Origin, "link:"):
		return SelectiveOther
	case r.Pick == PickAll:
		return SelectiveCopy
	}
	return SelectiveCompeting
}

// Match finds the routes of s that apply to a message for name. If property is nil, no predicate
// holds. The result is valid until the next call of m. Match retains neither name nor property.
func (m *Matcher) Match(s *Snapshot, name string, property func(string) (string, bool)) *Matched {
	out := &m.matched
	*out = Matched{Keys: out.Keys[:0], Mode: uint8(s.mode(name)) << 1}
	if s.dynamicHosts {
		out.Mode |= 1
	}
	m.rows = s.rowsFor(m.rows[:0], name, hashAddress(name))
	for _, r := range m.rows {
		if r.c.when != nil {
			out.Tested = true
			out.Selective |= r.selective()
			if property == nil || !r.c.when.Match(property) {
				continue
			}
		}
		out.Keys = append(out.Keys, r.key)
		out.Plain = out.Plain || r.c.pattern.IsLiteral()
	}
	return out
}
