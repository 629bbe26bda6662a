package app

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

// folder is a place in which routers start with their default state. In its texts, P1 to P3 stand for
// the URLs of three ports.
type folder struct {
	*tableDir
	addresses []string
}

func newFolder(t *testing.T) *folder {
	return &folder{newTableDir(t), []string{ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)}}
}

func (f *folder) expand(text string) string {
	for i, address := range f.addresses {
		text = strings.ReplaceAll(text, fmt.Sprint("P", i+1), "amqp://"+address)
	}
	return text
}

// stateOf returns the directory that is named after a port.
func (f *folder) stateOf(p int) string {
	_, port, _ := net.SplitHostPort(f.addresses[p-1])
	return f.path("fingerpost-state/" + port)
}

// running is a router in a folder.
type running struct {
	*App
	*testing.T
	stop func()
}

// run starts a router as cmd/router does. It first writes a configuration file, if it is given a text.
// listen is the flag --listen.
func (f *folder) run(file, text string, listen ...string) *running {
	f.Helper()
	if text != "" {
		f.write(file, f.expand(text))
	}
	a, err := Start(func() (c Config, err error) {
		if file != "" {
			c, err = ReadConfig(f.path(file))
		}
		for _, url := range listen {
			c.Listen([]string{f.expand(url)})
		}
		c.KeepStateByDefault(f.dir)
		return c, err
	}, slog.New(slog.NewTextHandler(f.log, nil)), io.Discard)
	if err != nil {
		f.Fatal(err)
	}
	r := &running{a, f.T, sync.OnceFunc(a.Stop)}
	f.Cleanup(r.stop)
	return r
}

func (r *running) tryAdd(pattern string) error {
	_, err := r.core.Do(admin.Caller{Role: access.RoleAdmin}, admin.Add{Route: routetable.Route{Pattern: pattern, Address: "null"}})
	return err
}

func (r *running) add(pattern string) *running {
	r.Helper()
	if err := r.tryAdd(pattern); err != nil {
		r.Fatal(err)
	}
	return r
}

// has checks which of the patterns A, B and C have routes.
func (r *running) has(want string) *running {
	r.Helper()
	got := ""
	for _, pattern := range []string{"A", "B", "C"} {
		if len(r.table.Lookup(pattern)) > 0 {
			got += pattern
		}
	}
	if got != want {
		r.Errorf("%s has the routes %q, want %q", r.config.State, got, want)
	}
	return r
}

// says checks that the only problem of the disk has a text, or that there is none.
func (r *running) says(want string) *running {
	r.Helper()
	got := r.hostProblems()
	if len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0].Text(), want) {
		r.Errorf("got the problems %+v, want %q", got, want)
	}
	return r
}

const (
	atP1      = "listeners: [{url: 'P1'}]"
	atP2      = "listeners: [{url: 'P2'}]"
	atP2AndP1 = "listeners: [{url: 'P2'}, {url: 'P1'}]"
)

func TestARouterFindsItsTableAgain(t *testing.T) {
	for name, story := range map[string]func(*folder){
		"after its file's port has changed": func(f *folder) {
			first := f.run("a.yaml", atP1).add("A")
			first.stop()
			second := f.run("a.yaml", atP2).has("A").says("")
			if second.node.ID() != first.node.ID() {
				f.Error("the node id has changed")
			}
			second.stop()
			f.run("a.yaml", atP2AndP1).has("A")
		},
		"and not the one that another router has left under its new port": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.run("", "", "P2").add("B").stop()
			f.run("a.yaml", atP2AndP1).has("A").stop()
			f.run("", "", "P2").has("B")
		},
		"after two files have swapped their ports": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.run("b.yaml", atP2).add("B").stop()
			f.run("a.yaml", atP2).has("A")
			f.run("b.yaml", atP1).has("B")
		},
		"while others use the port that it has left": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.run("a.yaml", atP2)
			f.run("b.yaml", atP1).has("").add("B").stop()
			f.run("b.yaml", "listeners: [{url: 'P3'}]").has("B")
			f.run("", "", "P1").has("").add("C").stop()
			f.run("", "", "P1").has("C")
		},
		"after its file was renamed": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.run("a.yaml", atP2).stop()
			os.Remove(f.path("a.yaml"))
			f.run("b.yaml", atP2).has("A")
		},
		"by a copy of its file, as each deployment may make": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.run("b.yaml", atP1).has("A").stop()
			f.run("b.yaml", atP2).has("").says("--state " + f.stateOf(1))
			f.run("a.yaml", "listeners: [{url: 'P3'}]").has("A")
		},
		"by a link to its file": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			os.Symlink("a.yaml", f.path("link.yaml"))
			f.write("a.yaml", f.expand(atP2))
			f.run("link.yaml", "").has("A")
		},
		"although a new file has started first at the port that it leaves": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.write("a.yaml", f.expand(atP2))
			f.run("b.yaml", atP1).has("")
			f.run("a.yaml", "").has("A")
		},
		"in a directory of 0.12.0, after a start at another port": func(f *folder) {
			const tables = "\ntables: [t.routes]"
			f.write("t.routes", "B --> null\n")
			f.run("old.yaml", atP1+tables+"\nstate: "+f.stateOf(1)).add("A").stop()
			for range 2 {
				f.run("a.yaml", atP2+tables).has("B").says("--state " + f.stateOf(1)).stop()
			}
			f.run("a.yaml", atP1+tables).has("AB").says("").stop()
			f.run("a.yaml", atP2+tables).has("AB").says("")
		},
		"by its port, with --listen": func(f *folder) {
			f.run("a.yaml", atP1).add("A").stop()
			f.run("a.yaml", "", "P2").has("").add("B")
			f.run("a.yaml", "", "P1").has("A").stop()
			f.run("a.yaml", "listeners: [{url: 'P3'}]").has("A")
		},
		"by its port, if a variable gives that": func(f *folder) {
			for _, want := range []string{"", "A"} {
				f.Setenv("AT", f.expand("P1"))
				one := f.run("a.yaml", "listeners: [{url: '${AT}'}]").has(want)
				f.Setenv("AT", f.expand("P2"))
				f.run("a.yaml", "").has("").stop()
				one.add(map[string]string{"": "A", "A": "B"}[want]).stop()
			}
		},
		"in a directory of 0.12.0": func(f *folder) {
			f.run("old.yaml", atP1+"\nstate: "+f.stateOf(1)).add("A").stop()
			f.run("a.yaml", atP1).has("A").stop()
			f.run("a.yaml", atP2).has("A")
		},
		"in a directory of 0.12.0, behind a new listener": func(f *folder) {
			f.run("old.yaml", atP1+"\nstate: "+f.stateOf(1)).add("A").stop()
			f.run("a.yaml", atP2AndP1).has("A")
		},
	} {
		t.Run(name, func(t *testing.T) { story(newFolder(t)) })
	}
}

