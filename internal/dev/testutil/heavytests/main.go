// Command heavytests prints a pattern for "go test -run" that selects what the build tag heavy adds.
//
//	go test -tags heavy -run "$(heavytests ./internal/dataplane ./interop)" ./internal/dataplane ./interop
//
// It selects the tests in files that need the tag, and the tests whose counts the tag raises. Such a
// count is declared twice, once in a file that needs the tag and once in a file that excludes it.
// The remaining tests do the same with and without the tag.
//
// Uses are followed by name alone, so the pattern may select a test too many, but none too few.
package main

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	var tests []string
	for _, dir := range os.Args[1:] {
		found, err := heavyTests(dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, "heavytests:", err)
			os.Exit(1)
		}
		tests = append(tests, found...)
	}
	if len(tests) == 0 {
		fmt.Fprintln(os.Stderr, "heavytests: no test is heavy: give the directories of the packages")
		os.Exit(2)
	}
	fmt.Printf("^(%s)$\n", strings.Join(tests, "|"))
}

// heavyTests returns the sorted names of the selected tests of one package.
func heavyTests(dir string) ([]string, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	var tests []string
	var changed []string           // the names whose meaning depends on the tag
	users := map[string][]string{} // for each name, the declarations that mention it
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		withTag := isBuilt(file, "heavy")
		withoutTag := isBuilt(file, "")
		for _, d := range declarations(file) {
			switch {
			case withTag && withoutTag:
				for _, used := range mentions(d.body) {
					users[used] = append(users[used], d.name)
				}
			case withoutTag:
				changed = append(changed, d.name)
			case withTag && isTest(d.name):
				tests = append(tests, d.name)
			}
		}
	}
	for i := 0; i < len(changed); i++ {
		for _, user := range users[changed[i]] {
			if !slices.Contains(changed, user) {
				changed = append(changed, user)
			}
		}
	}
	for _, name := range changed {
		if isTest(name) {
			tests = append(tests, name)
		}
	}
	slices.Sort(tests)
	return tests, nil
}

func isTest(name string) bool {
	return (strings.HasPrefix(name, "Test") && name != "TestMain") || strings.HasPrefix(name, "Fuzz")
}

// isBuilt reports whether a file is built on Linux with one tag.
func isBuilt(file *ast.File, tag string) bool {
	for _, group := range file.Comments {
		if rule, err := constraint.Parse(group.List[0].Text); err == nil {
			return rule.Eval(func(name string) bool { return name == tag || name == "linux" || name == "unix" })
		}
	}
	return true
}

// declaration is a function, a method, a constant or a variable at the top level of a file.
type declaration struct {
	name string
	body ast.Node
}

func declarations(file *ast.File) (all []declaration) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			all = append(all, declaration{node.Name.Name, node})
			return false
		case *ast.ValueSpec:
			for _, name := range node.Names {
				if name.Name != "_" {
					all = append(all, declaration{name.Name, node})
				}
			}
			return false
		}
		return true
	})
	return all
}

// mentions returns the identifiers in a declaration.
func mentions(body ast.Node) (names []string) {
	for node := range ast.Preorder(body) {
		if identifier, ok := node.(*ast.Ident); ok {
			names = append(names, identifier.Name)
		}
	}
	return names
}
