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
	var scratch [2]routetable.Group
	return s.patterns[topic] && isLiteral(topic) ||
		s.routes != nil && len(s.routes.Table().Snapshot().LookupInto(scratch[:0], "topic:"+topic, nil)) > 0
}
