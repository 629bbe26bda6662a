package namepath

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	// maxSteps bounds the steps that following names may add. A query's routes are drawn beyond it,
	// and so is the first route of each name that is down.
	maxSteps = 600

	// maxNames is how many names may take a route that is still filled in for each of them.
	maxNames = 8
)

// Step is a route, either as it is written or for one name.
type Step struct {
	Route *routetable.Route

	// Name is empty for a route as it is written, and so are the fields below.
	Name     string
	Result   string // the route's address for Name, without its login
	Role     pick.Role
	IsShared bool // other names take the route too, so its figures are not those of Name
}

// Query says what to follow.
type Query struct {
	Routes []*routetable.Route // the routes that are to be drawn in any case
	Names  []string            // the names that senders use, without duplicates
	Sample map[string]bool     // the Names that no link targets, known only from sampled messages
	Focus  string              // a name whose steps are all wanted; may be empty
}

// Follow returns the steps that lead from the routes and the names of a query to the hops. A name that
// would add nothing, or is one of too many, gets no steps. drawnAs has the pattern that stands for it.
func Follow(table *routetable.Snapshot, roles *pick.Roles, q Query) (steps []Step, drawnAs map[string]string) {
	w := walk{roles: roles, takers: map[uint64][]string{}, isVisited: map[string]bool{}, isWritten: map[uint64]bool{}, standsForNames: map[uint64]bool{}}
	matches := make([][]routetable.Match, len(q.Names))
	for i, name := range q.Names {
		matches[i] = matchesOf(table.LookupUncached(nil, name, nil))
		for _, m := range matches[i] {
			w.takers[m.Route.ID] = append(w.takers[m.Route.ID], name)
		}
	}
	if q.Focus != "" {
		w.visit(table, q.Focus)
	}
	for _, r := range q.Routes {
		w.write(table, r)
	}
	drawnAs = map[string]string{}
	isDown := func(m routetable.Match) bool { return roles.Of(m.Route).Kind == pick.RoleDown }
	for i, name := range q.Names {
		if down := slices.IndexFunc(matches[i], isDown); down >= 0 { // A waiting sender makes no route busy.
			w.write(table, matches[i][down].Route)
		}
		needsName := func(m routetable.Match) bool { return w.needsName(m.Route, name, q.Sample[name]) }
		if len(matches[i]) == 0 || w.isVisited[name] || slices.ContainsFunc(matches[i], needsName) {
			w.visit(table, name)
			continue
		}
		drawnAs[name] = matches[i][0].Route.Pattern
		for _, m := range matches[i] {
			w.standsForNames[m.Route.ID] = true
			w.addWritten(table, m.Route)
		}
	}
	return w.finish(), drawnAs
}

// matchesOf returns the usable matches of a lookup, the required ones first.
func matchesOf(groups []routetable.Group) []routetable.Match {
	var required, optional []routetable.Match
	for _, g := range groups {
		for _, m := range g.Matches {
			switch {
			case m.Hop == nil:
			case m.Route.Optional:
				optional = append(optional, m)
			default:
				required = append(required, m)
			}
		}
	}
	return append(required, optional...)
}

type walk struct {
	roles     *pick.Roles
	steps     []Step
	depth     int                 // how many names lead to the one that is being visited
	takers    map[uint64][]string // the names that take a route, by Route.ID
	isVisited map[string]bool
	isWritten map[uint64]bool // by Route.ID

	standsForNames map[uint64]bool // the routes whose pattern is drawn in place of some names
}

// needsName reports whether a route is better drawn for a name that takes it than as it is written. A
// sample changes from one look to the next, so it serves only to fill captures in.
func (w *walk) needsName(r *routetable.Route, name string, isSample bool) bool {
	switch own, _ := pattern.LiteralOf(r.Pattern); {
	case own == name:
		return true
	case r.Optional || len(w.takers[r.ID]) > maxNames:
		return false
	}
	return r.HasCaptures() || !isSample
}

// addWritten adds a route as it is written, if there is room. A receiver is drawn from its link, so its
// route takes none.
func (w *walk) addWritten(table *routetable.Snapshot, r *routetable.Route) {
	if len(w.steps) < maxSteps && !strings.HasPrefix(r.Origin, "link:") {
		w.write(table, r)
	}
}

func (w *walk) write(table *routetable.Snapshot, r *routetable.Route) {
	if w.isWritten[r.ID] {
		return
	}
	w.isWritten[r.ID] = true
	w.steps = append(w.steps, Step{Route: r})
	w.goOn(table, pick.WrittenMatch(r))
}

// goOn visits the name that a match leads to, if it leads to one. It goes no deeper than a message does.
func (w *walk) goOn(table *routetable.Snapshot, m routetable.Match) {
	if m.Hop != nil && m.Hop.IsName() && w.depth < routetable.MaxDepth {
		next := m.Hop.LookupName()
		w.depth++
		w.visit(table.Behind(m.Route, next), next)
		w.depth--
	}
}

func (w *walk) visit(table *routetable.Snapshot, name string) {
	if w.isVisited[name] {
		return
	}
	w.isVisited[name] = true
	groups := table.LookupUncached(nil, name, nil)
	for _, m := range matchesOf(groups) {
		r := m.Route
		if own, _ := pattern.LiteralOf(r.Pattern); own == name && !r.HasCaptures() {
			w.addWritten(table, r)
			continue
		}
		if len(w.steps) >= maxSteps {
			return
		}
		if !slices.Contains(w.takers[r.ID], name) {
			w.takers[r.ID] = append(w.takers[r.ID], name)
		}
		step := Step{Route: r, Name: name, Result: m.Hop.Text}
		if IsOfClient(r) { // The picture has that client behind the pattern.
			step.Result = "route:" + r.Pattern
		}
		w.steps = append(w.steps, step)
		w.goOn(table, m)
	}
	w.setRoles(name, groups)
}

// setRoles gives the steps of a name their roles.
func (w *walk) setRoles(name string, groups []routetable.Group) {
	var roles map[uint64]pick.Role
	for i := range w.steps {
		if step := &w.steps[i]; step.Name == name {
			if roles == nil {
				roles = w.roles.OfLookup(groups)
			}
			step.Role = roles[step.Route.ID]
		}
	}
}

// finish returns the steps without the written routes that are filled in for all their names.
func (w *walk) finish() []Step {
	isFilled := map[uint64]bool{}
	for i := range w.steps {
		if step := &w.steps[i]; step.Name != "" {
			step.IsShared = len(w.takers[step.Route.ID]) > 1
			isFilled[step.Route.ID] = true
		}
	}
	return slices.DeleteFunc(w.steps, func(s Step) bool { return s.Name == "" && isFilled[s.Route.ID] && !w.standsForNames[s.Route.ID] })
}

// IsOfClient reports whether a route leads to an AMQP receiver or to a component of events. The picture
// draws these from its lists of clients.
func IsOfClient(r *routetable.Route) bool {
	return strings.HasPrefix(r.Origin, "link:") || strings.HasPrefix(r.Origin, "event:") || strings.HasPrefix(r.Origin, routetable.OriginMember)
}
