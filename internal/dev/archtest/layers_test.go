package archtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/fingerpost/fingerpost"

// support lists the folders of test code and tools, which no product package may import.
var support = []string{"internal/dev", "interop"}

func isSupport(path string) bool {
	return slices.ContainsFunc(support, func(dir string) bool { return under(path, dir) })
}

// layers maps a folder to its height. An entry covers the folders below it that have none of their own.
type layers map[string]int

// packagesByLayer orders the packages more finely than the floors of ARCHITECTURE.md.
var packagesByLayer = [][]string{
	12: {
		"cmd/routectl", "cmd/router", "examples",
	},
	11: {
		"internal/app", "internal/ctl",
	},
	10: {
		"forwarder", "internal/web",
	},
	9: {
		"internal/adapter/components", "internal/adapter/events", "internal/adapter/mesh", "internal/adapter/relay",
		"internal/ctl/canary", "internal/web/namepath", "internal/diagnosis",
	},
	8: {
		"internal/adapter/handover", "internal/adapter/memberlinks",
	},
	7: {
		"internal/dataplane", "internal/example",
	},
	6: {
		"internal/dataplane/internal/downroute", "internal/dataplane/internal/standby", "internal/dataplane/internal/join",
		"internal/dataplane/internal/hopconfig", "internal/dataplane/internal/pull",
		"internal/dataplane/internal/missedroute", "internal/dataplane/internal/absentworkers", "internal/dataplane/internal/refusedlinks",
		"internal/admin/backup", "internal/access/tokenlogin", "internal/access/users", "internal/amqp/oauthclient",
		"internal/cluster", "internal/ctl/load", "internal/linkroute", "internal/move", "internal/move/backlog", "messenger",
		"messenger/component", "messenger/event", "messenger/relay",
	},
	5: {
		"internal/dataplane/internal/interest", "internal/dataplane/internal/quarantine", "internal/admin", "internal/amqp",
		"internal/cluster/nats",
	},
	4: {"internal/move/guard", "internal/move/survey", "internal/pick/failshare", "internal/ctl/way"},
	3: {
		"internal/access", "internal/problem", "internal/dataplane/internal/cause", "internal/amqp/product", "internal/codec/convert",
		"internal/net/websocket", "internal/pick",
	},
	2: {
		"internal/dataplane/internal/memberlogin", "internal/amqp/brokername/inframe",
		"internal/amqp/deadletter", "internal/amqp/engine", "internal/base/store/statefile",
		"internal/codec/rembus/wire", "internal/linkroute/passthrough",
		"internal/net/balancer", "internal/net/silence", "routetable",
	},
	1: {
		"internal/dataplane/internal/memberwire",
		"internal/dataplane/internal/attempts", "internal/dataplane/internal/health", "internal/dataplane/internal/keyorder", "internal/patience",
		"internal/amqp/brokername", "internal/amqp/loopmark",
		"internal/amqp/routeby", "internal/route",
		"internal/base/duration", "internal/base/jwks", "internal/base/memory", "internal/base/owner", "internal/base/recent",
		"internal/base/keyfile", "internal/base/logqueue", "internal/base/seriesset", "internal/base/shellword", "internal/base/shownurl",
		"internal/base/smallmap", "internal/base/stack", "internal/base/store/journal",
		"internal/base/smallfile", "internal/base/store/spool", "internal/base/trust",
		"internal/base/version", "internal/base/yamlsyntax", "internal/codec/jsonscan",
		"internal/codec/kubefox/proto", "internal/net/backoff",
		"internal/net/httpproxy", "internal/net/listen", "internal/net/socket", "messenger/component/brokerpb",
	},
	0: {
		"internal/amqp/wire", "internal/base/dedup", "internal/base/wake", "internal/base/jsonsyntax", "internal/base/prefetch",
		"internal/base/regularfile", "internal/base/store/atomicfile", "internal/base/textfile",
	},
}

func packageLayers() layers {
	all := layers{}
	for layer, paths := range packagesByLayer {
		for _, path := range paths {
			all[path] = layer
		}
	}
	return all
}

// readFloors reads the table of folders in ARCHITECTURE.md.
func readFloors(t *testing.T) layers {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	drawn := layers{}
	for _, row := range regexp.MustCompile("(?m)^\\| (\\d+) \\| `([^`]+)` \\|").FindAllStringSubmatch(string(text), -1) {
		drawn[row[2]], _ = strconv.Atoi(row[1])
	}
	if len(drawn) == 0 {
		t.Fatal("ARCHITECTURE.md has no table of folders")
	}
	return drawn
}

