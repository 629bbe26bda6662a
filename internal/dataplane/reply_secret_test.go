package dataplane_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	secretFile = "value.reply-secret"

	// These belong to the stored sample: its directory, its node, and the key that it shows to one hub.
	sampleState = "../../testdata/compat/reply-secret-v1"
	sampleNode  = "0123456789abcdef"
	sampleHub   = "fedcba9876543210"
	sampleKey   = "5cd2e3a34116660004ca94d7f850a4d4d33b7e92def3447d739fe8a6cd2ba5bf"
)

// copyOfState returns a copy of a state directory.
func copyOfState(t *testing.T, from string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// startInState runs a node with a state directory.
func startInState(t *testing.T, dir string, o dataplane.Options, rows ...string) *router {
	t.Helper()
	table, err := routetable.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { table.Close() })
	return startAtTable(t, table, o, rows...)
}

// keyAtStart starts and stops a node in a directory. It returns the key that it has for sampleHub, and its log.
func keyAtStart(t *testing.T, dir, id string) (key, log string) {
	t.Helper()
	var logged bytes.Buffer
	handler := slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn})
	r := startInState(t, dir, dataplane.Options{ID: id, Log: slog.New(handler)})
	r.node.Stop(within(t))
	r.table.Close()
	return r.node.ReplyKey(sampleHub), logged.String()
}

func TestAReplySecretOfVersion1IsRead(t *testing.T) {
	if key, log := keyAtStart(t, copyOfState(t, sampleState), sampleNode); key != sampleKey || log != "" {
		t.Errorf("got the key %s and the log %q", key, log)
	}
}

func TestANodeReplacesAReplySecretThatIsNotItsOwn(t *testing.T) {
	data, err := os.ReadFile(filepath.Join(sampleState, secretFile))
	if err != nil {
		t.Fatal(err)
	}
	sample := string(data)
	head, secret, _ := strings.Cut(sample, `"secret":"`)
	for name, c := range map[string]struct {
		id, record string
		warns      bool
	}{
		"the directory has none": {sampleNode, "", false},
		"the id is new":          {dataplane.NewID(), sample, false},
		"it is cut short":        {sampleNode, sample[:len(sample)-10], true},
		"it is zeroed":           {sampleNode, strings.Repeat("\x00", len(sample)), true},
		"its secret is empty":    {sampleNode, head + `"secret":""}`, true},
		"its version is unknown": {sampleNode, strings.Replace(sample, `"version":1`, `"version":2`, 1), true},
	} {
		t.Run(name, func(t *testing.T) {
			keys := map[string]bool{sampleKey: true}
			for range 2 { // Equal directories must not give equal keys.
				dir := t.TempDir()
				file := filepath.Join(dir, secretFile)
				if c.record != "" {
					if err := os.WriteFile(file, []byte(c.record), 0o644); err != nil {
						t.Fatal(err)
					}
				}
				key, log := keyAtStart(t, dir, c.id)
				if keys[key] || strings.Contains(log, "level=WARN") != c.warns || strings.Contains(log, secret[:8]) {
					t.Errorf("got the key %s and the log %q", key, log)
				}
				keys[key] = true
				if next, log := keyAtStart(t, dir, c.id); next != key || log != "" {
					t.Errorf("the next start has the key %s in place of %s, and the log %q", next, key, log)
				}
				if info, err := os.Stat(file); err != nil || (runtime.GOOS != "windows" && info.Mode() != 0o600) {
					t.Errorf("the file is %v, with the error %v", info, err)
				}
			}
		})
	}
}

func TestANodeRunsIfItCannotStoreItsReplySecret(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, secretFile, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	first, log := keyAtStart(t, dir, sampleNode)
	if second, _ := keyAtStart(t, dir, sampleNode); first == second || !strings.Contains(log, "failed to store") {
		t.Errorf("got the keys %s and %s, and the log %q", first, second, log)
	}
}

func TestNodesWithoutStateDoNotShareAKey(t *testing.T) {
	o := dataplane.Options{ID: sampleNode}
	if key := start(t, o).node.ReplyKey(sampleHub); key == start(t, o).node.ReplyKey(sampleHub) {
		t.Errorf("both have the key %s", key)
	}
}
