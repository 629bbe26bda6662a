package archtest

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// buildFlags makes the go command build as this test was built, so that it finds the packages in
// its cache.
func buildFlags() string {
	info, _ := debug.ReadBuildInfo()
	return fmt.Sprint("-race=", slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}))
}

// exportFiles maps each import path to the compiler's export data for it.
var exportFiles = sync.OnceValues(func() (map[string]string, error) {
	cmd := exec.Command("go", "list", buildFlags(), "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		"./internal/app", "./messenger/...", "./forwarder/...", "./routetable/...")
	cmd.Dir, cmd.Stderr = filepath.Join("..", "..", ".."), os.Stderr
	out, err := cmd.Output()
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return files, err
})

func newImporter(t *testing.T) types.Importer {
	t.Helper()
	files, err := exportFiles()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

// publicPackages loads the packages that other modules can import.
func publicPackages(t *testing.T) (public []*types.Package) {
	t.Helper()
	load := newImporter(t)
	for _, p := range packages(t) {
		if p.Name == "main" || isSupport(p.path()) || isInternal(p.ImportPath) {
			continue
		}
		loaded, err := load.Import(p.ImportPath)
		if err != nil {
			t.Fatalf("%v: add the package to exportFiles", err)
		}
		public = append(public, loaded)
	}
	return public
}

func isInternal(path string) bool { return strings.Contains(path+"/", "/internal/") }

// apiWalk visits every type that the exported API leads to.
type apiWalk struct {
	t       *testing.T
	aliased map[*types.TypeName]bool // types for which a public package has an alias
	seen    map[types.Type]bool
}

func (w *apiWalk) visit(typ types.Type, path string) {
	if typ = types.Unalias(typ); w.seen[typ] {
		return
	}
	w.seen[typ] = true
	switch typ := typ.(type) {
	case *types.Named:
		for arg := range typ.TypeArgs().Types() {
			w.visit(arg, path)
		}
		name := typ.Obj()
		if name.Pkg() == nil || !under(name.Pkg().Path(), module) {
			return
		}
		if !w.aliased[name] && (!name.Exported() || isInternal(name.Pkg().Path())) {
			w.t.Errorf("%s uses %s.%s, which another module cannot name: add an alias", path, name.Pkg().Name(), name.Name())
		}
		for m := range typ.Methods() {
			if !isInternal(name.Pkg().Path()) { // The comment of an alias names the methods that are for users.
				w.visitExported(m, path)
			}
		}
		w.visit(typ.Underlying(), path)
	case *types.Struct:
		for f := range typ.Fields() {
			w.visitExported(f, path)
			if f.Embedded() && !f.Exported() {
				w.visitPromoted(f.Type(), path)
			}
		}
	case *types.Interface:
		for m := range typ.Methods() {
			w.visitExported(m, path)
		}
	case *types.Signature:
		w.visit(typ.Params(), path)
		w.visit(typ.Results(), path)
	case *types.Tuple:
		for v := range typ.Variables() {
			w.visit(v.Type(), path)
		}
	case *types.Map:
		w.visit(typ.Key(), path)
		w.visit(typ.Elem(), path)
	case interface{ Elem() types.Type }:
		w.visit(typ.Elem(), path)
	}
}

func (w *apiWalk) visitExported(o types.Object, path string) {
	setByRejected := o.Name() == "State" && strings.HasSuffix(path, ".Outcome") && strings.HasPrefix(path, "forwarder.")
	if o.Exported() && !setByRejected {
		w.visit(o.Type(), path+"."+o.Name())
	}
}

// visitPromoted visits the exported members of an embedded private type, which needs no name itself.
func (w *apiWalk) visitPromoted(typ types.Type, path string) {
	if p, ok := typ.(*types.Pointer); ok {
		typ = p.Elem()
	}
	for m := range types.NewMethodSet(types.NewPointer(typ)).Methods() {
		w.visitExported(m.Obj(), path)
	}
	w.visit(typ.Underlying(), path)
}

func TestEveryTypeOfThePublicAPICanBeNamed(t *testing.T) {
	t.Parallel()
	w := &apiWalk{t: t, aliased: map[*types.TypeName]bool{}, seen: map[types.Type]bool{}}
	var api []types.Object
	for _, p := range publicPackages(t) {
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				api = append(api, o)
			}
		}
	}
	for _, o := range api {
		if _, isType := o.(*types.TypeName); isType {
			if named, ok := types.Unalias(o.Type()).(*types.Named); ok {
				w.aliased[named.Obj()] = true
			}
		}
	}
	for _, o := range api {
		w.visitExported(o, o.Pkg().Name())
	}
	if len(api) < 100 {
		t.Errorf("found only %d exported names: the public packages were not read", len(api))
	}
}

// The program's module gets this module's requirements and checksums, so that it builds offline and
// needs no update when a dependency changes.
func TestAnotherModuleEmbedsANode(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	ours, dir := read("go.mod"), t.TempDir()
	for name, text := range map[string]string{
		"go.mod": read("testdata/embed/go.mod") + ours[strings.Index(ours, "\nrequire"):],
		"go.sum": read("go.sum"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "run", buildFlags(), "-modfile", filepath.Join(dir, "go.mod"), ".")
	cmd.Dir = filepath.Join("..", "..", "..", "testdata", "embed")
	cmd.Env = append(os.Environ(), "GOPROXY=off", "GOWORK=off", "GORACE=atexit_sleep_ms=0")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if want := "COLOSSUS hello accepted\nGUARDIAN rejected\n"; err != nil || string(out) != want {
		t.Errorf("the program printed %q and ended with %v, want %q", out, err, want)
	}
}
