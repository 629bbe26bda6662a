//go:build heavy

package interop

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// relayCtl runs routectl's verbs of the relay with the token in the environment.
func (r *relayRouter) relayCtl(t *testing.T, stdin string, args ...string) (stdout, stderr string, status int) {
	t.Helper()
	cmd := exec.CommandContext(within(t), routectlProgram, append([]string{"--url", r.web, "relay", "--domain", "acme"}, args...)...)
	cmd.Env = append(os.Environ(), "ROUTECTL_RELAY_TOKEN="+relayToken(t, "full"))
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errs
	cmd.Run()
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func TestRoutectlRelay(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	r.serveBy(t, "cat", "cat")
	r.serveBy(t, "sum", "sha256sum")
	r.serveBy(t, "head", "sh", "-c", `cat; printf '%s %s' "$RELAY_TOPIC" "$RELAY_HEAD"`)
	r.serveBy(t, "bad", "sh", "-c", "exit 7")
	r.serveBy(t, "half", "sh", "-c", "echo some; exit 7")
	r.serveBy(t, "date", "echo", "does not read")

	binary := make([]byte, 2<<20)
	rand.NewChaCha8([32]byte{1}).Read(binary)
	text := strings.Repeat("grüße, 世界\n", 20_000)
	file := filepath.Join(t.TempDir(), "binary")
	if err := os.WriteFile(file, binary, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, stdin string
		args        []string
		want        string
		status      int
		says        string
	}{
		{"text", text, []string{"request", "cat"}, text, 0, ""},
		{"bytes", "", []string{"request", "cat", file}, string(binary), 0, ""},
		{"a digest of a file", "", []string{"request", "sum", file}, fmt.Sprintf("%x  -\n", sha256.Sum256(binary)), 0, ""},
		{"a head", "body", []string{"request", "head", "--head", `{"a": [1,` + "\n" + `2]}`}, `{"a":[1,2]}` + "\nbody" + `head {"a":[1,2]}`, 0, ""},
		{"a head alone", "", []string{"request", "head", "--no-body", "--head", `"x"`}, "\"x\"\nhead \"x\"", 0, ""},
		{"a command that does not read", text, []string{"request", "date"}, "does not read\n", 0, ""},
		{"a command that fails", "", []string{"request", "bad"}, "", 1, "routectl: bad: failed: exit status 7\n"},
		{"a command that fails half way", "", []string{"request", "half"}, "some\n", 1, "routectl: half: failed: exit status 7\n"},
		{"nobody serves", "", []string{"request", "nobody"}, "", 1, "unavailable"},
		{"a wrong token", "", []string{"request", "cat", "--token", "wrong"}, "", 1, "forbidden"},
		{"an unknown domain", "", []string{"request", "cat", "--domain", "nope"}, "", 1, "404: no such domain"},
		{"another domain", "", []string{"request", "cat", "--domain", "other"}, "", 1, "forbidden"},
		{"no router", "", []string{"request", "cat", "--url", "ws://127.0.0.1:1"}, "", 3, "--url says where"},
	} {
		stdout, stderr, status := r.relayCtl(t, c.stdin, c.args...)
		if stdout != c.want {
			t.Errorf("%s: the output is %d bytes, %.100q, want %d bytes, %.100q", c.name, len(stdout), stdout, len(c.want), c.want)
		}
		if status != c.status || !strings.Contains(stderr, c.says) {
			t.Errorf("%s: got status %d and %q, want %d and %q", c.name, status, stderr, c.status, c.says)
		}
		if c.status != 0 && strings.Count(stderr, "\n") != 1 {
			t.Errorf("%s: the failure says %q, want one line", c.name, stderr)
		}
	}
}
