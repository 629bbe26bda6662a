package smallfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAFileOverItsLimitIsRefusedInTheLimitsUnit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, make([]byte, 1<<20+1), 0o600); err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int64]string{1 << 20: "1 MiB", 16 << 10: "16 KiB", 1000: "1000 bytes"} {
		if _, err := Read(name, limit); err == nil || err.Error() != name+": larger than "+want {
			t.Errorf("got %v, want a refusal that says %s", err, want)
		}
	}
}
