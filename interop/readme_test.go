package interop

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/testutil/ports"
)

// outcomeAtStart matches an outcome as "routectl send" prints it, and as the manual quotes it.
var outcomeAtStart = regexp.MustCompile(`^(accepted|released|modified|rejected [a-z:-]*[a-z])($|[:,])`)

// outcomeOf gives the outcome that a line begins with, "" for none.
func outcomeOf(line string) string {
	if m := outcomeAtStart.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
		return m[1]
	}
	return ""
}

// block returns the first code block of one kind under a heading of a page in docs/.
func block(t *testing.T, page, heading, fence string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "\n"+heading+"\n")
	after, _, _ = strings.Cut(after, "\n## ")
	_, after, _ = strings.Cut(after, "```"+fence+"\n")
	inside, _, found := strings.Cut(after, "```")
	if !found {
		t.Fatalf("%s has no %s block under %q", page, fence, heading)
	}
	return inside
}

// stage is a directory where a script of the manual runs as in the repository, but on free ports.
type stage struct {
	t    *testing.T
	dir  string
	free map[string]string // free ports, by the port that the manual names
}

func newStage(t *testing.T) *stage {
	t.Helper()
	s := &stage{t: t, dir: t.TempDir(), free: map[string]string{}}
	if err := os.Mkdir(filepath.Join(s.dir, "tables"), 0o700); err != nil {
		t.Fatal(err)
	}
	tables, err := filepath.Glob(filepath.Join("..", "tables", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range tables {
		table, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(s.dir, "tables", filepath.Base(name)), []byte(s.elsewhere(string(table))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Dir(routerProgram), filepath.Join(s.dir, "bin")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Dir(clients), filepath.Join(s.dir, "testdata")); err != nil {
		t.Fatal(err)
	}
	return s
}

var port = regexp.MustCompile(`(127\.0\.0\.1:|--port )(\d+)`)

// elsewhere puts free ports in the place of those of a text, the same for the same.
func (s *stage) elsewhere(text string) string {
	return port.ReplaceAllStringFunc(text, func(match string) string {
		parts := port.FindStringSubmatch(match)
		if s.free[parts[2]] == "" {
			_, s.free[parts[2]], _ = net.SplitHostPort(ports.Reserve(s.t))
		}
		return parts[1] + s.free[parts[2]]
	})
}

// play runs a script to its end and gives its standard output. All of it is shown where the test fails.
func (s *stage) play(script string) string {
	s.t.Helper()
	var lines []string
	for line := range strings.Lines(script) {
		if strings.HasPrefix(line, "make ") || strings.Contains(line, "npm ci") {
			continue // done already, with the race detector
		}
		lines = append(lines, line)
	}
	script = s.elsewhere(strings.Join(lines, "") + "\nwait\n")

	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = s.dir
	cmd.WaitDelay = patience
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that what it starts can be ended with it
	var out, errs tail
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-ended:
	case <-time.After(2 * patience):
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-ended
		s.t.Errorf("the script has not ended in %v", 2*patience)
	}
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Logf("standard output:\n%s\nstandard error:\n%s\nscript:\n%s", out.String(), errs.String(), script)
		}
	})
	return out.String()
}

// The example with two routers runs as it is written, and its sends have the stated outcomes.
func TestManualTwoRouters(t *testing.T) {
	script := block(t, "getting-started.md", "## Route through two routers", "sh")
	var want []string
	for line := range strings.Lines(script) {
		if _, comment, ok := strings.Cut(line, "# "); ok && strings.Contains(line, "routectl ") && strings.Contains(line, " send ") {
			want = append(want, outcomeOf(comment))
		}
	}
	out := newStage(t).play(script)
	var got []string
	arrived := map[string]int{}
	for line := range strings.Lines(out) {
		var e event
		if o := outcomeOf(line); o != "" {
			got = append(got, o)
		} else if decodeEvent(line, &e) && e.text("event") == "message" {
			arrived[e.text("to")]++
		}
	}
	if len(want) < 3 || !slices.Equal(got, want) {
		t.Errorf("outcomes: got %q, the manual says %q", got, want)
	}
	if receivers := strings.Count(script, "/serve."); arrived["COLOSSUS"] != receivers {
		t.Errorf("COLOSSUS arrived %d times, want %d", arrived["COLOSSUS"], receivers)
	}
}

