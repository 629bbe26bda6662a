package move

import (
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// Finished returns a status for each route that a finished move has left. It has no kind and no backlog.
func Finished(table *routetable.Snapshot) (all []Status) {
	for r := range table.Routes() {
		from, isNote := strings.CutPrefix(r.Note, finishedPrefix)
		if !isNote || r.Mode != routetable.ModeLink {
			continue
		}
		name, isLiteral := routetable.LiteralOf(strings.TrimSuffix(r.Pattern, anyKey))
		hop, err := routetable.ParseHop(withoutPath(r.Address))
		if isLiteral && err == nil {
			all = append(all, Status{Address: name, Step: Done, From: from, To: placeOf(hop, name).Hop})
		}
	}
	return all
}
