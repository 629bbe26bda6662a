package interop

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// typeInto gives keys to a shell that runs in an empty directory, and returns its standard output.
// The test fails if a file appears there: names with a command in them create the file "marker".
func typeInto(t *testing.T, url, keys string, shell ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	// Without a session of its own, an interactive shell would take the terminal of the tests.
	cmd := exec.CommandContext(ctx, "setsid", append([]string{"--wait"}, shell...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(routectlProgram)+":"+os.Getenv("PATH"),
		"ROUTECTL_URL="+url, "HOME="+t.TempDir(), "TERM=dumb", "INPUTRC="+os.DevNull)
	cmd.Stdin = strings.NewReader(keys)
	var errs tail
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if files, _ := os.ReadDir(cmd.Dir); len(files) > 0 {
		t.Errorf("%s has run a command from a name, which has created %v\n%s", shell[0], files, errs.String())
	}
	if err != nil {
		t.Fatalf("%s: %v (make parts installs the shells)\n%s%s", shell[0], err, out, errs.String())
	}
	return string(out)
}

var (
	interactiveBash = []string{"bash", "--norc", "-i"}
	interactiveZsh  = []string{"zsh", "-f", "-i"}
)

// Bash inserts the common prefix of several matches unescaped, and evaluates the line at the next Tab.
func TestTabInBashRunsNoCommandFromAName(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", rows("eu/*", "null", "orders", "null"))
	for _, prefix := range []string{"jobs$(touch marker)", "kegs`touch marker`", "logs;touch marker;", "daily report "} {
		for _, name := range []string{prefix + "1", prefix + "2"} {
			start(t, "receiver", routectlProgram, "--url", r.url(), "recv", name)
		}
	}
	eventually(t, "the receivers are attached", func() bool {
		out := r.ctl(t, "list")
		return strings.Count(out, "marker") == 6 && strings.Count(out, "daily report") == 2
	})
	keys := "source /usr/share/bash-completion/bash_completion; source <(routectl completion bash)\n"
	for _, typed := range []string{"explain j", "explain k", "explain l", "explain d", "list j", "explain o", "list e"} {
		keys += "routectl " + typed + "\t\t\x01printf '[%s]' \n" // Ctrl-A goes to the start of the line.
	}
	want := "[routectl][explain][j][routectl][explain][k][routectl][explain][l][routectl][explain][d][routectl][list][j]" +
		"[routectl][explain][orders][routectl][list][eu/*]"
	// Tab gives up on a router that is slow, as it may be on a busy machine.
	eventually(t, "Tab completes the harmless words", func() bool {
		got := typeInto(t, r.url(), keys, interactiveBash...)
		t.Logf("the lines were %s", got)
		return got == want || t.Failed()
	})
}

// An operator pastes a suggested command, whose quotes are right, and presses Tab to add a flag.
func TestTabInFishLeavesEarlierWordsQuoted(t *testing.T) {
	t.Parallel()
	const keys = `routectl completion fish | source
complete --do-complete "routectl explain 'jobs(touch marker)' --outp"`
	if got := typeInto(t, "", keys, "fish", "--no-config"); !strings.HasPrefix(got, "--output") {
		t.Errorf("fish offers %q, want --output", got)
	}
}

func TestTheHistorysCommandsCanBePasted(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", "")
	const name = "jobs`touch marker`'s"
	commands := [][]string{
		{"add", "eu/*", "route:out/$1", "--note", "$(touch marker) !!"},
		{"add", name, "route:a"},
		{"split", name, "route:a=1", "route:b>marker=2"},
		{"source", "add", "in", "amqp://127.0.0.1:1/in", "--to", name},
	}
	for _, command := range commands {
		r.ctl(t, command...)
		var history []struct{ Command string }
		if err := json.Unmarshal([]byte(r.ctl(t, "history", "--limit", "1", "-o", "json")), &history); err != nil {
			t.Fatal(err)
		}
		for _, shell := range [][]string{interactiveBash, interactiveZsh, {"fish", "--no-config"}} {
			out := typeInto(t, "", `printf '%s\n' `+history[0].Command+"\n", shell...)
			if got := strings.Split(strings.TrimSpace(out), "\n"); !slices.Equal(got, command) {
				t.Errorf("%s reads %s as %q", shell[0], history[0].Command, got)
			}
		}
	}
}

// An interactive zsh takes a comment for arguments, and refuses a wildcard that matches no file.
func TestZshReadsTheReadmesCommandsAsBashDoes(t *testing.T) {
	t.Parallel()
	commands := ""
	for _, m := range shellBlock.FindAllStringSubmatch(readManual(t, "../README.md"), -1) {
		commands += m[1]
	}
	keys := ""
	for line := range strings.Lines(commands) { // Each program only prints its arguments.
		keys += "printf '[%s]' " + line + "echo\n"
	}
	want := typeInto(t, "", keys, interactiveBash...)
	if got := typeInto(t, "", keys, interactiveZsh...); got != want || !strings.Contains(got, "[--example]") {
		t.Errorf("zsh reads\n%s\nand bash reads\n%s", got, want)
	}
}

// The log escapes a backslash, and a shell would then read what follows an apostrophe unquoted.
func TestACommandInTheLogCanBePasted(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", "")
	start(t, "receiver", routectlProgram, "--url", r.url(), "recv", "a'$(touch marker)'.#")
	remedy := regexp.MustCompile(`remedy="(.*)" from=`)
	eventually(t, "the router warns of the wildcard", func() bool { return remedy.MatchString(r.log.String()) })
	command := remedy.FindStringSubmatch(r.log.String())[1]
	if got := typeInto(t, "", "echo "+command+"\n", interactiveBash...); !strings.HasPrefix(got, "routectl add ") {
		t.Errorf("bash reads %s as %q", command, got)
	}
}