// folderOf returns the nearest listed folder that holds a package, or "" if there is none.
func (l layers) folderOf(pkg string) string {
	for dir := pkg; dir != "."; dir = path.Dir(dir) {
		if _, ok := l[dir]; ok {
			return dir
		}
	}
	return ""
}

// dependencies tells which packages may use what is not in the standard library, by prefix of the import path.
var dependencies = map[string][]string{
	"github.com/fsnotify/fsnotify":          {"internal/app"},
	"github.com/KimMachineGun/automemlimit": {"internal/base/memory"},
	"github.com/gobwas/glob":                {"internal/route/pattern"},
	"gopkg.in/yaml.v3":                      {"routetable", "routetable/internal/tabletext", "internal/access/users", "internal/base/yamlsyntax", "internal/app", "internal/ctl", "internal/web/api", "internal/codec/rembus/wire", "internal/adapter/components", "internal/adapter/components/objects", "internal/adapter/components/rules"},
	"github.com/xdg-go/scram":               {"internal/amqp"},
	"github.com/xdg-go/stringprep":          {"internal/amqp"},
	"github.com/gobwas/ws":                  {"internal/net/websocket"},
	"github.com/go-jose/go-jose/v4":         {"internal/base/jwks", "internal/adapter/components/auth", "internal/dev/testutil/issuer"},
	"golang.org/x/oauth2":                   {"internal/amqp/oauthclient"},
	"github.com/pires/go-proxyproto":        {"internal/net/balancer"},
	"github.com/nats-io":                    {"internal/cluster/nats"},
	"github.com/fxamacker/cbor/v2":          {"internal/adapter/mesh", "internal/codec/rembus/wire", "internal/cluster", "internal/codec/convert"},
	"github.com/klauspost/compress/s2":      {"internal/cluster"},
	"golang.org/x/sys":                      {"internal/ctl", "internal/ctl/load", "internal/base/store/journal", "internal/net/socket", "internal/base/store/spool", "internal/access/users"},
	"golang.org/x/text":                     {"internal/base/textfile"},
	"github.com/agnivade/levenshtein":       {"internal/move/survey"},
	"golang.org/x/term":                     {"internal/ctl"},
	"google.golang.org/grpc":                {"internal/adapter/components", "messenger/component", "messenger/component/brokerpb"},
	"google.golang.org/protobuf":            {"internal/codec/kubefox/proto", "messenger/component/brokerpb"},
	"github.com/prometheus/client_golang":   {"internal/web"},
	"github.com/Azure/go-amqp":              {"internal/ctl", "internal/dev/compare/player", "internal/dev/demo"},
	"github.com/spf13/cobra":                {"cmd/router", "cmd/routectl", "internal/ctl"},
	"github.com/coreos/go-systemd/v22":      {"cmd/router"},
	"go.uber.org/goleak":                    {"internal/dev/testutil/leaks"},
	"github.com/spf13/pflag":                {"cmd/router", "cmd/routectl", "internal/ctl"},
}

// entrances are dependencies that enter through one file, so that they can leave through it.
var entrances = map[string]string{
	"github.com/fsnotify/fsnotify":        "internal/app/watch.go",
	"github.com/xdg-go/scram":             "internal/amqp/scram.go",
	"github.com/prometheus/client_golang": "internal/web/metrics.go",
}

// testDependencies may be used by every test, and by nothing else; so may Azure/go-amqp, the independent client.
var testDependencies = []string{"golang.org/x/oauth2", "google.golang.org/grpc", "golang.org/x/net/http2", "github.com/Azure/go-amqp", "go.uber.org/goleak", "pgregory.net/rapid"}

// pkg is a package as go list tells of it.
type pkg struct {
	ImportPath, Dir, Name, Doc         string
	GoFiles, TestGoFiles, XTestGoFiles []string
	Imports, TestImports, XTestImports []string
	Incomplete                         bool
	Error                              *struct{ Err string }
}

func (p *pkg) path() string { return strings.TrimPrefix(p.ImportPath, module+"/") }

var list = sync.OnceValues(func() ([]*pkg, error) {
	// With a profile, go list adds the name of the program to the path of each import.
	cmd := exec.Command("go", "list", "-pgo=off", "-e", "-json=ImportPath,Dir,Name,Doc,GoFiles,TestGoFiles,XTestGoFiles,Imports,TestImports,XTestImports,Incomplete,Error", "./...")
	cmd.Dir = filepath.Join("..", "..", "..")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []*pkg
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		p := new(pkg)
		if err := d.Decode(p); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
})

