//go:build packages

package packagetest

import (
	"debug/buildinfo"
	"debug/elf"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestChecksums(t *testing.T) {
	buildPackages(t)
	for _, file := range []string{archiveName + ".tar.gz", debFile} {
		host(t, dist).want(file+": OK", "sha256sum", "--check", "SHA256SUMS")
	}
}

func TestArchiveWorksInUsrLocal(t *testing.T) {
	m := boot(t)
	m.run("tar", "-xzf", "/dist/"+archiveName+".tar.gz")
	m.run("cp", "-R", archiveName+"/bin", archiveName+"/share", "/usr/local/")
	m.checkInstallation("/usr/local")
	m.run("test", "-f", "/usr/local/share/zsh/site-functions/_routectl")
}

func TestDebianPackageHasItsFiles(t *testing.T) {
	m := bootAndInstall(t)
	m.checkInstallation("/usr")
	m.run("test", "-f", "/usr/share/zsh/vendor-completions/_routectl")
	m.run("fingerpost-router", "--config", "/etc/fingerpost/router.yaml", "--check")

	m.run("dpkg-deb", "--control", "/dist/"+debFile, "control")
	if got := strings.Fields(m.run("cat", "control/conffiles")); !slices.Equal(got, []string{"/etc/fingerpost/router.yaml", "/etc/fingerpost/routes.yaml"}) {
		t.Errorf("an upgrade keeps %q, want both files in /etc", got)
	}
	for _, script := range []string{"postinst", "prerm", "postrm"} {
		m.run("sh", "-n", "control/"+script)
	}
	usual := regexp.MustCompile(`(?m)^(?:drwxr-xr-x|-rw-r--r--|-rwxr-xr-x) root/root .*\n`)
	if unusual := usual.ReplaceAllString(m.run("dpkg-deb", "--contents", "/dist/"+debFile), ""); unusual != "" {
		t.Errorf("files with an unusual mode or owner:\n%s", unusual)
	}

	// verify reports an unknown key or a bad value, and still succeeds.
	const unit = "/usr/lib/systemd/system/fingerpost.service"
	if out := m.run("systemd-analyze", "verify", "--man=no", unit); strings.Contains(out, "fingerpost") {
		t.Errorf("systemd-analyze verify:\n%s", out)
	}
	m.run("systemd-analyze", "security", "--offline=yes", "--threshold=20", unit) // an exposure of 2.0 out of 10
}

// checkInstallation checks the directories bin and share under prefix.
func (s system) checkInstallation(prefix string) {
	s.t.Helper()
	s.checkPrograms(prefix)
	s.checkCopyright(prefix)
	s.run("test", "-f", prefix+"/share/doc/fingerpost/CHANGELOG.md")
	for _, program := range []string{"fingerpost-router", "routectl"} {
		s.want(version, "gzip", "-dc", prefix+"/share/man/man1/"+program+".1.gz")
		s.run("bash", "-n", prefix+"/share/bash-completion/completions/"+program)
	}
	if got := s.run("fingerpost-router", "__complete", "--conf"); !strings.HasPrefix(got, "--config\t") {
		s.t.Errorf("the completion of --conf is %q", got)
	}
	s.followTwoRouters(prefix + "/share/doc/fingerpost")
}

// checkPrograms checks that both programs are static, and know their names and version.
func (s system) checkPrograms(prefix string) {
	s.t.Helper()
	for program, ask := range map[string]string{"fingerpost-router": "--version", "routectl": "version"} {
		name := prefix + "/bin/" + program
		if got := strings.Fields(s.run(name, ask)); got[0] != program || !slices.Contains(got, version) {
			s.t.Errorf("%s %s: got %q, want its name and %s", program, ask, got, version)
		}
		file, err := elf.Open(s.path(name))
		if err != nil {
			s.t.Fatal(err)
		}
		defer file.Close()
		if file.Section(".interp") != nil {
			s.t.Errorf("%s is not static", program)
		}
	}
}

// checkCopyright checks that there is a licence for Fingerpost, Go, the console's libraries, and
// each module that the programs say they contain.
func (s system) checkCopyright(prefix string) {
	s.t.Helper()
	copyright := readFile(s.t, s.path(prefix+"/share/doc/fingerpost/copyright"))
	if !strings.HasPrefix(copyright, readFile(s.t, filepath.Join(checkout, "LICENSE"))) {
		s.t.Error("copyright does not begin with LICENSE")
	}
	libraries := []string{"Go", "preact", "htm", "uplot"}
	for _, program := range []string{"fingerpost-router", "routectl"} {
		info, err := buildinfo.ReadFile(s.path(prefix + "/bin/" + program))
		if err != nil {
			s.t.Fatal(err)
		}
		for _, module := range info.Deps {
			libraries = append(libraries, module.Path)
		}
	}
	for _, library := range libraries {
		if !strings.Contains(copyright, "\n==== "+library+" ====\n") {
			s.t.Errorf("copyright lacks the licence of %s", library)
		}
	}
}
