package interop

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/problemlines"
)

// process is a running program. It ends with the test at the latest, by its process id.
type process struct {
	t     testing.TB
	name  string
	cmd   *exec.Cmd
	stdin io.WriteCloser
	lines chan string // of standard output; closed at its end
	log   *tail       // standard error
	ended chan struct{}
	err   error // of Wait, when ended is closed

	stopping sync.Once
}

// tail keeps the first and the last of what a program writes to standard error.
type tail struct {
	mu          sync.Mutex
	first, last []byte
}

const keepLog = 512 << 10 // A thousand audit lines fit.

func (l *tail) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.first) < keepLog {
		l.first = append(l.first, p...)
	} else if l.last = append(l.last, p...); len(l.last) > 2*keepLog {
		l.last = append(l.last[:0], l.last[len(l.last)-keepLog:]...)
	}
	return len(p), nil
}

func (l *tail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.last) == 0 {
		return string(l.first)
	}
	return string(l.first) + "\n[…]\n" + string(l.last)
}

// start runs a program. Its standard error is shown where the test fails.
func start(t testing.TB, name, program string, args ...string) *process {
	t.Helper()
	p := &process{t: t, name: name, cmd: exec.Command(program, args...), lines: make(chan string, 1024), log: &tail{}, ended: make(chan struct{})}
	p.cmd.Dir = clients
	if program == nodeProgram || program == pythonProgram {
		p.cmd.Env = clientEnvironment()
	}
	p.cmd.Stderr = p.log
	p.cmd.WaitDelay = time.Second
	var err error
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	drained, gone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(drained)
		defer close(p.lines)
		in := bufio.NewScanner(out)
		in.Buffer(nil, 16<<20)
		for in.Scan() {
			select {
			case p.lines <- in.Text():
			case <-gone:
			}
		}
	}()
	go func() {
		<-drained
		p.err = p.cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() {
		close(gone)
		p.stop()
		text := p.log.String()
		if strings.Contains(text, "DATA RACE") || strings.Contains(text, "panic:") || strings.Contains(text, "fatal error:") {
			t.Errorf("%s broke", name)
		}
		if t.Failed() && text != "" {
			t.Logf("standard error of %s:\n%s", name, text)
		}
	})
	return p
}

// stop asks the program to end and waits for it; one that does not end is killed.
func (p *process) stop() {
	p.stopping.Do(func() {
		p.stdin.Close()
		p.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-p.ended:
		case <-time.After(patience):
			p.t.Errorf("%s did not end within %v of SIGTERM", p.name, patience)
			p.kill()
		}
	})
}

// kill ends the program at once.
func (p *process) kill() {
	p.cmd.Process.Kill()
	<-p.ended
}

// freeze stops the program, and waits until all its threads have stopped. The signal alone takes effect later.
func (p *process) freeze() {
	p.t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		p.t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(p.cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		p.t.Fatalf("waiting after SIGSTOP gave the status %#x and the error %v, want a stopped process", status, err)
	}
}

// thaw lets a frozen program run again.
func (p *process) thaw() { p.cmd.Process.Signal(syscall.SIGCONT) }

// line gives the next line of standard output.
func (p *process) line() string {
	p.t.Helper()
	select {
	case l, ok := <-p.lines:
		if ok {
			return l
		}
		<-p.ended
		p.t.Fatalf("%s ended: %v\n%s", p.name, p.err, p.log)
	case <-time.After(patience):
		p.t.Fatalf("%s has printed nothing for %v\n%s", p.name, patience, p.log)
	}
	return ""
}

// wait waits for the program's own end and gives its exit status.
func (p *process) wait() int {
	p.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(patience):
		p.t.Fatalf("%s has not ended in %v\n%s", p.name, patience, p.log)
	}
	return p.cmd.ProcessState.ExitCode()
}

// event is a line that a foreign client prints.
type event map[string]any

func (e event) text(key string) string { s, _ := e[key].(string); return s }
func (e event) number(key string) int  { n, _ := e[key].(float64); return int(n) }

// next gives the next event; an event of an error fails the test.
func (p *process) next() event {
	p.t.Helper()
	l := p.line()
	var e event
	if err := json.Unmarshal([]byte(l), &e); err != nil {
		p.t.Fatalf("%s printed %q, which is no event", p.name, l)
	}
	return e
}

// expect gives the next event, which must be of that kind.
func (p *process) expect(kind string) event {
	p.t.Helper()
	e := p.next()
	if e.text("event") != kind {
		p.t.Fatalf("%s: got event %v, want %s", p.name, e, kind)
	}
	return e
}

// router is a running router.
type router struct {
	*process
	addr       string
	ctlProgram string // routectl; empty: the one with the race detector
}

func (r *router) url() string { return "amqp://" + r.addr }

