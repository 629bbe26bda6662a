package app

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/shownurl"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"gopkg.in/yaml.v3"
)

// maxConfig is the largest configuration file that is read.
const maxConfig = 1 << 20

// ReadConfig reads router.yaml. Unknown keys are errors, with line and column.
func ReadConfig(file string) (Config, error) {
	var c Config
	text, err := smallfile.ReadText(file, maxConfig)
	if err != nil {
		return c, err
	}
	if c, err = parseConfigIn(filepath.Dir(file), text); err != nil {
		var all faults
		for _, e := range Each(err) {
			all.add(fmt.Errorf("%s: %w", file, e))
		}
		return c, all.err()
	}
	c.file = file
	if err := c.resolve(filepath.Dir(file)); err != nil {
		return c, fmt.Errorf("%s: %w", file, err)
	}
	return c, nil
}

// parseConfigIn parses the text of a configuration file that is in the directory dir.
func parseConfigIn(dir string, text []byte) (Config, error) {
	var c Config
	doc, err := parseYAML(text)
	if err != nil || len(doc.Content) != 1 {
		return c, err
	}
	c.hasVariablePort = hasVariablePort(doc)
	if err := checkKeys(doc.Content[0], reflect.TypeOf(c), "", valueRules{dir: dir}); err != nil {
		return c, err
	}
	if err := doc.Decode(&c); err != nil {
		return c, err
	}
	c.where = map[string]pos{}
	places(doc.Content[0], "", c.where)
	c.normalizeNames()
	c.SetState(c.State)
	err = c.mergeSecretKeys()
	return c, err
}

// places records the position of each value of a document, by path.
func places(n *yaml.Node, path string, where map[string]pos) {
	if path != "" {
		where[path] = pos{n.Line, n.Column}
	}
	for i, v := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			places(v, fmt.Sprintf("%s[%d]", path, i), where)
		case n.Kind == yaml.MappingNode && i%2 == 1:
			places(v, strings.TrimPrefix(path+"."+n.Content[i-1].Value, "."), where)
		}
	}
}

// at prefixes an error with the position of a path in the file, or with the flag that has set it.
// If the file lacks the path, the nearest enclosing path gives the position.
func (c *Config) at(path string, err error) error {
	err = shownurl.InError(err)
	if written := strings.TrimSuffix(path, "File"); c.where[written] != (pos{}) && c.where[path] == (pos{}) { // see mergeSecretKeys
		path = written
	}
	for at := path; at != ""; {
		if p, ok := c.where[at]; ok {
			return fmt.Errorf("%s: line %d: column %d: %s: %w", c.file, p.line, p.column, path, err)
		}
		if flag, ok := c.flags[at]; ok {
			return fmt.Errorf("%s: %w", flag, err)
		}
		at = at[:max(strings.LastIndexAny(at, ".["), 0)]
	}
	return fmt.Errorf("%s: %w", path, err)
}

// checkKeys checks a document's keys against a struct, and its values against their types. It first
// rewrites each value with valueRules.rewrite.
func checkKeys(n *yaml.Node, t reflect.Type, path string, rules valueRules) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.AliasNode {
		return fmt.Errorf("line %d: column %d: %s: YAML aliases are not supported: write the value out", n.Line, n.Column, orTop(path))
	}
	if n.Tag == "!!null" {
		return nil // Null counts as an absent key.
	}
	if err := rules.rewrite(n, t); err != nil {
		return fmt.Errorf("line %d: column %d: %s: %w", n.Line, n.Column, orTop(path), err)
	}
	kind := yaml.ScalarNode
	wanted := "a single value"
	switch t.Kind() {
	case reflect.Slice:
		kind = yaml.SequenceNode
		wanted = "a list"
	case reflect.Map:
		kind = yaml.MappingNode
		wanted = "a map, {name: value}"
	case reflect.Struct:
		kind = yaml.MappingNode
		wanted = "a map of keys"
	}
	if n.Kind != kind {
		if n.Kind == yaml.ScalarNode && reflect.PointerTo(t).Implements(unmarshaler) {
			return checkScalar(n, t, path)
		}
		if t.Kind() == reflect.Struct {
			return fmt.Errorf("line %d: column %d: %s: expected %s (%s)",
				n.Line, n.Column, orTop(path), wanted, strings.Join(keysOf(t), ", "))
		}
		return fmt.Errorf("line %d: column %d: %s: expected %s, not %s", n.Line, n.Column, orTop(path), wanted, kinds[n.Kind])
	}
	switch kind {
	case yaml.ScalarNode:
		return checkScalar(n, t, path)
	case yaml.SequenceNode:
		var all faults
		for i, e := range n.Content {
			all.add(checkKeys(e, t.Elem(), fmt.Sprintf("%s[%d]", path, i), rules))
		}
		return all.err()
	}
	if len(n.Content) == 0 && slices.Contains(neverEmpty, t) {
		return fmt.Errorf("line %d: column %d: %s: it is empty: set %s, or remove it", n.Line, n.Column, path, keysOf(t)[0])
	}
	return checkMap(n, t, path, rules)
}

