//go:build heavy

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// edriTools is the Python that has EDRI, and the source of fingerpost-edri.
type edriTools struct{ python, source string }

func findEDRI(t *testing.T) edriTools {
	t.Helper()
	root := filepath.Dir(filepath.Dir(clients))
	venv := os.Getenv("EDRI_VENV")
	if venv == "" {
		venv = filepath.Join(root, ".tools", "edri")
	}
	e := edriTools{filepath.Join(venv, "bin", "python"), filepath.Join(root, "clients", "python")}
	if _, err := os.Stat(e.python); err != nil {
		t.Fatalf("%v: make edri-tools installs it", err)
	}
	return e
}

// run runs a program that must succeed.
func (e edriTools) run(t *testing.T, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

// pip runs pip without an index. The build backend and the dependencies are those of the environment.
func (e edriTools) pip(t *testing.T, verb string, args ...string) {
	t.Helper()
	e.run(t, e.python, append([]string{"-m", "pip", verb, "--no-index", "--no-build-isolation", "--no-cache-dir"}, args...)...)
}

// installWheel builds a wheel, and returns the directory that it is installed in.
func (e edriTools) installWheel(t *testing.T) string {
	t.Helper()
	dist, target := t.TempDir(), t.TempDir()
	e.pip(t, "wheel", "--no-deps", "--wheel-dir", dist, e.source)
	e.pip(t, "install", "--dry-run", "--find-links", dist, "fingerpost-edri") // The declared dependencies are met.
	e.pip(t, "install", "--no-deps", "--target", target, "--find-links", dist, "fingerpost-edri")
	return target
}

// installFromGit commits the source to a new repository, and installs it from there.
func (e edriTools) installFromGit(t *testing.T) string {
	t.Helper()
	repository, target := t.TempDir(), t.TempDir()
	if err := os.CopyFS(filepath.Join(repository, "clients", "python"), os.DirFS(e.source)); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"init"}, {"add", "."}, {"commit", "--no-gpg-sign", "-m", "test"}} {
		e.run(t, "git", append([]string{"-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
	}
	e.pip(t, "install", "--no-deps", "--target", target, "git+file://"+repository+"#subdirectory=clients/python")
	return target
}

// launch runs a script of tests/apps, in a process group of its own because EDRI has many processes.
func (e edriTools) launch(t *testing.T, env []string, script string, args ...string) *process {
	t.Helper()
	return e.launchWith(t, script, env, append([]string{filepath.Join(e.source, "tests", "apps", script)}, args...))
}

func (e edriTools) launchWith(t *testing.T, name string, env, args []string) *process {
	t.Helper()
	p := start(t, name, "env", slices.Concat(env, []string{"setsid", e.python, "-m", "fingerpost_edri"}, args)...)
	t.Cleanup(func() { killGroup(p) })
	return p
}

func killGroup(p *process) {
	select {
	case <-p.ended:
	default:
		syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
	}
}

func TestEDRIBridgeUnitTests(t *testing.T) {
	t.Parallel()
	e := findEDRI(t)
	e.run(t, "env", "PYTHONPATH="+filepath.Join(e.source, "src"), e.python, "-m", "unittest", "discover", "-s", filepath.Join(e.source, "tests"))
}

// edriScene is a router and the two applications of clients/python/tests/apps.
type edriScene struct {
	router      *router
	shop, stock *process
	api         string // the shop's HTTP listener
}

// get returns the status and the body of the shop's answer, or the error.
func (s *edriScene) get(path string) string {
	request, _ := http.NewRequest(http.MethodGet, "http://"+s.api+path, nil)
	request.Header.Set("Accept", "application/json")
	request.Close = true
	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", strings.ReplaceAll(string(body), `": `, `":`))
}

// order has the shop send the events Ordered from first to last. Its own manager gets each once.
func (s *edriScene) order(t *testing.T, first, last int) {
	t.Helper()
	wantParts(t, s.get(fmt.Sprintf("/order?first=%d&last=%d", first, last)), "200 ")
	wantOrdered(t, s.shop, first, last)
}

func (s *edriScene) hasRoute(t *testing.T, pattern, component string) bool {
	return slices.ContainsFunc(strings.Split(s.router.ctl(t, "list"), "\n"), func(line string) bool {
		return strings.Contains(line, pattern) && strings.Contains(line, "event-conn:"+component)
	})
}

func wantOrdered(t *testing.T, p *process, first, last int) {
	t.Helper()
	for n := first; n <= last; n++ {
		if e := p.expect("ordered"); e.number("number") != n {
			t.Fatalf("%s: got %v, want number %d", p.name, e, n)
		}
	}
}

// The shop runs with the package from a wheel, and the stock with the one from a git URL. The steps
// depend on each other.
func TestEDRIApplications(t *testing.T) {
	t.Parallel()
	e := findEDRI(t)
	fromWheel, fromGit := e.installWheel(t), e.installFromGit(t)
	s, web := &edriScene{api: ports.Reserve(t)}, ports.Reserve(t)
	config := filepath.Join(t.TempDir(), "router.yaml")
	if err := os.WriteFile(config, []byte("events: {window: 5m, healthEvery: 200ms}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	startTheRouter := func() {
		s.router = startRouter(t, "edri", rows("orders", "event:req/Ordered"), "--http", web, "--config", config)
	}
	startStock := func(method string) {
		s.stock = e.launch(t, []string{"PYTHONPATH=" + fromGit, "FINGERPOST_URL=ws://" + web, "FINGERPOST_NAME=stock"}, "stock.py", method)
	}
	const order = `{"data": {"number": %s, "at": "2026-01-02T00:00:00Z", "items": []}}`
	startTheRouter()
	host, port, _ := net.SplitHostPort(s.api)
	s.shop = e.launch(t, []string{"PYTHONPATH=" + fromWheel, "FINGERPOST_URL=ws://" + web, "EDRI_HOST=" + host, "EDRI_PORT=" + port}, "shop.py")
	startStock("fork")

	t.Log("an event that was sent before the connector started")
	s.stock.expect("opened")
	eventually(t, "the shop's API listens", func() bool { return strings.HasPrefix(s.get("/order?first=1&last=0"), "200 ") })
	eventually(t, "both have subscribed", func() bool {
		return s.hasRoute(t, "event:req/Ordered", "stock") && s.hasRoute(t, "event:req/Ordered", "shop-")
	})

	t.Log("an event keeps its types, and is traced")
	trace := start(t, "trace", routectlProgram, "--url", s.router.url(), "trace", "event:req/Ordered", "--count", "1", "-o", "json")
	eventually(t, "the trace runs", func() bool { return strings.Contains(trace.log.String(), "tracing") })
	s.order(t, 1, 1)
	wantParts(t, s.stock.expect("ordered").text("values"), `2026-01-02 UTC [Item(size=<Size.LARGE: 'l'>, label=b'\xff')]`)
	wantParts(t, trace.line(), `"sender":"event:shop-`, `"hop":"event-conn:stock"`)

	t.Log("responses find a waiting HTTP client and a worker")
	wantParts(t, s.get("/quote?article=tea"), "200 ", `"cents":300`)
	wantParts(t, s.get("/quote?article=nothing"), "404 ")
	wantParts(t, s.get("/compare?article=milk"), "200 ", `"cents":401`)

	t.Log("a value that misses its hint arrives, and one that cannot cross fails its caller at once")
	wantParts(t, s.get("/quote?article=half"), "200 ", `"cents":0.5`)
	wantParts(t, s.get("/quote?article=error"), "500 ", "a value cannot cross")

	t.Log("an AMQP client asks, and answers")
	s.speakAMQP(t)

	t.Log("an event that does not fit its class is skipped; the table routes the next")
	s.router.ctl(t, "send", "orders", fmt.Sprintf(order, `"two"`))
	s.router.ctl(t, "send", "orders", fmt.Sprintf(order, "2"))
	wantOrdered(t, s.shop, 2, 2)
	wantOrdered(t, s.stock, 2, 2)
	eventually(t, "the misfit is logged", func() bool { return strings.Contains(s.stock.log.String(), "data.number: 'two' does not fit int") })

	t.Log("the router is killed, and comes back")
	s.router.kill()
	s.order(t, 3, 600)
	startTheRouter()
	wantOrdered(t, s.stock, 3, 600)
	wantParts(t, s.get("/quote?article=tea"), "200 ", `"cents":300`)

	t.Log("an application is killed, and gets what it missed when it is back")
	s.stock.cmd.Process.Kill()
	eventually(t, "its connector has ended", func() bool { return !s.hasRoute(t, "event:req/Ordered", "stock") })
	killGroup(s.stock)
	s.order(t, 601, 605)
	startStock("spawn")
	first := s.stock.expect("ordered").number("number") // Events since its last health check come again.
	if first > 601 {
		t.Fatalf("the replay starts at %d", first)
	}
	wantOrdered(t, s.stock, first+1, 605)
	s.order(t, 606, 606)
	wantOrdered(t, s.stock, 606, 606)

	t.Log("both end on SIGTERM")
	for _, p := range []*process{s.shop, s.stock} {
		p.cmd.Process.Signal(syscall.SIGTERM)
		if status := p.wait(); status != 0 {
			t.Errorf("%s: exit status %d", p.name, status)
		}
	}
	eventually(t, "the router has seen a normal close", func() bool {
		return strings.Contains(s.router.log.String(), `msg="component disconnected" component=shop-`)
	})
}

// The window is short, so what the packer gets after an absence comes from its mailbox or the shop.
func TestEDRIApplicationMissesNothingWhileBehindOrAbsent(t *testing.T) {
	t.Parallel()
	e := findEDRI(t)
	s, web := &edriScene{api: ports.Reserve(t)}, ports.Reserve(t)
	host, port, _ := net.SplitHostPort(s.api)
	path := filepath.Join(e.source, "src") + ":" + filepath.Join(e.source, "tests", "apps")
	env := []string{"PYTHONPATH=" + path, "FINGERPOST_URL=ws://" + web, "EDRI_HOST=" + host, "EDRI_PORT=" + port}
	metrics := "http://" + web + "/metrics"
	const packerName = "00000000-0000-0000-0000-000000000007"
	startTheRouter := func(window string) {
		config := filepath.Join(t.TempDir(), "router.yaml")
		if err := os.WriteFile(config, []byte("events: {healthEvery: 100ms, window: "+window+"}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.router = startRouter(t, "edri", rows("orders", "event:req/Ordered"), "--http", web, "--config", config)
	}
	startPacker := func(stuckAt string) *process {
		return e.launchWith(t, "packer", env, []string{"-m", "packer", stuckAt})
	}
	stop := func(p *process) {
		p.cmd.Process.Signal(syscall.SIGTERM)
		p.wait()
		eventually(t, "the packer has left", func() bool { return !s.hasRoute(t, "event:req/Ordered", packerName) })
	}
	// pass has the shop send orders, and waits until they have left the window.
	pass := func(first, last int) {
		const evicted = `fingerpost_events_forgotten_total{reason="window"}`
		before := scrape(t, metrics, evicted)
		s.order(t, first, last)
		eventually(t, "the window has passed", func() bool { return scrape(t, metrics, evicted) >= before+last-first+1 })
	}
	startTheRouter("1s")
	s.shop = e.launch(t, env, "shop.py")
	packer := startPacker("11")
	eventually(t, "the shop's API listens", func() bool { return strings.HasPrefix(s.get("/order?first=1&last=0"), "200 ") })
	eventually(t, "both have subscribed", func() bool {
		return s.hasRoute(t, "event:req/Ordered", packerName) && s.hasRoute(t, "event:req/Ordered", "shop-")
	})

	t.Log("the packer is stopped while it is behind, and stays away")
	pass(1, 5)
	pass(6, 30)
	wantOrdered(t, packer, 1, 10)
	stop(packer)
	pass(31, 40)
	packer = startPacker("1000")
	first := packer.expect("ordered").number("number")
	if first > 11 {
		t.Fatalf("the replay starts at %d", first)
	}
	wantOrdered(t, packer, first+1, 40)
	stop(packer)

	t.Log("the router restarts while the packer is away")
	s.router.stop()
	startTheRouter("5m")
	s.order(t, 41, 50)
	eventually(t, "the router has the orders", func() bool { return scrape(t, metrics, "fingerpost_events_total") >= 10 })
	s.router.stop()
	startTheRouter("5m")
	packer = startPacker("1000")
	for packer.expect("ordered").number("number") != 41 {
		t.Log("an older order came again")
	}
	wantOrdered(t, packer, 42, 50)
}

// speakAMQP sends a request that the stock answers, and answers one of the shop's HTTP client.
func (s *edriScene) speakAMQP(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn, err := amqp.Dial(ctx, s.router.url(), nil)
	check(err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	check(err)
	quotes, err := session.NewReceiver(ctx, "event:res/Quote", nil)
	check(err)
	taxes, err := session.NewReceiver(ctx, "event:req/Tax", nil)
	check(err)

	s.router.ctl(t, "send", "event:req/Quote", `{"id": "mine", "data": {"article": "bread"}}`)
	m, err := quotes.Receive(ctx, nil)
	check(err)
	check(quotes.AcceptMessage(ctx, m))
	wantParts(t, string(m.GetData()), `"id":"mine"`, `"status":"OK"`, `"cents":500`)

	answer := make(chan string, 1)
	go func() { answer <- s.get("/tax?country=cz") }()
	m, err = taxes.Receive(ctx, nil)
	check(err)
	check(taxes.AcceptMessage(ctx, m))
	var request struct{ ID string }
	check(json.Unmarshal(m.GetData(), &request))
	s.router.ctl(t, "send", "event:res/Tax", fmt.Sprintf(`{"id": %q, "response": {"status": "OK", "data": {"cents": 21}}}`, request.ID))
	wantParts(t, <-answer, "200 ", `"cents":21`)
}
