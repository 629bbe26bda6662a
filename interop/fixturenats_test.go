//go:build heavy

package interop

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

var buildNATS = sync.OnceValues(func() (string, error) {
	program := filepath.Join(suiteDir, "nats-server")
	if out, err := exec.Command("go", "build", "-ldflags=-w", "-o", program, "github.com/nats-io/nats-server/v2").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build nats-server: %w\n%s", err, out)
	}
	return program, nil
})

// currentNATS returns the nats-server of the version in go.mod. The one on the PATH is Debian's, which
// may be too old to sync each write.
func currentNATS(t *testing.T) string {
	t.Helper()
	program, err := buildNATS()
	if err != nil {
		t.Fatal(err)
	}
	return program
}
