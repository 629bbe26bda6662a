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

// bound is a deployment bound to an environment, with its rules resolved and its problems listed.
// It is immutable.
type bound struct {
	contextKey
	objects.Scope

	definition *objects.Deployment
	app        string // the deployment's app name, cleaned
	problems   []objects.Problem
	// ailing holds the failure of each component that has a problem. It is set only if all problems
	// come from registrations, in which case the other components still work.
	ailing    map[string]*Failure
	invalid   error // the first configured rule that failed to compile
	leftOut   error // the first registered rule that failed to compile; it is skipped
	routes    []*boundRoute
	rules     map[string][]*rules.Rule // keyed by the component's name in the deployment
	hasRoutes map[string]bool          // keyed by cleaned component name
	env       map[string][]proto.Entry // the variables that each component gets, keyed by its name
}

// boundRoute is a route of a component, in a deployment and an environment.
type boundRoute struct {
	*rules.Rule
	in     *bound
	name   string // the component's name
	when   string // the predicate of its table routes
	target proto.Component

	// counters maps each *routetable.Route that has matched to its dataplane.RowCounter.
	counters sync.Map
}

// bind binds a deployment to an environment. notFound reports that either is missing, or that an
// object which they refer to is missing.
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
	b = &bound{
		contextKey: k,
		Scope:      scope,
		definition: d,
		app:        objects.CleanName(d.App),
		env:        map[string][]proto.Entry{},
		hasRoutes:  map[string]bool{},
	}
	b.rules = b.bindRoutes()
	b.problems = b.problemsOf(slices.Sorted(maps.Keys(d.Components))...)
	return b, nil
}

// problemsOf returns the problems of the named components.
func (b *bound) problemsOf(names ...string) []objects.Problem {
	return b.Problems(b.deployment, b.definition, names, b.rules)
}

// confine makes each problem fail only the events for the component that has it. It must be called
// before b is shared.
func (b *bound) confine() {
	b.ailing = map[string]*Failure{}
	for name := range b.definition.Components {
		if list := b.problemsOf(name); len(list) > 0 {
			b.ailing[objects.CleanName(name)] = fail(codeInvalid, "%s", objects.ProblemsYAML(list))
		}
	}
}

// bindRoutes compiles the routes of all components, in the order of the components' names.
func (b *bound) bindRoutes() map[string][]*rules.Rule {
	compiled := map[string][]*rules.Rule{}
	for _, name := range slices.Sorted(maps.Keys(b.definition.Components)) {
		c := b.definition.Components[name]
		target := b.definition.ComponentID(name)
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

// environmentOf returns the variables of the component's schema as JSON text. A missing variable is
// null.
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
	if c := b.definition.Components[name]; c != nil {
		return c
	}
	for n, c := range b.definition.Components {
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
	for _, c := range b.definition.Components {
		if dep, ok := c.Dependencies[name]; ok && dep.Type == kind {
			return true
		}
	}
	return false
}

// rows returns the table routes for the deployment's component routes, under the address prefix
// space. It records each component route in routes, keyed by origin. If kind is "context", an event
// that names its target matches only that target's routes.
func (b *bound) rows(kind, space string, routes map[string]*boundRoute) (rows []routetable.Route) {
	key := b.contextKey
	if kind == "release" {
		// An environment has only one released manifest, so the key need not name it.
		key.manifest = ""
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

// route returns the component route behind a table route, or nil if it is not a released route.
func (r *released) route(row *routetable.Route) *boundRoute { return routeOf(r.routes, row) }

// routeOf returns the component route behind a table route. It returns nil if the origin matches
// but the predicate differs, because the two then belong to different versions of the objects.
func routeOf(routes map[string]*boundRoute, row *routetable.Route) *boundRoute {
	if row == nil {
		return nil
	}
	if r := routes[row.Origin]; r != nil && r.when == row.When {
		return r
	}
	return nil
}

// released holds the routes for requests that name no context.
type released struct {
	rows     []routetable.Route
	routes   map[string]*boundRoute // keyed by origin
	problems []objects.Problem      // skipped apps, duplicate rules, and what the contexts lack
	apps     map[string]releasedApp // keyed by object name
}

// releasedApp is a release and the result of binding it.
type releasedApp struct {
	objects.Release
	at  objects.Cause
	in  *bound
	err error // why the app is skipped; in may then be nil
}

// release binds every released app, in the order of environment name and then app name. It skips an
// app that has an invalid rule, an unavailable deployment or a missing object, and records a
// problem.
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
			case x.Version != "" && b.definition.Version != "" && x.Version != b.definition.Version:
				err = fmt.Errorf("AppDeployment %q has version %q, not %q", name, b.definition.Version, x.Version)
			case b.invalid != nil:
				err = b.invalid
			case !b.definition.IsAvailable():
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

// conflicts records a problem for each route of b that has the same rule as an earlier route. first
// maps each resolved rule to the first route that has it.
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
