package ctl

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/fingerpost/fingerpost/internal/base/owner"
)

// serviceDirectory returns a directory of a service's user, and that user and group as "UID:GID". Only
// root can give it away. For another user, the tests check the modes.
func serviceDirectory(t *testing.T) (dir, ids string) {
	dir = t.TempDir()
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, 1234, 5678); err != nil {
			t.Fatal(err)
		}
	}
	ids, _, _ = strings.Cut(accessOf(t, dir), " ")
	return dir, ids
}

// accessOf returns "UID:GID MODE".
func accessOf(t *testing.T, path string) string {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d %o", stat.Uid, stat.Gid, info.Mode().Perm())
}

func wantAccess(t *testing.T, path, want string) {
	t.Helper()
	if got := accessOf(t, path); got != want {
		t.Errorf("%s: got %s, want %s", path, got, want)
	}
}

func TestCommandsLeaveFilesToTheirOwner(t *testing.T) {
	dir, service := serviceDirectory(t)
	routectl := func(argv ...string) {
		t.Helper()
		var out bytes.Buffer
		if status := Run(t.Context(), argv, Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}); status != exitDone {
			t.Fatalf("%q: got exit %d: %s", argv, status, &out)
		}
	}
	file := filepath.Join(dir, "file")
	routectl("user", "add", "bob", "--no-password", "--users", file)
	wantAccess(t, file, service+" 600")
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	routectl("user", "remove", "bob", "--users", file)
	wantAccess(t, file, service+" 640")

	if err := os.WriteFile(file, []byte("a --> null\n"), 0); err != nil {
		t.Fatal(err)
	}
	routectl("--file", file, "add", "b", "null")
	wantAccess(t, file, service+" 640")
	if err := replaceFile(file, 0o600, writerOf([]byte("backup"))); err != nil {
		t.Fatal(err)
	}
	wantAccess(t, file, service+" 600")

	routectl("state", "repair", dir)
	wantAccess(t, filepath.Join(dir, "lock"), service+" 600")
}

func TestAStateDirectoryGoesToTheOwnerOfTheNearestOne(t *testing.T) {
	dir, service := serviceDirectory(t)
	state := filepath.Join(dir, "a", "state")
	journal := filepath.Join(state, "journal")
	write := func(mode fs.FileMode) {
		t.Helper()
		err := owner.Within(state, func() error {
			os.MkdirAll(state, 0o700)
			os.Remove(journal)
			return os.WriteFile(journal, nil, mode)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	write(0o400)
	wantAccess(t, filepath.Dir(state), service+" 700")
	wantAccess(t, state, service+" 700")
	wantAccess(t, journal, service+" 400")
	write(0o600)
	wantAccess(t, journal, service+" 400")
}

func TestAFileWhoseOwnerCannotBeKeptStays(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can make a file of another user")
	}
	dir, err := os.MkdirTemp("", "fingerpost-") // Others cannot enter the test's own directory.
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	os.Chmod(dir, 0o777)
	file := filepath.Join(dir, "file")
	os.WriteFile(file, []byte("old"), 0o644)
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine.
		syscall.Setfsuid(1234)
		result <- replaceFile(file, 0, writerOf([]byte("new")))
	}()
	if err := <-result; err == nil || !strings.Contains(err.Error(), file+": cannot give it the owner 0") {
		t.Errorf(`replace another user's file: got %v, want "%s: cannot give it the owner 0"`, err, file)
	}
	left, _ := os.ReadDir(dir)
	if text, _ := os.ReadFile(file); string(text) != "old" || len(left) != 1 {
		t.Errorf("got %q, and the files %v", text, left)
	}
}