// The example with a state directory prints what the manual shows.
func TestManualStateDirectory(t *testing.T) {
	const page, heading = "state.md", "## Survive a crash"
	want := block(t, page, heading, "text")
	s := newStage(t)
	t.Setenv("TMPDIR", s.dir) // of mktemp
	got := s.play(block(t, page, heading, "sh"))
	if got, want := sameEachTime(got), sameEachTime(want); got != want {
		t.Errorf("got\n%s\nthe manual says\n%s", got, want)
	}
}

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

// The manual's event is answered over AMQP, and its subscription is listed as a route.
func TestManualEvents(t *testing.T) {
	out := newStage(t).play(block(t, "events.md", "## Answer an event", "sh"))
	for _, want := range []string{"accepted", `{"by": "Mail"}`, "event-conn:Mail", "replay:ring", `{"data":{"statuses":[{"name":"Mail"`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s", want)
		}
	}
}

// The manual's relay example gets its responses from JavaScript, from routectl and over AMQP.
func TestManualRelay(t *testing.T) {
	relayFiles(t)
	script := block(t, "relay.md", "## Serve a topic and call it", "sh")
	got := newStage(t).play("export ROUTECTL_RELAY_URL=ws://127.0.0.1:8080 # the default\n" + script)
	want := []string{
		`{"op":"head:ok","topic":"echo","id":"r1","ref":"1"}`, `{"op":"head","topic":"echo","id":"r1","data":{"echoed":{"hello":"world"}},"done":true}`,
		"serving echo: active", "HELLO", "1 added (revision 2)", `"\"BY AMQP\"\n"`, "accepted",
	}
	lines := slices.DeleteFunc(strings.Split(got, "\n"), func(line string) bool { return line == "" || strings.HasPrefix(line, "ready ") })
	slices.Sort(want[:2]) // a response may overtake the :ok of its request
	slices.Sort(lines[:min(len(lines), 2)])
	slices.Sort(lines[max(len(lines)-2, 0):]) // answer and outcome come in any order
	if !slices.Equal(lines, want) {
		t.Errorf("got %q, want %q", lines, want)
	}
}

// sameEachTime leaves out what differs from run to run: times, ports, and the width of columns that have them.
func sameEachTime(text string) string {
	text = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ`).ReplaceAllString(text, "TIME")
	text = port.ReplaceAllString(text, "${1}PORT")
	return regexp.MustCompile(` +`).ReplaceAllString(text, " ")
}

// The manual's table edits run in order. Each exits with 0, except a diff that finds changes.
func TestManualTableEdits(t *testing.T) {
	verbs := block(t, "getting-started.md", "## Change the table while messages flow", "sh")
	script := "shopt -s expand_aliases\nexport ROUTECTL_URL=amqp://127.0.0.1:5672\nbin/router --listen $ROUTECTL_URL --table tables/default.yaml | tee ready &\n" +
		"until grep -q ready ready; do sleep 0.1; done\n"
	want := 0
	for line := range strings.Lines(verbs) {
		if strings.HasPrefix(line, "routectl watch") || strings.Contains(line, "| jq") {
			continue // watch never exits, and make parts does not install jq
		}
		script += strings.TrimSuffix(line, "\n") + "\n"
		if strings.HasPrefix(line, "routectl ") {
			script += "echo status $?\n"
			want++
		}
	}
	out := newStage(t).play(script + "kill $(jobs -p)\n")
	if got := strings.Count(out, "status 0\n"); want < 10 || got != want-1 || strings.Count(out, "status 1\n") != 1 {
		t.Errorf("%d of %d verbs ended with 0", got, want)
	}
	for _, want := range []string{"1 added, 5 removed (revision 6)", "2 added (revision 7)"} {
		if !strings.Contains(out, want+"\n") {
			t.Errorf("no %q", want)
		}
	}
}

// The README links to every page of the manual.
func TestTheReadmeListsEveryPage(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(filepath.Join("..", "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("found %d pages: %v", len(pages), err)
	}
	_, table, _ := strings.Cut(string(text), "\n## Documentation\n")
	for _, page := range pages {
		if link := "(docs/" + filepath.Base(page) + ")"; !strings.Contains(table, link) {
			t.Errorf("the README's table of pages has no link %s", link)
		}
	}
}
