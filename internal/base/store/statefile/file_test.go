package statefile

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestAnyNameIsStoredInsideTheDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	for _, name := range []string{"plain", "a/b", "../up", "..", strings.Repeat("long", 100)} {
		file := filepath.Join(dir, Name(name))
		if err := Write(file, []byte(name)); err != nil || filepath.Dir(file) != dir {
			t.Fatalf("%q is written to %s: %v", name, file, err)
		}
		if text, err := Read(file, len(name)); err != nil || string(text) != name {
			t.Errorf("%q is read as %q: %v", name, text, err)
		}
		if _, err := Read(file, len(name)-1); err == nil {
			t.Errorf("%q: a file above the limit is read", name)
		}
	}
}
