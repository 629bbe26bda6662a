package interop

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// workplace is a working directory, in which routers start with their default state.
type workplace struct {
	t   *testing.T
	dir string
	env []string
}

func newWorkplace(t *testing.T) *workplace { return &workplace{t: t, dir: t.TempDir()} }

func (w *workplace) write(name, text string) {
	w.t.Helper()
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *workplace) run(addr string, args ...string) *process {
	w.t.Helper()
	env := slices.Concat([]string{"-C", w.dir, "STATE_DIRECTORY="}, w.env)
	return start(w.t, "router", "env", slices.Concat(env, []string{routerProgram, "--listen", "amqp://" + addr}, args)...)
}

func (w *workplace) start(addr string, args ...string) *router {
	w.t.Helper()
	p := w.run(addr, args...)
	return &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
}

func TestEditsOutlastARestartByDefault(t *testing.T) {
	t.Parallel()
	w, addr := newWorkplace(t), steadyAddr()
	w.write("t.routes", "A --> amqp://one\n")
	r := w.start(addr, "--table", "t.routes")
	r.ctl(t, "replace", "A", "amqp://two")
	r.ctl(t, "add", "B", "null")

	// A router on another port has its own table, and one on the same port does not start.
	w.start(steadyAddr()).wantRows(t)
	if second := w.run(addr); second.wait() != 1 || !strings.Contains(second.log.String(), "the port is in use by another router") {
		t.Errorf("a second router on the port says:\n%s", second.log)
	}

	r.kill()
	r = w.start(addr, "--table", "t.routes")
	r.wantRows(t, "A amqp://two", "B null")

	// The later edit wins, and a file that is no longer named loses its routes.
	r.stop()
	w.write("t.routes", "A --> amqp://three\n")
	r = w.start(addr, "--table", "t.routes")
	r.wantRows(t, "A amqp://three", "B null")
	r.stop()
	w.start(addr).wantRows(t, "B null")
}

// Another user's router could otherwise not see that the directory exists, and would start without its edits.
func TestTheParentOfTheDefaultStateIsNotPrivate(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	w.start(steadyAddr())
	if err := os.Mkdir(filepath.Join(w.dir, "public"), 0o755); err != nil {
		t.Fatal(err)
	}
	public, _ := os.Stat(filepath.Join(w.dir, "public"))
	if parent, err := os.Stat(filepath.Join(w.dir, "fingerpost-state")); err != nil || parent.Mode() != public.Mode() {
		t.Errorf("got %v (%v), want the mode %v", parent, err, public.Mode())
	}
}

func TestARouterThatIsToKeepNothingMakesNothing(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	w.write("off.yaml", "state: off\n")
	if status := w.run(steadyAddr(), "--check").wait(); status != 0 {
		t.Errorf("--check: exit status %d", status)
	}
	w.start("127.0.0.1:0").ctl(t, "add", "A", "null")
	w.start(steadyAddr(), "--state", "off").ctl(t, "add", "A", "null")
	w.start(steadyAddr(), "--config", "off.yaml").ctl(t, "add", "A", "null")
	w.env = []string{"FINGERPOST_STATE=off"}
	w.start(steadyAddr()).ctl(t, "add", "A", "null")
	w.start(steadyAddr(), "--example", "--http", "off").ctl(t, "add", "A", "null")
	if files, err := os.ReadDir(w.dir); err != nil || len(files) != 1 {
		t.Errorf("the directory has %v (%v), want only the configuration", files, err)
	}
}

func TestARouterThatCanStoreNothingRoutesAndRefusesEdits(t *testing.T) {
	t.Parallel()
	const waysOut = "--state DIR, or with --state off"
	w, web := newWorkplace(t), steadyAddr()
	w.write("fingerpost-state", "") // A file in the way stops root too.
	w.write("t.routes", "A --> null\n")
	r := w.start(steadyAddr(), "--table", "t.routes", "--http", web)
	r.ctl(t, "send", "A", "x")
	receiver := start(t, "routectl recv", routectlProgram, "--url", r.url(), "recv", "B")
	eventually(t, "the receiver is attached", func() bool { return strings.Contains(receiver.log.String(), "attached") })
	r.ctl(t, "send", "B", "hello")
	if got := receiver.line(); got != "hello" {
		t.Errorf("the receiver got %q", got)
	}

	w.write("other.routes", "C --> null\n")
	table := filepath.Join(w.dir, "other.routes")
	for _, edit := range []string{
		"add C null", "add C null --dry-run", "delete A null", "clear", "load " + table, "rollback 0", "undo A",
		"drain amqp://127.0.0.1:1", "source add s amqp://127.0.0.1:1/q --to A",
	} {
		if _, stderr, status := r.tryCtl(t, strings.Fields(edit)...); status == 0 || !strings.Contains(stderr, waysOut) {
			t.Errorf("routectl %s: exit status %d and %q, want a refusal", edit, status, stderr)
		}
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Post("http://"+web+"/api/v1/routes", "application/json", strings.NewReader(`{"pattern": "C", "address": "null"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusConflict || !strings.Contains(string(body), waysOut) {
		t.Errorf("the API answers %d %s, want a refusal", response.StatusCode, body)
	}
	r.wantRows(t, "A null")

	// A reload loads the changed file, and finds nothing that needs a restart.
	w.write("t.routes", "A --> null\nD --> null\n")
	if err := r.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the router has reloaded", func() bool { return strings.Contains(r.log.String(), "configuration reloaded") })
	r.ctl(t, "send", "D", "x")
	out, _, _ := r.tryCtl(t, "status")
	if out = strings.Join(strings.Fields(out), " "); !strings.Contains(out, waysOut) || strings.Contains(out, "restart") {
		t.Errorf("status says:\n%s", out)
	}
}

func TestAMemberDoesNotStartWithoutItsState(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	w.write("member.yaml", "cluster: {name: east}\n")
	addr := steadyAddr()
	r := w.start(addr, "--config", "member.yaml")
	eventually(t, "the member takes an edit", func() bool {
		_, _, status := r.tryCtl(t, "add", "A", "null")
		return status == 0
	})
	r.stop()
	w.start(addr, "--config", "member.yaml").wantRows(t, "A null")

	w = newWorkplace(t)
	w.write("member.yaml", "cluster: {name: east}\n")
	w.write("fingerpost-state", "")
	for state, want := range map[string]string{"": "--state DIR names another directory", "off": "a member needs a state directory"} {
		w.env = []string{"FINGERPOST_STATE=" + state}
		if p := w.run(steadyAddr(), "--config", "member.yaml"); p.wait() == 0 || !strings.Contains(p.log.String(), want) {
			t.Errorf("with the state %q, the member says:\n%s", state, p.log)
		}
	}
}
