package admin

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// Assert ensures that a learned route exists with the given columns, such as a route for something
// that a peer exposes or subscribes to. An existing route with other columns is replaced.
type Assert struct {
	Route routetable.Route
}

// Setup sets all routes of a learned origin at once. Routes of that origin that it does not list
// are deleted. Routes that stay keep their position.
type Setup struct {
	Origin string
	Routes []routetable.Route // Setup.Origin is used as their origin
}

// Together applies several commands of protocol adapters as one change.
type Together struct {
	Commands []Command
}

func (Assert) operation() string { return "ASSERT" }
func (Setup) operation() string  { return "SETUP" }

func (Assert) role() access.Role { return access.RoleNone }
func (Setup) role() access.Role  { return access.RoleNone }

func (Together) operation() string { return "TOGETHER" }

func (c Together) role() (role access.Role) {
	for _, x := range c.Commands {
		role = max(role, x.role())
	}
	return role
}

func (c Together) plan(s *routetable.Snapshot) (ops []routetable.Op, err error) {
	for _, x := range c.Commands {
		more, err := x.plan(s)
		if err != nil {
			return nil, err
		}
		ops = append(ops, more...)
	}
	return ops, nil
}

func (c Assert) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	if err := learned(c.operation(), c.Route.Origin); err != nil {
		return nil, err
	}
	add := routetable.Op{Verb: routetable.VerbAdd, Route: c.Route}
	old := s.Find(c.Route.Pattern, c.Route.Address, c.Route.Origin)
	if old == nil {
		return []routetable.Op{add}, nil
	}
	if old.Pick == c.Route.Pick && old.Balance == c.Route.Balance && old.Order == c.Route.Order && old.Note == c.Route.Note && old.Fallback == c.Route.Fallback {
		return nil, nil
	}
	return []routetable.Op{{
		Verb:   routetable.VerbDelete,
		Route:  routetable.NewRoute(old.Pattern, old.Address),
		Origin: old.Origin,
	}, add}, nil
}

func (c Setup) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	if err := learned(c.operation(), c.Origin); err != nil {
		return nil, err
	}
	old := s.OfOrigin(c.Origin)
	if len(old) == 0 && len(c.Routes) > 0 {
		return []routetable.Op{{Verb: routetable.VerbLoad, Mode: routetable.LoadMerge, Origin: c.Origin, Routes: c.Routes}}, nil
	}
	type row struct{ pattern, address string }
	wanted := map[row]bool{}
	for _, r := range c.Routes {
		wanted[row{r.Pattern, r.Address}] = true
	}
	var ops []routetable.Op
	for _, r := range old {
		if !wanted[row{r.Pattern, r.Address}] {
			ops = append(ops, routetable.Op{
				Verb:   routetable.VerbDelete,
				Route:  routetable.NewRoute(r.Pattern, r.Address),
				Origin: c.Origin,
			})
		}
	}
	for _, r := range c.Routes {
		r.Origin = c.Origin
		more, err := Assert{r}.plan(s)
		if err != nil {
			return nil, err
		}
		ops = append(ops, more...)
	}
	return ops, nil
}

func learned(operation, origin string) error {
	if origin == "" || !routetable.Learned(strings.TrimSuffix(origin, "/")) {
		return refuse(StatusBadRequest, "%s: %q is not an origin of learned routes", operation, origin)
	}
	return nil
}
