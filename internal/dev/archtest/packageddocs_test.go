package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The packages hold the manual without the source, so they turn its links to the source into text.
func TestPackagedPagesLinkOnlyToPackagedFiles(t *testing.T) {
	const before = "[a](../../README.md#x), [b](../../cmd/b.go), [`c`](../../bench/c.md#y), [d](https://example.org/d), [e](#e)\n"
	const after = "[a](../../README.md#x), b (`cmd/b.go` in the source), `c` (`bench/c.md` in the source), [d](https://example.org/d), [e](#e)\n"
	dir := t.TempDir()
	page := filepath.Join(dir, "docs", "guides", "page.md")
	if err := os.MkdirAll(filepath.Dir(page), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{page: before, filepath.Join(dir, "README.md"): "# x\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("sh", "../../../deploy/packaging/unlink.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got, _ := os.ReadFile(page); string(got) != after {
		t.Errorf("got  %swant %s", got, after)
	}
}