// neverEmpty lists the settings for which {} is refused, because it would look like "on" and mean
// "off".
var neverEmpty = []reflect.Type{
	reflect.TypeFor[ProxyProtocol](), reflect.TypeFor[OAuth](), reflect.TypeFor[HopOAuth](), reflect.TypeFor[Join](),
}

// kinds names the kinds of YAML nodes, for errors.
var kinds = map[yaml.Kind]string{yaml.ScalarNode: "one value", yaml.SequenceNode: "a list", yaml.MappingNode: "a map"}

// checkScalar checks one value against its type.
func checkScalar(n *yaml.Node, t reflect.Type, path string) error {
	err := n.Decode(reflect.New(t).Interface())
	switch {
	// The YAML parser would read 1.5 as 1.
	case t.Kind() == reflect.Int && (err != nil || n.ShortTag() != "!!int"):
		err = fmt.Errorf("%q: expected a whole number", n.Value)
	case t.Kind() == reflect.Bool && err != nil:
		err = errors.New("write true or false")
	}
	if err != nil {
		return fmt.Errorf("line %d: column %d: %s: %w", n.Line, n.Column, orTop(path), err)
	}
	return nil
}

// checkMap checks a map's keys against the fields of a struct, and its values against their types.
func checkMap(n *yaml.Node, t reflect.Type, path string, rules valueRules) error {
	fields := map[string]reflect.StructField{}
	var names []string
	if t.Kind() == reflect.Struct {
		names = keysOf(t)
		for field := range t.Fields() {
			fields[field.Tag.Get("yaml")] = field
		}
	}
	var all faults
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k := n.Content[i]
		v := n.Content[i+1]
		field, ok := fields[k.Value]
		if t.Kind() == reflect.Map {
			field.Type = t.Elem()
			ok = true
		} else {
			rules.form = field.Tag.Get("form")
		}
		if !ok || (k.Value == "" && t.Kind() == reflect.Struct) {
			all.add(fmt.Errorf("line %d: column %d: unknown key %q in %s: %s", k.Line, k.Column, k.Value, orTop(path), suggestKey(k.Value, names)))
			continue
		}
		if seen[k.Value] {
			all.add(fmt.Errorf("line %d: column %d: key %q occurs twice", k.Line, k.Column, k.Value))
		}
		seen[k.Value] = true
		all.add(checkKeys(v, field.Type, strings.TrimPrefix(path+"."+k.Value, "."), rules))
	}
	return all.err()
}

// suggestKey names the key that differs from an unknown one only in case and separators, or else
// lists all keys.
func suggestKey(unknown string, keys []string) string {
	letters := strings.NewReplacer("_", "", "-", "", " ", "").Replace(unknown)
	for _, key := range keys {
		if strings.EqualFold(key, letters) {
			return "did you mean " + key + "?"
		}
	}
	return "the keys are " + strings.Join(keys, ", ")
}

var unmarshaler = reflect.TypeFor[yaml.Unmarshaler]()

// keysOf returns the YAML keys of a struct, in the order of its fields.
func keysOf(t reflect.Type) []string {
	var names []string
	for field := range t.Fields() {
		if key := field.Tag.Get("yaml"); key != "" {
			names = append(names, key)
		}
	}
	return names
}

func orTop(path string) string {
	if path == "" {
		return "the configuration"
	}
	return path
}