func packages(t *testing.T) []*pkg {
	t.Helper()
	all, err := list()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 5 {
		t.Fatalf("go list gave %d packages: it did not look at the module", len(all))
	}
	return all
}

func TestImportsGoDownOnly(t *testing.T) {
	t.Run("between the folders of ARCHITECTURE.md", func(t *testing.T) { checkImports(t, readFloors(t)) })
	t.Run("between the packages of packagesByLayer", func(t *testing.T) { checkImports(t, packageLayers()) })
}

// checkImports checks that imports lead to a lower layer, or stay within one folder.
func checkImports(t *testing.T, drawn layers) {
	for _, p := range packages(t) {
		if isSupport(p.path()) {
			continue
		}
		from := drawn.folderOf(p.path())
		if from == "" {
			t.Errorf("%s is in no layer: add it", p.path())
			continue
		}
		for _, imported := range slices.Concat(p.Imports, inside(p)) {
			target, ours := strings.CutPrefix(imported, module+"/")
			if !ours {
				continue
			}
			switch to := drawn.folderOf(target); {
			case to == "":
				t.Errorf("%s imports %s, which is no package of the product", p.path(), target)
			case to != from && drawn[to] >= drawn[from]:
				t.Errorf("%s (layer %d) imports %s (layer %d), which is not below it", p.path(), drawn[from], target, drawn[to])
			}
		}
	}
}

// inside returns the imports of a package's own tests, without test helpers. Tests in a package
// x_test may import any layer.
func inside(p *pkg) []string {
	return slices.DeleteFunc(slices.Clone(p.TestImports), func(i string) bool { return isSupport(strings.TrimPrefix(i, module+"/")) })
}

func TestDependenciesStayWhereTheyBelong(t *testing.T) {
	for _, p := range packages(t) {
		for _, imported := range p.Imports {
			name, found := dependency(imported)
			if !found {
				continue
			}
			if name == "" {
				t.Errorf("%s imports %s, which nobody may: a new dependency is a decision, add it to the table of this test", p.path(), imported)
			} else if !slices.Contains(dependencies[name], p.path()) {
				t.Errorf("%s imports %s, which is for %s only", p.path(), imported, strings.Join(dependencies[name], ", "))
			}
		}
		for _, imported := range slices.Concat(p.TestImports, p.XTestImports) {
			name, found := dependency(imported)
			if !found || slices.ContainsFunc(testDependencies, func(d string) bool { return under(imported, d) }) {
				continue
			}
			if name == "" || !slices.Contains(dependencies[name], p.path()) && !isSupport(p.path()) {
				t.Errorf("a test of %s imports %s, which is for %s only", p.path(), imported, strings.Join(dependencies[name], ", "))
			}
		}
	}
}

func TestDependenciesEnterByOneFile(t *testing.T) {
	for _, p := range packages(t) {
		for _, file := range p.GoFiles {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, file), nil, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, i := range f.Imports {
				name, _ := dependency(strings.Trim(i.Path.Value, `"`))
				if only := entrances[name]; only != "" && p.path()+"/"+file != only {
					t.Errorf("%s/%s imports %s, which enters by %s only", p.path(), file, name, only)
				}
			}
		}
	}
}

// dependency names the table's entry for an import that is neither ours nor of the standard library; an import without
// an entry is found with no name.
func dependency(imported string) (name string, found bool) {
	first, _, _ := strings.Cut(imported, "/")
	if !strings.Contains(first, ".") || under(imported, module) {
		return "", false
	}
	for d := range dependencies {
		if under(imported, d) {
			return d, true
		}
	}
	return "", true
}

func under(path, prefix string) bool { return path == prefix || strings.HasPrefix(path, prefix+"/") }

func TestEveryPackageSaysWhatItIs(t *testing.T) {
	for _, p := range packages(t) {
		if p.Name == "main" {
			if p.Doc == "" {
				t.Errorf("%s has no package comment", p.path())
			}
			continue
		}
		text, err := os.ReadFile(filepath.Join(p.Dir, "doc.go"))
		if err != nil {
			t.Errorf("%s has no doc.go", p.path())
		} else if !bytes.Contains(text, []byte("// Package "+p.Name+" ")) {
			t.Errorf("%s/doc.go has no comment that begins with: Package %s", p.path(), p.Name)
		}
	}
}

func TestEveryListedFolderHasAPackage(t *testing.T) {
	for _, listed := range []layers{readFloors(t), packageLayers()} {
		for dir := range listed {
			if !slices.ContainsFunc(packages(t), func(p *pkg) bool { return under(p.path(), dir) }) {
				t.Errorf("%s has a layer, and no package", dir)
			}
		}
	}
}
