package objects

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// Objects that operators put are held by the table, each as YAML text under a name, KIND/NAME: deployment/hello-main. The form of the text is
// that of components.yaml. They lie over those of the file: what is put under the name of one of the file is in force until it is deleted, and
// a reload of the file leaves it alone.

// Kinds are the kinds of objects, in the order in which they need each other.
func Kinds() []string {
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = k.name
	}
	return names
}

// kinds are the kinds of objects, their sections of components.yaml, and what Kubernetes calls them.
var kinds = []struct{ name, section, resource string }{
	{"environment", "environments", "Environment"},
	{"httpAdapter", "httpAdapters", "HTTPAdapter"},
	{"deployment", "deployments", "AppDeployment"},
	{"manifest", "manifests", "ReleaseManifest"},
	{"virtualEnvironment", "virtualEnvironments", "VirtualEnvironment"},
	{"release", "releases", "Release"},
	{"adapter", "adapters", ""},
	{"component", "components", ""},
}

// ObjectName is the name of an object, as the table has it. The kind may be written as here, as its section or as Kubernetes does.
func ObjectName(kind, name string) (string, error) {
	for _, k := range kinds {
		if name != "" && kind != "" && (strings.EqualFold(kind, k.name) || strings.EqualFold(kind, k.section) || strings.EqualFold(kind, k.resource)) {
			return k.name + "/" + name, nil
		}
	}
	return "", fmt.Errorf("no object %q %q: the kinds are %s", kind, name, strings.Join(Kinds(), ", "))
}

// sectionOf is the section of a kind.
func sectionOf(kind string) string {
	for _, k := range kinds {
		if k.name == kind {
			return k.section
		}
	}
	return ""
}

// ParsePut checks the objects that an operator puts over o, and returns their texts by name.
// privileged is true if they define identities, or read or send secrets.
func (o *Objects) ParsePut(text []byte) (texts map[string]string, privileged bool, err error) {
	part, err := parsePart(text)
	if err != nil {
		return nil, false, err
	}
	privileged = len(part.Adapters)+len(part.Components) > 0 || part.sendsSecrets()
	for _, s := range part.secrets() {
		if s.text != "" {
			return nil, false, errors.New("a secret or token that is put would be kept in the journal: write {file: NAME} or {env: NAME} for it")
		}
		privileged = privileged || s.Source() != ""
	}
	if texts, err = splitObjects(text); err != nil {
		return nil, false, err
	}
	for name, text := range texts {
		if _, err := parseStored(name, text, o.dir); err != nil {
			return nil, false, fmt.Errorf("%s: %w", name, err)
		}
	}
	return texts, privileged, nil
}

// parsePart reads a part of components.yaml that is to be put: as a file, but for the platform, which it may not have.
func parsePart(text []byte) (*Objects, error) {
	o, err := decodeObjects(text)
	if err != nil {
		return nil, err
	}
	if o.Platform != "" {
		return nil, errors.New("platform: it is the file's")
	}
	for _, list := range [][]Identity{o.Adapters, o.Components} {
		for i, x := range list {
			if slices.ContainsFunc(list[:i], func(o Identity) bool { return o.name() == x.name() }) {
				return nil, fmt.Errorf("%s is there twice: several tokens of a component are for components.yaml", x.name())
			}
		}
	}
	return o, nil
}

// Part makes the text of an object one of a part of components.yaml.
func Part(name, text string) (string, error) {
	kind, name, _ := strings.Cut(name, "/")
	section := sectionOf(kind)
	node := &yaml.Node{}
	if err := yaml.Unmarshal([]byte(text), node); err != nil {
		return "", err
	}
	if len(node.Content) == 1 {
		node = node.Content[0]
	}
	of := func(key string, n any) any { return map[string]any{key: n} }
	var part any
	switch kind {
	case "adapter", "component":
		part = of(section, []any{node})
	case "release":
		environment, app, _ := strings.Cut(name, "/")
		part = of(section, of(environment, of(app, node)))
	default:
		part = of(section, of(name, node))
	}
	b, err := yaml.Marshal(part)
	return string(b), err
}

// parseStored reads an object of the table.
func parseStored(name, text, dir string) (*Objects, error) {
	part, err := Part(name, text)
	if err != nil {
		return nil, err
	}
	o, err := parsePart([]byte(part))
	if err == nil {
		o.resolve(dir)
	}
	return o, err
}

// overlay lays objects over those of o, which are changed.
func (o *Objects) overlay(with *Objects) {
	put(&o.Environments, with.Environments)
	put(&o.VirtualEnvironments, with.VirtualEnvironments)
	put(&o.Deployments, with.Deployments)
	put(&o.HTTPAdapters, with.HTTPAdapters)
	put(&o.Manifests, with.Manifests)
	for environment, apps := range with.Releases {
		put(&o.Releases, map[string]map[string]Release{environment: mergedMap(o.Releases[environment], apps)})
	}
	o.Adapters = overlayIdentities(o.Adapters, with.Adapters)
	o.Components = overlayIdentities(o.Components, with.Components)
}

func put[V any](dst *map[string]V, with map[string]V) {
	if len(with) > 0 {
		*dst = mergedMap(*dst, with)
	}
}

func mergedMap[V any](a, b map[string]V) map[string]V {
	n := make(map[string]V, len(a)+len(b))
	maps.Copy(n, a)
	maps.Copy(n, b)
	return n
}

func overlayIdentities(list, with []Identity) []Identity {
	list = slices.DeleteFunc(slices.Clone(list), func(o Identity) bool { // of all pods, else a token that is taken away would still do
		return slices.ContainsFunc(with, func(x Identity) bool { return o.name() == x.name() })
	})
	return append(list, with...)
}

// Layer lays the objects of the table over those of the file. One that does not go with the others is left out, and told.
func Layer(file *Objects, held map[string]string) (o *Objects, left map[string]error) {
	left = map[string]error{}
	parts := map[string]*Objects{}
	all := new(*file)
	for _, name := range DependencyOrder(held) {
		part, err := parseStored(name, held[name], file.dir)
		if err != nil {
			left[name] = err
			continue
		}
		parts[name] = part
		all.overlay(part)
	}
	if all.check() == nil {
		return all, left
	}
	o = new(*file)
	for _, name := range DependencyOrder(held) {
		if parts[name] == nil {
			continue
		}
		next := new(*o)
		next.overlay(parts[name])
		if err := next.check(); err != nil {
			left[name] = err
			continue
		}
		o = next
	}
	return o, left
}

// DependencyOrder is the order in which objects need each other, and that of their names.
func DependencyOrder(held map[string]string) []string {
	rank := func(name string) int {
		kind, _, _ := strings.Cut(name, "/")
		return slices.Index(Kinds(), kind)
	}
	return slices.SortedFunc(maps.Keys(held), func(a, b string) int {
		if d := rank(a) - rank(b); d != 0 {
			return d
		}
		return strings.Compare(a, b)
	})
}
