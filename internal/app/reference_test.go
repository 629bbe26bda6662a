package app

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/refpage"
)

const configurationIntro = `# Configuration reference

Every key of the YAML file that ~router --config FILE~ reads. [router.example.yaml](../../router.example.yaml)
is a complete example, and ~router --config FILE --check~ validates a file.

- [Flags](commands.md#router) override environment variables, which override the file.
- An unknown key is an error. Relative file names are resolved against the file's directory.
- ~${NAME}~ in a value is taken from the environment, and an unset name is an error. ~$${~ is the text ~${~. Selectors, PINs and the
  arguments of commands are taken as written. A path that begins with <code>&#126;/</code> is below the home directory.
- A duration has a unit: ~500ms~, ~30s~, ~24h~, ~1d~. A size is a number of bytes, or has a unit: ~64KiB~, ~256Mi~ and ~1.5GiB~ count in
  powers of 1024, ~256MB~ and ~1G~ in powers of 1000.
- A secret is ~{env: NAME}~ or ~{file: PATH}~. A password or a token is the first line of either. A *file or secret* may also be a plain path.
- One value stands for a list of one.
- ~0~ selects the default, unless the key says otherwise. The keys of ~mesh~ refuse it.
- ~[]~ in a path stands for an entry of a list.
- **Reload** says whether SIGHUP applies a change of the key. Other changes need a restart, and so
  does turning TLS on or off for a port. If anything in the new configuration is invalid, a reload changes nothing.
`

// TestConfigurationReferencePage generates docs/reference/configuration.md. Meanings come from the field
// comments, numeric defaults from a running router, and the reload column from needRestart.
func TestConfigurationReferencePage(t *testing.T) {
	t.Parallel()
	comments, defaults, reloads, variables := fieldComments(t), runningDefaults(t), reloadColumn(), environmentVariables()
	general := &keySection{intro: "\n## General\n\n" + exampleBlock(t, "General")}
	sections := []*keySection{general}
	firstKeyOf := map[string]string{} // by field: a struct such as TLS serves several keys
	for _, k := range configKeys(reflect.TypeFor[Config](), configKey{}) {
		field := k.owner + "." + k.field.Name
		meaning, stated, ok := describe(k.field.Name, comments[field])
		if !ok {
			t.Errorf("%s needs a comment on %s.%s that begins with the field's name", k.path, k.owner, k.field.Name)
			continue
		}
		section := sections[len(sections)-1]
		if first, isDescribed := firstKeyOf[field]; isDescribed {
			parent := &section.rows[len(section.rows)-1]
			parent.repeated = append(parent.repeated, k.path)
			parent.model = first[:strings.LastIndex(first, ".")]
			continue
		}
		firstKeyOf[field] = k.path
		if names := variables[k.path]; names != nil {
			meaning += " Environment: `" + strings.Join(names, "`, `") + "`."
		}
		if k.isSection() && len(k.index) == 1 {
			if stated != "" {
				meaning += " Default: " + stated + "."
			}
			sections = append(sections, &keySection{intro: fmt.Sprintf("\n## %s\n\n%s%s\n\n", k.path, exampleBlock(t, k.path), meaning)})
			continue
		}
		value := cmp.Or(stated, k.zeroDefault())
		if running := defaults[k.path]; value == "" && running != "" {
			value = "`" + running + "`"
		} else if value == "" {
			t.Errorf(`%s: no default was found: end its comment with "Default: ..."`, k.path)
		}
		if len(k.index) == 1 {
			section = general
		}
		section.rows = append(section.rows, keyRow{path: k.path, typeName: k.typeName(), value: value, reload: reloads[k.path], meaning: meaning})
	}
	page := strings.ReplaceAll(configurationIntro, "~", "`")
	for _, section := range sections {
		page += section.intro + section.table()
	}
	refpage.Check(t, "../../docs/reference/configuration.md", page)
}

// keySection is a section of the page.
type keySection struct {
	intro string
	rows  []keyRow
}

// keyRow describes one key.
type keyRow struct {
	path, typeName, value, reload, meaning string
	repeated                               []string // the keys below path, if the page has described them below model
	model                                  string
}

// table has the column "reload" only if the section's keys differ in it.
func (s *keySection) table() string {
	text := "| key | type | default | reload | meaning |\n|---|---|---|---|---|\n"
	differs := slices.ContainsFunc(s.rows, func(r keyRow) bool { return r.reload != s.rows[0].reload })
	if !differs {
		text = map[string]string{"yes": "A reload applies these keys.", "no": "These keys need a restart."}[s.rows[0].reload] +
			"\n\n| key | type | default | meaning |\n|---|---|---|---|\n"
	}
	for _, r := range s.rows {
		cells := []string{"`" + r.path + "`", r.typeName, r.value}
		if differs {
			cells = append(cells, r.reload)
		}
		if r.repeated != nil {
			r.meaning += " For `" + strings.Join(r.repeated, "`, `") + "`, see `" + r.model + "`."
		}
		text += "| " + strings.Join(append(cells, r.meaning), " | ") + " |\n"
	}
	return text
}

