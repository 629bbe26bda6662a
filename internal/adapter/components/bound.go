package components

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/routetable"
)

// bound is a deployment in an environment: rules resolved, problems found. It is immutable.
type bound struct {
	contextKey
	objects.Scope

	d         *objects.Deployment
	app       string // of the deployment, cleaned
	problems  []objects.Problem
	ailing    map[string]*Failure // by component, where all problems come of registrations: the other components work
	invalid   error               // a rule was refused
	leftOut   error               // the first rule of a registration that was: the others work without it
	routes    []*boundRoute
	rules     map[string][]*rules.Rule // by the name that the deployment has for a component
	hasRoutes map[string]bool          // by the name of a component
	env       map[string][]proto.Entry // what each component is told of the environment, by its name
}

// boundRoute is a route of a component, in a deployment and an environment.
type boundRoute struct {
	*rules.Rule
	in     *bound
	name   string // of the component
	when   string // of its rows
	target proto.Component

	counters sync.Map // forwarder.RowCounter by *routetable.Route: of its rows that were used
}

// bind makes a deployment work in an environment. notFound says which of the two is not there, or what one of them names.
func bind(o *objects.Objects, k contextKey) (b *bound, notFound error) {
	ve := o.VirtualEnvironments[k.environment]
	if ve == nil {
		return nil, fmt.Errorf("VirtualEnvironment %q not found", k.environment)
	}
	d := o.Deployments[k.deployment]
	if d == nil {
		return nil, fmt.Errorf("AppDeployment %q not found", k.deployment)
	}
	scope, err := o.Scope(ve, k.manifest)
	if err != nil {
		return nil, err
	}
	b = &bound{contextKey: k, Scope: scope, d: d, app: objects.CleanName(d.App), env: map[string][]proto.Entry{}, hasRoutes: map[string]bool{}}
	b.rules = b.bindRoutes()
	b.problems = b.problemsOf(slices.Sorted(maps.Keys(d.Components))...)
	return b, nil
}

// problemsOf are the problems of some components.
func (b *bound) problemsOf(names ...string) []objects.Problem {
	return b.Problems(b.deployment, b.d, names, b.rules)
}

// confine has each problem fail only the events for the component that has it; before anybody else has b.
func (b *bound) confine() {
	b.ailing = map[string]*Failure{}
	for name := range b.d.Components {
		if list := b.problemsOf(name); len(list) > 0 {
			b.ailing[objects.CleanName(name)] = fail(codeInvalid, "%s", objects.ProblemsYAML(list))
		}
	}
}

// bindRoutes compiles the routes of all components, in the order of the components' names.
func (b *bound) bindRoutes() map[string][]*rules.Rule {
	compiled := map[string][]*rules.Rule{}
	for _, name := range slices.Sorted(maps.Keys(b.d.Components)) {
		c := b.d.Components[name]
		target := b.d.ComponentID(name)
		for _, r := range c.Routes {
			rule, err := rules.CompileRule(r.ID, r.Rule, b.Vars)
			if err != nil {
				err = fmt.Errorf("component %s: %w", name, err)
				if c.Registered() {
					b.leftOut = cmp.Or(b.leftOut, err)
				} else {
					b.invalid = cmp.Or(b.invalid, err)
				}
				continue
			}
			compiled[name] = append(compiled[name], rule)
			b.hasRoutes[target.Name] = true
			b.routes = append(b.routes, &boundRoute{Rule: rule, in: b, name: target.Name, target: target})
		}
		b.env[target.Name] = b.environmentOf(c)
	}
	return compiled
}

// environmentOf is what a component is told of the environment: the variables of its schema, as JSON text; null is one that is not there.
func (b *bound) environmentOf(c *objects.Component) []proto.Entry {
	var list []proto.Entry
	for _, name := range slices.Sorted(maps.Keys(c.EnvVarSchema)) {
		text, err := json.Marshal(b.Vars[name])
		if err != nil {
			text = []byte("null")
		}
		list = append(list, proto.Entry{Key: name, Value: text})
	}
	return list
}

// component finds a component of the deployment.
func (b *bound) component(name string) *objects.Component {
	if c := b.d.Components[name]; c != nil {
		return c
	}
	for n, c := range b.d.Components {
		if objects.CleanName(n) == name {
			return c
		}
	}
	return nil
}

// has reports whether a component is part of the deployment.
func (b *bound) has(c *proto.Component) bool {
	x := b.component(c.Name)
	return x != nil && c.App == b.app && x.Type == c.Type && x.Hash == c.Hash
}

// dependsOn reports whether some component of the deployment calls the adapter.
func (b *bound) dependsOn(kind, name string) bool {
	for _, c := range b.d.Components {
		if dep, ok := c.Dependencies[name]; ok && dep.Type == kind {
			return true
		}
	}
	return false
}

