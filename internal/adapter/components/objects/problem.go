package objects

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
)

// Problem is what keeps a deployment from working in an environment.
type Problem struct {
	Causes  []Cause `yaml:"causes"`
	Message string  `yaml:"message"`
	Type    string  `yaml:"type"`
}

// Cause is where a problem comes from.
type Cause struct {
	Kind               string `yaml:"kind"`
	Name               string `yaml:"name"`
	ObservedGeneration int    `yaml:"observedGeneration,omitempty"`
	Path               string `yaml:"path,omitempty"`
	Value              string `yaml:"value,omitempty"`
}

// The types of problems.
const (
	varNotFound        = "VarNotFound"
	varWrongType       = "VarWrongType"
	dependencyNotFound = "DependencyNotFound"
	dependencyInvalid  = "DependencyInvalid"
	parseError         = "ParseError"
	RouteConflict      = "RouteConflict"
)

// ProblemsYAML formats problems as YAML.
func ProblemsYAML(list []Problem) string {
	text, err := yaml.Marshal(list)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// checker collects the problems of a deployment in an environment.
type checker struct {
	*Scope
	deployment string
	checked    *Deployment
	found      []Problem
}

func (f *checker) add(kind, message string, c Cause) {
	f.found = append(f.found, Problem{[]Cause{c}, message, kind})
}

// at returns a cause that points into the deployment.
func (f *checker) at(component, rest string) Cause {
	return Cause{Kind: "AppDeployment", Name: f.deployment, ObservedGeneration: 1, Path: "$.spec.components." + component + "." + rest}
}

// Problems returns the problems that some components of a deployment have in the scope, in a fixed
// order. compiled has the rules of each component.
func (s *Scope) Problems(deployment string, d *Deployment, components []string, compiled map[string][]*rules.Rule) []Problem {
	f := checker{Scope: s, deployment: deployment, checked: d}
	used := map[string]bool{}
	for _, name := range components {
		c := f.checked.Components[name]
		f.schema(name, c)
		for i, r := range compiled[name] {
			for _, v := range r.Missing {
				v = strings.TrimPrefix(v, "Vars.")
				at := f.at(name, fmt.Sprintf("routes[%d].%s", i, v))
				f.add(varNotFound, fmt.Sprintf("variable %q is missing", v), at)
			}
		}
		f.dependencies(name, c, used)
	}
	for _, name := range sortedKeys(used) {
		f.adapter(name, f.Adapters[name])
	}
	return f.found
}

func (f *checker) schema(name string, c *Component) {
	for _, v := range sortedKeys(c.EnvVarSchema) {
		s := c.EnvVarSchema[v]
		at := f.at(name, "envVarSchema."+v)
		x, there := f.Vars[v]
		switch {
		case !there && s.Required:
			f.add(varNotFound, fmt.Sprintf("variable %q is missing", v), at)
		case there && !hasType(x, s.Type):
			at.Value = kindOf(x)
			f.add(varWrongType, fmt.Sprintf("variable %q is of type %s, not %s", v, kindOf(x), s.Type), at)
		}
	}
}

// kindOf returns the schema's name for the type of a variable.
func kindOf(v rules.Value) string {
	switch v.(type) {
	case bool:
		return "Boolean"
	case float64:
		return "Number"
	case []string, []float64:
		return "Array"
	}
	return "String"
}

func hasType(v rules.Value, want string) bool {
	return want == "" || want == "String" || strings.EqualFold(kindOf(v), want)
}

func (f *checker) dependencies(name string, c *Component, used map[string]bool) {
	for _, dep := range sortedKeys(c.Dependencies) {
		at := f.at(name, "dependencies."+dep)
		switch kind := c.Dependencies[dep].Type; kind {
		case TypeKubeFox, "":
			if f.checked.Components[dep] == nil {
				f.add(dependencyNotFound, fmt.Sprintf("component %q is not part of the deployment", dep), at)
			}
		case TypeHTTPAdapter:
			if f.Adapters[dep] == nil {
				f.add(dependencyNotFound, fmt.Sprintf("there is no HTTPAdapter %q", dep), at)
			} else {
				used[dep] = true
			}
		default:
			at.Value = kind
			f.add(dependencyInvalid, fmt.Sprintf("a dependency of type %q is not supported", kind), at)
		}
	}
}

// adapter checks the templates of an adapter that the deployment uses.
func (f *checker) adapter(name string, a *HTTPAdapter) {
	f.adapterText(name, "$.spec.url", a.URL)
	for _, h := range sortedKeys(a.Headers) {
		f.adapterText(name, "$.spec.headers."+h, a.Headers[h])
	}
}

func (f *checker) adapterText(name, path, text string) {
	at := Cause{Kind: "HTTPAdapter", Name: name, ObservedGeneration: 1, Path: path}
	t, err := rules.ParseTemplate(text)
	if err != nil {
		f.add(parseError, err.Error(), at)
		return
	}
	for _, v := range t.Required() {
		_, secret := f.secrets[strings.TrimPrefix(v, "Secrets.")]
		if !f.Vars.Has(v) && !(secret && strings.HasPrefix(v, "Secrets.")) {
			f.add(varNotFound, fmt.Sprintf("variable %q is missing", v), at)
		}
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Problems returns the problems that the objects have whether or not they are released.
func (o *Objects) Problems() (list []Problem) {
	for _, name := range sortedKeys(o.VirtualEnvironments) {
		if e := o.VirtualEnvironments[name].Environment; o.Environments[e] == nil {
			at := Cause{Kind: "VirtualEnvironment", Name: name, Path: "$.spec.environment", Value: e}
			list = append(list, Problem{[]Cause{at}, fmt.Sprintf("Environment %q not found", e), "EnvironmentNotFound"})
		}
	}
	for _, name := range sortedKeys(o.Deployments) {
		list = append(list, o.deploymentProblems(name, o.Deployments[name])...)
	}
	return list
}

// deploymentProblems returns the problems that a deployment has in every environment.
func (o *Objects) deploymentProblems(name string, d *Deployment) []Problem {
	adapters := o.HTTPAdapters
	for _, m := range o.Manifests {
		adapters = mergedMap(adapters, m.HTTPAdapters)
	}
	f := checker{Scope: &Scope{Adapters: adapters}, deployment: name, checked: d}
	for _, component := range sortedKeys(d.Components) {
		c := d.Components[component]
		for i, r := range c.Routes {
			at := f.at(component, fmt.Sprintf("routes[%d]", i))
			if _, err := rules.ParseTemplate(r.Rule); err != nil {
				f.add(parseError, err.Error(), at)
			} else if _, err := rules.CompileRule(r.ID, r.Rule, nil); err != nil && !strings.Contains(r.Rule, "{{") {
				f.add(parseError, err.Error(), at)
			}
		}
		f.dependencies(component, c, map[string]bool{})
	}
	return f.found
}

// Summary returns the problem on one line.
func (p *Problem) Summary() string {
	at := p.Causes[0]
	return fmt.Sprintf("%s %s %s %s: %s", p.Type, at.Kind, at.Name, at.Path, p.Message)
}
