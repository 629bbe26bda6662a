package mesh

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// topicSet holds topics and patterns of topics. The zero value is empty.
type topicSet struct {
	patterns map[string]bool
	routes   *admin.Core // has a table of its own, with a route for each pattern that is not literal
}

func isLiteral(pattern string) bool { return !strings.ContainsAny(pattern, `*%\`) }

// set adds or removes a pattern, and reports whether that is a change.
func (s *topicSet) set(pattern string, alive bool) bool {
	if s.patterns[pattern] == alive {
		return false
	}
	if s.routes == nil {
		s.patterns, s.routes = map[string]bool{}, admin.New(routetable.New(), admin.Options{})
	}
	if s.patterns[pattern] = true; !alive {
		delete(s.patterns, pattern)
	}
	if !isLiteral(pattern) {
		r := topicRoute("taker", pattern, 0)
		var change admin.Command = admin.Assert{Route: r}
		if !alive {
			change = admin.Unsubscribe{Origin: r.Origin, Pattern: r.Pattern, Address: r.Address}
		}
		s.routes.Do(admin.Caller{Via: "mesh"}, change) // It refuses a malformed pattern, which has no learned route either.
	}
	return true
}

func (s *topicSet) matches(topic string) bool {
	return s.anyMatch(topic, func(string) bool { return true })
}

// anyMatch reports whether f holds for a pattern that matches a topic.
func (s *topicSet) anyMatch(topic string, f func(pattern string) bool) bool {
	if s.patterns[topic] && isLiteral(topic) && f(topic) {
		return true
	}
	if s.routes == nil {
		return false
	}
	var scratch [2]routetable.Group
	for _, g := range s.routes.Table().Snapshot().LookupInto(scratch[:0], "topic:"+topic, nil) {
		for _, m := range g.Matches {
			if f(strings.TrimPrefix(m.Route.Pattern, "topic:")) {
				return true
			}
		}
	}
	return false
}
