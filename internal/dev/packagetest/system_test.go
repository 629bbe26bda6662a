//go:build packages

package packagetest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

// patience bounds each wait in a container. It is long because a loaded machine boots slowly.
const patience = time.Minute

// system is a place where commands run: this machine, or a container.
type system struct {
	t    *testing.T
	dir  string   // the working directory
	env  []string // nil for the test's own environment
	pid  int      // the container's first process, or 0 on this machine
	user string   // the numeric user and group in the container
}

func host(t *testing.T, dir string) system {
	return system{t: t, dir: dir}
}

// in returns the same system with another working directory.
func (s system) in(dir string) system {
	s.dir = dir
	return s
}

func (s system) command(ctx context.Context, args ...string) *exec.Cmd {
	dir := s.dir
	if s.pid != 0 {
		enter := []string{"nsenter", "--target", strconv.Itoa(s.pid), "--all", "--root", "--wdns=" + s.dir, "--setuid", s.user, "--setgid", s.user}
		args = slices.Concat(enter, args)
		dir = ""
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = s.env
	cmd.WaitDelay = time.Second // The child of a killed nsenter keeps the pipes open.
	return cmd
}

// try runs a command, and returns all that it prints. Only on this machine, where the builds run, may it take long.
func (s system) try(args ...string) (string, error) {
	ctx := context.Background()
	if s.pid != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	out, err := s.command(ctx, args...).CombinedOutput()
	return string(out), err
}

// run is try for a command that must succeed.
func (s system) run(args ...string) string {
	s.t.Helper()
	out, err := s.try(args...)
	if err != nil {
		s.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return out
}

// shell runs a script in which each command must succeed.
func (s system) shell(script string) string {
	s.t.Helper()
	return s.run("sh", "-ec", script)
}

// want runs a command that must succeed and print a text.
func (s system) want(text string, args ...string) {
	s.t.Helper()
	if out := s.run(args...); !strings.Contains(out, text) {
		s.t.Fatalf("%q does not print %q:\n%s", args, text, out)
	}
}

// wantFailure runs a command that must fail and print a text.
func (s system) wantFailure(text string, args ...string) {
	s.t.Helper()
	out, err := s.try(args...)
	if err == nil || !strings.Contains(out, text) {
		s.t.Fatalf("%q: got the error %v, want a failure with %q:\n%s", args, err, text, out)
	}
}

// await repeats a command until it prints a text, whatever its exit status.
func (s system) await(text string, args ...string) {
	s.t.Helper()
	awaitText(s.t, text, func() string {
		out, _ := s.try(args...)
		return out
	})
}

func awaitText(t *testing.T, text string, read func() string) {
	t.Helper()
	var got string
	hasText := func() bool {
		got = read()
		return strings.Contains(got, text)
	}
	if !poll.Until(patience, 100*time.Millisecond, hasText) {
		t.Fatalf("waited %v for %q, and got:\n%s", patience, text, got)
	}
}

// path returns the name by which this machine reaches a file of the container.
func (s system) path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(s.pid), "root", name)
}

// job is a command that runs in the background.
type job struct {
	t     *testing.T
	cmd   *exec.Cmd
	log   string        // the file of its output
	ended chan struct{} // closed once cmd.ProcessState is set
}

// start runs a command in the background. In a container, it ends with the container at the latest.
func (s system) start(args ...string) *job {
	s.t.Helper()
	log, err := os.Create(filepath.Join(s.t.TempDir(), "output"))
	if err != nil {
		s.t.Fatal(err)
	}
	defer log.Close()
	j := &job{t: s.t, cmd: s.command(context.Background(), args...), log: log.Name(), ended: make(chan struct{})}
	j.cmd.Stdout = log
	j.cmd.Stderr = log
	if err := j.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	go func() {
		j.cmd.Wait()
		close(j.ended)
	}()
	return j
}

func (j *job) output() string {
	return readFile(j.t, j.log)
}

func (j *job) hasEnded() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

// awaitContainer waits until the job has a child of that name, and returns its process id. The
// child is the first process of a container, which is killed when the test ends.
func (j *job) awaitContainer(name string) int {
	j.t.Helper()
	var found string
	awaitText(j.t, "\n", func() string {
		if j.hasEnded() {
			j.t.Fatalf("%s has ended with %v:\n%s", j.cmd.Args[0], j.cmd.ProcessState, j.output())
		}
		found, _ = host(j.t, ".").try("pgrep", "--parent", strconv.Itoa(j.cmd.Process.Pid), "--exact", name)
		return found
	})
	pid, err := strconv.Atoi(strings.TrimSpace(found))
	if err != nil {
		j.t.Fatal(err)
	}
	j.t.Cleanup(func() {
		if !j.hasEnded() {
			syscall.Kill(pid, syscall.SIGKILL)
			<-j.ended
		}
	})
	return pid
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
