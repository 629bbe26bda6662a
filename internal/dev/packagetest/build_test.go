//go:build packages

package packagetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

const (
	checkout = "../../.."

	// version is that of everything built from the checkout. Debian spells such a version differently.
	version     = "9.8.7-rc.1"
	debFile     = "fingerpost_9.8.7~rc.1_" + runtime.GOARCH + ".deb"
	archiveName = "fingerpost_" + version + "_linux_" + runtime.GOARCH
)

var (
	debianRoot    = os.Getenv("DEBIAN_ROOT") // a minimal Debian, which the tests only read
	releaseCommit = os.Getenv("RELEASE")     // the last release
	dist          string                     // the directory of the built packages, /dist in a machine
)

func TestMain(m *testing.M) {
	if os.Geteuid() != 0 || debianRoot == "" || releaseCommit == "" {
		fmt.Fprintln(os.Stderr, `these tests need root, DEBIAN_ROOT and RELEASE: run "make test-packages" as root`)
		os.Exit(1)
	}
	var err error
	dist, err = os.MkdirTemp("", "fingerpost-dist")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(dist)
	m.Run()
}

var makePackages = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("make", "-C", checkout, "dist", "deb", "DIST="+dist, "VERSION=v"+version, "PLATFORMS=linux/"+runtime.GOARCH).CombinedOutput()
})

// buildPackages puts the archive and the Debian package into dist, once for all tests.
func buildPackages(t *testing.T) {
	t.Helper()
	out, err := makePackages()
	if err != nil {
		t.Fatalf("make dist deb: %v\n%s", err, out)
	}
}

// buildRelease puts the last release's Debian package into dist/release. That release's own Makefile builds it.
func buildRelease(t *testing.T) {
	t.Helper()
	source := t.TempDir()
	host(t, checkout).run("git", "archive", "--output", filepath.Join(source, "source.tar"), releaseCommit)
	host(t, source).run("tar", "-xf", "source.tar")
	host(t, source).run("make", "deb", "DIST="+filepath.Join(dist, "release"))
}
