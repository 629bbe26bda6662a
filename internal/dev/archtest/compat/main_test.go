package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/ctl"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/leaks"
)

// release is the version of a release, which names its folders in testdata/compat.
type release string

const (
	v0_1_0  release = "0.1.0"
	v0_1_1  release = "0.1.1"
	v0_2_0  release = "0.2.0"
	v0_3_0  release = "0.3.0"
	v0_4_0  release = "0.4.0"
	v0_5_0  release = "0.5.0"
	v0_7_0  release = "0.7.0"
	v0_11_0 release = "0.11.0"
	v0_12_0 release = "0.12.0"
	v0_13_0 release = "0.13.0"
)

// lastRelease is the release whose commands, keys, HTTP routes and metrics are recorded.
const lastRelease = v0_13_0

// stored returns the path of something that the release stored.
func (r release) stored(name string) string {
	return filepath.Join("../../../../testdata/compat", "release-"+string(r), name)
}

// surface returns the path of a list of names that the release offered.
func (r release) surface(name string) string {
	return filepath.Join("../../../../testdata/compat", "surface-"+string(r), name)
}

func TestMain(m *testing.M) { leaks.Main(m) }

// copyStored returns a private copy of the stored data, which a router may write to.
func (r release) copyStored(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(r.stored("."))))
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chmod(path, 0o700)
	}))
	// The configuration has users, and Rembus and HTTP clients without a login. Upgrading gives these steps for that.
	file := filepath.Join(dir, "router.yaml")
	config, err := os.ReadFile(file)
	must(t, err)
	config = bytes.Replace(config, []byte("\nhttp: {"), []byte("\nhttp: {sasl: [ANONYMOUS, SCRAM-SHA-256, PLAIN], "), 1)
	must(t, os.WriteFile(file, bytes.Replace(config, []byte("\nmesh:\n"), []byte("\nmesh:\n  authenticated: false\n"), 1), 0o600))
	return dir
}

// router is a router running in this process.
type router struct {
	t    *testing.T
	urls map[string]string // maps a scheme to the URL of its listener
}

// startRouter runs a router with the configuration in dir until the test ends.
func startRouter(t *testing.T, dir string) *router {
	t.Helper()
	var ready bytes.Buffer
	load := func() (app.Config, error) { return app.ReadConfig(filepath.Join(dir, "router.yaml")) }
	a, err := app.Start(load, slog.New(slog.NewTextHandler(t.Output(), nil)), &ready)
	must(t, err)
	t.Cleanup(a.Stop)
	r := &router{t: t, urls: map[string]string{}}
	for word := range strings.FieldsSeq(ready.String()) {
		if scheme, _, ok := strings.Cut(word, "://"); ok {
			r.urls[scheme] = word
		}
	}
	return r
}

// startConfigured writes a configuration to dir, and runs a router with it.
func startConfigured(t *testing.T, dir, config string) *router {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, "router.yaml"), []byte(config), 0o600))
	return startRouter(t, dir)
}

// query runs routectl against the router and returns what it printed as JSON.
func (r *router) query(args ...string) any {
	r.t.Helper()
	return query(r.t, append(args, "--url", r.urls["amqp"])...)
}

// statusAs runs routectl with a login, and returns its exit status.
func (r *router) statusAs(user, password string, args ...string) int {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), "password")
	must(r.t, os.WriteFile(file, []byte(password), 0o600))
	status, _, _ := routectl(r.t, append(args, "--url", r.urls["amqp"], "--user", user, "--password-file", file)...)
	return status
}

func query(t *testing.T, args ...string) (v any) {
	t.Helper()
	status, stdout, stderr := routectl(t, append(args, "-o", "json")...)
	if status != 0 {
		t.Fatalf("routectl %s: status %d: %s", strings.Join(args, " "), status, stderr)
	}
	must(t, json.Unmarshal([]byte(stdout), &v))
	return v
}

func routectl(t *testing.T, args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	env := ctl.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" }}
	status = ctl.Run(t.Context(), args, env)
	return status, out.String(), errs.String()
}

// expect compares got with a file of expected/. Objects in got may have additional keys.
func (r release) expect(t *testing.T, name string, got any) {
	t.Helper()
	var want, plain any
	text, err := os.ReadFile(r.stored("expected/" + name))
	must(t, err)
	must(t, json.Unmarshal(text, &want))
	text, err = json.Marshal(got)
	must(t, err)
	must(t, json.Unmarshal(text, &plain))
	for _, d := range differences(name, want, plain) {
		t.Error(d)
	}
}

// differences lists what got has dropped or changed, compared with want. Both are decoded JSON.
func differences(path string, want, got any) (all []string) {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for key, w := range want {
				if g, ok := got[key]; ok {
					all = append(all, differences(path+"."+key, w, g)...)
				} else {
					all = append(all, path+"."+key+" is missing")
				}
			}
			return all
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			for i := range want {
				all = append(all, differences(fmt.Sprintf("%s[%d]", path, i), want[i], got[i])...)
			}
			return all
		}
	default:
		if want == got {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, want %v", path, got, want)}
}

func TestOnlyAddedKeysAreNoDifference(t *testing.T) {
	want := []any{map[string]any{"a": 1.0, "b": nil}}
	for text, n := range map[string]int{
		`[{"a": 1, "b": null, "c": 2}]`: 0,
		`[{"a": 1}]`:                    1,
		`[{"a": "1", "b": []}]`:         2,
		`[{"a": 1, "b": null}, {}]`:     1,
	} {
		var got any
		must(t, json.Unmarshal([]byte(text), &got))
		if d := differences("", want, got); len(d) != n {
			t.Errorf("%s: got %q, want %d differences", text, d, n)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
