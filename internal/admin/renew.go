package admin

import (
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// Renew replaces the routes of some learned origins in one change. An adapter uses it for the
// routes of components when their deployment changes. If the objects from which the routes are
// derived change too, they are part of the same change.
type Renew struct {
	Withdraw []string // origins, or prefixes of origins that end in a slash
	Rows     []routetable.Route

	Objects    map[string]string // the objects' texts, by name; an empty text deletes the object
	Words      string            // the command that changed the objects, for the history
	IfRevision *uint64           // the revision that the caller saw; nil accepts any
}

func (Renew) operation() string { return "RENEW" }
func (Renew) role() access.Role { return access.RoleNone }

func (c Renew) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	if c.IfRevision != nil {
		if err := AtRevision(s, *c.IfRevision); err != nil {
			return nil, err
		}
	}
	ops := make([]routetable.Op, 0, len(c.Objects)+len(c.Withdraw)+len(c.Rows))
	for _, name := range slices.Sorted(maps.Keys(c.Objects)) {
		ops = append(ops, routetable.Op{Verb: routetable.VerbObject, Object: name, Text: c.Objects[name]})
	}
	for _, origin := range c.Withdraw {
		if !routetable.Learned(strings.TrimSuffix(origin, "/")) {
			return nil, refuse(StatusBadRequest, "RENEW: %q is not an origin of learned routes", origin)
		}
		ops = append(ops, routetable.Op{Verb: routetable.VerbWithdraw, Origin: origin})
	}
	for _, r := range c.Rows {
		if !routetable.Learned(r.Origin) {
			return nil, refuse(StatusBadRequest, "RENEW: %q is not an origin of learned routes", r.Origin)
		}
		ops = append(ops, routetable.Op{Verb: routetable.VerbAdd, Route: r, Columns: routetable.ColPick | routetable.ColOrder})
	}
	return ops, nil
}
