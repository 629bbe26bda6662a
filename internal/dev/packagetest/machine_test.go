//go:build packages

package packagetest

import (
	"strings"
	"testing"
)

// boot starts Debian with systemd in a container, and returns it for root. Its changes to files are
// kept in memory. Machines share a control group, so their tests cannot run in parallel.
func boot(t *testing.T) system {
	t.Helper()
	buildPackages(t)
	nspawn := host(t, ".").start("env", "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1", "systemd-nspawn",
		"--directory", debianRoot, "--volatile=overlay", "--bind-ro", dist+":/dist", "--private-network",
		"--boot", "--register=no", "--keep-unit", "--link-journal=no", "--console=pipe")
	m := system{
		t:    t,
		dir:  "/root",
		env:  []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"},
		pid:  nspawn.awaitContainer("systemd"),
		user: "0",
	}
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := m.try("journalctl", "--unit", "fingerpost", "--lines", "30")
			t.Logf("systemd-nspawn:\n%s\nthe service's journal:\n%s", nspawn.output(), journal)
		}
	})
	m.await("ActiveState=active", "systemctl", "show", "--property", "ActiveState", "multi-user.target")
	return m
}

// bootAndInstall returns a machine on which the Debian package has started its service.
func bootAndInstall(t *testing.T) system {
	t.Helper()
	m := boot(t)
	m.install()
	m.wantService("ActiveState", "active")
	return m
}

func (s system) install() string {
	s.t.Helper()
	return s.run("apt-get", "install", "-y", "/dist/"+debFile)
}

// service returns a property of fingerpost.service.
func (s system) service(property string) string {
	s.t.Helper()
	return strings.TrimSpace(s.run("systemctl", "show", "--value", "--property", property, "fingerpost"))
}

func (s system) wantService(property, want string) {
	s.t.Helper()
	if got := s.service(property); got != want {
		s.t.Fatalf("the service's %s is %q, want %q", property, got, want)
	}
}