func TestARouterThatStartsEmptyNamesTheUnusedTables(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.run("", "", "P3").stop() // It has stored nothing.
	f.write("t.routes", "C --> null\n")
	f.run("a.yaml", "listeners: [{url: 'P3'}]\ntables: [t.routes]").has("C").stop() // It has no edits.
	first := f.run("", "", "P1").says("").add("A")
	second := f.run("", "", "P2").says("")
	first.stop()
	flag := "--state " + f.stateOf(1)
	second.says(flag).stop()
	f.run("", "", "P2").says(flag).add("B").says("")
	if !f.log.Has(flag) {
		t.Errorf("the log lacks the flag:\n%s", f.log)
	}
}

// replySecret returns the secret that is stored in the router's state directory.
func (r *running) replySecret() string {
	r.Helper()
	var stored struct{ Secret string }
	text, err := os.ReadFile(filepath.Join(r.config.State, "value.reply-secret"))
	if err != nil || json.Unmarshal(text, &stored) != nil || stored.Secret == "" {
		r.Fatalf("read the secret: got %q and the error %v", text, err)
	}
	return stored.Secret
}

func TestACopyOfADefaultDirectoryGetsANewNodeID(t *testing.T) {
	t.Parallel()
	for more, isKept := range map[string]bool{"": false, "\ncluster: {name: east}": true, "\nstate: named": true} {
		f := newFolder(t)
		original := f.run("a.yaml", atP1+more)
		original.stop()
		second := newFolder(t)
		if err := os.CopyFS(second.dir, os.DirFS(f.dir)); err != nil {
			t.Fatal(err)
		}
		copied := second.run("a.yaml", atP2+more)
		copied.stop()
		if (copied.node.ID() == original.node.ID()) != isKept {
			t.Errorf("%q: the ids are %s and %s", more, original.node.ID(), copied.node.ID())
		}
		if (copied.replySecret() == original.replySecret()) != isKept {
			t.Errorf("%q: the secret does not go with the id", more)
		}
		if second.run("a.yaml", "").node.ID() != copied.node.ID() || f.run("a.yaml", "").node.ID() != original.node.ID() {
			t.Errorf("%q: an id has changed at a restart", more)
		}
	}
}

func TestADeletedDirectoryIsWrittenAgain(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(*running){
		"at a stop":     func(*running) {},
		"by an edit":    func(r *running) { r.add("elsewhere") },
		"for a problem": func(r *running) { r.says("") },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t)
			first := f.run("a.yaml", atP1).add("A")
			for os.RemoveAll(f.path("fingerpost-state")) != nil { // The router may be writing already.
			}
			next(first)
			first.stop()
			if f.run("a.yaml", atP2).has("A").node.ID() != first.node.ID() {
				t.Error("the node id has changed")
			}
			if text, err := os.ReadFile(f.path("fingerpost-state/.gitignore")); string(text) != "*\n" {
				t.Errorf(".gitignore has %q (%v)", text, err)
			}
		})
	}
}

func TestADirectoryThatCannotBeWrittenAgainIsAnErrorAtOnce(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	// A link can be replaced in one step, before the router notices anything.
	link := func(target string) {
		os.Symlink(target, f.path("new"))
		if err := os.Rename(f.path("new"), f.path("fingerpost-state")); err != nil {
			t.Fatal(err)
		}
	}
	link(t.TempDir())
	r := f.run("a.yaml", atP1).add("A")
	link(filepath.Join(f.dir, "a.yaml"))
	r.says("a restart would lose the table")
	if err := r.tryAdd("B"); err == nil || strings.Contains(err.Error(), "restart") {
		t.Errorf("an edit gets %v, want a refusal that advises no restart", err)
	}
	link(t.TempDir())
	r.says("").stop()
	f.run("a.yaml", "").has("A")
}

func TestAFolderThatWasRenamedIsNotMadeAgain(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not rename a folder with open files")
	}
	t.Parallel()
	f := newFolder(t)
	r := f.run("a.yaml", atP1).add("A")
	renamed := filepath.Join(t.TempDir(), "site")
	if err := os.Rename(f.dir, renamed); err != nil {
		t.Fatal(err)
	}
	if r.tryAdd("B") == nil {
		t.Error("an edit was taken that a start in the renamed folder would miss")
	}
	r.says("move the folder back")
	if err := os.Rename(renamed, f.dir); err != nil {
		t.Fatal(err)
	}
	r.add("C").says("").stop()
	f.run("a.yaml", "").has("AC")
}
