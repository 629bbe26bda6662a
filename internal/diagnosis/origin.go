package diagnosis

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// One fault shows in many places. If the workers of svc are gone, the routes to svc are down, their names
// are unrouted, a source waits, and the router's totals have failures. So the table is asked where the
// messages of each problem end, and the problems that end in the same place have one cause.

// The keys of origins begin with one of these, or with the type of a problem.
const (
	keyDestination = "to "
	keyName        = keyDestination + "name "   // the receivers of a name
	keyHop         = keyDestination + "hop "    // a broker or another router that cannot be reached
	keyAllQueues   = keyDestination + "queues " // one that is connected, but takes nothing
	keyQueue       = keyDestination + "queue "  // followed by the hop, and an address there
	keyMember      = keyDestination + "member "
	keyDrain       = "drain " // a drained broker, or a drained address there
)

// breadth says how many causes could explain a problem.
type breadth int

const (
	exact   breadth = iota // No other problem explains this one, as when a broker is down.
	whole                  // A connected peer takes nothing. An outage of that peer would explain it.
	partial                // One queue or link fails. A problem of its whole hop would explain it.
	several                // The messages have several destinations, and any of them may be at fault.
	general                // A total counts the failures of all destinations.
)

// origin says where a problem comes from. Members exchange it, so its fields keep their names.
type origin struct {
	Key      string // the cause, unless a suspect has a problem
	Breadth  breadth
	Suspects []string // keys, in which one star may stand for any text
}

// suspects reports whether a problem with another origin would explain this one.
func (o origin) suspects(other origin) bool {
	return other.Breadth < o.Breadth && slices.ContainsFunc(o.Suspects, func(key string) bool {
		prefix, suffix, hasStar := strings.Cut(key, "*")
		return key == other.Key || (hasStar && strings.HasPrefix(other.Key, prefix) && strings.HasSuffix(other.Key, suffix))
	})
}

func originOf(table *routetable.Snapshot, p problem.Problem) origin {
	own := origin{Key: p.Type + " " + p.Name + " " + p.State}
	switch {
	case p.Type == problem.TypeHop:
		return originOfHop(p, own)
	case p.Type == problem.TypeHub:
		return origin{Key: keyHop + p.Name}
	case p.Type == problem.TypeSource:
		return originOfSource(table, p)
	case p.Type == problem.TypeMember && (p.State == string(memberWarning) || p.State == string(problem.MemberNoQuorum)):
		return origin{own.Key, several, []string{keyMember + "*"}}
	case p.Type == problem.TypeMember && p.State != string(admin.AbsenceOlder):
		return origin{Key: keyMember + p.Name}
	case p.Type == problem.TypeMessages && (p.Name == nameOfOutcomes || p.Name == nameOfDrops), isOfLetters(p):
		return origin{own.Key, general, []string{keyDestination + "*"}}
	case p.Type == problem.TypeReceiver && p.State == stateStalled && p.Severity == problem.SeverityWarning:
		// It may only have a long job, so a later outage of its name does not continue this problem.
		name := cmp.Or(p.Awaits.Name, p.Name)
		return origin{"long job at " + name, several, []string{keyName + name}}
	case p.Type == problem.TypeReceiver:
		return origin{Key: keyName + cmp.Or(p.Awaits.Name, p.Name)}
	case p.Type == problem.TypeAddress && p.State == problem.StateSkipped:
		return origin{Key: keyName + p.Name}
	case p.Type == problem.TypeUnrouted:
		return originOfName(table, p.Name)
	case p.Type == problem.TypeRoute && p.Awaits.Name != "":
		return originOfName(table, p.Awaits.Name)
	case p.Type == problem.TypeRoute:
		return originOfRoute(table, p.Pattern, p.Address)
	}
	return own
}

