package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const releaseParts = "docs lint vet-platforms test smoke test-packages test-kubernetes sim compare interop fuzz"

// standInMakefile has parts that only note their names, and installs nothing. The ignored files in bin steer it.
const standInMakefile = `include deploy/packaging/packages.mk
` + releaseParts + `:
	@echo $@ | tee -a bin/ran
	@if [ -e bin/$@.sh ]; then sh bin/$@.sh; fi
package-tools monitoring:
	@true
`

// standInRepository makes a repository from the real script, the real target, and the stand-in parts.
// Its program id prints the file bin/uid.
const standInRepository = `
	mkdir -p bin deploy/packaging
	cp "$ROOT"/deploy/packaging/{packages.mk,release-check.sh} deploy/packaging
	printf '%s' "$STAND_INS" >Makefile
	printf '#!/bin/sh\ncat bin/uid\n' >bin/id
	chmod +x bin/id
	echo 0 >bin/uid
	echo /bin/ >.gitignore
	git init -q
	git add .
	git commit -qm first`

func TestReleaseCheck(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	shell := func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
		cmd.Dir = dir
		cmd.Env = []string{
			"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "HOME=" + dir + "/bin", "ROOT=" + root, "STAND_INS=" + standInMakefile,
			"GIT_AUTHOR_NAME=n", "GIT_COMMITTER_NAME=n", "EMAIL=n@example.com",
		}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := shell(standInRepository); err != nil {
		t.Fatal(err, out)
	}

	for _, step := range []struct {
		name, before, arguments string
		wantRun, wantOutput     string
		fails                   bool
	}{
		{"it goes on after a failure", "echo false >bin/lint.sh", "", releaseParts,
			`RESULT\ndocs +\d+:\d\d  passed\nlint +\d+:\d\d  FAILED: see bin/release-check/lint.log\n(.* passed\n){9}`, true},
		{"make's flag -i passes no part", "grep -qx lint bin/release-check/lint.log", "-i", "lint", `lint .* FAILED`, false},
		{"a dry run passes no part", "", "-n", "", `release-check.sh`, false},
		{"it resumes", "rm bin/lint.sh", "", "lint", `RESULT\ndocs .* passed earlier\nlint .* passed\n`, false},
		{"it skips what has passed", "", "", "", `RESULT\n(.* passed earlier\n){11}`, false},
		{"it refuses an unknown part", "", "PARTS='sim tset' SIM=1s", "", `no part "tset"`, true},
		{"a shorter run", "", "PARTS=sim SIM=1s", "sim", `RESULT\nsim .* passed\n$`, false},
		{"does not stand for a whole one", "", "PARTS=sim", "sim", `sim .* passed\n$`, false},
		{"a new file counts", "echo 1 >new", "PARTS=sim", "sim", `with uncommitted changes`, false},
		{"the same dirty tree is skipped", "git diff --cached --quiet", "PARTS=sim", "", `passed earlier`, false},
		{"a further edit counts", "echo 2 >new", "PARTS=sim", "sim", `passed\n$`, false},
		{"a commit counts", "git add new; git commit -qm second", "PARTS=sim", "sim", `At \w+:`, false},
		{"a part must not change the tree", "echo 'echo 3 >new' >bin/docs.sh", "PARTS=docs", "docs", `FAILED: the files changed`, true},
		{"without root", "echo 1000 >bin/uid", "PARTS='test-packages sim test-kubernetes'", "sim",
			`test-packages +-  not run: needs root\nsim .* passed\ntest-kubernetes +-  not run: needs root\n$`, false},
	} {
		if out, err := shell(step.before); err != nil {
			t.Fatal(step.name, err, out)
		}
		out, err := shell(": >bin/ran; make release-check " + step.arguments)
		if (err != nil) != step.fails || !regexp.MustCompile(step.wantOutput).MatchString(out) {
			t.Fatalf("%s: got %v, want %s in:\n%s", step.name, err, step.wantOutput, out)
		}
		ran, err := os.ReadFile(filepath.Join(dir, "bin/ran"))
		if got := strings.Join(strings.Fields(string(ran)), " "); err != nil || got != step.wantRun {
			t.Fatalf("%s: ran %q, want %q; %v", step.name, got, step.wantRun, err)
		}
	}
}
