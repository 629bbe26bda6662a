package app

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// The test runs again in a child with a mount namespace of its own.
func TestAReplacedFileThatIsMountedAloneIsAProblem(t *testing.T) {
	const isChild = "FINGERPOST_TEST_MOUNTS"
	if os.Getenv(isChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), isChild+"=1")
		child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		out, err := child.CombinedOutput()
		if errors.Is(err, syscall.EPERM) {
			t.Skip("a mount namespace needs root")
		} else if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	d := newTableDir(t)
	d.keep("outside.yaml", usersFile(d, map[string]string{"alice": "secret"}))
	d.write("outside.routes", "a --> null\n")
	for inside, outside := range map[string]string{"inside.yaml": "outside.yaml", "inside.routes": "outside.routes"} {
		if err := syscall.Mount(d.path(outside), d.write(inside, ""), "", syscall.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { syscall.Unmount(d.path(inside), syscall.MNT_DETACH) })
	}
	s := d.open("listeners: [{url: 'amqp://127.0.0.1:0', sasl: [ANONYMOUS]}]\n" + openHTTP + "users: inside.yaml\ntables: [inside.routes]\n")
	s.wantProblems()
	d.replace("outside.yaml", "users: []\n")
	d.replace("outside.routes", "b --> null\n")
	s.wantProblems("warning file inside.routes (replaced)", "warning file inside.yaml (replaced)")
}
