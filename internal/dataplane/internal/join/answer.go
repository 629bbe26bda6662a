package join

import "github.com/fingerpost/fingerpost/routetable"

// Way says where a site sends its own messages for a name that has receivers there.
type Way string

// These are the ways. A name goes through the hub until the hub has answered.
const (
	ThroughHub Way = "hub"     // the hub sends the message back to the site's receivers
	Competing  Way = "compete" // a worker at the site takes it if one has credit, and otherwise the hub may
	AtSite     Way = "site"    // the hub would give it to nobody else
)

// Answer is what the hub tells a site about one name.
type Answer struct {
	Way Way `json:"way"`
	// HasOtherWorkers says that the site's workers share the name's jobs with workers elsewhere.
	HasOtherWorkers bool `json:"hasOtherWorkers,omitempty"`
	// IsSole says that the hub accepts no message of the name while the site is away.
	IsSole bool `json:"isSole,omitempty"`
}

// Takers counts the routes of the hub that match a name, whatever their selectors.
type Takers struct {
	Workers   int // competing consumers of exactly that name
	Required  int // subscribers, workers on a pattern, and other required routes
	Optional  int // taps and optional routes
	Fallbacks int
}

// Add counts a route that matches the name whose own pattern is given.
func (t *Takers) Add(r *routetable.Route, own string) {
	switch {
	case r.Optional:
		t.Optional++
	case r.Fallback:
		t.Fallbacks++
	case IsWorker(r, own):
		t.Workers++
	default:
		t.Required++
	}
}

// IsWorker reports whether a route leads to competing consumers that have attached with the pattern own.
func IsWorker(r *routetable.Route, own string) bool {
	return r.Pattern == own && r.Pick == routetable.PickAny && routetable.Learned(r.Origin)
}

// Without returns the takers that are not among own.
func (t Takers) Without(own Takers) Takers {
	return Takers{t.Workers - own.Workers, t.Required - own.Required, t.Optional - own.Optional, t.Fallbacks - own.Fallbacks}
}

// Facts are what the hub knows about a name that a site has.
type Facts struct {
	Own    Takers // the site's receivers
	Others Takers

	MaySend       bool // the site's login may send to the name
	IsTopic       bool
	IsDrained     bool
	AwaitsWorkers bool // jobs are held for workers that have left
	HasDeadLetter bool // a message that fails goes to another address
	MayBeSkipped  bool // another member's lenient fan-out may leave the name out, and not say so
}

// Decide returns the hub's answer. A message may skip the hub only if the hub would do nothing else with it.
func Decide(f Facts) Answer {
	a := Answer{
		HasOtherWorkers: f.Others.Workers > 0,
		IsSole:          !f.IsTopic && !f.MayBeSkipped && f.Others.Workers+f.Others.Required+f.Others.Fallbacks == 0,
	}
	switch {
	case !f.MaySend:
		a.Way = AtSite
	case f.Others.Required+f.Others.Optional > 0, f.IsDrained, f.AwaitsWorkers, f.HasDeadLetter:
		a.Way = ThroughHub
	case f.Others.Workers == 0:
		a.Way = AtSite
	case f.Own.Required+f.Own.Optional == 0:
		a.Way = Competing
	default:
		a.Way = ThroughHub
	}
	return a
}
