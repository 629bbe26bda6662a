//go:build packages

package packagetest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	shellBlock    = regexp.MustCompile("(?s)```sh\n(.*?)```(?:\n\n```text\n(.*?)```)?")
	shellWord     = regexp.MustCompile(`"([^"]*)"|(\S+)`)
	statedOutcome = regexp.MustCompile(`(?m)^(accepted|rejected [a-z:-]+)`)
)

// script is a block of commands, and the outcomes that the manual shows for those that send.
type script struct {
	commands string
	outcomes []string
}

// shellBlocks returns the sh blocks under a heading of a page. There must be at least count.
func shellBlocks(t *testing.T, page, heading string, count int) (blocks []script) {
	t.Helper()
	_, section, _ := strings.Cut(readFile(t, page), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range shellBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, script{m[1], statedOutcome.FindAllString(m[2], -1)})
	}
	if len(blocks) < count {
		t.Fatalf("%s has %d sh blocks under %q, want %d", page, len(blocks), heading, count)
	}
	return blocks
}

// splitLine returns the words of a line of a script, without its comment.
func splitLine(line string) (words []string) {
	command, _, _ := strings.Cut(line, " # ")
	for _, m := range shellWord.FindAllStringSubmatch(command, -1) {
		words = append(words, m[1]+m[2])
	}
	return words
}

// startProgram starts a router or a receiver, and waits until it is ready.
func (s system) startProgram(args ...string) *job {
	s.t.Helper()
	ready := "ready"
	if args[0] == "routectl" {
		ready = "attached to "
		if strings.Contains(args[len(args)-1], "~") {
			ready = "listening on "
		}
	}
	j := s.start(args...)
	awaitText(s.t, ready, j.output)
	return j
}

// follow runs a script of the manual without a shell, since the image has none. A send must print
// the outcome that the manual shows. Each command must succeed, unless it is to be rejected.
// follow returns the programs that the script has started in the background.
func (s system) follow(block script) (jobs []*job) {
	s.t.Helper()
	for line := range strings.Lines(block.commands) {
		words, outcome := splitLine(line), ""
		if slices.Contains(words, "send") {
			if len(block.outcomes) == 0 {
				s.t.Fatalf("the manual shows no outcome of %s", line)
			}
			outcome = block.outcomes[0]
			block.outcomes = block.outcomes[1:]
		}
		switch {
		case len(words) == 0 || words[0] == "sleep": // startProgram has waited already.
		case words[0] == "export":
			s.env = slices.Concat(s.env, words[1:])
		case words[len(words)-1] == "&":
			jobs = append(jobs, s.startProgram(words[:len(words)-1]...))
		case strings.HasPrefix(outcome, "rejected"):
			s.wantFailure(outcome, words...)
		default:
			s.want(outcome, words...)
		}
	}
	return jobs
}

// followReadme runs the README's example against the router that runs already.
func (s system) followReadme() {
	s.t.Helper()
	blocks := shellBlocks(s.t, filepath.Join(checkout, "README.md"), "## Six verbs", 2)
	var receivers []*job
	for line := range strings.Lines(blocks[0].commands) { // Each has a terminal of its own.
		if words := splitLine(line); slices.Contains(words, "recv") {
			receivers = append(receivers, s.startProgram(words...))
		}
	}
	if len(receivers) != 2 {
		s.t.Fatalf("the README starts %d receivers, want 2", len(receivers))
	}
	s.follow(blocks[1])
	awaitText(s.t, "attached to blue\none\nthree\n", receivers[0].output)
	awaitText(s.t, "attached to green\none\ntwo\nthree\n", receivers[1].output)
}

// followTwoRouters runs the example of the installed manual, with a copy of the installed tables.
func (s system) followTwoRouters(docs string) {
	s.t.Helper()
	blocks := shellBlocks(s.t, s.path(docs+"/docs/start/getting-started.md"), "## Route through two routers", 1)
	own := strings.TrimSpace(s.run("mktemp", "-d"))
	s.run("cp", "-R", docs+"/tables", own)
	jobs := s.in(own).follow(blocks[0])
	if len(jobs) != 4 {
		s.t.Fatalf("the example starts %d programs, want two receivers and two routers", len(jobs))
	}
	for _, receiver := range jobs[:2] {
		awaitText(s.t, "hello, both", receiver.output)
	}
}
