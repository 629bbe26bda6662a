package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The manual's requests are answered, and the return route is listed.
func TestManualRequestAndReply(t *testing.T) {
	replies, ways := 0, 0
	for line := range strings.Lines(newStage(t).play(block(t, "amqp.md", "## Request and reply", "sh"))) {
		var e event
		if decodeEvent(line, &e) && e.text("event") == "reply" {
			replies++
		} else if strings.HasPrefix(line, "$reply/") && strings.Contains(line, "/*") {
			ways++
		}
	}
	if replies != 2 || ways != 1 {
		t.Errorf("got %d replies and %d return routes, want 2 and 1", replies, ways)
	}
}

// The manual's relay example gets its response.
func TestManualRelay(t *testing.T) {
	s := newStage(t)
	s.addExample("thuum", "node_modules", filepath.Join(clients, "..", "relay", "node_modules"))
	s.follow(strings.Join(scripts(t, "relay.md", "## Serve a topic and call it"), ""))
}

// The README's commands run as they are written.
func TestTheCommandsOfTheReadme(t *testing.T) {
	t.Parallel()
	blocks := scripts(t, "../README.md", "## Six verbs")
	script := "export FINGERPOST_LISTEN=$ROUTECTL_URL FINGERPOST_HTTP=off\n"
	for line := range strings.Lines(blocks[0]) { // Each has a terminal of its own.
		command, _, _ := strings.Cut(line, "#")
		script += strings.TrimSpace(command) + " &\nsleep 1\n"
	}
	s := newStage(t)
	s.follow(script + strings.Join(blocks[1:], ""))
	var printed []string
	jobs, _ := filepath.Glob(filepath.Join(s.dir, "job.*"))
	for _, job := range jobs {
		out, _ := os.ReadFile(job)
		messages, _, _ := strings.Cut(string(out), "routectl: ") // The router may have been stopped first.
		printed = append(printed, messages)
	}
	for _, want := range []string{"attached to blue\none\nthree\n", "attached to green\none\ntwo\nthree\n"} {
		if !slices.Contains(printed, want) {
			t.Errorf("no receiver has printed %q", want)
		}
	}
}

func TestTheSecondRouterOfTheReadme(t *testing.T) {
	t.Parallel()
	blocks := scripts(t, "../README.md", "## A second router")
	script := "router --listen $ROUTECTL_URL --http off &\nsleep 1\nroutectl add COLOSSUS route:blue\nroutectl add COLOSSUS route:green\n"
	for line := range strings.Lines(blocks[0]) {
		script += strings.TrimSpace(line) + " &\nsleep 1\n"
	}
	if out := newStage(t).follow(script + blocks[1]); !strings.Contains(out, "attached to red\nfive\n") {
		t.Errorf("the receiver at the second router has not printed the message:\n%s", out)
	}
}

func TestGettingStartedShowsItsTableFiles(t *testing.T) {
	for _, m := range regexp.MustCompile("(?s)```yaml\n# (tables/\\S+)\n(.*?)```").FindAllStringSubmatch(readManual(t, "getting-started.md"), -1) {
		if !strings.Contains(readManual(t, "../"+m[1]), m[2]) {
			t.Errorf("%s does not have these lines:\n%s", m[1], m[2])
		}
	}
}

func TestManualEditByAMessage(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", rows("COLOSSUS", "null"))
	source := strings.ReplaceAll(block(t, "verbs.md", "## Edit the table by a message", "python"), "5672", portOf(r.addr))
	if got := start(t, "edit.py", pythonProgram, "-c", source).line(); got != "200 2" {
		t.Errorf("the client has printed %q", got)
	}
	if table := r.ctl(t, "save", "-"); !strings.Contains(table, "amqp://127.0.0.1:7001") || strings.Contains(table, "null") {
		t.Errorf("the table is:\n%s", table)
	}
}
