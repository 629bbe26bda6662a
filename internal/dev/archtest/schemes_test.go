package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// The core names no adapter's scheme. It asks routetable for a scheme's traits, or the adapter
// passes its scheme in.
func TestCoreNamesNoAdapterScheme(t *testing.T) {
	core := []string{"internal/dataplane", "internal/pick"}
	own := []string{"link", "admin", "route"}
	for _, p := range packages(t) {
		if !slices.Contains(core, p.path()) {
			continue
		}
		for _, name := range p.GoFiles {
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.CallExpr: // wire.Symbol("topic") is an AMQP capability, not a scheme
					f, ok := n.Fun.(*ast.SelectorExpr)
					return !ok || f.Sel.Name != "Symbol"
				case *ast.BasicLit:
					text, _ := strconv.Unquote(n.Value)
					scheme, reserved := address.ReservedScheme(text + ":")
					isOfAdapter := reserved && !slices.Contains(own, scheme)
					if isOfAdapter && !strings.Contains(text, " ") && !isLogKey(file, n) {
						t.Errorf("%s names the scheme %q of an adapter", files.Position(n.Pos()), scheme)
					}
				}
				return true
			})
		}
	}
}

// isLogKey reports whether lit is an argument of a logging call.
func isLogKey(file *ast.File, lit ast.Expr) bool {
	for n := range ast.Preorder(file) {
		if call, ok := n.(*ast.CallExpr); ok && slices.Contains(call.Args, lit) {
			f, ok := call.Fun.(*ast.SelectorExpr)
			return ok && slices.Contains([]string{"Debug", "Info", "Warn", "Error", "With"}, f.Sel.Name)
		}
	}
	return false
}
