package sim

import (
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// world is one run of a scenario. One goroutine takes the steps and plays all clients and brokers, so
// only the network and the events need a lock.
type world struct {
	history
	began time.Time
	net   *network

	actors    map[string]any // all nodes, brokers, senders and receivers, keyed by name
	nodes     []*node
	brokers   []*broker
	senders   []*sender
	receivers []*receiver
	members   map[string][]dataplane.Member // the list of each cluster
	links     *linkWorld                    // nil unless the scenario is one of link routes
	workload  *workload                     // nil unless the scenario is a workload
	calls     *calls                        // nil unless the scenario is one of requests and replies
	isPulling bool                          // the scenario is one of sites that pull from a hub

	conns      []*conn
	timers     []timer  // sorted by time
	undos      []func() // each ends a fault, unless it has ended
	violations []Violation
	tally      Tally
	scripted   int // how many messages the steps have made; the probes follow
	goroutines int // the goroutine count with freshly started nodes

	mu     sync.Mutex
	events []string
}

type timer struct {
	at time.Duration
	do func()
}

// Result is what a run has shown.
type Result struct {
	Violations []Violation
	Events     []string // oldest first; set only if there are violations, or a workload asks for its log
	Tally      Tally
}

// Run plays a scenario, ends its faults, and checks the promises. It must be called in a bubble of
// testing/synctest, in a process that runs nothing else.
func Run(sc Scenario) Result {
	w := play(sc)
	if len(w.violations) == 0 && slices.ContainsFunc(sc, func(s Step) bool { return s[0] == "compare" }) {
		w.checkOptional(sc)
	}
	if len(w.violations) == 0 && !sc.wantsLog() {
		return Result{Tally: w.tally}
	}
	return Result{w.violations, w.events, w.tally}
}

// play runs a scenario once, and checks the promises that one history can show.
func play(sc Scenario) *world {
	w := &world{began: time.Now(), actors: map[string]any{}, tally: Tally{}, goroutines: countGoroutines()}
	w.settings = map[string]*settings{}
	w.members = map[string][]dataplane.Member{}
	w.fates = map[question]fate{}
	w.legs = map[leg]*leg{}
	w.net = newNetwork(w.now, w.log)
	for _, s := range sc {
		w.log("> %v", s)
		verbs[s[0]].do(w, s)
		w.pump()
	}
	if w.links != nil {
		w.links.finish()
	} else if w.workload != nil {
		w.workload.finish()
	} else if w.calls != nil {
		w.calls.finish()
	} else if w.isPulling {
		w.finishPulling()
	} else {
		w.scripted = len(w.messages)
		w.endFaults()
		w.checkJoined()
		w.probe()
		w.check()
	}
	w.checkLeftovers()
	return w
}

func (w *world) now() time.Duration { return time.Since(w.began) }

func (w *world) log(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, fmt.Sprintf("%8.3f ", w.now().Seconds())+fmt.Sprintf(format, args...))
}

// enrol gives an actor its name, and reports whether the name was free.
func (w *world) enrol(name string, actor any) bool {
	if w.actors[name] != nil {
		return false
	}
	w.actors[name] = actor
	return true
}

// after makes the world's goroutine call do after a delay.
func (w *world) after(delay time.Duration, do func()) {
	t := timer{w.now() + delay, do}
	i := len(w.timers)
	for i > 0 && w.timers[i-1].at > t.at {
		i--
	}
	w.timers = slices.Insert(w.timers, i, t)
}

// undoLater ends the fault of a step when its option "for" says so, and at the latest after the last step.
func (w *world) undoLater(s Step, undo func()) {
	once := sync.OnceFunc(func() {
		w.log("end of: %v", s)
		undo()
	})
	w.undos = append(w.undos, once)
	if s.has("for") {
		w.after(s.duration("for", 0), once)
	}
}

// wait plays the clients and brokers while the simulated clock advances.
func (w *world) wait(d time.Duration) {
	for end := w.now() + d; ; {
		synctest.Wait()
		if w.pump() {
			continue
		}
		if w.now() >= end {
			return
		}
		next := end
		if len(w.timers) > 0 {
			next = min(next, w.timers[0].at)
		}
		select {
		case <-w.net.activity:
		case <-time.After(next - w.now()):
		}
	}
}

// pump lets the clients and brokers do what is due, and reports whether there was anything.
func (w *world) pump() (moved bool) {
	for len(w.timers) > 0 && w.timers[0].at <= w.now() {
		t := w.timers[0]
		w.timers = w.timers[1:]
		moved = true
		t.do()
	}
	for _, b := range w.brokers {
		b.accept()
	}
	if w.calls != nil && w.calls.broker != nil {
		w.calls.broker.accept()
	}
	moved = (w.links != nil && w.links.work()) || moved
	for _, c := range w.conns {
		moved = c.pump() || moved
	}
	w.conns = slices.DeleteFunc(w.conns, func(c *conn) bool { return c.ended })
	return moved
}
