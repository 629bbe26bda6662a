package app

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

// Duration is a time, written as 30s or 500ms.
type Duration time.Duration

// UnmarshalYAML reads a duration.
func (d *Duration) UnmarshalYAML(n *yaml.Node) error {
	v, err := time.ParseDuration(n.Value)
	if err != nil {
		return fmt.Errorf("%q is not a duration of up to 2562047h: write 30s or 500ms", n.Value)
	}
	*d = Duration(v)
	return nil
}

// Size is a number of bytes, written as 64KiB, 16MiB, 1GiB or a plain number.
type Size uint64

// maxSize is the largest size that is taken: 1 TiB.
const maxSize uint64 = 1 << 40

var sizePattern = regexp.MustCompile(`^([0-9]+)\s*(|B|KiB|MiB|GiB)$`)

// UnmarshalYAML reads a size.
func (s *Size) UnmarshalYAML(n *yaml.Node) error {
	m := sizePattern.FindStringSubmatch(n.Value)
	if m == nil {
		return fmt.Errorf("%q is not a size: write 64KiB, 16MiB or a number of bytes", n.Value)
	}
	unit := uint64(1) << map[string]uint{"": 0, "B": 0, "KiB": 10, "MiB": 20, "GiB": 30}[m[2]]
	v, err := strconv.ParseUint(m[1], 10, 64)
	if err != nil || v > maxSize/unit {
		return fmt.Errorf("size %q is out of range: up to %dGiB", n.Value, maxSize>>30)
	}
	*s = Size(v * unit)
	return nil
}

// maxConfig is the largest configuration file that is read.
const maxConfig = 1 << 20

// ReadConfig reads router.yaml. Unknown keys are errors, with line and column.
func ReadConfig(file string) (Config, error) {
	var c Config
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return c, fmt.Errorf("%s: not a regular file", file) // to open a pipe may take for ever
	}
	f, err := os.Open(file)
	if err != nil {
		return c, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxConfig+1))
	if err != nil {
		return c, err
	}
	if len(text) > maxConfig {
		return c, fmt.Errorf("%s: larger than %d bytes", file, maxConfig)
	}
	if c, err = parseConfig(text); err != nil {
		var all faults
		for _, e := range Each(err) {
			all.add(fmt.Errorf("%s: %w", file, e))
		}
		return c, all.err()
	}
	c.file = file
	c.resolve(filepath.Dir(file))
	return c, nil
}

func parseConfig(text []byte) (Config, error) {
	var c Config
	var doc yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(text))
	if err := dec.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			return c, nil
		}
		return c, err
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return c, errors.New("more than one document in the file")
	}
	if len(doc.Content) != 1 {
		return c, nil
	}
	if err := checkKeys(doc.Content[0], reflect.TypeOf(c), ""); err != nil {
		return c, err
	}
	if err := doc.Decode(&c); err != nil {
		return c, err
	}
	c.where = map[string]pos{}
	places(doc.Content[0], "", c.where)
	return c, nil
}

// places notes where the values of a document are, by path.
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

// at says where the configuration says what is wrong: at a path, or at the nearest one around it that it has, or by the flag.
func (c *Config) at(path string, err error) error {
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

// checkKeys holds a document to the keys of a struct, and its values to their types.
func checkKeys(n *yaml.Node, t reflect.Type, path string) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.AliasNode {
		return fmt.Errorf("line %d: column %d: %s: aliases are not read here: write the value out", n.Line, n.Column, orTop(path))
	}
	if n.Tag == "!!null" {
		return nil // as if the key were not there
	}
	kind, wanted := yaml.ScalarNode, "one value is"
	switch t.Kind() {
	case reflect.Slice:
		kind, wanted = yaml.SequenceNode, "a list is"
	case reflect.Map:
		kind, wanted = yaml.MappingNode, "a map, {name: value}, is"
	case reflect.Struct:
		kind, wanted = yaml.MappingNode, "a map of keys is"
	}
	if n.Kind != kind {
		if n.Kind == yaml.ScalarNode && reflect.PointerTo(t).Implements(unmarshaler) {
			return checkScalar(n, t, path)
		}
		if t.Kind() == reflect.Struct {
			return fmt.Errorf("line %d: column %d: %s: %s wanted here (%s)", n.Line, n.Column, orTop(path), wanted, strings.Join(keysOf(t), ", "))
		}
		return fmt.Errorf("line %d: column %d: %s: %s wanted here, not %s", n.Line, n.Column, orTop(path), wanted, kinds[n.Kind])
	}
	switch kind {
	case yaml.ScalarNode:
		return checkScalar(n, t, path)
	case yaml.SequenceNode:
		var all faults
		for i, e := range n.Content {
			all.add(checkKeys(e, t.Elem(), fmt.Sprintf("%s[%d]", path, i)))
		}
		return all.err()
	}
	return checkMap(n, t, path)
}

// kinds are what a document says instead of what is wanted.
var kinds = map[yaml.Kind]string{yaml.ScalarNode: "one value", yaml.SequenceNode: "a list", yaml.MappingNode: "a map"}

// checkScalar holds one value to its type.
func checkScalar(n *yaml.Node, t reflect.Type, path string) error {
	err := n.Decode(reflect.New(t).Interface())
	switch {
	case t.Kind() == reflect.Int && (err != nil || n.ShortTag() != "!!int"): // the YAML reader takes 1.5 for 1
		err = fmt.Errorf("%q: a whole number is wanted here", n.Value)
	case t.Kind() == reflect.Bool && err != nil:
		err = errors.New("write true or false")
	}
	if err != nil {
		return fmt.Errorf("line %d: column %d: %s: %w", n.Line, n.Column, orTop(path), err)
	}
	return nil
}

// checkMap holds the keys of a map to those of a struct, and what is under them to its type.
func checkMap(n *yaml.Node, t reflect.Type, path string) error {
	fields := map[string]reflect.Type{}
	var names []string
	if t.Kind() == reflect.Struct {
		names = keysOf(t)
		for f := range t.NumField() {
			fields[t.Field(f).Tag.Get("yaml")] = t.Field(f).Type
		}
	}
	var all faults
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		ft, ok := fields[k.Value]
		if t.Kind() == reflect.Map {
			ft, ok = t.Elem(), true
		}
		if !ok || k.Value == "" && t.Kind() == reflect.Struct {
			all.add(fmt.Errorf("line %d: column %d: unknown key %q in %s: the keys are %s", k.Line, k.Column, k.Value, orTop(path), strings.Join(names, ", ")))
			continue
		}
		if seen[k.Value] {
			all.add(fmt.Errorf("line %d: column %d: key %q occurs twice", k.Line, k.Column, k.Value))
		}
		seen[k.Value] = true
		all.add(checkKeys(v, ft, strings.TrimPrefix(path+"."+k.Value, ".")))
	}
	return all.err()
}

var unmarshaler = reflect.TypeFor[yaml.Unmarshaler]()

// keysOf gives the keys of a struct, in the order of its fields.
func keysOf(t reflect.Type) []string {
	var names []string
	for f := range t.NumField() {
		if key := t.Field(f).Tag.Get("yaml"); key != "" {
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
