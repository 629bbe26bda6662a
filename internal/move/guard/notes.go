package guard

import (
	"encoding/json"
	"regexp"
	"strings"

	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// These are the prefixes of the notes that moves and retirements put on routes.
const (
	MovingPrefix   = "move "       // followed by JSON, while the move is under way
	MovedPrefix    = "moved from " // followed by the old broker
	RetiringPrefix = "retiring "   // followed by the old broker; marks a temporary route
)

var (
	brokerPattern  = regexp.MustCompile(`^amqps?://\S+$`)
	retiredPattern = regexp.MustCompile(`(?:^|; )retired (amqps?://\S+)$`)
)

// RetiredNote returns the note for a home that has left a broker. It is the home's own note,
// followed by a clause that names only the latest retirement.
func RetiredNote(own, broker string) string {
	own = retiredPattern.ReplaceAllString(own, "")
	if own == "" {
		return "retired " + broker
	}
	return own + "; retired " + broker
}

// state is what a note says of its route.
type state int

const (
	moving state = iota
	retiring
	moved
	retired // the route is a home's
)

func (s state) isUnderWay() bool { return s == moving || s == retiring }

// mark is a route with the note of a move or a retirement.
type mark struct {
	route *routetable.Route
	state state

	name     string // the address or the home
	wildcard string // what follows name in the pattern: all routing keys, all parts, or nothing
	from     place  // the old place, according to the note
	isTopic  bool
}

// sample returns an address that the route's pattern matches.
func (m mark) sample() string { return m.name + m.wildcard }

// readMark parses a route's note. ok is false if it is not the note of a move or a retirement.
func readMark(r *routetable.Route) (m mark, ok bool) {
	m.route = r
	switch home := retiredPattern.FindStringSubmatch(r.Note); {
	case r.Mode == routetable.ModeMessage:
	case home != nil:
		m.state = retired
		m.from.broker = home[1]
	case strings.HasPrefix(r.Note, MovedPrefix):
		m.state = moved
		m.from.broker = r.Note[len(MovedPrefix):]
	case strings.HasPrefix(r.Note, RetiringPrefix):
		m.state = retiring
		m.from.broker = r.Note[len(RetiringPrefix):]
	case strings.HasPrefix(r.Note, MovingPrefix):
		var note struct{ From, Node, Kind string }
		// A note that an operator wrote yields no broker.
		json.Unmarshal([]byte(r.Note[len(MovingPrefix):]), &note)
		m.state = moving
		m.from = place{note.From, note.Node}
		m.isTopic = note.Kind == "topic"
	}
	if !brokerPattern.MatchString(m.from.broker) {
		return m, false
	}
	m.name, m.wildcard, ok = CutWildcard(m.route.Pattern)
	return m, ok
}

// CutWildcard splits the pattern of a move's route into its address, and "/*", "::*" or "". It returns
// false if the pattern has other wildcards.
func CutWildcard(pattern string) (name, wildcard string, ok bool) {
	for _, wildcard = range []string{"", "/*", "::*"} {
		name, ok = routepattern.LiteralOf(strings.TrimSuffix(pattern, wildcard))
		if ok {
			break
		}
	}
	return name, wildcard, ok
}
