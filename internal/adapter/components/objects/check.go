package objects

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// check returns the first error that makes the objects unusable, with its YAML path.
func (o *Objects) check() error {
	if o.Platform == "" {
		return errors.New("platform: missing")
	}
	for _, list := range []struct {
		key  string
		ids  []Identity
		kind string
	}{{"adapters", o.Adapters, TypeHTTPAdapter}, {"components", o.Components, TypeKubeFox}} {
		for i := range list.ids {
			id := &list.ids[i]
			if id.Type == "" {
				id.Type = list.kind
			}
			if err := checkType(id.Type); err != nil {
				return fmt.Errorf("%s[%d].type: %w", list.key, i, err)
			}
			if id.Name == "" || id.Hash == "" {
				return fmt.Errorf("%s[%d]: name and hash are needed", list.key, i)
			}
			if !proto.IsHash(id.Hash) {
				return fmt.Errorf("%s[%d].hash: %q: %s", list.key, i, id.Hash, hashForm)
			}
			if id.Dialect != "" && id.Dialect != "D3" && id.Dialect != "D4" {
				return fmt.Errorf("%s[%d].dialect: %q: write D3 or D4", list.key, i, id.Dialect)
			}
		}
	}
	if err := cmp.Or(o.checkEnvironments(), o.checkDeployments()); err != nil {
		return err
	}
	return o.checkReleases() // It relies on the checks above.
}

func (o *Objects) checkEnvironments() error {
	for name, e := range o.Environments {
		if e == nil {
			return fmt.Errorf("environments.%s: empty", name)
		}
		if _, err := rules.VarsOf(e.Vars); err != nil {
			return fmt.Errorf("environments.%s.%w", name, err)
		}
		if e.Policy != "" && !strings.EqualFold(e.Policy, "testing") && !strings.EqualFold(e.Policy, "stable") {
			return fmt.Errorf("environments.%s.policy: %q: write testing or stable", name, e.Policy)
		}
	}
	for name, v := range o.VirtualEnvironments {
		if v == nil {
			return fmt.Errorf("virtualEnvironments.%s: empty", name)
		}
		if _, err := rules.VarsOf(v.Vars); err != nil {
			return fmt.Errorf("virtualEnvironments.%s.%w", name, err)
		}
	}
	return nil
}

func (o *Objects) checkDeployments() error {
	for name, d := range o.Deployments {
		if d == nil || d.App == "" {
			return fmt.Errorf("deployments.%s.app: missing", name)
		}
		if CleanName(d.App) == "" {
			return fmt.Errorf("deployments.%s.app: %q: %s", name, d.App, nameForm)
		}
		if err := d.checkNames(); err != nil {
			return fmt.Errorf("deployments.%s.components.%w", name, err)
		}
		for c, x := range d.Components {
			if x == nil || x.Hash == "" {
				return fmt.Errorf("deployments.%s.components.%s.hash: missing", name, c)
			}
			if !proto.IsHash(x.Hash) {
				return fmt.Errorf("deployments.%s.components.%s.hash: %q: %s", name, c, x.Hash, hashForm)
			}
			if x.Type == "" {
				x.Type = TypeKubeFox
			}
			if err := checkType(x.Type); err != nil {
				return fmt.Errorf("deployments.%s.components.%s.type: %w", name, c, err)
			}
		}
	}
	return checkAdapters("httpAdapters", o.HTTPAdapters)
}

// checkReleases checks the references between releases, virtual environments and manifests.
func (o *Objects) checkReleases() error {
	for name, v := range o.VirtualEnvironments {
		if v.Manifest != "" && o.Manifests[v.Manifest] == nil {
			return fmt.Errorf("virtualEnvironments.%s.manifest: there is no manifest %q", name, v.Manifest)
		}
	}
	for name := range o.Releases {
		if o.VirtualEnvironments[name] == nil {
			return fmt.Errorf("releases.%s: there is no virtual environment %q", name, name)
		}
	}
	for name, m := range o.Manifests {
		if m == nil {
			return fmt.Errorf("manifests.%s: empty", name)
		}
		if _, err := rules.VarsOf(m.Vars); err != nil {
			return fmt.Errorf("manifests.%s.%w", name, err)
		}
		if err := checkAdapters("manifests."+name+".httpAdapters", m.HTTPAdapters); err != nil {
			return err
		}
	}
	return nil
}

func checkAdapters(key string, all map[string]*HTTPAdapter) error {
	for name, a := range all {
		if a == nil || a.URL == "" {
			return fmt.Errorf("%s.%s.url: missing", key, name)
		}
		switch a.FollowRedirects {
		case "", "Never", "SameHost", "Always":
		default:
			return fmt.Errorf("%s.%s.followRedirects: %q: write Never, SameHost or Always", key, name, a.FollowRedirects)
		}
	}
	return nil
}

// checkType checks the type of a component.
func checkType(s string) error {
	switch s {
	case TypeKubeFox, TypeHTTPAdapter, TypeDBAdapter, TypeBroker, "NATS":
		return nil
	}
	return fmt.Errorf("%q: write KubeFox, HTTPAdapter or DBAdapter", s)
}

// checkNames checks that the components' names are neither empty nor equal after CleanName.
func (d *Deployment) checkNames() error {
	seen := map[string]string{}
	for _, name := range sortedKeys(d.Components) {
		clean := CleanName(name)
		switch other, twice := seen[clean]; {
		case clean == "":
			return fmt.Errorf("%s: %s", name, nameForm)
		case twice:
			return fmt.Errorf("%s: it has the name of %s: both are %q", name, other, clean)
		}
		seen[clean] = name
	}
	return nil
}

// nameForm is the advice for an invalid name.
const nameForm = `write letters, digits and "-", at most 63`

// hashForm is the advice for an invalid hash.
const hashForm = `write letters, digits, "-", "_" and single dots, at most 128`
