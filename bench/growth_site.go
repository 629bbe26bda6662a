package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// leastWork is the CPU time for which site.repeat runs an operation at its smaller size.
const leastWork = 50 * time.Millisecond

// site is where an operation runs at one size: a router or a cluster, its peers and its files.
type site struct {
	settings settings // its dir is the site's own
	random   *rand.Rand

	routers    []amqpRouter // the first has the table, the sources and the senders
	web        *part        // the HTTP listener of the first
	idleMemory float64      // the resident memory of such routers without any work
	closers    []func()

	client  cost      // of the runs of routectl or of a library
	repeats int       // how often repeat runs its work; 0 until the smaller size has decided
	cost    []float64 // the result, in the order of costColumns
}

func newSite(s settings, repeats int) *site {
	s.dir = must(os.MkdirTemp(s.dir, "site"))
	return &site{settings: s, random: rand.New(rand.NewPCG(s.seed, 0)), repeats: repeats, client: cost{0, 0}}
}

func (x *site) end() {
	for _, r := range x.routers {
		r.end() // That also ends the connections of its peers.
	}
	for _, f := range x.closers {
		f()
	}
	check(os.RemoveAll(x.settings.dir))
}

// start starts a router, with further configuration and arguments.
func (x *site) start(config string, args ...string) { x.startMembers(0, config, args...) }

// startMembers is like start for a cluster, or for a single router if members is 0.
func (x *site) startMembers(members int, config string, args ...string) {
	start := func(config string, args ...string) []amqpRouter {
		args = append(args, "--http", "127.0.0.1:0")
		if members > 0 {
			return startMembersWith(x.settings, members, config, args...)
		}
		return []amqpRouter{startAMQPRouter(x.settings, config, args...)}
	}
	for _, idle := range start("") {
		x.idleMemory += idle.rss()
		idle.end()
	}
	x.routers = start(config+"limits: {linkCredit: 10000}\n", args...)
	x.web = &part{addr: x.routers[0].ready("ready http://")}
}

// path returns the path of one of the site's files.
func (x *site) path(name string) string { return filepath.Join(x.settings.dir, name) }

// write writes one of the site's files, and returns its path.
func (x *site) write(name, text string) string {
	check(os.WriteFile(x.path(name), []byte(text), 0o600))
	return x.path(name)
}

func (x *site) routerCPU() (sum float64) {
	for _, r := range x.routers {
		sum += float64(r.cpu())
	}
	return sum
}

// awaitQuiet waits until the routers have done what follows their last answer. Routers with thousands of
// peers are never quiet, so it returns the least share of a core that they have used.
func (x *site) awaitQuiet() (standing float64) {
	const interval, most, quiet = 100 * time.Millisecond, 20, 0.05
	standing = math.Inf(1)
	for i := 0; i < most && standing > quiet; i++ {
		before := x.routerCPU()
		took := timed(func() { time.Sleep(interval) })
		standing = min(standing, (x.routerCPU()-before)/took)
	}
	return standing
}

// measure records the cost of work, including what the routers do just after it. It leaves out what they
// use in any case, since that would grow with both the size and the time. The troubles measure that.
func (x *site) measure(work func()) {
	standing := x.awaitQuiet()
	took := timed(func() {
		x.measureDuring(func() {
			work()
			x.awaitQuiet()
		})
	})
	x.cost[0] = max(x.cost[0]-standing*took, 0)
}

// measureDuring records all that the routers use while work runs.
func (x *site) measureDuring(work func()) {
	for _, r := range x.routers {
		resetPeak(r.cmd.Process.Pid)
	}
	x.client = cost{0, 0}
	before := x.routerCPU()
	work()
	peak := -x.idleMemory
	for _, r := range x.routers {
		peak += peakOf(r.cmd.Process.Pid)
	}
	x.cost = []float64{x.routerCPU() - before, max(peak, 0), x.client[0], x.client[1]}
}

// repeat is like measure for work that may be short. Both sizes run it equally often.
func (x *site) repeat(work func()) {
	x.measure(func() {
		if x.repeats > 0 {
			for range x.repeats {
				work()
			}
			return
		}
		for before := x.routerCPU(); x.routerCPU()-before+x.client[0] < float64(leastWork); x.repeats++ {
			work()
		}
	})
}

