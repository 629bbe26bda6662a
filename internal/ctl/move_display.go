package ctl

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move"
)

// moveDisplay shows the progress of a move. A terminal gets one line for each address, redrawn in
// place. Any other output gets each change once.
type moveDisplay struct {
	run      *run
	isScreen bool

	told map[string]bool // the sentences that tellOnce has printed

	closed  chan struct{}
	ticking sync.WaitGroup // waits for the goroutine that prints the progress

	mu       sync.Mutex // guards the fields below, and the output
	shown    []move.Status
	rates    []backlogRate // the rate for each element of shown
	lines    int           // the number of lines on the screen that the next drawing replaces
	progress runProgress
	footer   string // the latest line of progress on a screen
}

func (r *run) newMoveDisplay() *moveDisplay {
	return &moveDisplay{run: r, isScreen: r.env.Screen && r.isForPeople(), told: map[string]bool{}, closed: make(chan struct{})}
}

// begin prints lines of progress for people, until close. backlog is the plan's count, or nil.
func (d *moveDisplay) begin(backlog *uint64) {
	if !d.run.isForPeople() {
		return
	}
	began := time.Now()
	d.progress.latest = countSample{backlog, began}
	d.ticking.Go(func() {
		for range wake.Every(d.closed, progressLineEvery) {
			d.showProgress(time.Since(began))
		}
	})
}

// showProgress prints a line of progress. It ignores a write error, which the next status reports.
func (d *moveDisplay) showProgress(lasted time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.progress.measure()
	text := d.progress.describe(lasted) + "\n"
	if d.isScreen {
		d.footer = text
		_ = d.draw()
		return
	}
	fmt.Fprint(d.run.env.Stdout, text)
}

// tell prints sentences above the table.
func (d *moveDisplay) tell(text []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, err := fmt.Fprintf(d.run.sentences(), "%s%s", d.erasure(), text)
	d.lines = 0
	return printFailed(err)
}

// tellOnce prints a sentence, unless it has been printed. Only the run's goroutine calls it.
func (d *moveDisplay) tellOnce(text string) {
	if !d.told[text] {
		d.told[text] = true
		_ = d.tell([]byte(text + "\n"))
	}
}

// backlogRate says how fast a backlog changes.
type backlogRate struct {
	count     uint64
	at        time.Time
	perSecond float64
}

// ratePeriod is the least time over which a rate is measured.
const ratePeriod = time.Second

func (x *backlogRate) add(count uint64, at time.Time) {
	passed := at.Sub(x.at)
	switch {
	case x.at.IsZero(), count == 0:
		*x = backlogRate{count: count, at: at}
	case passed >= ratePeriod:
		*x = backlogRate{count, at, (float64(count) - float64(x.count)) / passed.Seconds()}
	}
}

func (d *moveDisplay) show(statuses []move.Status, at time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.progress.note(statuses, at)
	if len(d.shown) != len(statuses) {
		d.shown = make([]move.Status, len(statuses))
		d.rates = make([]backlogRate, len(statuses))
	}
	before := d.shown
	d.shown = statuses
	for i, s := range statuses {
		if s.Backlog != nil && s.Step != move.Check {
			d.rates[i].add(*s.Backlog, at)
		}
		if d.isScreen || !isNews(s, before[i]) {
			continue
		}
		if err := d.run.stream().item(s, describeStatus(s)); err != nil {
			return err
		}
	}
	if d.isScreen {
		return d.draw()
	}
	return nil
}

// isNews reports whether a status is worth a line. The end of a wait is not, since the next step
// follows at once.
func isNews(s, before move.Status) bool {
	if s.WaitsFor.IsZero() {
		before.WaitsFor = move.Wait{}
	}
	return describeStatus(s) != describeStatus(before)
}

// stepName returns a step as people read it. Beside a backlog, "empty" would read as a state of the queue.
func stepName(step move.Step) string {
	if step == move.Empty {
		return "emptying"
	}
	return string(step)
}

func describeStatus(s move.Status) string {
	text := cell(s.Address) + ": " + stepName(s.Step)
	if s.Step == move.Done { // Its last count is stale. The final summary reports what remains.
		return text
	}
	if s.Backlog != nil && (*s.Backlog > 0 || s.Step == move.Empty) {
		text += fmt.Sprintf(", backlog %d", *s.Backlog)
	}
	if s.Scheduled > 0 {
		text += fmt.Sprintf(" (%d scheduled)", s.Scheduled)
	}
	if !s.WaitsFor.IsZero() {
		text += ", waits for " + cell(s.WaitsFor.String())
	}
	return text
}

// These escape sequences move the cursor up and erase the rest of the screen, and turn line
// wrapping off and on.
const eraseLines, cutLines, wrapLines = "\x1b[%dF\x1b[J", "\x1b[?7l", "\x1b[?7h"

// draw replaces the last drawing with one that fits the screen. Addresses that are done are omitted
// first.
func (d *moveDisplay) draw() error {
	const otherLines = 4 // the heading, the count of omitted addresses, the progress and the cursor
	text := append(d.table(max(1, d.run.env.screenHeight()-otherLines)), d.footer...)
	_, err := fmt.Fprintf(d.run.env.Stdout, "%s%s%s%s", d.erasure(), cutLines, text, wrapLines)
	d.lines = bytes.Count(text, []byte("\n"))
	return printFailed(err)
}

func (d *moveDisplay) erasure() string {
	if d.lines == 0 {
		return ""
	}
	return fmt.Sprintf(eraseLines, d.lines)
}

func (d *moveDisplay) table(most int) []byte {
	isDone := func(s move.Status) bool { return s.Step == move.Done || s.Step == move.Stays }
	unfinished := len(slices.DeleteFunc(slices.Clone(d.shown), isDone))
	p := &printer{}
	rows := 0
	spare := most - unfinished
	p.columns("ADDRESS", "STEP", "BACKLOG", "RATE", "WAITS FOR")
	for i, s := range d.shown {
		if isDone(s) {
			spare--
		}
		if rows == most || (isDone(s) && spare < 0) {
			continue
		}
		rate := ""
		if perSecond := d.rates[i].perSecond; perSecond != 0 {
			rate = fmt.Sprintf("%+.0f/s", perSecond)
		}
		if s.Step == move.Done {
			p.columns(s.Address, stepName(s.Step), "-", "", "")
		} else {
			p.columns(s.Address, stepName(s.Step), countCell(s.Backlog), rate, s.WaitsFor.String())
		}
		rows++
	}
	if rows < len(d.shown) {
		p.line(fmt.Sprintf("and %d more; %d of %d are done", len(d.shown)-rows, len(d.shown)-unfinished, len(d.shown)))
	}
	return p.bytes()
}

// close stops the progress, and leaves every address on the screen with its whole line. It may be
// called more than once.
func (d *moveDisplay) close() {
	select {
	case <-d.closed:
	default:
		close(d.closed)
	}
	d.ticking.Wait()
	if d.lines > 0 {
		fmt.Fprintf(d.run.env.Stdout, "%s%s", d.erasure(), d.table(len(d.shown)))
		d.lines = 0
	}
}
