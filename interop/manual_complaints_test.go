package interop

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Every test that the table of complaints names is there.
func TestTheTableOfComplaintsNamesTests(t *testing.T) {
	tests := map[string]bool{}
	declared := regexp.MustCompile(`\nfunc (Test\w+)\(`) // A literal prefix makes the search quick.
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && (d.Name() == "node_modules" || d.Name() == ".tools") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range declared.FindAllSubmatch(text, -1) {
			tests[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	const least = 50
	named := regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(readManual(t, "README.md"), -1)
	if len(named) < least {
		t.Errorf("README.md names %d tests, want at least %d", len(named), least)
	}
	for _, m := range named {
		if !tests[m[1]] {
			t.Errorf("README.md names %s, which does not exist", m[1])
		}
	}
}