func TestExampleConfigurationIsValidAndShowsEveryKey(t *testing.T) {
	t.Parallel()
	c, err := ReadConfig("../../router.example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(c); err != nil {
		t.Fatal(err)
	}
	secured := Config{State: "state", HTTP: HTTP{TLS: TLS{Cert: "cert.pem"}}}
	if secured.resolve("a"); secured.HTTP.TLS.Cert != filepath.Join("a", "cert.pem") {
		t.Errorf("http.tls.cert: got %q, want a path beside the file", secured.HTTP.TLS.Cert)
	}
	if secured.State != filepath.Join("a", "state") {
		t.Errorf("state: got %q, want a path beside the file", secured.State)
	}
	defaults := runningDefaults(t)
	for _, k := range configKeys(reflect.TypeFor[Config](), configKey{}) {
		if _, shown := c.where[strings.ReplaceAll(k.path, "[]", "[0]")]; !shown {
			t.Errorf("the example does not show %s", k.path)
			continue
		}
		// The mesh reserves a part of its maxMessage, so that key does not read back as written.
		if want := defaults[k.path]; want != "" && k.path != "mesh.maxMessage" {
			if got := formatNumber(k.in(&c), k.field.Type); got != want && got != "" {
				t.Errorf("the example shows %s: %s, and the default is %s", k.path, got, want)
			}
		}
	}
}

// configKey is a key of the configuration file, and the struct field that holds it.
type configKey struct {
	path  string // such as listeners[].tls.cert
	owner string // the name of the struct
	field reflect.StructField
	index []int // the field numbers that lead to it from Config
}

// configKeys lists the keys of a struct, each followed by the keys below it.
func configKeys(t reflect.Type, parent configKey) (keys []configKey) {
	if t.Kind() == reflect.Slice {
		t, parent.path = t.Elem(), parent.path+"[]"
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		if name := f.Tag.Get("yaml"); name != "" {
			k := configKey{strings.TrimPrefix(parent.path+"."+name, "."), t.Name(), f, slices.Concat(parent.index, f.Index)}
			keys = append(append(keys, k), configKeys(f.Type, k)...)
		}
	}
	return keys
}

func (k configKey) isSection() bool { return configKeys(k.field.Type, k) != nil }

// in returns the key's field in c. It uses the first entry of each list, and adds one if needed.
func (k configKey) in(c *Config) reflect.Value {
	v := reflect.ValueOf(c).Elem()
	for _, i := range k.index {
		if v.Kind() == reflect.Slice {
			if v.Len() == 0 {
				v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			}
			v = v.Index(0)
		}
		v = v.Field(i)
	}
	return v
}

// zeroDefault returns the default of a key whose zero value means what it says, and otherwise "".
func (k configKey) zeroDefault() string {
	switch k.field.Type.Kind() {
	case reflect.Bool:
		return "`false`"
	case reflect.String, reflect.Slice, reflect.Map, reflect.Struct:
		return "none"
	}
	return ""
}

// reloadColumn changes each key that holds a value, asks needRestart about the change, and returns
// "yes", "no" or "partly" by key. One call serves a key of each section.
func reloadColumn() map[string]string {
	all := configKeys(reflect.TypeFor[Config](), configKey{})
	section := func(path string) string { return path[:strings.IndexAny(path+".", ".[")] }
	column := map[string]string{}
	for {
		var before, after Config
		changed := map[string]configKey{}
		for _, k := range all {
			if _, taken := changed[section(k.path)]; !taken && column[k.path] == "" && !k.isSection() {
				changed[section(k.path)], column[k.path] = k, "yes"
				setValue(k.in(&before), 1)
				setValue(k.in(&after), 2)
			}
		}
		if len(changed) == 0 {
			break
		}
		for _, path := range needRestart(&before, &after) {
			column[changed[section(path)].path] = "no"
		}
	}
	for _, k := range slices.Backward(all) {
		for _, below := range configKeys(k.field.Type, k) {
			if column[k.path] = cmp.Or(column[k.path], column[below.path]); column[k.path] != column[below.path] {
				column[k.path] = "partly"
			}
		}
	}
	return column
}

// setValue gives v a value that differs for n = 1 and n = 2.
func setValue(v reflect.Value, n int) {
	text := fmt.Sprint(n)
	switch name := typeName(v.Type()); {
	case name == "boolean":
		text = fmt.Sprint(n == 1)
	case name == "duration":
		text += "s"
	case v.Kind() == reflect.Slice:
		text = "[" + text + "]"
	case v.Kind() == reflect.Map:
		text = "{a: " + text + "}"
	}
	if err := yaml.Unmarshal([]byte(text), v.Addr().Interface()); err != nil {
		panic(err)
	}
}

func (k configKey) typeName() string {
	if k.field.Tag.Get("form") == formSecret {
		return "file or secret"
	}
	return typeName(k.field.Type)
}