func originOfHop(p problem.Problem, own origin) origin {
	member, isWayToMember := strings.CutPrefix(p.Name, routetable.OriginMember)
	switch {
	case isWayToMember && (isOutage(p) || p.Silent > 0):
		return origin{Key: keyMember + member}
	case isWayToMember: // Its copies fail at some receiver there.
		return origin{p.Type + " " + p.Name, general, []string{keyMember + member, keyName + "*"}}
	case p.State == admin.CertificateWithheld, p.State == admin.StandbyInUse:
		return own
	case p.State == problem.StateStandbyDown: // It explains no failed message.
		return origin{own.Key, partial, []string{keyHop + p.Name}}
	case p.State == string(problem.HopDraining), p.State == string(problem.HopDrained):
		if name, isName := strings.CutPrefix(p.Name, "route:"); isName { // It explains the sources that wait.
			return origin{Key: keyName + name}
		}
		return origin{Key: keyDrain + p.Name}
	case isOutage(p), p.Silent > 0:
		return origin{Key: keyHop + p.Name}
	case p.Severity == problem.SeverityError:
		return origin{keyAllQueues + p.Name, whole, []string{keyHop + p.Name}}
	}
	return origin{keyDestination + "links " + p.Name, several, []string{keyHop + p.Name, keyAllQueues + p.Name, keyQueue + p.Name + " *"}}
}

func originOfSource(table *routetable.Snapshot, p problem.Problem) origin {
	state := problem.SourceState(p.State)
	cannotDeliver := state == problem.SourceWaiting || state == problem.SourcePaused
	switch {
	case state == problem.SourceReconnecting, p.Silent > 0:
		hop := cmp.Or(p.Needs, p.Awaits.Hop)
		return origin{"sources at " + hop, partial, []string{keyHop + hop}}
	case cannotDeliver && dataplane.HopName(p.Awaits.Hop) != "":
		return originOfEnd("", p.Awaits.Hop)
	case cannotDeliver && p.Awaits.Name != "":
		return originOfName(table, p.Awaits.Name)
	case p.State == problem.StateDown, p.State == problem.StateSetAside: // Neither continues another problem of the source.
		return origin{Key: p.Type + " " + p.Name + " " + p.State}
	}
	return origin{Key: p.Type + " " + p.Name}
}

// captures matches the part of an address that depends on the message.
var captures = regexp.MustCompile(`\$\{?\d(.*\$\{?\d)?\d*\}?`)

func originOfRoute(table *routetable.Snapshot, pattern, address string) origin {
	hop, err := routetable.ParseHop(address)
	switch {
	case err != nil || !hop.IsName():
		return originOfEnd(pattern, address)
	case captures.MatchString(address):
		key := keyName + captures.ReplaceAllLiteralString(hop.LookupName(), "*")
		return origin{key, several, []string{key}}
	}
	return originOfName(table, hop.LookupName())
}

// originOfEnd returns the origin of a route that leads to no further name.
func originOfEnd(pattern, address string) origin {
	if hop := dataplane.HopName(address); hop != "" {
		drained, _ := pick.ParseEndpoint(address) // HopName has parsed it.
		suspects := []string{keyHop + hop, keyAllQueues + hop, keyDrain + hop, keyDrain + drained.String()}
		return origin{keyQueue + hop + " " + canonical(address), partial, suspects}
	}
	return origin{Key: keyName + nameOf(pattern)}
}

// canonical returns the address of a dialled hop in the one form that all its spellings share.
func canonical(address string) string {
	hop, _ := routetable.ParseHop(address) // HopName has parsed it.
	return hop.Text
}

func originOfName(table *routetable.Snapshot, name string) origin {
	ends := map[string]origin{}
	for _, c := range endsOf(table, name) {
		end := origin{Key: keyName + c.Name}
		if c.End == routetable.EndHop {
			end = originOfEnd(c.Route.Pattern, c.Route.Address)
		}
		ends[end.Key] = end
	}
	o := origin{Key: keyName + name}
	for _, end := range ends {
		if len(ends) == 1 {
			return end
		}
		o.Breadth = several
		o.Suspects = append(append(o.Suspects, end.Key), end.Suspects...)
	}
	return o
}

// endsOf returns the required hops that a name may lead to, and the names behind it that have no route.
func endsOf(table *routetable.Snapshot, name string) []routetable.Candidate {
	groups, _, _ := table.Route(nil, routetable.Envelope{To: name, HasTo: true})
	return slices.DeleteFunc(table.Resolve(nil, groups, nil, nil), func(c routetable.Candidate) bool {
		return c.Optional || (c.End != routetable.EndHop && c.End != routetable.EndEmpty)
	})
}

// nameOf returns the one name that a pattern matches, or else the pattern.
func nameOf(pattern string) string {
	if name, isLiteral := routepattern.LiteralOf(pattern); isLiteral {
		return name
	}
	return pattern
}