func (x *site) addClientCost(c cost) {
	x.client[0] += c[0]
	x.client[1] = max(x.client[1], c[1])
}

// asClient returns work that counts this process as the client, for the calls of a library.
func (x *site) asClient(work func()) func() {
	return func() {
		debug.FreeOSMemory()
		resetPeak(os.Getpid())
		before := peakOf(os.Getpid())
		cpu := ownCPU(work)
		x.addClientCost(cost{cpu, max(peakOf(os.Getpid())-before, 0)})
	}
}

// ctl runs routectl in the site's directory. Its arguments are the words of the formatted line.
func (x *site) ctl(format string, args ...any) { x.ctlUntil("", format, args...) }

// ctlUntil is like ctl for a command that does not end. It stops at a line that contains last.
func (x *site) ctlUntil(last, format string, args ...any) {
	l := launch{Dir: x.settings.dir, Last: last, Args: strings.Fields(fmt.Sprintf(format, args...))}
	if slices.Contains([]string{"explain", "diff", "lint", "status", "retire"}, l.Args[0]) {
		l.Status = 1 // They have found no match, a difference, a mistake, a problem or an obstacle.
	}
	if len(x.routers) > 0 {
		l.URL = "amqp://" + x.routers[0].address
	}
	c := l.run(x.settings)
	x.addClientCost(cost{c[0], max(c[1]-x.settings.idleRoutectl(), 0)})
}

// launch is a run of routectl. A process inherits its parent's peak memory, so a small process of its
// own starts routectl, and prints the cost.
type launch struct {
	Program, Dir, URL, Last string
	Args                    []string
	Status                  int // an exit status that is a result, as 0 is
}

func (l launch) run(s settings) (c cost) {
	l.Program = must(filepath.Abs(filepath.Join(filepath.Dir(s.router()), "routectl")))
	launcher := exec.Command(os.Args[0], "part-launcher", string(must(json.Marshal(l))))
	launcher.Stderr = os.Stderr
	must(launcher.StdinPipe()) // It closes when this process ends.
	check(json.Unmarshal(must(launcher.Output()), &c))
	return c
}

func partLauncher(request string) {
	var l launch
	check(json.Unmarshal([]byte(request), &l))
	var complaint bytes.Buffer
	cmd := exec.Command(l.Program, l.Args...)
	cmd.Dir = l.Dir
	cmd.Env = append(os.Environ(), "ROUTECTL_URL="+l.URL)
	cmd.Stderr = &complaint
	out := bufio.NewReader(must(cmd.StdoutPipe()))
	check(cmd.Start())
	go func() {
		whileRead()
		cmd.Process.Kill()
	}()
	for line, err := out.ReadString('\n'); err == nil; line, err = out.ReadString('\n') {
		if l.Last != "" && strings.Contains(line, l.Last) {
			check(cmd.Process.Signal(os.Interrupt))
		}
	}
	if err := cmd.Wait(); err != nil && cmd.ProcessState.ExitCode() != l.Status {
		check(fmt.Errorf("%s: %w: %.500s", cmd, err, &complaint))
	}
	fmt.Printf("%s\n", must(json.Marshal(costOf(cmd.ProcessState))))
}

// request sends a request to the HTTP listener, and reads the answer. A PUT has a table in the arrow
// form as its body, and other methods have JSON.
func (x *site) request(method, path, body string) {
	r := must(http.NewRequest(method, "http://"+x.web.addr+path, strings.NewReader(body)))
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPut {
		r.Header.Set("Content-Type", "text/vnd.fingerpost.routes")
	}
	answer := must(http.DefaultClient.Do(r))
	defer answer.Body.Close()
	text := must(io.ReadAll(answer.Body))
	if answer.StatusCode >= http.StatusMultipleChoices {
		check(fmt.Errorf("%s %s: %s: %.500s", method, path, answer.Status, text))
	}
}

// get reads each of the paths.
func (x *site) get(paths ...string) {
	for _, path := range paths {
		x.request(http.MethodGet, path, "")
	}
}
