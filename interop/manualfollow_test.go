package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// statedOutput matches a command whose comment is an outcome, or "prints" and a part of the output.
var statedOutput = regexp.MustCompile(`^(\S.*?) +# (?:prints (.+)|(accepted|released|modified|rejected [a-z:-]+)(?:,.*)?)\n$`)

// follow plays a script of the manual, and then ends its background programs. A command whose comment states its output
// must print that. Every other command must succeed.
func (s *stage) follow(script string) string {
	s.t.Helper()
	checked := "trap 'echo \"$BASH_COMMAND\" >>failed' ERR\n"
	type step struct{ command, want string }
	var steps []step
	for line := range strings.Lines(script) {
		if m := statedOutput.FindStringSubmatch(line); m != nil {
			line = fmt.Sprintf("%s >step.%d 2>&1 || true\n", m[1], len(steps))
			steps = append(steps, step{m[1], s.elsewhere(m[2] + m[3])})
		}
		checked += line
	}
	// A script may end its own jobs. A second SIGTERM can interrupt or hang a client's shutdown.
	const endJobs = "kill $(jobs -p)"
	checked += "trap - ERR\n"
	if !strings.HasSuffix(strings.TrimSpace(script), endJobs) {
		checked += endJobs + " 2>/dev/null\n"
	}
	out := s.play(checked)
	if failed, err := os.ReadFile(filepath.Join(s.dir, "failed")); err == nil {
		s.t.Errorf("these commands have failed:\n%s", failed)
	}
	for i, step := range steps {
		got, _ := os.ReadFile(filepath.Join(s.dir, fmt.Sprintf("step.%d", i)))
		if !strings.Contains(string(got), step.want) {
			s.t.Errorf("%s\nprints %q; the manual says %q", step.command, got, step.want)
		}
	}
	return out
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// shellBlocks returns the sh blocks of a page in docs/, up to a heading if one is given.
func shellBlocks(t *testing.T, page, until string) (blocks []string) {
	t.Helper()
	text := readManual(t, page)
	if until != "" {
		text, _, _ = strings.Cut(text, "\n"+until+"\n")
	}
	for _, m := range shellBlock.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no sh block", page)
	}
	return blocks
}
