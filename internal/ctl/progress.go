package ctl

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

const (
	progressDelay = time.Second // quicker work shows no progress
	progressEvery = 250 * time.Millisecond

	// progressWidth keeps the line from wrapping, after which a carriage return could not erase it.
	progressWidth = 79
)

// tableVerbs are the commands whose work grows with the table.
var tableVerbs = []string{
	"add", "insert", "set", "replace", "replace-all", "split", "delete", "delete-pattern", "clear",
	"apply", "load", "store", "diff", "rollback", "undo", "list", "explain", "lint", "test", "backup", "restore",
}

// progress is a line on a terminal that says what a command is doing, and for how long. Other output
// erases the line first. A nil progress shows nothing.
type progress struct {
	terminal io.Writer
	verb     string
	began    time.Time
	quit     chan struct{}
	running  sync.WaitGroup

	mu     sync.Mutex // guards the fields below, and writes to terminal
	stage  string
	width  int  // the width of the line on the screen; 0 if there is none
	paused bool // the last output did not end its line, as with a prompt
	over   bool // the command has begun to print its result
}

// showProgress starts the progress of a command, if it can take long and standard error is a terminal.
func (r *run) showProgress(c *cobra.Command, argv []string) {
	in, isFile := r.env.Stdin.(*os.File)
	typed := slices.Contains(argv, "-") && c.Name() != "store" && c.Name() != "backup" && isFile && isTerminal(in)
	printsSteps := c.Name() == "canary" // Its progress goes on below each line of its result.
	if r.env.Terminal && !typed && c.Parent() == c.Root() && (printsSteps || slices.Contains(tableVerbs, c.Name())) {
		r.startProgress(c.Name(), printsSteps)
	}
}

// startProgress starts the progress. Standard error must be a terminal.
func (r *run) startProgress(verb string, printsSteps bool) {
	p := &progress{terminal: r.env.Stderr, verb: verb, began: time.Now(), quit: make(chan struct{}), stage: "working"}
	r.progress = p
	r.env.Stdout = besideProgress{p, r.env.Stdout, !printsSteps}
	r.env.Stderr = besideProgress{p, r.env.Stderr, false}
	p.running.Go(func() {
		for wait := progressDelay; ; wait = progressEvery {
			select {
			case <-p.quit:
				return
			case <-time.After(wait):
				p.draw()
			}
		}
	})
}

// set sets the text of the command's current stage.
func (p *progress) set(stage string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stage = stage
}

// stop ends the progress and erases its line.
func (p *progress) stop() {
	if p == nil {
		return
	}
	close(p.quit)
	p.running.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
}

func (p *progress) draw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused || p.over {
		return
	}
	elapsed := fmt.Sprintf(" (%d s)", int(time.Since(p.began).Seconds()))
	line := fmt.Sprintf("%.*s%s", progressWidth-len(elapsed), oneLine(p.verb+": "+p.stage), elapsed)
	fmt.Fprintf(p.terminal, "\r%-*s", p.width, line)
	p.width = utf8.RuneCountInString(line)
}

// erase removes the line. The caller holds mu.
func (p *progress) erase() {
	if p.width > 0 {
		io.WriteString(p.terminal, "\r"+strings.Repeat(" ", p.width)+"\r")
		p.width = 0
	}
}

// besideProgress is an output that may share the terminal with the progress line.
type besideProgress struct {
	progress *progress
	writer   io.Writer
	result   bool // writer is standard output, which a pager may be showing
}

func (b besideProgress) Write(text []byte) (int, error) {
	b.progress.mu.Lock()
	defer b.progress.mu.Unlock()
	if len(text) > 0 {
		b.progress.erase()
		b.progress.over = b.progress.over || b.result
		b.progress.paused = text[len(text)-1] != '\n'
	}
	return b.writer.Write(text)
}