// rows are the rows of the routes, in a space, by origins of a kind. routes gets the route of each origin. Where the space is the context's own, an event
// that names its target finds that one's routes only.
func (b *bound) rows(kind, space string, routes map[string]*boundRoute) (rows []routetable.Route) {
	key := b.contextKey
	if kind == "release" {
		key.manifest = "" // an environment has one
	}
	for i, r := range b.routes {
		origin := originOf(kind, key.name(), r.target.Address(), i)
		more := r.Rule.Routes(space, "comp:"+r.target.Address(), origin)
		if len(more) > 0 {
			routes[origin] = r
		}
		for j := range more {
			if kind == "context" {
				more[j].When = "(" + r.Resolved + ") && (!Property(`target`, `{}`) || Property(`target`, `" + r.name + "`))"
			}
			r.when = more[j].When
		}
		rows = append(rows, more...)
	}
	return rows
}

// route is that of a row; nil where the row is none of these.
func (r *released) route(row *routetable.Route) *boundRoute { return routeOf(r.routes, row) }

// routeOf is the route of a row. One that has the row's origin and another rule came later.
func routeOf(routes map[string]*boundRoute, row *routetable.Route) *boundRoute {
	if row == nil {
		return nil
	}
	if r := routes[row.Origin]; r != nil && r.when == row.When {
		return r
	}
	return nil
}

// released is what requests that name no context find.
type released struct {
	rows     []routetable.Route
	routes   map[string]*boundRoute // by origin
	problems []objects.Problem      // apps that are left out, equal rules, and what contexts lack
	apps     map[string]releasedApp // by the name of the object
}

// releasedApp is a release, and what became of it.
type releasedApp struct {
	objects.Release
	at  objects.Cause
	in  *bound
	err error // why it is left out; in may be nil then
}

// release binds all that is released: environment by environment, app by app, in the order of their names. An app with a rule that is refused, a deployment that
// is not available or an object that is not there is left out, and told.
func release(o *objects.Objects, bind func(contextKey) (*bound, error)) *released {
	r := &released{routes: map[string]*boundRoute{}, apps: map[string]releasedApp{}}
	first := map[string]*boundRoute{}
	for _, ve := range slices.Sorted(maps.Keys(o.VirtualEnvironments)) {
		releases := o.ReleasesOf(ve)
		for _, app := range slices.Sorted(maps.Keys(releases)) {
			x := releases[app]
			name := x.AppDeployment
			b, err := bind(contextKey{ve, name, o.VirtualEnvironments[ve].Manifest})
			switch {
			case err != nil:
			case x.Version == "" && strings.EqualFold(o.Environments[o.VirtualEnvironments[ve].Environment].Policy, "stable"):
				err = errors.New("a stable environment needs the version of an app")
			case x.Version != "" && b.d.Version != "" && x.Version != b.d.Version:
				err = fmt.Errorf("AppDeployment %q has version %q, not %q", name, b.d.Version, x.Version)
			case b.invalid != nil:
				err = b.invalid
			case !b.d.IsAvailable():
				err = fmt.Errorf("AppDeployment %q is not available", name)
			}
			at := objects.Cause{Kind: "VirtualEnvironment", Name: ve, Path: "$.spec.release.apps." + app, Value: name}
			r.apps["release/"+ve+"/"+app] = releasedApp{x, at, b, err}
			if err != nil {
				r.problems = append(r.problems, objects.Problem{Type: "ReleaseInvalid", Message: err.Error(), Causes: []objects.Cause{at}})
				continue
			}
			r.problems = append(r.problems, b.problems...)
			r.conflicts(b, first)
			r.rows = append(r.rows, b.rows("release", contextKey{}.space(), r.routes)...)
		}
	}
	return r
}

// conflicts notes the routes of b whose rule an earlier route has already.
func (r *released) conflicts(b *bound, first map[string]*boundRoute) {
	for _, x := range b.routes {
		if len(x.Missing) > 0 {
			continue
		}
		o := first[x.Resolved]
		if o == nil {
			first[x.Resolved] = x
			continue
		}
		r.problems = append(r.problems, objects.Problem{
			Type: objects.RouteConflict, Message: "the rules are identical: only the first matches",
			Causes: []objects.Cause{routeCause(o), routeCause(x)},
		})
	}
}

func routeCause(r *boundRoute) objects.Cause {
	return objects.Cause{
		Kind: "AppDeployment", Name: r.in.deployment, ObservedGeneration: 1, Value: r.in.environment + ": " + r.Resolved,
		Path: fmt.Sprintf("$.spec.components.%s.routes[%d]", r.name, r.ID),
	}
}
