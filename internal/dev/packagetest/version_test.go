//go:build packages

package packagetest

import (
	"path/filepath"
	"regexp"
	"testing"
)

// The version follows the tags, and a clone without any has one too.
func TestPackageVersion(t *testing.T) {
	script, err := filepath.Abs(filepath.Join(checkout, "deploy/packaging/version.sh"))
	if err != nil {
		t.Fatal(err)
	}
	clone := host(t, t.TempDir())
	const commit, suffix = "git -c user.name=n -c user.email=n@example.com -c commit.gpgsign=false commit -qam m", `\+\d{14}\.[0-9a-f]{12}`
	host(t, checkout).run("cp", "--parents", "internal/base/version/version.go", clone.dir)
	for _, step := range []struct{ do, want string }{
		{"touch file", `\d+\.\d+\.\d+\+devel`},
		{"git init -q && git add . && " + commit, `\d+\.\d+\.\d+` + suffix},
		{"git tag v9.8.7", `9\.8\.7`},
		{"echo change >file", `9\.8\.7` + suffix + `\.dirty`},
		{commit, `9\.8\.7` + suffix},
	} {
		clone.shell(step.do)
		if got := clone.run("sh", script); !regexp.MustCompile("^" + step.want + "\n$").MatchString(got) {
			t.Errorf("after %s: got %q, want %s", step.do, got, step.want)
		}
	}
}
