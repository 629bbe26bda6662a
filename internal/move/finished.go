package move

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Finished returns a status for each route that remains from a finished move. The statuses have no
// backlog.
func Finished(table *routetable.Snapshot) (all []Status) {
	for r := range table.Routes() {
		from, isNote := strings.CutPrefix(r.Note, finishedPrefix)
		if !isNote || r.Mode != routetable.ModeLink {
			continue
		}
		name, isLiteral := pattern.LiteralOf(strings.TrimSuffix(r.Pattern, anyKey))
		hop, err := routetable.ParseHop(survey.WithoutPath(r.Address))
		if isLiteral && err == nil {
			all = append(all, Status{Address: name, Kind: kindOf(r), Step: Done, From: from, To: placeOf(hop, name).Hop})
		}
	}
	return all
}

// kindOf returns the kind of the address of a move's route. Only the route of an exchange has no
// capability.
func kindOf(r *routetable.Route) survey.Kind {
	if r.Capabilities == "" {
		return survey.Exchange
	}
	return survey.KindOfCapabilities(r.Capabilities)
}
