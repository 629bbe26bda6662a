package objects

import (
	"errors"
	"iter"
	"path"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// Knows returns an error unless the component is an adapter of the platform, or is in a deployment
// with the same type and full hash.
func (o *Objects) Knows(c proto.Component, pod string) error {
	if c.Type != TypeKubeFox {
		for i := range o.Adapters {
			if o.Adapters[i].isOf(c, pod) {
				return nil
			}
		}
		return errors.New("no such component of the platform")
	}
	for _, d := range o.Deployments {
		for name, x := range d.Components {
			if CleanName(d.App) == c.App && CleanName(name) == c.Name && x.Type == c.Type && x.Hash == c.Hash {
				return nil
			}
		}
	}
	return errors.New("no deployment has such a component")
}

// Identities yields the component's identities. It may have several, such as one for each pod.
func (o *Objects) Identities(c proto.Component, pod string) iter.Seq[*Identity] {
	return func(yield func(*Identity) bool) {
		for _, list := range [][]Identity{o.Components, o.Adapters} {
			for i := range list {
				if x := &list[i]; x.isOf(c, pod) && !yield(x) {
					return
				}
			}
		}
	}
}

// isOf reports whether the identity belongs to the component.
func (x *Identity) isOf(c proto.Component, pod string) bool {
	return x.Type == c.Type && CleanName(x.App) == c.App && CleanName(x.Name) == c.Name &&
		x.Hash == c.Hash && (x.Pod == "" || x.Pod == pod)
}

// CleanName normalizes a name as KubeFox does. It takes the last element of a path in lower case,
// replaces all but a-z and 0-9 by "-", trims one "-" from each end, and keeps 63 characters.
func CleanName(s string) string {
	if s == "" {
		return ""
	}
	clean := strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(path.Base(s)))
	clean = strings.TrimPrefix(strings.TrimSuffix(clean, "-"), "-")
	return clean[:min(len(clean), 63)]
}

// ID returns the identity as events name it.
func (x *Identity) ID() proto.Component {
	return proto.Component{Type: x.Type, App: CleanName(x.App), Name: CleanName(x.Name), Hash: x.Hash}
}

// name returns the identity's object name within its section.
func (i *Identity) name() string {
	if i.App != "" {
		return i.App + "/" + i.Name + "@" + i.Hash
	}
	return i.Name + "@" + i.Hash
}

// ComponentID returns a component of the deployment as events name it.
func (d *Deployment) ComponentID(name string) proto.Component {
	c := d.Components[name]
	return proto.Component{Type: c.Type, App: CleanName(d.App), Name: CleanName(name), Hash: c.Hash}
}

// Groups returns every group of replicas that may connect.
func (o *Objects) Groups() (list []proto.Component) {
	for i := range o.Adapters {
		list = append(list, o.Adapters[i].ID())
	}
	for _, name := range sortedKeys(o.Deployments) {
		d := o.Deployments[name]
		for _, c := range sortedKeys(d.Components) {
			list = append(list, d.ComponentID(c))
		}
	}
	return dedup.By(list, func(id proto.Component) string { return id.Address() }) // Deployments share components.
}
