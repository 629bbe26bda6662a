package components

import (
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/routetable"
)

// withReleases fills in the state of the releases in list, and adds the releases that are defined
// inside a virtual environment.
func (b *Broker) withReleases(s *situation, list []Object) []Object {
	for name, app := range s.released.apps {
		i := slices.IndexFunc(list, func(o Object) bool { return o.Name == name })
		if i < 0 {
			origin := "file"
			if s.held["virtualEnvironment/"+app.at.Name] != "" {
				origin = routetable.OriginOperator
			}
			text, _ := yaml.Marshal(app.Release) // a struct of strings always marshals
			i = len(list)
			list = append(list, Object{Name: name, Origin: origin, Text: string(text)})
		}
		if app.err != nil {
			list[i].Why = app.err.Error()
			continue
		}
		list[i].State = app.in.deployment
		if absent := b.absent(app); len(absent) > 0 {
			list[i].State += ", not connected: " + strings.Join(absent, " ")
		}
	}
	return list
}

// absent returns the components of a release that have no reachable replica, here or at another
// broker.
func (b *Broker) absent(app releasedApp) (addresses []string) {
	if app.err != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(app.in.definition.Components)) {
		c := proto.Component{App: app.in.app, Name: objects.CleanName(name), Hash: app.in.definition.Components[name].Hash}
		if !b.hasRows(&c) {
			addresses = append(addresses, c.Address())
		}
	}
	return addresses
}

// absences returns a warning for each released component that is not connected.
func (b *Broker) absences(s *situation) (list []objects.Problem) {
	for _, name := range slices.Sorted(maps.Keys(s.released.apps)) {
		app := s.released.apps[name]
		for _, address := range b.absent(app) {
			list = append(list, objects.Problem{
				Type: "ComponentAbsent", Causes: []objects.Cause{app.at},
				Message: address + " is not connected: its requests fail until it is",
			})
		}
	}
	return list
}