func typeName(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[Secret]():
		return "secret"
	case t == reflect.TypeFor[Duration]():
		return "duration"
	case t == reflect.TypeFor[Size]():
		return "size"
	case t.Kind() == reflect.Pointer:
		return typeName(t.Elem())
	case t.Kind() == reflect.Slice:
		return "list of " + typeName(t.Elem()) + "s"
	case t.Kind() == reflect.Map:
		return "map of " + typeName(t.Elem()) + "s"
	}
	return map[reflect.Kind]string{reflect.Bool: "boolean", reflect.Int: "integer", reflect.String: "string", reflect.Struct: "map"}[t.Kind()]
}

// fieldComments returns the doc comments of the package's struct fields, by "Struct.Field".
func fieldComments(t *testing.T) map[string]string {
	comments := map[string]string{}
	files, _ := filepath.Glob("*.go")
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(gotoken.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.TypeSpec); ok {
				if s, ok := spec.Type.(*ast.StructType); ok {
					for _, f := range s.Fields.List {
						for _, id := range f.Names {
							comments[spec.Name.Name+"."+id.Name] = strings.Join(strings.Fields(f.Doc.Text()), " ")
						}
					}
				}
			}
		}
	}
	return comments
}

// describe splits "Field is the thing. Default: x." into "The thing." and "x".
func describe(field, comment string) (meaning, stated string, ok bool) {
	meaning, ok = strings.CutPrefix(comment, field+" ")
	if !ok {
		return "", "", false
	}
	meaning, stated, _ = strings.Cut(strings.TrimPrefix(strings.TrimPrefix(meaning, "is "), "are "), " Default: ")
	return strings.ToUpper(meaning[:1]) + meaning[1:], strings.TrimSuffix(stated, "."), true
}

// runningDefaults starts a router that sets no number, and returns the numbers that its parts run
// with, by key. It relies on a key's field having the same name in the part's Options.
func runningDefaults(t *testing.T) map[string]string {
	dir := t.TempDir()
	c := Config{State: filepath.Join(dir, "state"), NATS: NATS{URL: "off"}, Components: Components{File: filepath.Join(dir, "components.yaml")}}
	if err := os.WriteFile(c.Components.File, []byte("platform: lab"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, err := Start(func() (Config, error) { return c, nil }, slog.New(slog.DiscardHandler), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Stop()
	options := map[string][]reflect.Value{
		"Config":     {reflect.ValueOf(struct{ ShutdownGrace time.Duration }{a.Grace()})},
		"Limits":     {optionsOf(t, a.node), reflect.ValueOf(dataplane.Limits{}.WithDefaults())},
		"Relay":      {optionsOf(t, a.relay)},
		"Mesh":       {optionsOf(t, a.mesh)},
		"Events":     {optionsOf(t, a.events)},
		"Components": {optionsOf(t, a.components.Broker)},
	}
	defaults := map[string]string{}
	for _, k := range configKeys(reflect.TypeFor[Config](), configKey{}) {
		for _, o := range options[k.owner] {
			defaults[k.path] += formatNumber(o.FieldByName(k.field.Name), k.field.Type)
		}
	}
	return defaults
}

// optionsOf returns the field of type Options in the struct that part points to.
func optionsOf(t *testing.T, part any) reflect.Value {
	for f, v := range reflect.ValueOf(part).Elem().Fields() {
		if f.Type.Name() == "Options" {
			return v
		}
	}
	t.Fatalf("%T has no field of type Options", part)
	return reflect.Value{}
}

// formatNumber writes v as the file has a key of type t. It returns "" unless v is a positive number.
func formatNumber(v reflect.Value, t reflect.Type) string {
	var n int64
	if v = reflect.Indirect(v); v.CanInt() {
		n = v.Int()
	} else if v.CanUint() {
		n = int64(v.Uint())
	}
	type unit struct {
		name string
		size int64
	}
	units, isNumber := map[string][]unit{
		"duration": {{"h", int64(time.Hour)}, {"m", int64(time.Minute)}, {"s", int64(time.Second)}, {"ms", int64(time.Millisecond)}},
		"size":     {{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}},
		"integer":  nil,
	}[typeName(t)]
	if !isNumber || n <= 0 {
		return ""
	}
	for _, u := range units {
		if n%u.size == 0 {
			return fmt.Sprint(n/u.size) + u.name
		}
	}
	return fmt.Sprint(n)
}

// environmentVariables sets each variable that Config.Environment asks for, and returns the
// variables by the key that they change.
func environmentVariables() map[string][]string {
	var names []string
	new(Config).Environment(func(name string) (string, bool) {
		names = append(names, name)
		return "", false
	})
	variables := map[string][]string{}
	for _, name := range names {
		var c Config
		c.Environment(func(asked string) (string, bool) { // a value out of range is set too
			if asked != name {
				return "", false
			}
			return "1", true
		})
		for _, k := range configKeys(reflect.TypeFor[Config](), configKey{}) {
			if len(k.index) == 2 && !strings.Contains(k.path, "[]") && !k.in(&c).IsZero() {
				variables[k.path] = append(variables[k.path], name)
			}
		}
	}
	return variables
}
