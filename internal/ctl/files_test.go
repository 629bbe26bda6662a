package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
)

// fakeFiles are the table files of a router.
type fakeFiles []admin.Entity

func (fakeFiles) Type() string           { return "file" }
func (fakeFiles) Attributes() []string   { return []string{"path", "rows", "loaded", "error", "hash"} }
func (f fakeFiles) List() []admin.Entity { return f }

func TestListWarnsOfFilesThatAreNotInForce(t *testing.T) {
	d := newCoreCaller(t, access.RoleViewer)
	if _, err := d.core.Table().Add("A", "amqp://h"); err != nil {
		t.Fatal(err)
	}
	d.core.Register(fakeFiles{
		{"name": "good.yaml", "error": "", "loaded": "2020-01-02T03:04:05Z"},
		{"name": "a.yaml", "error": "tables/a.yaml: line 3, column 5: unknown key\n\"x\"", "loaded": "2020-01-02T03:04:05Z"},
		{"name": "b.yaml", "error": "tables/b.yaml: the file no longer exists", "loaded": ""},
	})
	for _, form := range []string{"table", "json"} {
		var out, errs bytes.Buffer
		r := &run{
			env:        Env{Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" }},
			management: d,
		}
		if status := r.run(context.Background(), []string{"list", "-o", form}); status != 0 {
			t.Fatalf("exit status %d: %s", status, &errs)
		}
		at := time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC).Local().Format(time.DateTime)
		want := "warning: tables/a.yaml: line 3, column 5: unknown key; \"x\" (the routes of " + at + " are in use)\n" +
			"warning: tables/b.yaml: the file no longer exists (the previous routes are in use)\n"
		if errs.String() != want {
			t.Errorf("got %q, want %q", &errs, want)
		}
		var rows []map[string]any
		if form == "json" && (json.Unmarshal(out.Bytes(), &rows) != nil || len(rows) != 1) {
			t.Errorf("got %s", &out)
		}
	}
}

func TestSinceWhenRoutesAreInForce(t *testing.T) {
	now := time.Date(2024, 5, 6, 12, 30, 0, 0, time.UTC)
	for _, c := range []struct{ loaded, want string }{
		{"2024-05-06T12:03:04Z", "the routes of 12:03:04 are in use"},
		{"2024-05-05T12:03:04Z", "the routes of 2024-05-05 12:03:04 are in use"},
		{"", "the previous routes are in use"},
	} {
		if got := inForce(c.loaded, now); got != c.want {
			t.Errorf("%q: got %s, want %s", c.loaded, got, c.want)
		}
	}
}

func TestStoreWarnsWhenAWatchedFileGetsTheRoutesOfOthers(t *testing.T) {
	dir := t.TempDir()
	own := filepath.Join(dir, "own.routes")
	copied := filepath.Join(dir, "copy.routes")
	for name, c := range map[string]struct {
		files  fakeFiles
		target string
		warns  bool
	}{
		"the only watched file":      {fakeFiles{{"path": own}}, own, false},
		"one of two":                 {fakeFiles{{"path": own}, {"path": "other.routes"}}, own, true},
		"a file that is not watched": {fakeFiles{{"path": own}, {"path": "other.routes"}}, copied, false},
	} {
		if err := os.WriteFile(c.target, []byte("a --> null\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		router := newCoreCaller(t, access.RoleOperator)
		router.core.Register(c.files)
		got := runOn(router, "", "store", c.target)
		if strings.Contains(got, "other watched files") != c.warns || !strings.Contains(got, "stored 0 routes") {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
