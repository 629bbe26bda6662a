package objects

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"gopkg.in/yaml.v3"
)

// Secret is a text that is never printed. In YAML it is a literal, {file: NAME} or {env: NAME}.
type Secret struct{ text, file, env string }

// UnmarshalYAML reads a secret.
func (s *Secret) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		return n.Decode(&s.text)
	}
	var from map[string]string
	if err := n.Decode(&from); err != nil || len(from) != 1 || (from["file"] == "" && from["env"] == "") {
		return fmt.Errorf("line %d: a secret: write its text, {file: NAME} or {env: NAME}", n.Line)
	}
	s.file = from["file"]
	s.env = from["env"]
	return nil
}

// String hides the secret.
func (Secret) String() string { return "***" }

// GoString hides the secret.
func (Secret) GoString() string { return "***" }

// MarshalYAML hides the secret.
func (Secret) MarshalYAML() (any, error) { return "***", nil }

// Source returns the name of the file or environment variable that holds the secret, if any.
func (s Secret) Source() string { return cmp.Or(s.file, s.env) }

// maxSecret is the size limit of a secret's file.
const maxSecret = 1 << 20

// Read returns the secret's text, and whether it could be read.
func (s Secret) Read() (string, bool) {
	switch {
	case s.env != "":
		return os.LookupEnv(s.env)
	case s.file != "":
		text, err := smallfile.ReadText(s.file, maxSecret)
		return strings.TrimRight(string(text), "\r\n"), err == nil
	}
	return s.text, s.text != ""
}

// resolve makes the paths of secrets relative to dir.
func (o *Objects) resolve(dir string) {
	o.dir = dir
	at := func(s *Secret) {
		if s.file != "" && !filepath.IsAbs(s.file) {
			s.file = filepath.Join(dir, s.file)
		}
	}
	all := func(m map[string]Secret) {
		for name, s := range m {
			at(&s)
			m[name] = s
		}
	}
	for i := range o.Adapters {
		at(&o.Adapters[i].Token)
	}
	for i := range o.Components {
		at(&o.Components[i].Token)
	}
	for _, e := range o.Environments {
		if e != nil {
			all(e.Secrets)
		}
	}
	for _, v := range o.VirtualEnvironments {
		if v != nil {
			all(v.Secrets)
		}
	}
	for _, m := range o.Manifests {
		if m != nil {
			all(m.Secrets)
		}
	}
}

// secrets returns all secrets and tokens of the objects.
func (o *Objects) secrets() (list []Secret) {
	for _, ids := range [][]Identity{o.Adapters, o.Components} {
		for _, id := range ids {
			list = append(list, id.Token)
		}
	}
	for _, e := range o.Environments {
		if e != nil {
			list = slices.AppendSeq(list, maps.Values(e.Secrets))
		}
	}
	for _, v := range o.VirtualEnvironments {
		if v != nil {
			list = slices.AppendSeq(list, maps.Values(v.Secrets))
		}
	}
	for _, m := range o.Manifests {
		if m != nil {
			list = slices.AppendSeq(list, maps.Values(m.Secrets))
		}
	}
	return list
}

// sendsSecrets reports whether an HTTP adapter sends secrets. The operator who puts such an adapter
// chooses where the secrets go.
func (o *Objects) sendsSecrets() bool {
	all := slices.Collect(maps.Values(o.HTTPAdapters))
	for _, m := range o.Manifests {
		if m != nil {
			all = slices.AppendSeq(all, maps.Values(m.HTTPAdapters))
		}
	}
	return slices.ContainsFunc(all, func(a *HTTPAdapter) bool {
		return a != nil && strings.Contains(strings.Join(slices.Collect(maps.Values(a.Headers)), "\n")+a.URL, "Secrets")
	})
}
