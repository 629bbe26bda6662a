package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tableWriters are the functions of the router that may call a writing method of routetable.Table.
// Only commit writes to the table that routes messages. The others fill a table that they made,
// such as the shared table of a cluster (apply).
var tableWriters = []string{"commit", "apply", "NewGrants", "NewRuleSet", "checkExpectations"}

// writingMethods returns the methods of routetable.Table that change it, by name.
func writingMethods(t *testing.T, load types.Importer) map[string]types.Object {
	t.Helper()
	p, err := load.Import(module + "/routetable")
	if err != nil {
		t.Fatal(err)
	}
	methods := map[string]types.Object{}
	for m := range types.NewMethodSet(types.NewPointer(p.Scope().Lookup("Table").Type())).Methods() {
		results := m.Type().(*types.Signature).Results()
		if m.Obj().Name() == "PlanAll" || results.Len() > 0 && types.Identical(results.At(0).Type(), p.Scope().Lookup("Change").Type()) {
			methods[m.Obj().Name()] = m.Obj()
		}
	}
	return methods
}

// writersIn returns the position of each use of a writing method, by the name of the function that
// has it. To save time it type-checks only the bodies that mention such a method's name.
func writersIn(t *testing.T, p *pkg, load types.Importer, methods map[string]types.Object) map[string]token.Position {
	t.Helper()
	fset := token.NewFileSet()
	var files []*ast.File
	suspects := map[*ast.Ident]string{}
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
		for _, decl := range f.Decls {
			owner, before := "a package-level declaration", len(suspects)
			fn, isFunc := decl.(*ast.FuncDecl)
			if isFunc {
				owner = fn.Name.Name
			}
			for n := range ast.Preorder(decl) {
				if s, ok := n.(*ast.SelectorExpr); ok && methods[s.Sel.Name] != nil {
					suspects[s.Sel] = owner
				}
			}
			if isFunc && len(suspects) == before {
				fn.Body = nil
			}
		}
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: load, Error: func(error) {}} // the missing bodies are errors
	config.Check(p.ImportPath, fset, files, info)
	writers := map[string]token.Position{}
	for id, owner := range suspects {
		if info.Uses[id] == methods[id.Name] {
			writers[owner] = fset.Position(id.Pos())
		}
	}
	return writers
}

func TestTheRouterChangesItsTableOnlyByCommit(t *testing.T) {
	t.Parallel()
	load := newImporter(t)
	methods := writingMethods(t, load)
	found := map[string]token.Position{}
	for _, p := range packages(t) {
		top, _, _ := strings.Cut(p.path(), "/")
		isClient := top == "messenger" || under(p.path(), "internal/ctl") || under(p.path(), "examples/messengers")
		usesTable := slices.Contains(p.Imports, module+"/routetable") || slices.Contains(p.Imports, module+"/internal/admin")
		if usesTable && !isClient && top != "routetable" && !isSupport(p.path()) {
			maps.Copy(found, writersIn(t, p, load, methods))
		}
	}
	for name, at := range found {
		if !slices.Contains(tableWriters, name) {
			t.Errorf("%s: %s writes to a table: send a command through admin.Core.Do", at, name)
		}
	}
	for _, name := range tableWriters {
		if _, ok := found[name]; !ok {
			t.Errorf("%s no longer writes to a table: remove it from tableWriters", name)
		}
	}
}