// startRouter runs the router with a table in arrow form and waits until it is ready.
func startRouter(t testing.TB, name, table string, args ...string) *router {
	t.Helper()
	return startRouterOn(t, name, steadyAddr(), table, args...)
}

// startRouterOn runs the router on an address.
func startRouterOn(t testing.TB, name, addr, table string, args ...string) *router {
	t.Helper()
	file := filepath.Join(t.TempDir(), name+".routes")
	if err := os.WriteFile(file, []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}
	args = append([]string{"--listen", "amqp://" + addr, "--table", file, "--name", name}, withoutStateHere(args)...)
	r := &router{process: start(t, "router "+name, routerProgram, args...)}
	ready, ok := strings.CutPrefix(r.line(), "ready amqp://")
	if !ok {
		t.Fatalf("router %s is not ready: it printed %q", name, ready)
	}
	r.addr = ready
	return r
}

// withoutStateHere keeps a router's default state out of the working directory, which all tests share.
// With a configuration file the state lies beside that, and a --state among args comes later, and wins.
func withoutStateHere(args []string) []string {
	if slices.Contains(args, "--config") {
		return args
	}
	return append([]string{"--state", "off"}, args...)
}

// ctl runs routectl on a router, which must succeed, and gives its standard output.
func (r *router) ctl(t testing.TB, args ...string) string {
	t.Helper()
	out, stderr, status := r.tryCtl(t, args...)
	if status != 0 {
		t.Fatalf("routectl %q: exit status %d\n%s%s", args, status, out, stderr)
	}
	return out
}

func (r *router) tryCtl(t testing.TB, args ...string) (stdout, stderr string, status int) {
	t.Helper()
	program := routectlProgram
	if r.ctlProgram != "" {
		program = r.ctlProgram
	}
	cmd := exec.Command(program, append([]string{"--url", r.url()}, args...)...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	timer := time.AfterFunc(patience, func() { cmd.Process.Kill() })
	defer timer.Stop()
	cmd.Wait()
	if len(args) > 0 && args[0] == "status" && r.ctlProgram == "" {
		problemlines.CheckStatus(t, out.String())
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// eventually waits until a condition holds, asking again and again; the condition itself does some input and output.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	began := time.Now()
	for !holds() {
		waited := time.Since(began)
		if waited > patience {
			t.Fatalf("not within %v: %s", patience, what)
		}
		// Many conditions run a program, which would keep a core busy during a long wait.
		time.Sleep(min(20*time.Millisecond+waited/4, time.Second))
	}
}

// rows makes a table in arrow form of pattern, address, pattern, address.
func rows(patternsAndAddresses ...string) string {
	var b strings.Builder
	for i := 0; i+1 < len(patternsAndAddresses); i += 2 {
		fmt.Fprintf(&b, "%s --> %s\n", patternsAndAddresses[i], patternsAndAddresses[i+1])
	}
	return b.String()
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func decodeEvent(line string, e *event) bool { return json.Unmarshal([]byte(line), e) == nil }

// example is a running `router --example`, with what it has printed.
type example struct {
	*router
	console  string
	commands []string
}

// startExample runs the example on free ports. dir is its working, home and temporary directory.
func startExample(t *testing.T, dir string) *example {
	t.Helper()
	p := start(t, "example", "env", "-C", dir, "HOME="+dir, "TMPDIR="+dir,
		routerProgram, "--example", "--listen", "amqp://127.0.0.1:0", "--http", "127.0.0.1:0")
	e := &example{router: &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}}
	for len(e.commands) < 5 {
		line := strings.TrimSpace(p.line())
		if url, ok := strings.CutPrefix(line, "Open the console: "); ok {
			e.console = strings.TrimSuffix(url, "/")
		}
		if strings.HasPrefix(line, "routectl ") {
			e.commands = append(e.commands, line)
		}
	}
	return e
}

// What the tests run, made or found by TestMain.
var (
	routerProgram, routectlProgram string
	nodeProgram, pythonProgram     string
	clients                        string // testdata/interop
	suiteDir                       string // a temporary directory that lasts until all tests have ended
)

// raceFlags have a race end the program that has it.
const raceFlags = "halt_on_error=1 exitcode=66 atexit_sleep_ms=0"

// measuresMemory is for a test that measures the resident memory of its programs, which shadowFlag would raise.
func measuresMemory(t *testing.T) { t.Setenv("GORACE", raceFlags) }

// startTrace runs routectl trace with JSON output, and waits until it has begun.
func (r *router) startTrace(t *testing.T, args ...string) *process {
	t.Helper()
	p := start(t, "routectl trace", routectlProgram, append([]string{"--url", r.url(), "-o", "json", "trace"}, args...)...)
	eventually(t, "the trace has begun", func() bool { return strings.HasPrefix(p.log.String(), "tracing ") })
	return p
}

// isDone reports whether a channel is closed, without waiting.
func isDone(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
