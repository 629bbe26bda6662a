package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// worker runs scenarios in another process, so that a panic, a data race, a leaked goroutine or a hang
// is a violation like any other. The process is a test binary of this package, in serve.
type worker struct {
	t       *testing.T
	binary  string
	tempDir string // for state directories, which a process that is killed leaves behind

	process   *exec.Cmd // nil until the next run
	scenarios *json.Encoder
	results   *json.Decoder
	stderr    bytes.Buffer
}

const (
	workerVariable = "FINGERPOST_SIM_WORKER"
	crashed        = "the process ended"

	// hangAfter is real time. The slowest scenarios take the checker ten seconds of a processor, which
	// they may have to share.
	hangAfter = 4 * time.Minute
)

func newWorker(t *testing.T, binary string) *worker {
	w := &worker{t: t, binary: binary, tempDir: t.TempDir()}
	t.Cleanup(w.stop)
	return w
}

// serve is the worker's side: it answers each scenario on standard input with its result.
func serve(t *testing.T) {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var sc Scenario
		if in.Decode(&sc) != nil {
			return
		}
		var r Result
		synctest.Test(t, func(*testing.T) { r = Run(sc) })
		if err := out.Encode(r); err != nil {
			t.Fatal(err)
		}
	}
}

func (w *worker) start() {
	w.stderr.Reset()
	w.process = exec.Command(w.binary, "-test.run=^TestKeptScenarios$", "-test.timeout=0")
	w.process.Env = append(os.Environ(), workerVariable+"=1", "GORACE=halt_on_error=1 "+os.Getenv("GORACE"), "TMPDIR="+w.tempDir)
	w.process.Stderr = &w.stderr
	w.scenarios, w.results = json.NewEncoder(must(w.process.StdinPipe())), json.NewDecoder(must(w.process.StdoutPipe()))
	if err := w.process.Start(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *worker) stop() {
	if w.process != nil {
		w.process.Process.Kill()
		w.process.Wait()
		w.process = nil
	}
}

func (w *worker) run(sc Scenario) (r Result) {
	if w.process == nil {
		w.start()
	}
	process := w.process.Process
	watchdog := time.AfterFunc(hangAfter, func() { process.Signal(syscall.SIGQUIT) }) // It prints its stacks.
	defer watchdog.Stop()
	if w.scenarios.Encode(sc) != nil || w.results.Decode(&r) != nil {
		w.stop()
		return Result{Violations: []Violation{{Rule: crashed, Text: w.stderr.String()}}}
	}
	return r
}

// shrinkFor bounds the real time that shrinking takes.
const shrinkFor = 30 * time.Second

// explain shrinks a failing scenario, and describes the failure.
func (w *worker) explain(sc Scenario, r Result) string {
	rule, deadline := r.Violations[0].Rule, time.Now().Add(shrinkFor)
	sc = Shrink(sc, func(smaller Scenario) bool {
		if time.Now().After(deadline) || lacksNeededStep(smaller) {
			return false
		}
		again := w.run(smaller)
		i := slices.IndexFunc(again.Violations, func(v Violation) bool { return v.Rule == rule })
		if i >= 0 {
			r = Result{Violations: again.Violations[i:], Events: again.Events}
		}
		return i >= 0
	})
	return describe(sc, r)
}

// lacksNeededStep reports whether a comparison has lost a step that it needs: the wait between two others,
// the last wait before the faults end, or the route beside a closed hop. Its runs may then differ for that
// reason.
func lacksNeededStep(sc Scenario) bool {
	if len(sc) == 0 || sc[0][0] != "compare" {
		return false
	}
	for i, s := range sc[:len(sc)-1] {
		if !slices.Contains([]string{"compare", "node", "broker", "wait"}, s[0]) && sc[i+1][0] != "wait" {
			return true
		}
		if s[0] == "misroute" && (i < 2 || sc[i-2][0] != "route" || sc[i-2].has("optional")) {
			return true
		}
	}
	return strings.Join(sc[len(sc)-1], " ") != "wait "+lastWait
}

func describe(sc Scenario, r Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n\nThe scenario:\n\n%v\nThe events:\n\n", r.Violations[0], sc)
	events := r.Events
	if sc.isWorkload() && !sc.wantsLog() {
		events = eventsOfJobs(events, r.Violations[0])
	}
	for _, event := range events {
		mark := ' '
		if slices.Contains(strings.Fields(strings.ReplaceAll(event, ":", "")), r.Violations[0].Message) {
			mark = '*'
		}
		fmt.Fprintf(&b, "%c%s\n", mark, event)
	}
	return b.String()
}
