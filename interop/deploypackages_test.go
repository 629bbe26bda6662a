//go:build heavy

package interop

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// outputIn runs a command in a directory, and returns all that it prints. The command must succeed.
func outputIn(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// The archive and the Debian package for this machine work when unpacked outside the checkout.
func TestPackages(t *testing.T) {
	const version = "9.8.7-rc.1"
	dist := t.TempDir()
	outputIn(t, "..", "make", "dist", "deb", "DIST="+dist, "VERSION=v"+version, "PLATFORMS=linux/"+runtime.GOARCH)
	archive := "fingerpost_" + version + "_linux_" + runtime.GOARCH
	deb := "fingerpost_9.8.7~rc.1_" + runtime.GOARCH + ".deb"
	if got, want := outputIn(t, dist, "sha256sum", "--check", "SHA256SUMS"), []string{archive + ".tar.gz: OK", deb + ": OK"}; !strings.Contains(got, want[0]) || !strings.Contains(got, want[1]) {
		t.Errorf("checksums: got %q, want %q", got, want)
	}

	t.Run("archive", func(t *testing.T) {
		root := t.TempDir()
		outputIn(t, dist, "tar", "-xzf", archive+".tar.gz", "-C", root)
		checkInstallation(t, filepath.Join(root, archive), version)
		outputIn(t, filepath.Join(root, archive), "test", "-f", "share/zsh/site-functions/_routectl")
	})

	t.Run("deb", func(t *testing.T) {
		root, control := t.TempDir(), t.TempDir()
		outputIn(t, dist, "dpkg-deb", "--extract", deb, root)
		outputIn(t, dist, "dpkg-deb", "--control", deb, control)
		checkInstallation(t, filepath.Join(root, "usr"), version)
		outputIn(t, root, "test", "-f", "usr/share/zsh/vendor-completions/_routectl")
		outputIn(t, root, "usr/bin/fingerpost-router", "--config", "etc/fingerpost/router.yaml", "--check")
		if got := strings.Fields(outputIn(t, control, "cat", "conffiles")); !slices.Equal(got, []string{"/etc/fingerpost/router.yaml", "/etc/fingerpost/routes.yaml"}) {
			t.Errorf("an upgrade keeps %q, want both files in /etc", got)
		}
		for _, script := range []string{"postinst", "prerm", "postrm"} {
			outputIn(t, control, "sh", "-n", script)
		}
		unusual := regexp.MustCompile(`(?m)^(?:drwxr-xr-x|-rw-r--r--|-rwxr-xr-x) root/root .*\n`).ReplaceAllString(outputIn(t, dist, "dpkg-deb", "--contents", deb), "")
		if unusual != "" {
			t.Errorf("files with an unusual mode or owner:\n%s", unusual)
		}
		checkUnit(t, root)
	})
}

// checkInstallation checks the directories bin and share under prefix.
func checkInstallation(t *testing.T, prefix, version string) {
	t.Helper()
	for program, ask := range map[string]string{"fingerpost-router": "--version", "routectl": "version"} {
		if got := strings.Fields(outputIn(t, prefix, "bin/"+program, ask)); got[0] != program || !slices.Contains(got, version) {
			t.Errorf("%s %s: got %q, want its name and %s", program, ask, got, version)
		}
		file, err := elf.Open(filepath.Join(prefix, "bin", program))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if file.Section(".interp") != nil {
			t.Errorf("%s is not static", program)
		}
		if page := outputIn(t, prefix, "gzip", "-dc", "share/man/man1/"+program+".1.gz"); !strings.Contains(page, version) {
			t.Errorf("the man page of %s does not name the version", program)
		}
		outputIn(t, prefix, "bash", "-n", "share/bash-completion/completions/"+program)
	}
	if got := outputIn(t, prefix, "bin/fingerpost-router", "__complete", "--conf"); !strings.HasPrefix(got, "--config\t") {
		t.Errorf("the completion of --conf is %q", got)
	}

	outputIn(t, prefix, "test", "-f", "share/doc/fingerpost/CHANGELOG.md")

	s := &stage{t: t, dir: prefix, free: map[string]string{}}
	tables, _ := filepath.Glob(filepath.Join(prefix, "share/doc/fingerpost/tables/*"))
	for _, table := range tables {
		if err := os.WriteFile(table, []byte(s.elsewhere(outputIn(t, prefix, "cat", table))), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	example := block(t, filepath.Join(prefix, "share/doc/fingerpost/docs/start/getting-started.md"), "## Route through two routers", "sh")
	example = strings.ReplaceAll(example, "tables/", "share/doc/fingerpost/tables/")
	if out := s.follow(example); strings.Count(out, "hello, both") != 2 {
		t.Errorf("the COLOSSUS example: want two copies, got\n%s", out)
	}
}

// checkUnit has systemd judge the unit of an unpacked package, without starting it.
func checkUnit(t *testing.T, root string) {
	t.Helper()
	text := outputIn(t, root, "cat", "usr/lib/systemd/system/fingerpost.service")
	unit := filepath.Join(t.TempDir(), "fingerpost.service")
	if err := os.WriteFile(unit, []byte(strings.ReplaceAll(text, "=/usr/bin/", "="+root+"/usr/bin/")), 0o644); err != nil {
		t.Fatal(err)
	}
	// verify reports an unknown key or a bad value, and still succeeds.
	if out := outputIn(t, root, "systemd-analyze", "verify", "--man=no", unit); strings.Contains(out, "fingerpost") {
		t.Errorf("systemd-analyze verify:\n%s", out)
	}
	outputIn(t, root, "systemd-analyze", "security", "--offline=yes", "--threshold=20", unit) // an exposure of 2.0 out of 10
}

// The version follows the tags, and a clone without any has one too.
func TestPackageVersion(t *testing.T) {
	t.Parallel()
	script, err := filepath.Abs("../deploy/packaging/version.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	const commit, suffix = "git -c user.name=n -c user.email=n@example.com -c commit.gpgsign=false commit -qam m", `\+\d{14}\.[0-9a-f]{12}`
	outputIn(t, "..", "cp", "--parents", "internal/base/version/version.go", dir)
	for _, step := range []struct{ do, want string }{
		{"touch file", `\d+\.\d+\.\d+\+devel`},
		{"git init -q && git add . && " + commit, `\d+\.\d+\.\d+` + suffix},
		{"git tag v9.8.7", `9\.8\.7`},
		{"echo change >file", `9\.8\.7` + suffix + `\.dirty`},
		{commit, `9\.8\.7` + suffix},
	} {
		outputIn(t, dir, "sh", "-c", step.do)
		if got := outputIn(t, dir, "sh", script); !regexp.MustCompile("^" + step.want + "\n$").MatchString(got) {
			t.Errorf("after %s: got %q, want %s", step.do, got, step.want)
		}
	}
}
